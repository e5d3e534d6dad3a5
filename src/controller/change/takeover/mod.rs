//! Leaves an Etcd of etcd-druid alone, takes it over in place, or hands it back. No other mechanism
//! acts on the Etcd meanwhile. Each stage follows from the observed objects, and the condition
//! `TakenOver` only stores the direction: forward in a takeover, or the *way back* to etcd-druid.
//!
//! etcd-druid *marks* an Etcd by adding its finalizer. Its pods and PVCs aren't watched, so they
//! are read into an [`Inventory`] for each decision.

mod back;
mod checks;
mod forward;
mod settings;
#[cfg(test)]
mod tests;

use std::time::Duration;

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod as KubernetesPod};
use serde_json::{Value, json};

use crate::base::member::Config;
use crate::controller::etcd::Etcd;
use crate::controller::kind::{Kind, Resource};
use crate::controller::observe::node::condition;
use crate::controller::observe::{Inputs, Inventory, LiveObject, Observed};
use crate::controller::plan::{Mechanism, MergePatch, Plan, Progress, Write};
use crate::controller::render::{DRUID, MANAGED_BY, PART_OF, agent_of_pod, names, role_name};
use crate::controller::typed::MetadataExt as _;
use crate::controller::typed::PodLike as _;
use crate::controller::way_out::{Cause, Stall, WayOut};
use crate::etcd::ConditionType;
use crate::etcd::annotations::{HAND_BACK, TAKEOVER};
use crate::etcd::json::own::read_owned;
use crate::etcd::raw::at;

pub(crate) use crate::etcd::DRUID_FINALIZER;
pub(crate) use checks::{TakeoverCheck, check_external_members};
pub(crate) use settings::KeptSetting;

/// Key of etcd-druid's configuration, in the same ConfigMap as the agents'.
pub(crate) const DRUID_CONFIG: &str = "etcd.conf.yaml";

/// How long a running etcd-druid has to put its finalizer on a new Etcd. It does so before it
/// creates any object.
const MARKS_WITHIN: Duration = Duration::from_secs(30);

/// The reason of the condition `TakenOver`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display, strum::EnumString, strum::EnumIter)]
pub(crate) enum TakeoverState {
    #[strum(serialize = "ManagedByDruid")]
    ManagedByDruid,
    /// etcd-druid runs, and has marked an Etcd whose cluster it hasn't created.
    #[strum(serialize = "DruidRuns")]
    DruidRuns,
    /// A takeover is requested, and nothing has changed.
    #[strum(serialize = "ChecksFailed")]
    ChecksFailed,
    #[strum(serialize = "InProgress")]
    InProgress,
    #[strum(serialize = "Complete")]
    Complete,
    /// The way back is requested, and the controller still runs the cluster.
    #[strum(serialize = "HandBackWaits")]
    HandBackWaits,
    #[strum(serialize = "HandingBack")]
    HandingBack,
}

impl TakeoverState {
    /// Reads the state from an Etcd's status.
    pub(crate) fn from_etcd(etcd: &Etcd) -> Option<Self> {
        etcd.status.find(ConditionType::TakenOver)?.reason.parse().ok()
    }
}

/// A stage that isn't done.
struct TakeoverStage {
    progress: Progress,
    writes: Vec<Write>,
}

impl TakeoverStage {
    /// Returns a stage that sends these writes, or `None` if there are none: the stage is done.
    fn writing(message: &str, writes: impl IntoIterator<Item = Write>) -> Option<Self> {
        let writes: Vec<Write> = writes.into_iter().collect();
        if writes.is_empty() {
            return None;
        }
        Some(Self { progress: Progress::Working(message.to_owned()), writes })
    }

    const fn without_writes(progress: Progress) -> Self {
        Self { progress, writes: Vec::new() }
    }

    fn waiting(message: &str) -> Self {
        Self::without_writes(Progress::Waits(message.to_owned()))
    }
}

#[derive(Clone, Copy)]
struct Takeover<'a> {
    etcd: &'a Etcd,
    inventory: &'a Inventory,
    observed: &'a Observed,
}

/// Keeps the target at the present number of members while a takeover is in progress.
pub(crate) fn shape(observed: &mut Observed) {
    let Some(inventory) = &observed.inputs.inventory else { return };
    if TakeoverState::from_etcd(&observed.inputs.etcd) != Some(TakeoverState::InProgress) {
        return;
    }

    let set = observed.inputs.object(Kind::StatefulSet, &observed.inputs.etcd.name);
    let present =
        set.and_then(LiveObject::replicas).or_else(|| Some(observed.inputs.config()?.replicas));
    let pods = u32::try_from(inventory.pods.len()).unwrap_or(u32::MAX);
    observed.target.resize(present.unwrap_or(pods));
}

/// The wait of a new Etcd, which etcd-druid may be about to mark.
pub(crate) struct AwaitedMark {
    pub(crate) message: String,
    pub(crate) time_left: Duration,
}

/// Returns the wait of a new Etcd while a pod of etcd-druid runs, so that the two operators don't
/// both create its objects. Anyone can give a pod etcd-druid's label, so the pod alone causes only
/// this short wait.
pub(crate) fn await_mark(inputs: &Inputs) -> Option<AwaitedMark> {
    let etcd = &inputs.etcd;
    let pod = inputs.inventory.as_ref()?.druid.as_ref()?;
    if etcd.has_finalizer() || has_druid_finalizer(etcd) || etcd.is_terminating {
        return None;
    }

    // The difference is negative if the API server's clock is ahead.
    let age = inputs.now.duration_since(etcd.created?).unsigned_abs();
    if age >= MARKS_WITHIN {
        return None;
    }

    let message = format!(
        "the pod {pod} has etcd-druid's label: the controller begins unless etcd-druid marks this \
         Etcd within {} s",
        MARKS_WITHIN.as_secs()
    );
    Some(AwaitedMark { message, time_left: MARKS_WITHIN.saturating_sub(age) })
}

/// Decides the next stage. Returns `None` for an Etcd that the controller runs like any other Etcd.
pub(crate) fn next(observed: &Observed) -> Option<(TakeoverState, Plan)> {
    let inputs = &observed.inputs;
    let takeover = Takeover { etcd: &inputs.etcd, inventory: inputs.inventory.as_ref()?, observed };
    let mut plan = Plan::new(inputs);
    let (state, TakeoverStage { mut progress, writes }) = takeover.next(&mut plan)?;
    plan.write(writes);

    if !plan.writes().is_empty()
        && let Some(write_error) = inputs.write_errors.first()
        && let Some(stage) = progress.message()
    {
        let preface = format!("{stage}. That fails, and is tried again: ");
        progress = Stall::from_sync_error(observed, write_error).with_preface(&preface).into();
    }

    plan.note(Mechanism::Takeover, progress);
    Some((state, plan))
}

/// What the commands show before they request a takeover, or the way back.
pub(crate) struct TakeoverPreview {
    pub(crate) forward: Vec<TakeoverCheck>,
    pub(crate) back: Vec<TakeoverCheck>,
    /// What a takeover writes into the spec. `forward` and `config` assume that it is written.
    pub(crate) kept_forward: Vec<KeptSetting>,
    /// What a hand-back writes into the spec.
    pub(crate) kept_back: Vec<KeptSetting>,
    /// The configuration that the agents will have.
    pub(crate) config: Option<Config>,
}

pub(crate) fn preview(inputs: Inputs) -> TakeoverPreview {
    let inventory = inputs.inventory.clone().unwrap_or_default();
    let observed = Observed::new(inputs);
    let takeover =
        Takeover { etcd: &observed.inputs.etcd, inventory: &inventory, observed: &observed };

    let kept_forward = takeover.kept_in_takeover();

    // Check the takeover against the spec as it will be with these settings.
    let mut object = json!({"spec": observed.inputs.etcd.spec});
    for setting in &kept_forward {
        setting.add_to(&mut object);
    }
    let mut patched = observed.inputs.etcd.clone();
    if let Ok(spec) = read_owned(at(&object, "spec").clone()) {
        patched.spec = spec;
    }
    let patched = Takeover { etcd: &patched, ..takeover };

    TakeoverPreview {
        forward: patched.checks(),
        back: takeover.checks_of_way_back(),
        kept_forward,
        kept_back: takeover.kept_on_way_back(),
        config: patched.config().ok(),
    }
}

/// Whether the inventory of an Etcd has to be read.
pub(crate) fn needs_inventory(etcd: &Etcd) -> bool {
    if has_druid_finalizer(etcd) || wants_back(etcd) {
        return true;
    }
    match TakeoverState::from_etcd(etcd) {
        Some(state) => state != TakeoverState::Complete,
        None => etcd.annotations.contains_key(TAKEOVER),
    }
}

fn has_druid_finalizer(etcd: &Etcd) -> bool {
    etcd.finalizers.iter().any(|finalizer| finalizer == DRUID_FINALIZER)
}

fn wants_back(etcd: &Etcd) -> bool {
    etcd.annotations.get(HAND_BACK).is_some_and(|value| value == "true")
}

/// Returns the name of the Role and the `RoleBinding` that agents have until etcd-druid's Role can
/// be changed. They are separate objects, because the controller can't write a Role with the
/// permissions of both old and new pods.
fn interim_role(etcd: &str) -> String {
    format!("{}:takeover", role_name(etcd))
}

/// Lists the objects of an inventory.
pub(crate) fn object_names(etcd: &str) -> impl Iterator<Item = (Kind, String)> {
    names(etcd)
        .into_iter()
        .chain([Kind::Role, Kind::RoleBinding].map(|kind| (kind, interim_role(etcd))))
}

fn is_ready(pod: &KubernetesPod) -> bool {
    pod.metadata.deletion_timestamp.is_none() && condition(pod, "Ready", "True").is_some()
}

fn has_agent(pod: &KubernetesPod) -> bool {
    agent_of_pod(pod.pod_spec()).is_some()
}

fn hand_over(live: &LiveObject, patch: Value) -> Write {
    Write::HandOver(MergePatch::for_object(Resource::Object(live.kind), live.metadata(), patch))
}

/// Labels pods or PVCs as managed by `manager`.
fn relabel<'v, K: kube::Resource + 'v>(
    resource: Resource,
    all: impl IntoIterator<Item = &'v K>,
    manager: &str,
) -> Vec<Write> {
    let patch = json!({"metadata": {"labels": {MANAGED_BY: manager}}});
    let mislabelled =
        all.into_iter().map(K::meta).filter(|object| object.label(MANAGED_BY) != Some(manager));
    mislabelled
        .map(|object| Write::HandOver(MergePatch::for_object(resource, object, patch.clone())))
        .collect()
}

impl<'a> Takeover<'a> {
    /// Returns the next state and stage, or `None` for an Etcd without the condition `TakenOver`
    /// that needs none. A direction begins with a stage without writes, so that its state is stored
    /// before anything changes.
    fn next(self, plan: &mut Plan) -> Option<(TakeoverState, TakeoverStage)> {
        let before = TakeoverState::from_etcd(self.etcd);
        if before == Some(TakeoverState::HandingBack)
            && let Some(stage) = self.back()
        {
            return Some((TakeoverState::HandingBack, stage));
        }

        let goes_back = wants_back(self.etcd) && !self.etcd.is_terminating;
        if before == Some(TakeoverState::InProgress) && !goes_back {
            return Some(self.continue_takeover(plan));
        }

        let is_run_by_controller =
            self.observed.inputs.stateful_set().is_some() || self.record().is_some();
        if goes_back && is_run_by_controller {
            return Some(self.begin_way_back(before));
        }

        let is_run_by_druid = !is_run_by_controller
            && self.observed.inputs.objects.iter().any(|object| self.is_druids(object));
        if !is_run_by_druid {
            if let Some(stall) = self.explain_running_druid() {
                let stage = TakeoverStage::without_writes(stall.into());
                return Some((TakeoverState::DruidRuns, stage));
            }
            let has_condition = before.is_some();
            return has_condition.then(Self::complete);
        }

        let is_requested = self.etcd.annotations.contains_key(TAKEOVER) && !wants_back(self.etcd);
        if is_requested && !self.etcd.is_terminating {
            return Some(self.begin_takeover());
        }
        Some((TakeoverState::ManagedByDruid, self.leave_alone()))
    }

    /// Returns the stall of an Etcd that a running etcd-druid has marked. The finalizer alone may
    /// have come with a restored manifest, and the pod alone may be anyone's.
    fn explain_running_druid(self) -> Option<Stall> {
        let pod = self.inventory.druid.as_ref()?;
        if !has_druid_finalizer(self.etcd) || self.etcd.is_terminating {
            return None;
        }

        let cause = format!(
            "this Etcd has etcd-druid's finalizer, and the controller changes nothing while \
             etcd-druid runs in the pod {pod}"
        );
        let steps =
            WayOut::repair(Cause::Manual("takeover.md#if-both-operators-run")).saying(format!(
                "Scale its Deployment to 0. If that pod isn't etcd-druid, remove the finalizer \
             {DRUID_FINALIZER}"
            ));
        Some(Stall::new(cause, steps))
    }

    fn begin_takeover(self) -> (TakeoverState, TakeoverStage) {
        match checks::first_blocker(self.checks()) {
            None => (TakeoverState::InProgress, TakeoverStage::waiting("the takeover begins")),
            Some(blocker) => (
                TakeoverState::ChecksFailed,
                TakeoverStage::waiting(&format!("nothing has changed: {blocker}")),
            ),
        }
    }

    fn continue_takeover(self, plan: &mut Plan) -> (TakeoverState, TakeoverStage) {
        // Until the cluster is recorded, only the annotation names it. A person can withdraw the
        // takeover by removing the annotation.
        let Some(cluster) = self.cluster() else {
            return (
                TakeoverState::ManagedByDruid,
                TakeoverStage::waiting("the takeover was withdrawn"),
            );
        };
        match self.forward(cluster, plan) {
            Some(stage) => (TakeoverState::InProgress, stage),
            None => Self::complete(),
        }
    }

    fn complete() -> (TakeoverState, TakeoverStage) {
        (TakeoverState::Complete, TakeoverStage::waiting("the controller runs the cluster"))
    }

    fn begin_way_back(self, before: Option<TakeoverState>) -> (TakeoverState, TakeoverStage) {
        let Some(blocker) = checks::first_blocker(self.checks_of_way_back()) else {
            return (TakeoverState::HandingBack, TakeoverStage::waiting("the way back begins"));
        };
        let is_taking_over = before == Some(TakeoverState::InProgress);
        let state =
            if is_taking_over { TakeoverState::InProgress } else { TakeoverState::HandBackWaits };
        (state, TakeoverStage::waiting(&format!("the way back waits: {blocker}")))
    }

    fn leave_alone(self) -> TakeoverStage {
        let Etcd { name, namespace, .. } = self.etcd;
        let mut stage = TakeoverStage::waiting(&format!(
            "etcd-druid has created this cluster, and the controller leaves it alone: \
             etcd-warden takeover {name} -n {namespace} --dry-run"
        ));

        if self.etcd.has_finalizer() {
            stage.writes.push(Write::RemoveFinalizer);
        }
        stage
    }

    fn is_druids(self, live: &LiveObject) -> bool {
        let object = live.metadata();
        object.label(MANAGED_BY) == Some(DRUID) && object.label(PART_OF) == Some(&self.etcd.name)
    }

    /// Finds the Etcd's own ConfigMap `<name>-cluster`, which records the cluster.
    fn record(self) -> Option<&'a LiveObject> {
        self.observed
            .inputs
            .own_object(Kind::ConfigMap, &crate::base::member::ClusterRecord::name(&self.etcd.name))
    }

    fn pod(self, ordinal: u32) -> Option<&'a KubernetesPod> {
        self.inventory
            .pods
            .iter()
            .map(|pod| &**pod)
            .find(|pod| pod.metadata.name() == self.etcd.pod_name(ordinal))
    }

    fn pods(self) -> impl Iterator<Item = &'a KubernetesPod> {
        (0..self.observed.target.pods).filter_map(move |ordinal| self.pod(ordinal))
    }

    /// Lists the members' PVCs, including the PVCs of members that have left.
    fn claims(self) -> impl Iterator<Item = &'a PersistentVolumeClaim> {
        let prefix =
            crate::controller::render::claim_name(self.etcd, &format!("{}-", self.etcd.name));
        self.inventory.claims.iter().filter(move |claim| claim.metadata.name().starts_with(&prefix))
    }

    /// Deletes a StatefulSet without its pods.
    fn orphan(set: &LiveObject) -> TakeoverStage {
        let progress =
            Progress::Working("the StatefulSet is deleted, and its pods stay".to_owned());
        if set.is_terminating {
            return TakeoverStage::without_writes(progress);
        }
        TakeoverStage {
            progress,
            writes: vec![Write::OrphanPods { uid: set.uid.clone(), successor: None }],
        }
    }
}
