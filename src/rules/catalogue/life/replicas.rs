//! The number of members.

use std::ops::Range;

use crate::base::text::phrase::{Phrase, bare, phrase, value};
use crate::etcd::{Field, Operator, REPLICAS_MAX, Status, druid};
use crate::rules::common::joiners::{list_joiners, removing_field};
use crate::rules::common::reconciliation::{
    announce_wait_for_druid, is_reconcile_requested, is_suspended,
};
use crate::rules::finding::{
    Report, WarningCollector, field_warning, forbidden, invalid_number, required, warning,
};
use crate::rules::input::replicas::{
    KnownSize, REPLICAS, is_asleep, is_size_frozen, known_size, present_size, replicas_changed,
};
use crate::rules::input::shared::SharedCluster;
use crate::rules::input::{BOOTSTRAP, Change, Settings, View, items};

/// Checks that `replicas` is present, and neither negative nor far too large.
pub(super) fn replicas_range(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(spec) = view.spec() else { return };
    let draft = match &spec.replicas {
        Field::Absent => required(REPLICAS),
        Field::Set(replicas) if replicas.0 < 0 => {
            invalid_number(REPLICAS, replicas.0).because("a number of members can't be negative")
        }
        Field::Set(replicas) if replicas.0 > REPLICAS_MAX => invalid_number(REPLICAS, replicas.0)
            .because(phrase!("a cluster has at most {} members", REPLICAS_MAX)),
        Field::Set(_) | Field::Wrong(_) => return,
    };

    let fix = phrase!(
        "write the number of members, usually {}, {} or {}",
        value("1"),
        value("3"),
        value("5")
    );
    report.add(draft.fix(fix).or_stored_value());
}

/// Checks that `replicas` shrinks only to 0, or where a controller takes members out of the
/// cluster. Also checks that a hibernated cluster wakes with at least its known number of members.
pub(super) fn replicas_no_shrink(change: &Change<'_>, report: &mut Report) {
    let Some((old, new)) = replicas_changed(change) else { return };
    // During a join, `bootstrap-replicas-frozen` reports the change.
    if is_size_frozen(change) || new == 0 {
        return;
    }

    let KnownSize { members, source: recorded_in } = known_size(change.old);
    // etcd-druid either removes the members or, in older releases, has a CRD that rejects the
    // change. But it takes no member out of an Etcd that is being deleted.
    let is_left_to_druid = change.is_run_by_druid() && !change.new.is_terminating();
    let draft = forbidden(REPLICAS);
    let finding = if new < old && !change.takes_members_out() && !is_left_to_druid {
        let problem = phrase!(
            "can't shrink from {} to {}: no controller here removes members from a cluster, so the \
             stopped ones would still count as voters, and the cluster could lose its quorum",
            old,
            new
        );

        let fix = if SharedCluster::from_view(change.old).is_some_and(SharedCluster::loses_quorum) {
            phrase!("write {} or more", value(old))
        } else {
            phrase!("write {} or more, or {} to hibernate the cluster", value(old), value("0"))
        };
        draft.because(problem).fix(fix)
    } else if is_asleep(change.old) && new < members {
        let problem = phrase!(
            "can't wake with {}: the cluster has {} members ({}), and fewer may have no quorum",
            new,
            members,
            recorded_in
        );
        draft.because(problem).fix(phrase!("write {}", value(members)))
    } else {
        return;
    };
    // The finalizers show whether etcd-druid runs the Etcd.
    report.add(finding.with_input_fields(&["metadata.finalizers.**"]));
}

pub(super) fn even_replicas(view: &View<'_>, warnings: &mut WarningCollector) {
    let Some(replicas) = view.replicas() else { return };
    // With a source, `even-voters` counts the members of both.
    if !(1..=REPLICAS_MAX).contains(&replicas) || replicas % 2 != 0 || view.bootstrap().is_some() {
        return;
    }

    let problem = phrase!("{} members are no safer than {}", replicas, replicas - 1);
    // Advise a lower number only if the cluster doesn't have this many members yet: a hibernated
    // cluster couldn't wake with fewer.
    let fix = if known_size(view).members >= replicas {
        phrase!("write {}", value(replicas + 1))
    } else {
        phrase!("write {}, or {} for a new cluster", value(replicas + 1), value(replicas - 1))
    };
    warnings.add(
        field_warning(REPLICAS, problem).showing(replicas).fix(fix).with_input_fields(&[BOOTSTRAP]),
    );
}

pub(super) fn scale_in(change: &Change<'_>, warnings: &mut WarningCollector) {
    let hibernates = change.new.replicas() == Some(0) && change.old.replicas() > Some(0);
    if hibernates && change.settings.operator() == Operator::Warden {
        announce_hibernation(change, warnings);
    }

    if !change.takes_members_out() && !change.is_run_by_druid() {
        return;
    }

    announce_loss_of_joiners(change, warnings);
    let leaving = if change.old.has_external_members() {
        describe_dropped_addresses(change)
    } else {
        describe_leaving_members(change, change.effects().leaving_members.clone())
    };
    let Some(leaving) = leaving else { return };
    let field = removing_field(change).unwrap_or(REPLICAS);
    warnings.announce(warning(field, leaving));
    announce_wait_for_druid(change, field, warnings);
}

/// Warns if etcd-druid removes the members of other Etcds when it applies this update.
fn announce_loss_of_joiners(change: &Change<'_>, warnings: &mut WarningCollector) {
    let Some(joiners) = list_joiners(change.old.proved_joiners()) else { return };
    if !change.is_run_by_druid() || change.new.is_terminating() || is_suspended(change.new) {
        return;
    }

    // Even if this update removes no member, it may start a reconciliation that removes the joined
    // ones. Every reconciliation does if the Etcd has externally managed members, and so does one
    // that applies an earlier scale-in.
    let replicas = change.new.replicas().unwrap_or(0);
    let does_reconciliation_remove = change.old.has_external_members()
        || (change.old.awaits_druid() && replicas > 0 && replicas < present_size(change.old));
    let starts_reconciliation = is_suspended(change.old)
        || (is_reconcile_requested(change.new) && !is_reconcile_requested(change.old))
        || change.old.spec() != change.new.spec();
    if removing_field(change).is_some() || (does_reconciliation_remove && starts_reconciliation) {
        let effect = phrase!("{}, those of {}", druid::REMOVES_JOINED_MEMBERS, joiners);
        let fix = phrase!("to keep them, annotate this Etcd {}", druid::SUSPEND);
        warnings.announce_with_advice(warning(REPLICAS, effect).fix(fix));
    }
}

fn describe_dropped_addresses(change: &Change<'_>) -> Option<Phrase> {
    let dropped = change.dropped_addresses();
    if dropped.is_empty() {
        return None;
    }

    Some(phrase!(
        "{}: {}. Under earlier releases, use etcdctl member remove",
        druid::REMOVES_EXTERNAL_MEMBERS,
        Phrase::list(dropped.into_iter().map(bare))
    ))
}

fn describe_leaving_members(change: &Change<'_>, mut ordinals: Range<u64>) -> Option<Phrase> {
    let own = change.new.member_names()?;

    // Name no member beyond the last one in the status: after an unfinished scale-out, the highest
    // ordinals don't exist yet.
    let listed = change.old.status().into_iter().flat_map(|status| items(&status.members));
    if let Some(last) = listed.filter_map(|(_, member)| own.ordinal(member.name.text()?)).max() {
        ordinals.end = ordinals.end.min(last.saturating_add(1));
    }
    if ordinals.is_empty() {
        return None;
    }

    let first = phrase!("{}-{}", bare(own), ordinals.start);
    let last = phrase!("{}-{}", bare(own), ordinals.end - 1);
    Some(match ordinals.end - ordinals.start {
        1 => phrase!("the member {} leaves the cluster", first),
        2 => phrase!("the members {} and {} leave the cluster one by one", first, last),
        _ => phrase!("the members {} to {} leave the cluster one by one", first, last),
    })
}

fn announce_hibernation(change: &Change<'_>, warnings: &mut WarningCollector) {
    if change.old.status().is_some_and(Status::has_unready_volume) {
        let effect = "DataVolumesReady is False: all members stop, unless that would lose the data \
                      of deleted PVCs";
        warnings.announce_with_advice(warning(REPLICAS, effect).fix("see etcd-warden status"));
    } else {
        let members = match change.old.replicas() {
            Some(1) => "the only member stops and keeps its data",
            _ => "all members stop and keep their data",
        };
        let effect = phrase!("{}: the cluster doesn't answer until it wakes", members);
        warnings.announce(warning(REPLICAS, effect));
    }
}
