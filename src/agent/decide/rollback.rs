//! The row of the decision table for a volume that was put back to an older state, as from a volume
//! snapshot. The agent compares the volume with what this pod has reported earlier (`facts.seen`).
//! The *record* is the agent's own file on the volume.

use super::Step;
use super::acceptance::blocker_of_replacement;
use super::common::{describe_pvc, own_cluster, wait};
use super::facts::{Facts, Live, Sibling};
use super::record::Record;
use crate::base::member::{MemberId, Owner, Volume, WaitReason};

/// Prevents a member from running on an older copy of its volume. The member has forgotten what it
/// acknowledged, and could help to lose an acknowledged write.
pub(super) fn rolled_back(facts: &Facts) -> Option<Step> {
    let member = facts.id_in_log()?;
    let proof = match proof_of_rollback(facts, member) {
        Some(proof) => proof,
        None if is_rollback_recorded(facts, member) => "that was found before".to_owned(),
        None => return None,
    };

    let finding = format!("{} was put back to an older state: {proof}", describe_pvc(facts));
    let Some((_, live)) = own_cluster(facts) else {
        return Some(wait(
            WaitReason::RolledBack,
            format!("{finding}; {}", rollback_remedy(facts)),
        ));
    };
    replace_data(facts, live, member, &finding)
}

/// Whether the record notes a rollback that was found under this Etcd. An earlier Etcd's note
/// doesn't count, since creating the Etcd again is how a person accepts restored volumes.
fn is_rollback_recorded(facts: &Facts, member: MemberId) -> bool {
    let Some(record) = facts.own_record() else { return false };
    record.etcd == facts.config.owner.uid && record.rolled_back == Some(member)
}

/// Whether the volume was found to be rolled back, under this or an earlier Etcd, and etcd hasn't
/// run since.
pub(crate) fn was_rolled_back(facts: &Facts) -> bool {
    let Some(member) = facts.id_in_log() else { return false };
    facts.own_record().is_some_and(|record| record.rolled_back == Some(member))
}

/// Returns the step that renames the data directory, so that the member joins again. Waits instead
/// while the cluster wouldn't accept the replacement. Returns `None` if the member isn't listed.
pub(super) fn replace_data(
    facts: &Facts,
    live: &Live,
    member: MemberId,
    why: &str,
) -> Option<Step> {
    let own = live.member(member)?;
    match blocker_of_replacement(facts, live, own) {
        Some(blocker) => Some(wait(blocker.why, format!("{why}; {}", blocker.message))),
        None => Some(Step::SetAside),
    }
}

/// Returns the proof that a volume holds less than its member had: fewer starts of etcd, or a
/// shorter WAL. Returns `None` without a proof.
fn proof_of_rollback(facts: &Facts, member: MemberId) -> Option<String> {
    let seen = facts.seen(member)?;
    if let Some(Record { starts, .. }) = facts.record()
        && *starts < seen.starts
    {
        return Some(format!(
            "etcd was started {starts} times on it, and {} times in all",
            seen.starts
        ));
    }

    let last = facts.last_entry.filter(|last| *last < seen.committed)?;
    Some(format!(
        "its log ends at entry {last}, and this member had committed entry {}",
        seen.committed
    ))
}

/// Returns the volume's record with a note that the volume was rolled back. The proof needs the API
/// server, and the note still works while that doesn't answer. Returns `None` if the volume wasn't
/// rolled back, has no record, or has this note already.
pub(crate) fn note_of_rollback(facts: &Facts) -> Option<Record> {
    let member = facts.id_in_log()?;
    let record = facts.own_record().filter(|record| record.rolled_back != Some(member))?;
    proof_of_rollback(facts, member)?;
    Some(Record { rolled_back: Some(member), ..record.clone() })
}

/// Returns what a person can do about a rolled-back volume while its cluster doesn't answer.
fn rollback_remedy(facts: &Facts) -> String {
    let Some(view) = facts.controller_view() else { return String::new() };

    let Owner { name, namespace, .. } = &facts.config.owner;
    if view.siblings.iter().all(is_older_or_empty) {
        return format!(
            "so are all volumes of this Etcd, as after a restore. To continue with their data, \
             delete the Etcd and create it again from its manifest: \
             kubectl delete etcd {name} -n {namespace} keeps the PVCs. What was written later is \
             lost then. If other Etcds share the cluster, do that only if all their volumes were \
             restored too"
        );
    }

    "it waits until the others have a quorum, and then joins again: with what it has forgotten, it \
     must not vote"
        .to_owned()
}

fn is_older_or_empty(sibling: &Sibling) -> bool {
    match &sibling.volume {
        Some(Volume::Data { .. }) => sibling.why == Some(WaitReason::RolledBack),
        Some(Volume::Empty) => true,
        Some(Volume::Unreadable(_)) | None => false,
    }
}
