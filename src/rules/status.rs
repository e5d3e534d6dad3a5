//! Rules about the immutable parts of a completed join's status.

use std::collections::HashSet;

use super::change::Change;
use super::report::Report;
use super::view::items;
use crate::etcd::effects::leaving_sources;
use crate::etcd::{BOOTSTRAPPED, Field, Operator, Snapshot, Status};

/// Checks that the record of the joined cluster is neither changed nor removed, except as etcd-druid prunes it.
pub(super) fn status_snapshot_write_once(change: &Change<'_>, report: &mut Report) {
    let Some(old) = change.old.status().filter(|status| status.bootstrap_with_existing_cluster.is_set())
    else {
        return;
    };
    let new = change.new.status().map_or(&Field::Absent, |status| &status.bootstrap_with_existing_cluster);
    if *new == old.bootstrap_with_existing_cluster || is_pruned(change) {
        return;
    }
    let what = if new.is_absent() { "removed" } else { "changed" };
    report.forbidden(
        "status.bootstrapWithExistingCluster",
        format!(
            "can't be {what}: it records which cluster was joined, and deletion and hibernation depend on it. \
             Restore the stored value"
        ),
    );
}

/// Whether the record only loses members that the spec no longer lists, and goes with the last one. etcd-druid 0.39 writes
/// that after it has removed them from the cluster.
fn is_pruned<'a>(change: &Change<'a>) -> bool {
    let record =
        |status: Option<&'a Status<'a>>| status.map(|status| &status.bootstrap_with_existing_cluster);
    let old = record(change.old.status()).and_then(Field::get);
    let Some(old) = old.filter(|_| change.settings.operator() == Operator::Druid) else { return false };
    let members = |record: &'a Snapshot<'a>| items(&record.members).map(|(_, member)| member);
    let listed = change.old.members.iter().filter_map(|(_, member)| member.name.text());
    let left = leaving_sources(members(old).filter_map(|member| member.name.text()), listed);
    let left: HashSet<&str> = left.into_iter().collect();
    let has_left = |name: Option<&str>| name.is_some_and(|name| left.contains(name));
    match record(change.new.status()).unwrap_or(&Field::Absent) {
        Field::Absent => members(old).all(|member| has_left(member.name.text())),
        Field::Wrong(_) => false,
        Field::Set(new) => {
            let mut kept = members(new).peekable();
            let is_part =
                members(old).all(|member| kept.next_if_eq(&member).is_some() || has_left(member.name.text()));
            is_part && kept.next().is_none() && new.joined_at == old.joined_at
        }
    }
}

/// Checks that a completed join stays complete.
pub(super) fn status_bootstrap_sticky(change: &Change<'_>, report: &mut Report) {
    let Some(old) = change.old.status().filter(|status| status.bootstrap_with_existing_cluster.is_set())
    else {
        return;
    };
    if old.conditions_of(BOOTSTRAPPED).next().is_none() {
        return;
    }
    let new = change.new.status();
    if new.is_none_or(|new| new.bootstrap_with_existing_cluster.is_absent()) && is_pruned(change) {
        return;
    }
    if new.is_none_or(|status| status.conditions_of(BOOTSTRAPPED).next().is_none()) {
        report.forbidden(
            "status.conditions",
            format!("{BOOTSTRAPPED} can't be removed while status.bootstrapWithExistingCluster is set; keep the condition"),
        );
    } else if let Some(new) = new.filter(|_| old.bootstrapped()) {
        stays_true(new, report);
    }
}

fn stays_true(new: &Status<'_>, report: &mut Report) {
    for (index, condition) in new.conditions_of(BOOTSTRAPPED) {
        if condition.status.text() == Some("True") {
            continue;
        }
        let detail = format!(
            "{BOOTSTRAPPED} can't leave True while status.bootstrapWithExistingCluster is set: the members have \
             joined. Write \"True\", and say what is wrong in another condition"
        );
        report.forbidden(format_args!("status.conditions[{index}].status"), detail);
    }
}
