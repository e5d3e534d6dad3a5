//! Decides what an undo writes, and in which order.
//!
//! An undo compares the earlier moment `from` with the later moment `to`, and writes to the `live`
//! cluster. Each changed key gets a verdict in four steps: it may be left out as transient or
//! derived, it may conflict with a newer write, its write may do harm, and it may lack a
//! dependency.
//!
//! The rules are about what Kubernetes' controllers would do next. The rules look only within an
//! object's control plane, and refuse an object without a control plane. An *opaque* object is
//! encrypted or in CBOR, so only its key says what it is.

mod harm;
mod needs;
mod order;
mod skipped;
mod unreadable;
mod values;

use std::collections::{BTreeMap, BTreeSet};

pub(crate) use self::harm::UndoBlocker;
use self::needs::{Cluster, DERIVED, companions, is_replaceable};
pub(super) use self::needs::{Prerequisite, Role};
pub(crate) use self::values::{Later, RestoredValues, UndoFinding, choose_values};
use super::details::Details;
use super::filter::{ChangedKey, Filter};
use super::names::{ADDRESSES, CLAIMS, DEFINITIONS, ENDPOINTS, NAMESPACES, SERVICES, VOLUMES};
use super::object::Object;
use super::state::{Keys, Version};
use super::trail::Trail;

/// What an undo reverts, in addition to deletions.
#[derive(Clone, Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "they are flags")]
pub(crate) struct Options {
    /// Whether changed keys get their earlier values.
    pub(crate) changed: bool,
    /// Whether created keys are deleted.
    pub(crate) created: bool,
    /// Whether keys are written that expire, or that a controller creates again.
    pub(crate) transient: bool,
    pub(crate) values: RestoredValues,
    /// Whether kube-controller-manager has restarted since the deletion, or is stopped.
    pub(crate) controllers_restarted: bool,
    /// Whether to write to a cluster that has nothing left to be compared with the backup.
    pub(crate) unchecked: bool,
    /// Names of encryption keys that the API server has, although no stored value uses these keys.
    pub(crate) encryption_keys: Vec<String>,
    /// API versions that the API server can read, although no stored value uses these versions.
    pub(crate) api_versions: Vec<String>,
}

impl Options {
    /// Whether a plan may write this version, so that its value must be kept. Addresses, CRDs,
    /// Endpoints and PVs can be restored together with a selected object.
    pub(crate) fn may_write(&self, filter: &Filter, key: &[u8], version: &Version) -> bool {
        let resource = version.object.as_ref().map_or("", |object| &object.resource);
        // The resource of an opaque value isn't known yet.
        version.object.as_deref().is_some_and(Object::is_opaque)
            || [ADDRESSES, DEFINITIONS, ENDPOINTS, VOLUMES].contains(&resource)
            || (filter.may_select(key, version)
                && (self.transient || skipped::short_lived(resource).is_none()))
    }
}

/// What becomes of a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeyVerdict {
    Write,
    /// The change is undone already.
    Done,
    /// The key is skipped, since the key expires or is maintained by Kubernetes.
    LeftOut(&'static str),
    /// The key has a newer write.
    Conflict(String),
    /// The write would do harm, or wouldn't last.
    Refused(String),
}

/// One change, with its verdict.
#[derive(Clone, Debug)]
pub(crate) struct UndoStep<'k> {
    pub(crate) change: ChangedKey<'k>,
    pub(crate) verdict: KeyVerdict,
    /// What happened to the key between the restored version and its deletion.
    pub(crate) later: Later,
    /// Whether a later object of the same name was created and deleted too.
    was_replaced: bool,
    /// Whether a damaged file may have lost a later write or a deletion of the key.
    may_be_outdated: bool,
    pub(super) needs: Vec<Prerequisite>,
}

type UndoSteps<'k> = BTreeMap<&'k [u8], UndoStep<'k>>;

/// The steps, in the order of their writes.
#[derive(Debug)]
pub(crate) struct UndoPlan<'k> {
    pub(crate) steps: Vec<UndoStep<'k>>,
    /// Number of selected changes that the options don't ask for.
    pub(crate) kept: usize,
    /// The selected keys that were created after the earlier moment and then deleted, and that have
    /// no step.
    pub(crate) omitted: Vec<&'k [u8]>,
    pub(crate) trail: &'k Trail,
}

/// The inputs of a plan.
#[derive(Clone, Copy)]
pub(crate) struct States<'k> {
    /// The earlier moment, after [`choose_values`].
    pub(crate) from: &'k Keys,
    /// The later moment.
    pub(crate) to: &'k Keys,
    /// The running cluster.
    pub(crate) live: &'k Keys,
    /// The known history between `from` and `to`.
    pub(crate) trail: &'k Trail,
}

/// Plans the way back from `to` to `from`.
pub(crate) fn plan<'k>(
    states: States<'k>,
    filter: &Filter,
    options: &Options,
) -> Result<UndoPlan<'k>, UndoBlocker> {
    let States { from, to, live, trail: Trail { deleted, replaced, loss, start, .. } } = states;
    harm::check_moment(from, filter)?;

    let (mut changes, kept): (Vec<_>, Vec<_>) =
        filter.compare(from, to).into_iter().partition(|change| {
            let is_asked_for =
                if change.before.is_some() { options.changed } else { options.created };
            change.was_deleted() || change.is_being_deleted() || is_asked_for
        });

    // Some deleted keys return with a selected object, such as the PV of a PVC.
    let companion_keys: BTreeSet<_> = changes
        .iter()
        .filter(|change| change.before.is_some())
        .filter_map(ChangedKey::object)
        .flat_map(|object| companions(object, filter))
        .collect();
    for key in companion_keys.iter().filter(|key| !to.contains_key(*key)) {
        if let Some((key, before)) = from.get_key_value(key) {
            changes.push(ChangedKey { key, before: Some(before), after: None });
        }
    }

    let cluster = Cluster::new(states, options);
    let mut steps = UndoSteps::new();
    for change in changes {
        let mut step = UndoStep {
            change,
            verdict: KeyVerdict::Write,
            later: Later::from_change(&change, deleted),
            was_replaced: replaced.contains(change.key),
            may_be_outdated: change
                .before
                .is_some_and(|old| loss.may_be_outdated(old.mod_revision, *start)),
            needs: Vec::new(),
        };

        step.verdict = match cluster.left_out(&change) {
            Some(why) => KeyVerdict::LeftOut(why),
            None => step.judge_key(live.get(change.key), options),
        };

        if step.verdict == KeyVerdict::Write {
            step.needs = step.object().map_or_default(|object| cluster.needs(object));
            let why = cluster.unreadable(&step).or_else(|| cluster.harm(&step, step.object()?));
            step.verdict = why.map_or(KeyVerdict::Write, KeyVerdict::Refused);
        }
        steps.insert(change.key, step);
    }

    // A write that is refused for a missing dependency may be another write's dependency.
    while let unmet @ [_, ..] = cluster.unmet(&steps).as_slice() {
        for (key, verdict) in unmet {
            if let Some(step) = steps.get_mut(&**key) {
                step.verdict = verdict.clone();
            }
        }
    }

    let omitted = deleted.iter().filter(|(key, last)| is_omitted(&cluster, filter, key, last));
    let omitted = omitted.map(|(key, _)| key.as_slice()).collect();
    Ok(UndoPlan { steps: order::sorted(steps), kept: kept.len(), omitted, trail: states.trail })
}

/// Whether a deleted key is selected and worth restoring, but is in none of the states.
fn is_omitted(cluster: &Cluster<'_>, filter: &Filter, key: &[u8], last: &Version) -> bool {
    let States { from, to, live, .. } = cluster.states;
    [from, to, live].iter().all(|keys| !keys.contains_key(key))
        && filter.selects(key, last)
        && !last.object.as_deref().is_some_and(is_replaceable)
        && cluster.left_out(&ChangedKey { key, before: Some(last), after: None }).is_none()
}

impl<'k> UndoStep<'k> {
    /// Returns the object that the step writes.
    fn object(&self) -> Option<&'k Object> {
        self.change.before?.restorable().object.as_deref()
    }

    /// Returns the key of the owner that is going to adopt the step's object.
    pub(super) fn adopter(&self) -> Option<&[u8]> {
        self.needs.iter().find(|need| matches!(need.role, Role::Adopter(_))).map(|need| &*need.key)
    }

    pub(crate) const fn has_failed(&self) -> bool {
        matches!(self.verdict, KeyVerdict::Conflict(_) | KeyVerdict::Refused(_))
    }

    /// Returns the verdict for a key that another client has written or deleted. That is no
    /// conflict if Kubernetes creates an equivalent object by itself.
    pub(super) fn overtaken(&self, how: &str) -> KeyVerdict {
        if self.object().is_some_and(is_replaceable) {
            KeyVerdict::LeftOut(DERIVED)
        } else {
            KeyVerdict::Conflict(how.to_owned())
        }
    }

    /// Whether the step restores a `CronJob` that may have run since the restored version. Its
    /// `lastScheduleTime` is then set to now, so that it doesn't repeat that run.
    pub(super) fn skips_missed_runs(&self) -> bool {
        self.later != Later::Nothing
            && self
                .object()
                .is_some_and(|object| object.resource == "cronjobs" && !object.is_opaque())
    }

    /// Whether the step writes an older value than the last value, for an object that no controller
    /// replaces.
    pub(crate) fn is_outdated(&self) -> bool {
        matches!(self.later, Later::Written(_)) && !self.object().is_some_and(is_replaceable)
    }

    /// Returns the remarks about the step's write that a person wouldn't expect.
    pub(crate) fn notes(&self) -> Vec<String> {
        let Some(old) = self.change.before else { return Vec::new() };
        if !self.change.was_deleted() {
            return Vec::new();
        }

        let written = match self.later {
            Later::Written(revision) if self.is_outdated() => {
                Some(format!("returns without its write of revision {revision}"))
            }
            _ => None,
        };

        let others = [
            (
                old.is_ending(),
                "was already being deleted at that moment: what it owned may need an earlier one",
            ),
            (
                self.was_replaced,
                "a later object of this name was deleted, too: to restore that one, choose a later \
                 moment",
            ),
            (
                self.later == Later::Hidden,
                "returns without its later writes, which are encrypted and may have begun its \
                 deletion",
            ),
            (
                self.may_be_outdated && self.later == Later::Unknown,
                "may be outdated, or may have been deleted on purpose: the file has lost later \
                 changes",
            ),
            (self.skips_missed_runs(), "skips the runs that were due until now"),
            (
                matches!(old.details(), Details::Volume { is_retained: false, .. }),
                "its reclaim policy isn't Retain: check that its disk still exists",
            ),
        ];

        let others = others.into_iter().filter_map(|(applies, text)| applies.then_some(text));
        written.into_iter().chain(others.map(str::to_owned)).collect()
    }

    /// Returns the verdict that follows from the step's own key, regardless of other objects.
    fn judge_key(&self, live: Option<&Version>, options: &Options) -> KeyVerdict {
        let change = &self.change;
        let Some(old) = change.before.map(Version::restorable) else {
            return judge_created_key(change, live);
        };
        let is_unchanged_since_to =
            matches!((live, change.after), (Some(live), Some(after)) if live.is_still(after));

        // The first arm that applies wins.
        match live {
            // The key already has its earlier value. An undo writes without a lease, so 0 counts.
            Some(live) if live.has_intent_of(old) && [0, old.lease].contains(&live.lease) => {
                KeyVerdict::Done
            }
            Some(live)
                if live.is_terminating()
                    && change.object().is_some_and(|object| {
                        [NAMESPACES, CLAIMS, VOLUMES].contains(&&*object.resource)
                    }) =>
            {
                refused(
                    "is being deleted: run this again when it is gone. To keep a disk, first give \
                     its PV the reclaim policy Retain",
                )
            }
            Some(live) if live.is_terminating() => {
                refused("is being deleted: run this again when it is gone")
            }
            // An earlier run has restored the object, and the object's controller has written
            // since.
            Some(live)
                if change.was_deleted() && old.uid().is_some() && live.uid() == old.uid() =>
            {
                KeyVerdict::Done
            }
            // The key was created again. Only a key without a Kubernetes object is overwritten
            // then, like a changed key.
            Some(live)
                if change.was_deleted()
                    && !(options.changed && is_unchanged_since_to && old.object.is_none()) =>
            {
                self.overtaken(&format!("was created again, at revision {}", live.create_revision))
            }
            Some(live) if !is_unchanged_since_to => conflict_with(live),
            None if !change.was_deleted() => {
                KeyVerdict::Conflict("was deleted after --to".to_owned())
            }
            _ if old.is_ending() => refused("was already being deleted: choose an earlier --from"),
            _ => KeyVerdict::Write,
        }
    }
}

/// Returns the verdict for a key that the earlier moment lacks, so that an undo would delete it.
fn judge_created_key(change: &ChangedKey<'_>, live: Option<&Version>) -> KeyVerdict {
    match live {
        None => KeyVerdict::Done,
        Some(_) if change.object().is_some() => {
            refused("would skip its finalizers: use kubectl delete")
        }
        Some(live) if change.after.is_some_and(|after| live.is_still(after)) => KeyVerdict::Write,
        Some(live) => conflict_with(live),
    }
}

fn conflict_with(live: &Version) -> KeyVerdict {
    KeyVerdict::Conflict(format!("was written at revision {}", live.mod_revision))
}

fn refused(why: &str) -> KeyVerdict {
    KeyVerdict::Refused(why.to_owned())
}

impl<'k> UndoPlan<'k> {
    pub(crate) fn writes(&self) -> impl Iterator<Item = &UndoStep<'k>> {
        self.steps.iter().filter(|step| step.verdict == KeyVerdict::Write)
    }

    /// Says what the plan's writes can't bring back.
    pub(crate) fn limits(&self) -> Vec<&'static str> {
        let objects = || self.writes().filter_map(UndoStep::object);
        let limits = [
            (
                objects().next().is_some(),
                "These writes bypass admission, quotas and Kubernetes' audit log, and bring back \
                 nothing outside of etcd.",
            ),
            (
                objects().any(|object| object.resource == SERVICES),
                "A Service's load balancer is created again, perhaps with another address.",
            ),
            (
                objects().any(Object::is_opaque),
                "An encrypted object doesn't show its owners or a pending deletion: check that it \
                 stays. One with a finalizer may stay only with --earlier-values.",
            ),
        ];
        limits.into_iter().filter_map(|(applies, text)| applies.then_some(text)).collect()
    }
}
