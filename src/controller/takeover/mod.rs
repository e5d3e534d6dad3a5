//! An Etcd of etcd-druid is left alone, taken over in place, or handed back. Nothing else is done about it meanwhile, so this
//! needs no gate. Each stage follows from what is observed, and the condition `TakenOver` only stores the direction.
//!
//! | file | what is in it |
//! |---|---|
//! | `checks` | what must hold before either begins |
//! | `forward` | the stages of a takeover |
//! | `back` | those of the way back |

mod back;
mod checks;
mod forward;
#[cfg(test)]
mod tests;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::etcd::Etcd;
use super::kind::Kind;
use super::observe::LiveObject;
use super::plan::{MergePatch, Patched, Step};
use super::render::{Installation, MANAGED_BY, PART_OF, Settings, names, role_name};
use super::secret::Secret;
use super::status::{condition, time};
use crate::etcd::OwnedStatus;
use crate::etcd::annotations::{HAND_BACK, TAKEOVER};
use crate::etcd::raw::{at, items_of};
pub(crate) use checks::Check;

/// The condition.
pub(crate) const TAKEN_OVER: &str = "TakenOver";
/// Value of the label [`MANAGED_BY`] on etcd-druid's objects.
pub(super) const DRUID: &str = "etcd-druid";
/// etcd-druid's finalizer, on Etcds and on their Secrets.
pub(crate) const DRUID_FINALIZER: &str = "druid.gardener.cloud/etcd-druid";
pub(super) const PHASES: [&str; 3] = ["Unmanaged", "TakingOver", "HandingBack"];

/// What exists for an Etcd, of any manager.
#[derive(Clone, Debug, Default)]
pub(crate) struct Inventory {
    pub(super) objects: Vec<LiveObject>,
    pub(super) pods: Vec<Value>,
    pub(super) claims: Vec<Value>,
    pub(super) secrets: Vec<Secret>,
    /// A pod of etcd-druid's controller.
    pub(super) druid: Option<String>,
}

/// The reason of the condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    ManagedByDruid,
    /// A takeover is requested, and nothing has changed.
    ChecksFailed,
    InProgress,
    Complete,
    /// The way back is requested, and the controller still runs the cluster.
    HandBackWaits,
    HandingBack,
}

impl State {
    pub(super) fn reason(self) -> String {
        format!("{self:?}")
    }

    /// Reads it from an Etcd's status.
    pub(crate) fn of(etcd: &Etcd) -> Option<Self> {
        let reason = &etcd.status.condition(TAKEN_OVER)?.reason;
        [
            Self::ManagedByDruid,
            Self::ChecksFailed,
            Self::InProgress,
            Self::Complete,
            Self::HandBackWaits,
            Self::HandingBack,
        ]
        .into_iter()
        .find(|state| state.reason() == *reason)
    }
}

/// What is next.
#[derive(Clone, Debug)]
pub(super) struct Next {
    pub(super) state: State,
    pub(super) message: String,
    /// They stop at the first failure.
    pub(super) writes: Vec<Write>,
}

#[derive(Clone, Debug)]
pub(super) enum Write {
    Step(Step),
    Patch(MergePatch),
    /// Delete the StatefulSet with this UID, without its pods.
    Orphan(String),
}

/// What a stage does or waits for, with its writes. `None` once it is done.
type Stage = Option<(String, Vec<Write>)>;

/// Returns a stage that is done once nothing is left to write.
fn stage(message: &str, writes: impl IntoIterator<Item = Write>) -> Stage {
    let writes: Vec<Write> = writes.into_iter().collect();
    (!writes.is_empty()).then(|| (message.to_owned(), writes))
}

/// The facts.
#[derive(Clone, Copy)]
pub(crate) struct Takeover<'a> {
    pub(crate) etcd: &'a Etcd,
    pub(crate) inventory: &'a Inventory,
    pub(crate) settings: &'a Settings,
    pub(crate) installation: &'a Installation,
    pub(crate) now: Timestamp,
}

/// Whether the inventory of an Etcd has to be read.
pub(super) fn may_concern(etcd: &Etcd) -> bool {
    has_druid_finalizer(etcd)
        || wants_back(etcd)
        || State::of(etcd)
            .map_or_else(|| etcd.annotations.contains_key(TAKEOVER), |state| state != State::Complete)
}

fn has_druid_finalizer(etcd: &Etcd) -> bool {
    etcd.finalizers.iter().any(|finalizer| finalizer == DRUID_FINALIZER)
}

fn wants_back(etcd: &Etcd) -> bool {
    etcd.annotations.get(HAND_BACK).is_some_and(|value| value == "true")
}

/// Returns the name of the Role and the `RoleBinding` that agents have until etcd-druid's can be changed. The controller can't write
/// a Role with the permissions of both.
fn interim_role(etcd: &str) -> String {
    format!("{}:takeover", role_name(etcd))
}

/// Lists the objects of an inventory.
pub(super) fn object_names(etcd: &str) -> impl Iterator<Item = (Kind, String)> {
    names(etcd).into_iter().chain([Kind::Role, Kind::RoleBinding].map(|kind| (kind, interim_role(etcd))))
}

fn label<'v>(object: &'v Value, name: &str) -> &'v str {
    at(object, "metadata.labels").get(name).and_then(Value::as_str).unwrap_or_default()
}

fn is_ready(pod: &Value) -> bool {
    let mut conditions = items_of(at(pod, "status.conditions")).iter();
    at(pod, "metadata.deletionTimestamp").is_null()
        && conditions.any(|condition| at(condition, "type") == "Ready" && at(condition, "status") == "True")
}

fn has_agent(pod: &Value) -> bool {
    super::render::agent_image(&json!({"spec": {"template": pod}})).is_some()
}

/// Gives pods or claims to a manager.
fn relabel<'v>(resource: Patched, all: impl IntoIterator<Item = &'v Value>, manager: &str) -> Vec<Write> {
    let patch = json!({"metadata": {"labels": {MANAGED_BY: manager}}});
    let others = all.into_iter().filter(|object| label(object, MANAGED_BY) != manager);
    others.map(|object| Write::Patch(MergePatch::of(resource, object, patch.clone()))).collect()
}

fn delete(object: &LiveObject) -> Write {
    Write::Step(Step::Delete { kind: object.kind, name: object.name.clone(), uid: object.uid.clone() })
}

impl<'a> Takeover<'a> {
    /// Decides what is next. Returns `None` for an Etcd that the controller runs as any other.
    pub(super) fn next(self) -> Option<Next> {
        let next = |state, (message, writes)| Next { state, message, writes };
        let says = |state, message: String| Next { state, message, writes: Vec::new() };
        let (before, Etcd { name, namespace, .. }) = (State::of(self.etcd), self.etcd);
        let complete = || says(State::Complete, "the controller runs the cluster".to_owned());
        let is_own = self.own(Kind::StatefulSet, name).is_some() || self.record().is_some();
        let is_druids = !is_own && self.inventory.objects.iter().any(|object| self.is_druids(object));
        match before {
            Some(State::HandingBack) if let Some(stage) = self.back() => {
                Some(next(State::HandingBack, stage))
            }
            Some(State::InProgress) if !wants_back(self.etcd) || self.etcd.is_terminating => {
                Some(match self.cluster() {
                    Some(cluster) => {
                        self.forward(cluster).map_or_else(complete, |stage| next(State::InProgress, stage))
                    }
                    None => says(State::ManagedByDruid, "the takeover was withdrawn".to_owned()),
                })
            }
            _ if wants_back(self.etcd) && is_own && !self.etcd.is_terminating => {
                Some(match checks::first_fault(self.checks_of_way_back()) {
                    None => says(State::HandingBack, "the way back begins".to_owned()),
                    Some(fault) => {
                        let state = before
                            .filter(|state| *state == State::InProgress)
                            .unwrap_or(State::HandBackWaits);
                        says(state, format!("the way back waits: {fault}"))
                    }
                })
            }
            _ if !is_druids => before.map(|_| complete()),
            _ if self.etcd.annotations.contains_key(TAKEOVER)
                && !wants_back(self.etcd)
                && !self.etcd.is_terminating =>
            {
                Some(match checks::first_fault(self.checks()) {
                    None => says(State::InProgress, "the takeover begins".to_owned()),
                    Some(fault) => says(State::ChecksFailed, format!("nothing has changed: {fault}")),
                })
            }
            _ => {
                let message = format!(
                    "etcd-druid has created this cluster, and the controller leaves it alone: etcd-warden takeover {name} -n \
                     {namespace} --dry-run"
                );
                let writes = self.etcd.has_finalizer().then_some(Write::Step(Step::RemoveFinalizer));
                Some(Next { writes: writes.into_iter().collect(), ..says(State::ManagedByDruid, message) })
            }
        }
    }

    /// Returns the status that goes with a decision.
    pub(super) fn status(self, next: &Next) -> OwnedStatus {
        let (before, mut status) = (&self.etcd.status, self.etcd.status.clone());
        let written = |kind, status, reason, message| {
            condition(kind, (status, reason), message, before.condition(kind), &time(self.now))
        };
        let [unmanaged, taking_over, handing_back] = PHASES;
        let phase = match next.state {
            State::ManagedByDruid | State::ChecksFailed => Some(unmanaged),
            State::InProgress => Some(taking_over),
            State::HandingBack => Some(handing_back),
            State::Complete | State::HandBackWaits => None,
        };
        status.phase = phase.map(str::to_owned).or(status.phase);
        if matches!(next.state, State::InProgress | State::HandingBack) {
            // Nobody keeps the others true meanwhile.
            let message = "the cluster changes hands: see the condition TakenOver";
            status.conditions = vec![written("Ready", "Unknown", next.state.reason(), message)];
            (status.ready, status.health, status.last_errors) =
                (Some(false), Some("Unknown".to_owned()), Vec::new());
        }
        let own = written(
            TAKEN_OVER,
            if phase.is_none() { "True" } else { "False" },
            next.state.reason(),
            &next.message,
        );
        match status.conditions.iter_mut().find(|condition| condition.kind == TAKEN_OVER) {
            Some(present) => *present = own,
            None => status.conditions.push(own),
        }
        status
    }

    fn object(self, kind: Kind, name: &str) -> Option<&'a LiveObject> {
        self.inventory.objects.iter().find(|object| object.kind == kind && object.name == name)
    }

    fn own(self, kind: Kind, name: &str) -> Option<&'a LiveObject> {
        self.object(kind, name).filter(|object| object.belongs_to(&self.etcd.uid))
    }

    fn is_druids(self, LiveObject { object, .. }: &LiveObject) -> bool {
        label(object, MANAGED_BY) == DRUID && label(object, PART_OF) == self.etcd.name
    }

    fn record(self) -> Option<&'a LiveObject> {
        self.own(Kind::ConfigMap, &crate::member::ClusterRecord::name(&self.etcd.name))
    }

    fn pod_name(self, ordinal: u32) -> String {
        format!("{}-{ordinal}", self.etcd.name)
    }

    fn pod(self, ordinal: u32) -> Option<&'a Value> {
        self.inventory.pods.iter().find(|pod| *at(pod, "metadata.name") == self.pod_name(ordinal))
    }

    fn pods(self) -> impl Iterator<Item = &'a Value> {
        (0..self.etcd.spec.replicas).filter_map(move |ordinal| self.pod(ordinal))
    }

    /// Lists the members' claims, also those of members that have left.
    fn claims(self) -> impl Iterator<Item = &'a Value> {
        let prefix = super::render::claim_name(self.etcd, &format!("{}-", self.etcd.name));
        self.inventory.claims.iter().filter(move |claim| {
            at(claim, "metadata.name").as_str().is_some_and(|name| name.starts_with(&prefix))
        })
    }

    /// Deletes a StatefulSet without its pods.
    fn orphan(set: &LiveObject) -> (String, Vec<Write>) {
        let write = (!set.is_terminating).then(|| Write::Orphan(set.uid.clone()));
        ("the StatefulSet is deleted, and its pods stay".to_owned(), write.into_iter().collect())
    }
}
