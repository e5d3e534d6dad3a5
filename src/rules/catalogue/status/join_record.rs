//! The immutable parts of a completed join's status: the condition
//! `BootstrappedWithExistingCluster`, and the *record* in `status.bootstrapWithExistingCluster`.
//! The record has the time of the join and the source's members. Its type is `Snapshot`, which has
//! nothing to do with etcd's snapshots.

use std::collections::HashSet;

use crate::base::text::phrase::{phrase, string};
use crate::etcd::effects::leaving_sources;
use crate::etcd::{BOOTSTRAPPED, ConditionStatus, Field, Operator, Snapshot, SourceMember, Status};
use crate::rules::finding::{Report, forbidden};
use crate::rules::input::{Change, View, items};

/// Returns `status.bootstrapWithExistingCluster`.
fn join_record<'a>(view: &View<'a>) -> &'a Field<Snapshot<'a>> {
    view.status().map_or(&Field::Absent, |status| &status.bootstrap_with_existing_cluster)
}

fn members<'a>(record: &'a Snapshot<'a>) -> impl Iterator<Item = &'a SourceMember<'a>> {
    items(&record.members).map(|(_, member)| member)
}

/// Checks that the record of the joined cluster is neither changed nor removed, except when
/// etcd-druid prunes the record.
pub(super) fn status_snapshot_write_once(change: &Change<'_>, report: &mut Report) {
    let old = join_record(change.old);
    let new = join_record(change.new);
    if !old.is_set() || old == new {
        return;
    }

    let is_pruning = is_pruned(change);
    if is_pruning && change.settings.operator() == Operator::Druid {
        return;
    }

    let remark = if is_pruning { " (only etcd-druid prunes it)" } else { "" };
    let problem = phrase!(
        "can't be {}{}: it records which cluster was joined, and deletion and hibernation depend \
         on it",
        if new.is_absent() { "removed" } else { "changed" },
        remark
    );

    report.add(
        forbidden("status.bootstrapWithExistingCluster")
            .because(problem)
            .fix("restore the stored value"),
    );
}

/// Whether the record only loses members that the spec no longer lists, or is removed with the last
/// such member. etcd-druid 0.39 prunes the record after removing those members from the cluster.
fn is_pruned(change: &Change<'_>) -> bool {
    let Some(old) = join_record(change.old).get() else { return false };
    let recorded = members(old).filter_map(|member| member.name.text());
    let listed = change.old.members.iter().filter_map(|(_, member)| member.name.text());
    let unlisted: HashSet<&str> = leaving_sources(recorded, listed).into_iter().collect();

    match join_record(change.new) {
        Field::Absent => members(old).all(|member| is_named_in(member, &unlisted)),
        Field::Wrong(_) => false,
        Field::Set(new) => {
            let mut kept = members(new).peekable();
            // Each old member must be the next one in the new record, or no longer be in the spec.
            let drops_only_unlisted = members(old)
                .all(|member| kept.next_if_eq(&member).is_some() || is_named_in(member, &unlisted));
            let adds_member = kept.next().is_some();
            drops_only_unlisted && !adds_member && new.joined_at == old.joined_at
        }
    }
}

fn is_named_in(member: &SourceMember<'_>, names: &HashSet<&str>) -> bool {
    member.name.text().is_some_and(|name| names.contains(name))
}

fn has_join_condition(status: &Status<'_>) -> bool {
    status.conditions_of(BOOTSTRAPPED).next().is_some()
}

/// Checks that a completed join stays complete.
pub(super) fn status_bootstrap_sticky(change: &Change<'_>, report: &mut Report) {
    if !join_record(change.old).is_set() || !change.old.status().is_some_and(has_join_condition) {
        return;
    }
    // When pruning removes the whole record, the condition may change too.
    if join_record(change.new).is_absent() && is_pruned(change) {
        return;
    }

    let Some(new) = change.new.status().filter(|status| has_join_condition(status)) else {
        let problem = phrase!(
            "{} can't be removed while status.bootstrapWithExistingCluster is set",
            BOOTSTRAPPED
        );
        report.add(forbidden("status.conditions").because(problem).fix("keep the condition"));
        return;
    };
    // Only a condition that was `True` must stay so.
    if !change.old.is_join_complete() {
        return;
    }

    for (index, condition) in new.conditions_of(BOOTSTRAPPED) {
        if condition.has(ConditionStatus::True) {
            continue;
        }

        let problem = phrase!(
            "{} can't leave True while status.bootstrapWithExistingCluster is set: the members \
             have joined",
            BOOTSTRAPPED
        );
        let fix = phrase!("write {}, and say what is wrong in another condition", string("True"));
        report.add(
            forbidden(format_args!("status.conditions[{index}].status")).because(problem).fix(fix),
        );
    }
}
