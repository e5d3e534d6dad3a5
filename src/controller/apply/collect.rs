//! Collects the facts about an Etcd: from the watches, or by a fresh read.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Namespace, PersistentVolumeClaim, Pod as KubernetesPod};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::ListParams;
use kube::core::{DynamicObject, TypeMeta};
use kube::{Api, ResourceExt as _};
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::cache::{Key, Name};
use super::reconciler::{ReconcileError, Reconciler};
use super::related_etcds::{Current, Related};
use super::secrets::read_secrets;
use super::watches::{etcds, pods};
use crate::controller::etcd::Etcd;
use crate::controller::kind::Kind;
use crate::controller::observe::source_set::{SourceSet, leaving, place};
use crate::controller::observe::{
    Claim, ClaimFacts, Facts, KnownTask, LiveObject, MoreFacts, Pod, PodFacts, RelatedEtcd, clusters,
    spare_member,
};
use crate::controller::ops_task::OpsTask;
use crate::controller::problem::Problem;
use crate::controller::render::{Frozen, Settings, claim_name, current_revision, names, selector};
use crate::etcd::{ALLOW_DELETION, DEFINITION};
use crate::kubernetes::{CallError, Target};
use crate::member::{ClusterId, Config, MEMBER_REPORT, SecurityReport, SeenStarts};

/// The facts, owned.
pub(super) struct Collected {
    objects: Vec<LiveObject>,
    pods: Vec<Pod>,
    related_etcds: Vec<RelatedEtcd>,
    last_reports: Vec<(String, SeenStarts)>,
    namespace_ends: bool,
    definition_ends: bool,
    ops_tasks: Option<BTreeMap<String, KnownTask>>,
    pub(super) more: MoreFacts,
}

impl Collected {
    pub(super) fn facts<'a>(
        &'a self,
        etcd: &'a Etcd,
        settings: &'a Settings,
        failures: &'a [Problem],
    ) -> Facts<'a> {
        let Self {
            objects,
            pods,
            related_etcds,
            last_reports,
            namespace_ends,
            definition_ends,
            ops_tasks,
            ..
        } = self;
        Facts {
            etcd,
            objects,
            pods,
            last_reports,
            namespace_ends: *namespace_ends,
            definition_ends: *definition_ends,
            ops_tasks: ops_tasks.as_ref(),
            related_etcds,
            settings,
            failures,
            now: Timestamp::now(),
        }
    }
}

impl Reconciler {
    /// Collects the facts about an Etcd. `is_fresh` reads everything from the API server.
    pub(super) async fn collect(&self, etcd: &Etcd, is_fresh: bool) -> Result<Collected, ReconcileError> {
        let mut objects = Vec::new();
        for (kind, name) in names(&etcd.name) {
            objects.extend(self.object(etcd, kind, &name, is_fresh).await?);
        }
        let set =
            objects.iter().find(|object| object.kind == Kind::StatefulSet && object.belongs_to(&etcd.uid));
        let mut more = MoreFacts::default();
        let mut pods = self.pods(etcd, set, is_fresh, &mut more).await?;
        // What is being deleted doesn't grow.
        if !etcd.is_terminating {
            for pod in &mut pods {
                pod.claim = self.claim(etcd, &pod.name, is_fresh, &mut more).await?;
            }
            if let Some(ordinal) = spare_member(etcd) {
                self.claim(etcd, &format!("{}-{ordinal}", etcd.name), is_fresh, &mut more).await?;
            }
        }
        for member in leaving(etcd) {
            let Some((namespace, name, ordinal)) = place(member) else { continue };
            let set = self.read(Kind::StatefulSet, &namespace, &name).await?;
            more.source_sets.extend(set.map(|set| SourceSet {
                member: member.name.clone(),
                ordinal,
                object: json!(set),
            }));
        }
        let own: BTreeSet<ClusterId> = pods.iter().filter_map(Pod::report).flat_map(clusters).collect();
        let (related_etcds, neighbours): (Vec<_>, Vec<_>) =
            self.related_etcds(etcd, &own, is_fresh).await?.into_iter().unzip();
        self.watches.related.note(etcd, &related_etcds);
        let last_reports = self.watches.last_reports.of(&etcd.namespace, &etcd.name);
        // Only a deletion, or an irreversible step, depends on it.
        let namespace_ends = (etcd.is_terminating || is_fresh) && self.namespace_ends(etcd).await;
        let definition_ends = etcd.is_terminating && self.definition_ends().await?;
        let tasks = self.ops_tasks_of(etcd);
        let known = |task: &OpsTask| (task.name.clone(), task.known());
        let ops_tasks = tasks.as_ref().map(|tasks| tasks.iter().map(known).collect());
        let (verification, verification_fault) = self
            .verification(etcd)
            .await
            .map_or_else(|error| (None, Some(error.to_string())), |job| (job, None));
        let config = objects
            .iter()
            .find(|object| object.kind == Kind::ConfigMap && object.name == Config::name(&etcd.name));
        let frozen = config.and_then(|config| Frozen::of(&config.object, set.map(|set| &set.object)).ok());
        let secrets = read_secrets(&self.client, etcd, frozen.as_ref().map(|frozen| &frozen.protection));
        // Without the permission for Secrets, everything else still works.
        let (secrets, certificates, secrets_fault) = match tokio::try_join!(secrets, self.certificates(etcd))
        {
            Ok((secrets, certificates)) => (Some(secrets), certificates, None),
            Err(error) if error.is_forbidden() => (None, BTreeMap::new(), Some(error.to_string())),
            Err(error) => return Err(error.into()),
        };
        let neighbours = neighbours.into_iter().flatten().collect();
        Ok(Collected {
            objects,
            pods,
            related_etcds,
            last_reports,
            namespace_ends,
            definition_ends,
            ops_tasks,
            more: MoreFacts {
                tasks,
                neighbours,
                secrets,
                certificates,
                secrets_fault,
                verification,
                verification_fault,
                ..more
            },
        })
    }

    /// Whether the namespace is being deleted, so that no pod can be created. If the request fails, the namespace counts as one
    /// that stays: members are then waited for.
    async fn namespace_ends(&self, etcd: &Etcd) -> bool {
        let api: Api<Namespace> = Api::all(self.client.clone());
        match Target::all("get", "namespaces").call(api.get_metadata_opt(&etcd.namespace)).await {
            Ok(found) => found.is_none_or(|namespace| namespace.metadata.deletion_timestamp.is_some()),
            Err(error) => {
                tracing::warn!(namespace = %etcd.namespace, %error, "can't tell whether the namespace is being deleted");
                false
            }
        }
    }

    /// Whether the definition is being deleted without a confirmation.
    async fn definition_ends(&self) -> Result<bool, CallError> {
        let api: Api<CustomResourceDefinition> = Api::all(self.client.clone());
        let target = Target::of_cluster("get", "customresourcedefinitions", DEFINITION);
        let Some(found) = target.call(api.get_metadata_opt(DEFINITION)).await? else { return Ok(false) };
        let confirmed = found.annotations().get(ALLOW_DELETION).is_some_and(|value| value == "true");
        Ok(found.metadata.deletion_timestamp.is_some() && !confirmed)
    }

    /// Returns the claim of a pod. The watch doesn't have one that a person has created, without the controller's label.
    async fn claim(
        &self,
        etcd: &Etcd,
        pod: &str,
        is_fresh: bool,
        more: &mut MoreFacts,
    ) -> Result<Option<Claim>, CallError> {
        let name = claim_name(etcd, pod);
        let mut found = self.watches.claims.get(&etcd.namespace, &name).filter(|_| !is_fresh);
        if found.is_none() {
            let api: Api<PersistentVolumeClaim> = Api::namespaced(self.client.clone(), &etcd.namespace);
            let target = Target::in_namespace("get", "persistentvolumeclaims", &etcd.namespace, &name);
            found = target.call(api.get_opt(&name)).await?;
        }
        let claim = found.as_ref().and_then(Claim::read);
        let class = found.and_then(|found| found.spec?.storage_class_name);
        more.claims.extend(claim.clone().map(|claim| (pod.to_owned(), ClaimFacts::new(claim, class))));
        Ok(claim)
    }

    /// Finds Etcds with members in the same cluster. Their budgets and pods are read again where everything is.
    async fn related_etcds(
        &self,
        etcd: &Etcd,
        own: &BTreeSet<ClusterId>,
        is_fresh: bool,
    ) -> Result<Vec<Related>, CallError> {
        let mut all = Vec::new();
        for name in self.watches.related_names(etcd, own) {
            let current = if is_fresh { self.current(&name).await? } else { self.watches.current(&name) };
            all.extend(self.watches.related_etcd(&name, &current));
        }
        Ok(all)
    }

    async fn current(&self, (namespace, name): &Name) -> Result<Current, CallError> {
        // In this order, an admitted eviction shows in one of the two.
        let budget = self.read(Kind::PodDisruptionBudget, namespace, name).await?;
        let pods = self.list_pods(namespace, name).await?;
        Ok(Current {
            budget,
            pods: pods.iter().filter_map(|pod| KubernetesPod::deserialize(pod).ok()).collect(),
        })
    }

    /// Reads the Etcd again. Returns nothing if it is gone, or was replaced by another of its name.
    pub(super) async fn etcd_now(&self, etcd: &Etcd) -> Result<Option<Etcd>, ReconcileError> {
        let api: Api<DynamicObject> = Api::namespaced_with(self.client.clone(), &etcd.namespace, &etcds());
        let target = Target::in_namespace("get", DEFINITION, &etcd.namespace, &etcd.name);
        let found = target.call(api.get_opt(&etcd.name)).await?;
        let read = found.as_ref().map(Etcd::read).transpose()?;
        Ok(read.filter(|now| now.uid == etcd.uid))
    }

    /// Returns one object. The watches don't have those without the controller's label, which may still be in the way.
    async fn object(
        &self,
        etcd: &Etcd,
        kind: Kind,
        name: &str,
        is_fresh: bool,
    ) -> Result<Option<LiveObject>, CallError> {
        let found = match self.watches.object(kind, &etcd.namespace, name).filter(|_| !is_fresh) {
            None => self.read(kind, &etcd.namespace, name).await?,
            known => known,
        };
        Ok(found.map(|object| live_object(kind, name, object)))
    }

    pub(super) async fn read(
        &self,
        kind: Kind,
        namespace: &str,
        name: &str,
    ) -> Result<Option<DynamicObject>, CallError> {
        let api: Api<DynamicObject> =
            Api::namespaced_with(self.client.clone(), namespace, &kind.api_resource());
        Target::in_namespace("get", kind.resource(), namespace, name).call(api.get_opt(name)).await
    }

    /// Returns everything that the API server has of an Etcd's pods. Typed pods lack what a later Kubernetes adds.
    async fn list_pods(&self, namespace: &str, etcd: &str) -> Result<Vec<Value>, CallError> {
        let api: Api<DynamicObject> = Api::namespaced_with(self.client.clone(), namespace, &pods());
        let target = Target { namespace: Some(namespace.to_owned()), ..Target::all("list", "pods") };
        let listed = target.call(api.list(&ListParams::default().labels(&selector(etcd)))).await?;
        Ok(listed.items.iter().map(|pod| json!(pod)).collect())
    }

    /// Returns the pods, and adds what else is known of each to `more`.
    async fn pods(
        &self,
        etcd: &Etcd,
        set: Option<&LiveObject>,
        is_fresh: bool,
        more: &mut MoreFacts,
    ) -> Result<Vec<Pod>, CallError> {
        let all = if is_fresh {
            self.list_pods(&etcd.namespace, &etcd.name).await?
        } else {
            self.watches.pods.find(&Key::Etcd((etcd.namespace.clone(), etcd.name.clone())))
        };
        let read = |whole: Value| {
            let typed = KubernetesPod::deserialize(&whole).ok()?;
            let mut pod = Pod::read(&typed, etcd, set.map_or("", |set| &set.uid))?;
            let report = typed.annotations().get(MEMBER_REPORT).filter(|_| pod.report().is_some());
            more.security.extend(report.map(|report| (pod.name.clone(), SecurityReport::read(report))));
            more.pods.insert(pod.name.clone(), PodFacts::read(&typed, report));
            // What is being deleted isn't updated.
            let is_outdated =
                |set: &LiveObject| current_revision(&set.object).is_some_and(|it| pod.revision != it);
            if !etcd.is_terminating && set.is_none_or(is_outdated) {
                pod.outdated = Some(whole);
            }
            Some(pod)
        };
        let mut pods: Vec<Pod> = all.into_iter().filter_map(read).collect();
        pods.sort_by_key(|pod| pod.ordinal);
        Ok(pods)
    }
}

pub(super) fn live_object(kind: Kind, name: &str, object: DynamicObject) -> LiveObject {
    // The objects in a list don't name their kind.
    let types = TypeMeta { api_version: kind.api_version().to_owned(), kind: kind.name().to_owned() };
    let object = DynamicObject { types: Some(types), ..object };
    LiveObject {
        kind,
        name: name.to_owned(),
        uid: object.metadata.uid.clone().unwrap_or_default(),
        is_terminating: object.metadata.deletion_timestamp.is_some(),
        // What was read can be written.
        object: serde_json::to_value(object).unwrap_or_default(),
    }
}
