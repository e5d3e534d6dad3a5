//! All facts by which the mechanisms decide: the inputs, what follows from them, and the target.

use serde_json::Value;

use super::census::VolumeCensus;
use super::earlier_etcd::was_created_for;
use super::inputs::Inputs;
use super::migration_stage::MigrationStage;
use super::node::Placement;
use super::object::{LiveObject, TypedObject};
use super::pod::{Membership, Pod};
use super::security::Security;
use super::source_set::SourceSet;
use super::succession::Succession;
use super::trial::PodBlocker;
use crate::base::member::{
    ClusterId, ClusterRecord, Config, EmptyVoters, MemberId, Starts, quorum,
};
use crate::controller::kind::Kind;
use crate::controller::render::{
    self, Frozen, Rendered, Target, current_revision, is_spread, role_name, storage, storage_class,
};
use crate::controller::safeguard::Safeguard;
use crate::controller::sync_error::SyncError;
use crate::controller::typed::PodLike as _;
use crate::etcd::image::{ImageError, check_image, is_image};
use crate::etcd::{Minor, RESTORE, Upgrade};

/// The inputs, the facts that are derived from them, and the target that the mechanisms shape.
#[derive(Clone, Debug)]
pub(crate) struct Observed {
    pub(crate) inputs: Inputs,
    /// The recorded cluster. `None` before a cluster is recorded, and an error if the record can't
    /// be read.
    pub(crate) cluster_record: Option<Result<ClusterRecord, RecordError>>,
    /// Whether a succession has just recorded its new cluster, so that all knowledge about members
    /// is obsolete.
    pub(crate) is_new_cluster: bool,
    /// Whether a restore, recovery or revert is requested, so that another would be rejected.
    pub(crate) is_being_replaced: bool,
    /// Whether there are, or were, members of this Etcd.
    pub(crate) has_members: bool,
    /// Why the members' present configuration can't be read. Rendering without that configuration
    /// could change the peer URLs of running members.
    pub(crate) unreadable_config: Option<UnreadableConfig>,
    pub(crate) migration: MigrationStage,
    pub(crate) target: Target,

    // The rest follows from the final target. It is empty until `change::shape` has returned.
    pub(crate) security: Security,
    pub(crate) rendered: Result<Vec<Rendered>, SyncError>,
    /// The pod template of a StatefulSet that has to be changed.
    pub(crate) next_template: Option<Value>,
    /// Why no pod could be created from the next template. The present template stays meanwhile.
    pub(crate) template_blocker: Option<PodBlocker>,
    /// The next `status.upgrade`.
    pub(crate) upgrade: Option<Upgrade>,
}

/// Why the record of the cluster can't be used.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum RecordError {
    #[error("it isn't this Etcd's; it is that of an earlier Etcd of this name")]
    EarlierEtcd,
    #[error("it isn't this Etcd's")]
    Foreign,
    #[error("{0}")]
    Invalid(String),
}

/// The members' ConfigMap can't be parsed.
#[derive(Clone, Debug, thiserror::Error)]
#[error(
    "ConfigMap {name} can't be read ({cause}), and it says how the members are registered: no \
     object is changed"
)]
pub(crate) struct UnreadableConfig {
    name: String,
    cause: String,
}

impl Observed {
    /// Returns the image of etcd that the spec, or else the administrator's default, names. Keeps
    /// the present image if the named image is invalid, or if the default has another minor
    /// version: only the spec changes a cluster's minor, since that can't be undone without a
    /// backup.
    pub(crate) fn wanted_image(&self) -> Option<&str> {
        let inputs = &self.inputs;
        if self.refused_image().is_some() {
            return inputs.present_image();
        }

        let named = inputs.installation.image(&inputs.etcd);
        if inputs.etcd.spec.etcd.image.is_some() || !self.has_members {
            return named;
        }

        let present = inputs.present_image();
        match (present.and_then(Minor::of_image), named.and_then(Minor::of_image)) {
            (Some(running), Some(default)) if running != default => present,
            _ => named,
        }
    }

    /// Says why the kubelet can't parse the named image, if that image would replace one that it
    /// can parse. The webhook may be off, or an earlier release may have admitted the image.
    pub(crate) fn refused_image(&self) -> Option<ImageError> {
        let named = self.inputs.installation.image(&self.inputs.etcd)?;
        let present = self.inputs.present_image()?;
        if named == present || !is_image(present) {
            return None;
        }
        check_image(named).err()
    }

    /// Derives what follows from the inputs alone. The mechanisms shape the rest.
    pub(crate) fn new(mut inputs: Inputs) -> Self {
        inputs.expire_reports_without_token();
        for pod in &mut inputs.pods {
            if Safeguard::ReportsExpire.is_on() {
                pod.expire_report(inputs.now);
            }
            if pod.placement.is_lost(inputs.now) {
                pod.placement = Placement::Lost;
                pod.lose_node(&pod.node.clone().unwrap_or_default());
            }
        }

        let record = read_record(&inputs);
        let is_new_cluster = match &record {
            Some(Ok(record)) => {
                inputs.succession().and_then(Succession::cluster_to_record) == Some(record.cluster)
            }
            _ => false,
        };

        let starts = if is_new_cluster { Starts::default() } else { merge_starts(&inputs) };
        let has_members = record.is_some()
            || inputs.succession().is_some()
            || starts.has_any()
            || shows_members(&inputs);

        // Once members are registered in a cluster, the settings behind their peer URLs are
        // *frozen*. A bootstrap registers them before any member has reported an id.
        let are_registered = has_members || inputs.etcd.status.bootstrap_attempt.is_some();
        let frozen_result = if are_registered { read_frozen(&inputs) } else { Ok(None) };
        let frozen = frozen_result.clone().unwrap_or_default();

        // After an adoption, the members still know the Etcd by the earlier Etcd's UID.
        let members_uid = match &frozen {
            Some(frozen) => Some(frozen.config.owner.uid.clone()),
            None if has_members => inputs.reports().next().map(|report| report.etcd.clone()),
            None => None,
        };

        let target = Target { frozen, members_uid, starts, ..initial_target(&inputs, has_members) };
        let unreadable_config = frozen_result.err();
        let mut observed = Self {
            inputs,
            is_being_replaced: false,
            cluster_record: record,
            is_new_cluster,
            has_members,
            unreadable_config,
            migration: MigrationStage::None,
            target,
            security: Security::default(),
            rendered: Ok(Vec::new()),
            next_template: None,
            template_blocker: None,
            upgrade: None,
        };
        observed.migration = MigrationStage::from_observed(&observed);
        observed.shape_join();
        observed.shape_approvals();
        observed
    }

    /// Returns the members' next configuration, unless nothing can be rendered.
    pub(crate) fn next_config(&self) -> Option<Config> {
        if self.rendered.is_err() {
            return None;
        }
        render::config(&self.inputs.etcd, &self.target).ok()
    }

    /// Returns the recorded cluster, if the record can be read.
    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        Some(self.cluster_record.as_ref()?.as_ref().ok()?.cluster)
    }

    /// Returns the ordinal of the first pod that is needed and doesn't exist.
    pub(crate) fn missing_pod(&self) -> Option<u32> {
        (0..self.target.pods).find(|ordinal| self.inputs.pod(*ordinal).is_none())
    }

    /// Whether no member runs, because `spec.replicas` is 0.
    pub(crate) fn is_hibernated(&self) -> bool {
        self.inputs.etcd.spec.replicas == 0 && self.target.pods == 0
    }

    /// Lists who waits for what: each wanted member without a pod, and each member for whose pod
    /// `reason` returns a message.
    pub(crate) fn waits(&self, reason: impl Fn(&Pod) -> Option<String>) -> Vec<String> {
        let wait_of = |ordinal| match self.inputs.pod(ordinal) {
            Some(pod) => reason(pod),
            None => Some(format!("{} has no pod yet", self.inputs.etcd.pod_name(ordinal))),
        };
        (0..self.target.pods).filter_map(wait_of).collect()
    }

    /// Returns the id under which the cluster lists a member whose pod reports no id: the pod may
    /// have just got another volume. The id is the last id that any pod of this name reported.
    pub(crate) fn listed_id(&self, ordinal: u32) -> Option<MemberId> {
        let inputs = &self.inputs;
        let name = inputs.etcd.member(ordinal);
        let pod = inputs.etcd.pod_name(ordinal);
        if inputs
            .pod(ordinal)
            .and_then(Pod::report)
            .is_some_and(|report| report.id.is_some() || report.left)
        {
            return None;
        }

        let last = self.target.starts.of(&pod)?.member;
        // Ignore the members that have left: their lists are no longer updated.
        let reports = inputs
            .pods
            .iter()
            .filter(|pod| pod.membership() != Membership::Left)
            .filter_map(Pod::report);
        let mut listed = reports.flat_map(|report| &report.members);
        listed.any(|listed| listed.id == last && listed.name == name).then_some(last)
    }

    /// Finds the StatefulSet of a source member that has to leave.
    pub(crate) fn source_set(&self, member: &str) -> Option<&SourceSet> {
        self.inputs.source_sets.iter().find(|set| set.member == member)
    }

    /// Whether the member of a pod has to leave its cluster.
    pub(crate) fn is_to_leave(&self, pod: &Pod) -> bool {
        let is_too_many =
            self.target.members < self.target.pods && pod.ordinal >= self.target.members;
        self.inputs.etcd.is_terminating || is_too_many
    }
}

/// Lists the `ServiceAccounts` of the present template, and of the outdated pods.
fn former_accounts(inputs: &Inputs) -> Vec<String> {
    let pods = inputs.pods.iter().filter_map(|pod| Some(pod.outdated_object.as_ref()?.pod_spec()));
    let mut names: Vec<String> = pods
        .chain(inputs.template_spec())
        .filter_map(|pod| pod.service_account_name.clone())
        .collect();

    // Until the StatefulSet's controller has seen a change, no pod is known to be outdated. So keep
    // every account that the RoleBinding has meanwhile.
    let awaits_revision = inputs.typed_set().is_some_and(|set| current_revision(set).is_none());
    let binding = inputs.object(Kind::RoleBinding, &role_name(&inputs.etcd.name));
    if awaits_revision
        && let Some(TypedObject::RoleBinding(binding)) = binding.map(LiveObject::typed)
    {
        let accounts = binding.subjects.iter().flatten().filter(|subject| {
            subject.kind == "ServiceAccount"
                && subject.namespace.as_ref() == Some(&inputs.etcd.namespace)
        });
        names.extend(accounts.map(|account| account.name.clone()));
    }

    names
}

/// Returns the voters in whose place this Etcd's restored volumes may start: the members of another
/// Etcd in the cluster that have no voter's data. Returns `None` if the cluster has a third Etcd,
/// since the agents can only share a quorum between two.
fn find_empty_voters(inputs: &Inputs) -> Option<EmptyVoters> {
    let restored = inputs.reports().filter_map(|report| report.stamp.volume.restored.as_ref());
    let claims: Vec<String> = restored.map(|volume| volume.claim.clone()).collect();
    let mut sharing = inputs.related_etcds.iter().filter(|related| !related.has_left);
    let other = sharing.next()?.census.clone()?;
    let own = VolumeCensus::take(&inputs.etcd, &inputs.pods)?;

    // Restored volumes start in place of the empty voters only if that makes a quorum. Otherwise
    // they would keep running without one, and too many would run once the others are restored.
    let with_data = own.with_data.len() + other.with_data.len();
    let without_vote = own.without_vote.len() + other.without_vote.len();
    let has_quorum = with_data >= quorum(with_data + without_vote);
    let is_needed = !claims.is_empty() && !other.without_vote.is_empty();
    let has_third_etcd = sharing.next().is_some();
    (is_needed && has_quorum && !has_third_etcd).then_some(EmptyVoters {
        names: other.without_vote,
        with_data: other.with_data,
        claims,
    })
}

/// Reads what is recorded of the cluster.
fn read_record(inputs: &Inputs) -> Option<Result<ClusterRecord, RecordError>> {
    let record = inputs.cluster_record()?;
    if !inputs.owns(record) {
        if was_created_for(record.metadata(), &inputs.etcd) {
            return Some(Err(RecordError::EarlierEtcd));
        }
        return Some(Err(RecordError::Foreign));
    }

    Some(ClusterRecord::read(record.data()).map_err(RecordError::Invalid))
}

/// Whether the status, or a pod's volume, shows a member.
fn shows_members(inputs: &Inputs) -> bool {
    !inputs.etcd.status.members.is_empty() || inputs.pods.iter().any(Pod::has_data)
}

/// Reads the settings with which the members are registered, from the members' present
/// configuration.
fn read_frozen(inputs: &Inputs) -> Result<Option<Frozen>, UnreadableConfig> {
    let name = Config::name(&inputs.etcd.name);
    let Some(config) = inputs.config_map().and_then(LiveObject::as_config_map) else {
        return Ok(None);
    };

    let unreadable = |cause| UnreadableConfig { name: name.clone(), cause };

    // The ConfigMap also counts as unreadable if its starts are in a later release's format.
    let starts = config.data.as_ref().and_then(|data| data.get(Starts::KEY));
    crate::base::member::format::check_version(starts.map_or("", String::as_str))
        .map_err(|later| unreadable(later.to_string()))?;
    Frozen::of(config, inputs.typed_set()).map(Some).map_err(unreadable)
}

/// Merges the [`Starts`] in the ConfigMap with what the agents have reported since. They count how
/// often each member has started, which reveals a volume that was rolled back.
fn merge_starts(inputs: &Inputs) -> Starts {
    let config = inputs.config_map();
    let text = config.and_then(|config| config.entry(Starts::KEY));
    let mut starts = text.and_then(|text| Starts::read(text).ok()).unwrap_or_default();
    for (pod, seen) in &inputs.last_reports {
        starts.note(pod, *seen);
    }

    for pod in &inputs.pods {
        if let Some(report) = pod.report()
            && let Some(seen) = report.seen_starts()
        {
            starts.note(&pod.name, seen);
        }
    }
    starts
}

/// Returns the spec's target, with what existing objects and members have to keep.
fn initial_target(inputs: &Inputs, has_members: bool) -> Target {
    let etcd = &inputs.etcd;
    let set = inputs.typed_set();

    Target {
        storage_capacity: inputs.written_capacity(),
        storage: set.and_then(storage),
        storage_class: set.map(|set| storage_class(set).unwrap_or_default().to_owned()),
        related_members: inputs
            .related_etcds
            .iter()
            .flat_map(|related| related.members.clone())
            .collect(),
        restores: !has_members && etcd.annotations.contains_key(RESTORE),
        // Existing pods keep their placement: a changed default must not restart a cluster.
        spreads: match inputs.last_template() {
            Some(pod) => is_spread(&etcd.name, pod.pod_spec()),
            None => !has_members || Safeguard::RecreateAsItWas.is_on(),
        },
        former_accounts: former_accounts(inputs),
        empty_voters: find_empty_voters(inputs),
        refused_store: inputs.refused_store.clone(),
        ..Target::from_etcd(etcd)
    }
}
