//! Decides what an agent does next. The decision is a pure function: the first matching row of a
//! table determines the step. If no row matches, the agent waits. While etcd runs, the table in
//! `running` decides.
//!
//! | term | meaning |
//! |---|---|
//! | entry | an item of etcd's member list |
//! | log | etcd's WAL |
//! | permit | the controller's permission to bootstrap a new cluster |
//! | record | the agent's file on the volume, with the history of the volume's member |
//! | recorded cluster | the cluster that the controller has stored as this Etcd's |
//! | set aside | rename the data directory, and keep it |

pub(crate) mod acceptance;
mod bootstrap;
mod common;
mod data;
pub(crate) mod entry;
pub(crate) mod facts;
mod join;
pub(crate) mod observations;
pub(crate) mod origin;
pub(crate) mod peer;
pub(crate) mod record;
mod removal;
pub(crate) mod restored;
mod rollback;
pub(crate) mod running;
pub(crate) mod source;
pub(crate) mod vote;

use std::time::Duration;

use crate::base::member::{BootstrapPermit, Identity, MemberId, WaitReason};

pub(crate) use acceptance::{Blocker, obstacles_to_add};
use common::wait;
use facts::Facts;
pub(crate) use removal::note_of_removal;
pub(crate) use rollback::{note_of_rollback, was_rolled_back};

/// How long the API server must have failed to answer before the agent starts etcd on existing data
/// anyway. The API server may need this very cluster.
pub(crate) const START_WITHOUT_API_SERVER: Duration = Duration::from_secs(10);

/// What an agent does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Do nothing, report why, and decide again.
    Wait(Blocker),
    /// Remove this member from the cluster for good, by this id.
    Leave(Identity),
    /// Start etcd on the existing data.
    Start,
    /// Start etcd as a member that is already listed, with `initial-cluster-state` `existing`.
    StartExisting(MemberId),
    /// Rename the data directory, whose content is of no use any more.
    SetAside,
    /// Rename the data directory, if there is one, and delete the record. The record is from a
    /// start that never had a WAL, or from a member that the cluster no longer lists.
    Forget,
    /// Remove this member's own entry by this id, to join again.
    RemoveOwn(MemberId),
    /// Remove a learner of this Etcd that no pod will ever run.
    RemoveStray(MemberId),
    /// Add this member to the cluster as a learner.
    Add,
    /// Start etcd with `initial-cluster-state` `new`, by this permit.
    Bootstrap(BootstrapPermit),
}

/// A row of the decision table: returns the step for these facts, or `None` if the row doesn't
/// match.
pub(crate) type Row = fn(&Facts) -> Option<Step>;

/// The decision table. The first matching row wins.
///
/// | row | what the agent sees | what the agent does |
/// |---|---|---|
/// | `another_namespaces_data` | a record that was written in another namespace | waits, and contacts no cluster: etcd would act as the member of the original |
/// | `leave` | a removal request for this member, or a record that this member has left | leaves, or stays down. A pod that is wanted again joins as a new member. While the cluster doesn't answer, etcd runs: the others may need this vote for a quorum |
/// | `took_a_removed_id` | data of an id that was removed before etcd ever ran for the new one | sets the data aside |
/// | `removed_as_planned` | data of a member that the list doesn't contain, and that wasn't wanted any more at the removal | records that the member has left. If the list has this member by another id, forgets the data instead, and leaves by that id |
/// | `rolled_back` | a volume that holds less than its member had: fewer starts of etcd, or a shorter log | sets the data aside and joins again, if the cluster would accept a replacement now; otherwise waits |
/// | `another_members_data` | data of another member: swapped or cloned volumes | waits, and names both |
/// | `removal_without_answer` | this member as a learner that was about to be removed, to join again | repeats the removal |
/// | `own_data` | data of this member, which the member list contains; or, without a list, a record that doesn't contradict the data | starts etcd |
/// | `removed_itself` | data of an id that this member gave up to join again | sets the data aside |
/// | `removed_by_somebody` | data of a member that the list doesn't contain any more | waits: a person deletes the PVC, or every removal would undo itself |
/// | `another_clusters_data` | data of another cluster than the recorded one, the one at the endpoints, or another pod's | waits, and names both |
/// | `former_cluster` | data, and no cluster that answers | starts etcd if the volumes of a quorum are there; otherwise waits |
/// | `never_had_a_log` | a first start that left no log, and so has promised nothing | repeats the start while the permit is valid, or begins afresh |
/// | `useless_data` | half a data directory, or a learner's unreadable copy, while the cluster answers | sets the data aside |
/// | `unreadable` | data or a record that can't be read | waits, and names the PVC |
/// | `ending` | the Etcd is being deleted or gets fewer members, and this pod has no member yet | waits, and reports that the pod won't join: the controller counts on that |
/// | `form` | an unused permit, an empty volume, and no sign of another cluster | starts etcd with state `new` |
/// | `awaits_permit` | an empty volume, no source and no recorded cluster | waits for a permit |
/// | `unreachable` | no member list of the cluster that this member belongs to | waits, and says what doesn't answer; never starts with state `new` |
/// | `another_cluster_answers` | another cluster than the recorded one at the endpoints | waits |
/// | `runs_elsewhere` | an empty volume, and a member with this member's name and URL that answers | waits: a pod of the same name in another Kubernetes cluster runs that member |
/// | `own_entry_prepared` | this member's entry, for which etcd never ran | starts etcd with state `existing` |
/// | `own_entry_learner` | this member's entry, a learner, and no data | removes the entry, to join again |
/// | `own_entry_voter` | this member's entry, a voter, and no data: the disk was lost | removes the entry, to join again, if the cluster would accept a replacement now; otherwise waits |
/// | `collision` | another member's entry with this member's name or URL | waits, and names that member |
/// | `stray_learner` | a learner of this Etcd that no pod will ever be | removes the learner |
/// | `add_not_accepted` | a cluster that would reject an addition now | waits |
/// | `add` | no entry yet | checks everything that etcd would check too late, and adds itself as a learner |
pub(crate) const ROWS: &[(&str, Row)] = &[
    ("another_namespaces_data", data::another_namespaces_data),
    ("leave", removal::leave),
    ("took_a_removed_id", removal::took_a_removed_id),
    ("removed_as_planned", removal::removed_as_planned),
    ("rolled_back", rollback::rolled_back),
    ("another_members_data", data::another_members_data),
    ("removal_without_answer", removal::removal_without_answer),
    ("own_data", data::own_data),
    ("removed_itself", removal::removed_itself),
    ("removed_by_somebody", removal::removed_by_somebody),
    ("another_clusters_data", data::another_clusters_data),
    ("former_cluster", data::former_cluster),
    ("never_had_a_log", bootstrap::never_had_a_log),
    ("useless_data", data::useless_data),
    ("unreadable", data::unreadable),
    ("ending", join::ending),
    ("form", bootstrap::form),
    ("awaits_permit", bootstrap::awaits_permit),
    ("unreachable", join::unreachable),
    ("another_cluster_answers", join::another_cluster_answers),
    ("runs_elsewhere", join::runs_elsewhere),
    ("own_entry_prepared", join::own_entry_prepared),
    ("own_entry_learner", join::own_entry_learner),
    ("own_entry_voter", join::own_entry_voter),
    ("collision", join::collision),
    ("stray_learner", join::stray_learner),
    ("add_not_accepted", join::add_not_accepted),
    ("add", join::add),
];

/// Returns the name of the first matching row, and its step.
pub(crate) fn decide(facts: &Facts) -> (&'static str, Step) {
    decide_by(ROWS, facts)
}

/// Decides like [`decide`], but by other rows. Tests leave out single rows to show what each row
/// prevents.
pub(crate) fn decide_by<'a>(
    rows: impl IntoIterator<Item = &'a (&'static str, Row)>,
    facts: &Facts,
) -> (&'static str, Step) {
    let matched = rows.into_iter().find_map(|(name, row)| Some((*name, row(facts)?)));
    match &facts.controller_view {
        Ok(_) => matched.unwrap_or_else(|| ("no_row", no_row())),
        Err(error) => limit_without_api_server(matched, facts, error),
    }
}

/// Limits the matched row's step while the API server fails with `error`. Without what the API
/// server knows, only waiting and a delayed start on existing data are safe.
fn limit_without_api_server(
    matched: Option<(&'static str, Step)>,
    facts: &Facts,
    error: &str,
) -> (&'static str, Step) {
    match matched {
        Some((_, Step::Start)) if facts.unanswered_for < START_WITHOUT_API_SERVER => {
            let message = format!(
                "{error}; only the API server knows whether this volume was put back to an older \
                 state: etcd starts without its answer after {} s",
                START_WITHOUT_API_SERVER.as_secs()
            );
            ("api_server", wait(WaitReason::ApiServer, message))
        }
        Some(row @ (_, Step::Start | Step::Wait(_))) => row,
        _ => ("api_server", wait(WaitReason::ApiServer, error)),
    }
}

fn no_row() -> Step {
    wait(
        WaitReason::Configuration,
        "what is in the volume and what the cluster says don't go together: please report it",
    )
}

#[cfg(test)]
mod invariants;
#[cfg(test)]
mod tests;
