//! Rolls out changes: one pod at a time, the leader last, and only while the cluster can do without
//! the pod.
//!
//! A stopping leader hands leadership to the newest pod, so it moves only once in a rollout.
//!
//! If only CPU and memory change, a pod is resized in place. It is replaced instead if it can't be
//! resized, if the new requests exceed its node's capacity, or if the node has had no room for five
//! minutes.

use jiff::Timestamp;

use super::hash_check::awaits_hash_check;
use super::restart::{NEW_TEMPLATE, check_replaceable, next_pod, propose};
use super::upgrade::awaits_turn;
use crate::base::member::Role;
use crate::controller::observe::resize::{RESIZING, Resize, resize};
use crate::controller::observe::{LiveObject, NOSPACE, Observed, Pod};
use crate::controller::plan::{Cost, Draft, Mechanism, Priority, Progress, Proposal, Write};
use crate::controller::render::{CONFIG_HASH, POD_HASH};
use crate::etcd::{ConditionStatus, ConditionType};

/// How long it takes, in seconds, until every node has brought a changed Secret into its pods: a
/// kubelet syncs a pod about once a minute, and reads the Secret from a cache.
const SECRET_SPREAD_SECONDS: i64 = 180;
const CHANGED_CA: &str = "its CA has changed, which etcd reads only when it starts";

pub(super) fn next(observed: &Observed, draft: &mut Draft) -> Progress {
    let Some(set) = observed.inputs.stateful_set() else { return Progress::Done };
    let Some(revision) = observed.inputs.revision() else {
        let why = "the StatefulSet's last change has not been seen by its controller yet";
        return Progress::Waits(why.to_owned());
    };

    // A pod whose member is about to leave isn't replaced.
    let staying = observed.inputs.pods.iter().filter(|pod| !observed.is_to_leave(pod));
    let outdated: Vec<&Pod> = staying
        .filter(|pod| {
            may_update_now(observed, pod) && reason_to_replace(observed, pod, revision).is_some()
        })
        .collect();
    if outdated.is_empty() {
        return Progress::Done;
    }

    match next_update(observed, set, revision, &outdated) {
        Ok((proposal, message)) => draft.propose(Mechanism::Rollout, proposal, message),
        Err(wait) => wait,
    }
}

/// Returns the proposal for the next pod, and its message. The error says what the rollout waits
/// for.
fn next_update(
    observed: &Observed,
    set: &LiveObject,
    revision: &str,
    outdated: &[&Pod],
) -> Result<(Proposal, String), Progress> {
    check_replaceable(observed)?;
    let resizing = |pod: &Pod| format!("{} gets its new CPU and memory", pod.name);

    // Finish a resize that has begun before touching another pod. A pod on a lost node is skipped,
    // since its resize never completes.
    for pod in outdated.iter().copied().filter(|pod| observed.inputs.lost_node(pod).is_none()) {
        match resize(observed, pod, set) {
            Resize::Done => {
                let mark = Write::MarkRevision(pod.into(), revision.to_owned());
                return Ok((Proposal::new(mark, Cost::Nothing, Priority::Repair), resizing(pod)));
            }
            Resize::UnderWay(why) if why.is_empty() => return Err(Progress::Waits(resizing(pod))),
            Resize::UnderWay(why) => {
                return Err(Progress::Waits(format!("{}: {why}", resizing(pod))));
            }
            Resize::Needed(_) | Resize::Impossible => {}
        }
    }

    if let Some(why) = why_leader_awaits_ca(observed, outdated, revision) {
        return Err(Progress::Waits(why));
    }

    let pod = next_pod(observed, outdated)?;
    let because = reason_to_replace(observed, pod, revision).unwrap_or_default();
    let (write, message) = match resize(observed, pod, set) {
        // Label the pod first, so that it doesn't count as updated if the spec is changed back.
        Resize::Needed(_) if pod.revision != RESIZING => {
            (Write::MarkRevision(pod.into(), RESIZING.to_owned()), resizing(pod))
        }
        Resize::Needed(containers) => {
            (Write::ResizePod { pod: pod.into(), containers }, resizing(pod))
        }
        _ => (Write::restart(pod, because), format!("{} is being replaced: {because}", pod.name)),
    };

    // If the database is full, a changed configuration of etcd may bring a higher quota.
    let is_remedy =
        observed.inputs.has_alarm(NOSPACE) && observed.inputs.differs_in(pod, CONFIG_HASH);
    let priority = if is_remedy { Priority::Remedy } else { Priority::Rollout };
    Ok((propose(observed, pod, write, priority), message))
}

/// Whether a pod may be updated now. After an upgrade of etcd-warden, restarts wait for this Etcd's
/// turn. Until then, a ready pod is updated only if nothing but its CPU and memory change.
fn may_update_now(observed: &Observed, pod: &Pod) -> bool {
    if !awaits_turn(observed.upgrade.as_ref()) || !pod.is_ready {
        return true;
    }

    // `POD_HASH` covers all fields that can't be changed in a running pod.
    let needs_restart = observed.inputs.differs_in(pod, POD_HASH);
    pod.outdated_object.is_some() && !needs_restart
}

/// Says why a pod has to be replaced. Returns `None` if the pod is up to date.
fn reason_to_replace(observed: &Observed, pod: &Pod, revision: &str) -> Option<&'static str> {
    if pod.revision != revision {
        return Some(NEW_TEMPLATE);
    }
    if pod
        .claim
        .as_ref()
        .is_some_and(|claim| claim.needs_another_pod(pod.created, observed.inputs.now))
    {
        return Some("its volume has grown, and its file system grows when it is mounted again");
    }

    if pod.has_stale_watches() {
        return Some("a user has lost access, and only a restart ends its watches");
    }
    if awaits_hash_check(observed, pod) {
        return Some("the cluster is no longer shared, and a restart enables the corruption check");
    }

    let changed = pod.report().is_some_and(|report| report.ca_changed);
    changed.then_some(CHANGED_CA)
}

/// Says why the leader isn't replaced yet, if it is the only member that has seen a changed CA. The
/// other members will see it within [`SECRET_SPREAD_SECONDS`], and restart too. If the leader went
/// first, leadership would go to a member that restarts next.
fn why_leader_awaits_ca(observed: &Observed, outdated: &[&Pod], revision: &str) -> Option<String> {
    let inputs = &observed.inputs;
    let [leader] = outdated else { return None };
    if leader.role() != Some(Role::Leader) || !leader.is_ready {
        return None;
    }

    if reason_to_replace(observed, leader, revision) != Some(CHANGED_CA) {
        return None;
    }

    let not_updated = inputs
        .etcd
        .status
        .find(ConditionType::AllMembersUpdated)
        .filter(|not_updated| not_updated.status == ConditionStatus::False);
    let rollout_start = not_updated
        .and_then(|not_updated| not_updated.last_transition_time.parse::<Timestamp>().ok());
    let rollout_start = rollout_start.unwrap_or(inputs.now);

    // A follower that has started since the rollout began has read the new CA already.
    let mut followers = inputs.pods.iter().filter(|pod| pod.name != leader.name);
    let other = followers.find(|pod| has_started_before(pod, rollout_start))?;
    if inputs.now.as_second() - rollout_start.as_second() >= SECRET_SPREAD_SECONDS {
        return None;
    }

    Some(format!(
        "{} leads, and its CA has changed: it is replaced after {}, whose node has not \
         brought the changed Secret yet",
        leader.name, other.name
    ))
}

fn has_started_before(pod: &Pod, time: Timestamp) -> bool {
    let Some(report) = pod.report() else { return false };
    report.started.parse::<Timestamp>().is_ok_and(|started| started < time)
}
