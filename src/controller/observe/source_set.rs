//! The source members that have to leave, and their `StatefulSets`. Members of Bitnami's chart and
//! of etcd-druid add themselves again if they restart after their removal, so the controller stops
//! such members first.

use k8s_openapi::api::apps::v1::StatefulSet;

use crate::controller::etcd::Etcd;
use crate::controller::render::{DRUID, MANAGED_BY, MANAGER};
use crate::controller::typed::MetadataExt as _;
use crate::controller::typed::PodLike as _;
use crate::etcd::effects::leaving_sources;
use crate::etcd::{ConditionType, MemberUrl, OwnedSourceMember};

/// Annotation of a StatefulSet that names the Etcd, as `NAMESPACE/NAME`, whose controller may scale
/// the StatefulSet down.
pub(crate) const REPLACED_BY: &str = "etcd-warden.dev/replaced-by";

/// The StatefulSet of a source member.
#[derive(Clone, Debug)]
pub(crate) struct SourceSet {
    pub(crate) member: String,
    pub(crate) ordinal: u64,
    pub(crate) object: StatefulSet,
}

/// Lists the members of the source that the spec no longer lists.
pub(crate) fn leaving(etcd: &Etcd) -> Vec<&OwnedSourceMember> {
    let Some(joined) = &etcd.status.bootstrap_with_existing_cluster else { return Vec::new() };
    if etcd.status.holds(ConditionType::SourcesLeft) {
        return Vec::new();
    }

    let members = &joined.members;
    let kept = etcd
        .spec
        .source()
        .into_iter()
        .flat_map(|source| &source.members)
        .map(|member| member.name.as_str());
    let names = leaving_sources(members.iter().map(|member| member.name.as_str()), kept);
    members.iter().filter(|member| names.contains(&member.name.as_str())).collect()
}

/// The pod of a source member.
pub(crate) struct SourcePod {
    pub(crate) namespace: String,
    /// The name of the pod's StatefulSet.
    pub(crate) set: String,
    pub(crate) ordinal: u64,
}

/// Returns the pod that a member's peer URL names.
pub(crate) fn find_pod(member: &OwnedSourceMember) -> Option<SourcePod> {
    member.peer_urls.iter().find_map(|url| {
        let host = MemberUrl::read(url).host();
        let [pod, _, namespace, "svc", ..] = host.split('.').collect::<Vec<_>>()[..] else {
            return None;
        };
        let (set, ordinal) = pod.rsplit_once('-')?;
        let ordinal = crate::etcd::ordinal(ordinal)?;
        Some(SourcePod { namespace: namespace.to_owned(), set: set.to_owned(), ordinal })
    })
}

impl SourceSet {
    fn label(&self, name: &str) -> &str {
        self.object.metadata.label(name).unwrap_or_default()
    }

    /// Returns the StatefulSet's name and namespace, as arguments for kubectl.
    pub(crate) fn title(&self) -> String {
        let name = self.object.metadata.name();
        let namespace = self.object.metadata.namespace.as_deref().unwrap_or_default();
        format!("{name} -n {namespace}")
    }

    /// Whether the StatefulSet's owner lets this Etcd scale the StatefulSet down. A StatefulSet of
    /// etcd-warden never counts: its own Etcd decides its size.
    pub(crate) fn may_be_scaled_down_by(&self, etcd: &Etcd) -> bool {
        let named = self.object.metadata.annotation(REPLACED_BY);
        named.and_then(|named| named.split_once('/')) == Some((&etcd.namespace, &etcd.name))
            && self.label(MANAGED_BY) != MANAGER
    }

    /// Whether the StatefulSet's members add themselves again after their removal. Bitnami's chart
    /// is recognized by the variable `ETCD_ON_K8S`, since copies of its image have other names.
    pub(crate) fn rejoins(&self) -> bool {
        let containers = &self.object.pod_spec().containers;
        let mut variables = containers.iter().flat_map(|container| container.env.iter().flatten());
        self.label(MANAGED_BY) == DRUID || variables.any(|variable| variable.name == "ETCD_ON_K8S")
    }

    /// Whether the StatefulSet is scaled down so far that it no longer wants the member's pod.
    pub(crate) fn is_scaled_below_member(&self) -> bool {
        let replicas =
            self.object.spec.as_ref().and_then(|spec| u64::try_from(spec.replicas?).ok());
        replicas.is_some_and(|replicas| replicas <= self.ordinal)
    }
}
