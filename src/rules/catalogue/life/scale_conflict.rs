//! The edits that etcd-druid's CRD rejects while etcd-druid adds or removes members.

use crate::base::text::phrase::{Phrase, phrase, value};
use crate::etcd::SCALE_OPERATION_COMPLETE;
use crate::etcd::druid::crd::MembershipEdit;
use crate::rules::finding::{Finding, FindingDraft, Report, forbidden};
use crate::rules::input::replicas::{REPLICAS, is_size_frozen, replicas_changed};
use crate::rules::input::source_edits::describe_members_edit;
use crate::rules::input::{BOOTSTRAP, Change};

const SOURCE_MEMBERS: &str = "spec.etcd.bootstrapWithExistingCluster.members";

/// Rejects a change of the members that conflicts with the one which is under way.
pub(super) fn scale_conflict(change: &Change<'_>, report: &mut Report) {
    if change.is_run_by_druid() {
        report.add(check_replicas(change));
        report.add(check_source(change));
    }
}

fn check_replicas(change: &Change<'_>) -> Option<Finding> {
    let (old, new) = replicas_changed(change)?;
    // Waking up conflicts with nothing. During a join, `bootstrap-replicas-frozen` reports this.
    let was_hibernated = old <= 0;
    if was_hibernated || is_size_frozen(change) {
        return None;
    }

    let edit = match new {
        0 => MembershipEdit::Hibernation,
        _ if new < old => MembershipEdit::ScaleIn,
        _ => MembershipEdit::ScaleOut,
    };
    let draft = find_conflict(change, edit, REPLICAS, phrase!("change from {} to {}", old, new))?;
    Some(draft.fix(until_complete(phrase!("write {}", value(old)))))
}

fn check_source(change: &Change<'_>) -> Option<Finding> {
    let old = change.old.bootstrap()?;
    let new = &change.new.config()?.bootstrap_with_existing_cluster;
    let (field, words, rule_during_join) = if new.is_absent() {
        (BOOTSTRAP, "be removed", "bootstrap-no-removal")
    } else if new.get()?.members != old.members && describe_members_edit(change).is_some() {
        (SOURCE_MEMBERS, "be changed", "bootstrap-frozen")
    } else {
        return None;
    };
    let is_reported_by_other_rule = change.old.is_joining() && change.rejects(rule_during_join);
    if is_reported_by_other_rule {
        return None;
    }

    let draft = find_conflict(change, MembershipEdit::SourceMembers, field, words.into())?;
    Some(draft.fix(until_complete("keep the stored value".into())))
}

/// Begins a finding if the stored status forbids an edit, which `words` describe.
fn find_conflict(
    change: &Change<'_>,
    edit: MembershipEdit,
    field: &str,
    words: Phrase,
) -> Option<FindingDraft> {
    let status = change.old.status()?;
    let reason = edit.conflicts().into_iter().find(|reason| status.is_scaling_for(*reason))?;
    let problem =
        phrase!("can't {} while etcd-druid changes the members ({})", words, reason.into_str());
    Some(forbidden(field).because(problem))
}

fn until_complete(undo: Phrase) -> Phrase {
    phrase!("{} until the condition {} is True", undo, SCALE_OPERATION_COMPLETE)
}
