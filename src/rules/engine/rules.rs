//! Runs the rules that apply to each kind of request.
//!
//! Updates are *ratcheted*: a mistake that the stored Etcd already has doesn't reject. It is a
//! warning, which the user gets only if something else in `spec` changes. A value that moves within
//! its list counts as unchanged.
//!
//! A terminating Etcd whose `spec` doesn't change gets only the rules that compare it with the
//! stored one, so that its finalizers can be removed. Deleting it again is always allowed.

use super::{fields, fixes};
use crate::etcd::json::path::is_within;
use crate::rules::catalogue::{Check, RULES};
use crate::rules::finding::{Finding, Findings, Report};
use crate::rules::input::{Change, Settings, View};

fn run_checks(report: &mut Report, mut run_check: impl FnMut(Check, &mut Report)) {
    for rule in RULES {
        report.begin(rule.id);
        for check in rule.checks {
            run_check(*check, report);
        }
    }
}

/// Runs the rules about an object.
pub(super) fn check_object(view: &View<'_>, settings: &Settings, mut report: Report) -> Report {
    fields::check(view.etcd, &mut report);
    run_checks(&mut report, |check, report| {
        if let Check::Object(function) = check
            && !report.is_off()
        {
            function(view, settings, report);
        }
    });
    report
}

pub(super) fn check_creation(new: &View<'_>, settings: &Settings, report: Report) -> Findings {
    let mut report = check_object(new, settings, report);
    run_checks(&mut report, |check, report| {
        if let Check::Created(function) = check {
            function(new, report);
        }
    });
    report.found
}

pub(super) fn check_update(change: &Change<'_>) -> Findings {
    let mut frozen = Report::with_levels(change.levels);
    run_checks(&mut frozen, |check, report| {
        if let Check::Frozen(function) = check {
            function(change, report);
        }
    });

    let mut changed = Report::with_levels(change.levels);
    run_checks(&mut changed, |check, report| {
        if let Check::Changed(function) = check {
            function(change, report);
        }
    });

    let mut object_findings = check_new_object(change);
    object_findings
        .all
        .retain(|finding| !follows_from_rejected_edit(finding, &frozen.found, &changed.found));
    fixes::adapt_to_update(&mut object_findings, change);

    let mut found = frozen.found;
    found.append(changed.found);
    found.append(object_findings);
    found
}

/// Runs the rules about the new object. Ratcheting tolerates the violations that the old object had
/// with the same value.
fn check_new_object(change: &Change<'_>) -> Findings {
    if change.waives_object_rules() {
        return Findings::default();
    }

    let report = check_object(change.new, change.settings, Report::with_levels(change.levels));
    // Only if both objects have violations do the rules run again, to find those that are the same.
    if report.is_empty() || change.old_report().is_empty() {
        return report.found;
    }
    check_object(change.new, change.settings, Report::ratcheting(change.old_report())).found
}

/// Whether a violation only follows from an edit that is rejected anyway: the violation is within
/// the edited immutable field, or names the edited field as `related`. `frozen` and `changed` have
/// the findings about edits.
fn follows_from_rejected_edit(finding: &Finding, frozen: &Findings, changed: &Findings) -> bool {
    if !finding.is_violation() {
        return false;
    }

    let is_at_frozen_field = frozen.rejecting().any(|edit| is_within(&finding.field, &edit.field));
    let mut edits = frozen.rejecting().chain(changed.rejecting());
    is_at_frozen_field || edits.any(|edit| finding.related == Some(&edit.field))
}

pub(super) fn check_status(change: &Change<'_>, mut report: Report) -> Findings {
    run_checks(&mut report, |check, report| {
        if let Check::Status(function) = check {
            function(change, report);
        }
    });
    report.found
}

pub(super) fn check_scale(change: &Change<'_>, mut report: Report) -> Findings {
    for rule in RULES.iter().filter(|rule| rule.scale) {
        report.begin(rule.id);
        for check in rule.checks {
            match check {
                Check::Object(function) => function(change.new, change.settings, &mut report),
                Check::Changed(function) | Check::Frozen(function) => function(change, &mut report),
                Check::Field | Check::Created(_) | Check::Status(_) | Check::Deleted(_) => {}
            }
        }
    }

    fixes::adapt_to_update(&mut report.found, change);
    report.found
}

pub(super) fn check_deletion(
    old: &View<'_>,
    settings: &Settings,
    user: &str,
    mut report: Report,
) -> Findings {
    run_checks(&mut report, |check, report| {
        if let Check::Deleted(function) = check {
            function(old, settings, user, report);
        }
    });
    report.found
}
