//! Runs the rules and warnings on a request. If several rules find the same mistake, only one reports it.

use super::catalogue::{Check, RULES};
use super::change::Change;
use super::hash::HashSet;
use super::level::{InForce, Level};
use super::report::{Report, Violation, Warning};
use super::settings::Settings;
use super::view::View;
use super::{fields, size, warnings};
use crate::etcd::json::path::is_within;

/// The request to validate.
#[derive(Clone, Copy, Debug)]
pub enum Request<'a> {
    /// Create an object.
    Create(&'a View<'a>),
    /// Update an object.
    Update {
        /// The stored object.
        old: &'a View<'a>,
        /// The new object.
        new: &'a View<'a>,
    },
    /// Update an object's status.
    UpdateStatus {
        /// The stored object.
        old: &'a View<'a>,
        /// The new object.
        new: &'a View<'a>,
    },
    /// Update an object's `spec.replicas`. Nothing else is known of the object.
    UpdateScale {
        /// The stored object.
        old: &'a View<'a>,
        /// The new object.
        new: &'a View<'a>,
    },
    /// Delete an object.
    Delete(&'a View<'a>),
}

/// The result of validation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verdict {
    /// The violations, sorted by field. If there are none, the request is allowed.
    pub violations: Vec<Violation>,
    /// Number of further violations, beyond those that a report keeps.
    pub more_violations: usize,
    /// All warnings.
    pub warnings: Vec<Warning>,
    /// Warnings about violations that the old object already had with the same value. They are given only if the
    /// request changes `spec`.
    pub ratcheted: Vec<Warning>,
}

/// Validates a request of `user`, with the default levels.
pub fn validate(request: &Request<'_>, settings: &Settings, user: &str) -> Verdict {
    find(request, settings, user, &InForce::default(), Vec::new()).verdict
}

/// The result of validation with the administrator's levels.
#[derive(Clone, Debug, Default)]
pub(crate) struct Findings {
    /// Its violations are those that reject, among them the warnings with the level `reject`.
    pub(crate) verdict: Verdict,
    /// The violations of the rules with the level `warn`, sorted by field.
    pub(crate) tolerated: Vec<Violation>,
}

/// Validates a request of `user`. `more_warnings` are those that need more than the objects.
pub(crate) fn find(
    request: &Request<'_>,
    settings: &Settings,
    user: &str,
    levels: &InForce,
    more_warnings: Vec<Warning>,
) -> Findings {
    let change = |old, new| Change::new(old, new, settings, user, levels, check_object);
    let report = Report::at(levels);
    let mut found = match *request {
        Request::Create(new) => create(new, settings, report),
        Request::Update { old, new } => update(&change(old, new)),
        Request::UpdateStatus { old, new } => update_status(&change(old, new), report),
        Request::UpdateScale { old, new } => update_scale(&change(old, new), report),
        Request::Delete(old) => delete(old, settings, report),
    };
    found.verdict.warnings.extend(more_warnings);
    if !levels.is_default() {
        // A warning that an update without any change would get too is an old mistake, and blocks no controller. So is one
        // about the size that a cluster had before its hibernation.
        let (standing, wakes) = match *request {
            Request::Update { old, new } => {
                (warnings::of_change(&change(old, old)), size::wakes_as_it_was(old, new))
            }
            _ => (Vec::new(), false),
        };
        let is_old = |warning: &Warning| {
            standing.contains(warning) || (wakes && warning.field.as_deref() == Some("spec.replicas"))
        };
        found.verdict.apply_levels_to_warnings(levels, is_old);
    }
    for violations in [&mut found.verdict.violations, &mut found.tolerated] {
        violations.sort_by_cached_key(|violation| (by_field(&violation.field), violation.rule));
    }
    found
}

impl Verdict {
    /// Removes the warnings about the effects of a change if it is rejected, since it then has none.
    pub(crate) fn enforce(&mut self) {
        if !self.violations.is_empty() {
            self.warnings.retain(|warning| !warnings::is_about_effects(warning.id));
        }
    }

    fn apply_levels_to_warnings(&mut self, levels: &InForce, is_old: impl Fn(&Warning) -> bool) {
        for warning in std::mem::take(&mut self.warnings) {
            match levels.of_warning(warning.id) {
                Level::Off => {}
                Level::Reject if !is_old(&warning) => self.violations.push(warning.into_violation()),
                Level::Reject | Level::Warn => self.warnings.push(warning),
            }
        }
    }
}

impl From<Report> for Verdict {
    fn from(report: Report) -> Self {
        Findings::of(report, Vec::new()).verdict
    }
}

impl Findings {
    fn of(report: Report, warnings: Vec<Warning>) -> Self {
        let (violations, ratcheted) = (report.violations, report.kept.iter().map(ratcheted).collect());
        let verdict = Verdict { violations, more_violations: report.more, warnings, ratcheted };
        Self { verdict, tolerated: report.tolerated }
    }
}

fn create(new: &View<'_>, settings: &Settings, report: Report) -> Findings {
    let mut report = check_object(new, settings, report);
    run(&mut report, |check, report| {
        if let Check::Created(function) = check {
            function(new, report);
        }
    });
    Findings::of(report, warnings::of_object(new, settings))
}

/// Runs the rules about an object.
fn check_object(view: &View<'_>, settings: &Settings, mut report: Report) -> Report {
    fields::check(view.etcd, &mut report);
    run(&mut report, |check, report| {
        if let Check::Object(function) = check
            && !report.is_off()
        {
            function(view, settings, report);
        }
    });
    report
}

fn run(report: &mut Report, mut run_check: impl FnMut(Check, &mut Report)) {
    for rule in RULES {
        report.begin(rule.id);
        for check in rule.checks {
            run_check(*check, report);
        }
    }
    report.settle();
}

fn update(change: &Change<'_>) -> Findings {
    let (frozen, others) = change_violations(change);
    let mut found = ratchet(change);
    // Only an edit that is rejected silences another rule.
    let silencing: Vec<&Violation> = frozen.violations.iter().chain(&others.violations).collect();
    for violations in [&mut found.violations, &mut found.tolerated] {
        violations.retain(|violation| !is_silenced(violation, &frozen.violations, &silencing));
    }
    found.more += frozen.more + others.more;
    found.violations = [frozen.violations, others.violations, found.violations].concat();
    found.tolerated.extend(frozen.tolerated.into_iter().chain(others.tolerated));
    Findings::of(found, new_warnings(change))
}

/// Runs the rules about the new object. Violations that the old object already had with the same value are in `kept`.
fn ratchet(change: &Change<'_>) -> Report {
    if change.waives_object_rules() {
        return Report::default();
    }
    let found = check_object(change.new, change.settings, Report::at(change.levels));
    if found.identities.is_empty() || change.old_report().identities.is_empty() {
        return found;
    }
    check_object(change.new, change.settings, Report::ratcheting(change.old_report()))
}

/// Returns the violations of the rules about immutable values, and those of the other rules about changes.
fn change_violations(change: &Change<'_>) -> (Report, Report) {
    let (mut frozen, mut others) = (Report::at(change.levels), Report::at(change.levels));
    run(&mut frozen, |check, report| {
        if let Check::Frozen(function) = check {
            function(change, report);
        }
    });
    run(&mut others, |check, report| {
        if let Check::Changed(function) = check {
            function(change, report);
        }
    });
    (frozen, others)
}

/// Whether a violation is the same mistake as an edit that is rejected: an edit of the same immutable value, or of the
/// other value that the violation depends on.
fn is_silenced(violation: &Violation, frozen: &[Violation], edits: &[&Violation]) -> bool {
    frozen.iter().any(|edit| is_within(&violation.field, &edit.field))
        || edits.iter().any(|edit| violation.related.is_some_and(|field| field == edit.field))
}

fn ratcheted(violation: &Violation) -> Warning {
    let sentence = format_args!("{}: kept as it was: {}", violation.field, violation.sentence());
    Warning::new(violation.rule, sentence).at(&violation.field)
}

/// Returns the warnings that the update causes. A warning about the new object is omitted if the old object had the
/// same one.
fn new_warnings(change: &Change<'_>) -> Vec<Warning> {
    let mut warnings = warnings::of_object(change.new, change.settings);
    if !warnings.is_empty() {
        let before = warnings::of_object_among(&warnings, change.old, change.settings);
        let before: HashSet<&str> = before.iter().map(|warning| warning.text.as_str()).collect();
        warnings.retain(|warning| !before.contains(warning.text.as_str()));
    }
    warnings.extend(warnings::of_change(change));
    warnings
}

fn update_status(change: &Change<'_>, mut report: Report) -> Findings {
    run(&mut report, |check, report| {
        if let Check::Status(function) = check {
            function(change, report);
        }
    });
    Findings::of(report, Vec::new())
}

fn update_scale(change: &Change<'_>, mut report: Report) -> Findings {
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
    report.settle();
    Findings::of(report, Vec::new())
}

fn delete(old: &View<'_>, settings: &Settings, mut report: Report) -> Findings {
    run(&mut report, |check, report| {
        if let Check::Deleted(function) = check {
            function(old, settings, report);
        }
    });
    // These warnings describe the effects of the deletion, so they are given only if it is allowed.
    let warnings =
        if report.violations.is_empty() { warnings::of_deletion(old, settings) } else { Vec::new() };
    Findings::of(report, warnings)
}

/// Returns a sort key that orders list indices as numbers: `members[2]` before `members[10]`.
fn by_field(field: &str) -> Vec<(u64, String)> {
    let pieces = field.split_inclusive(['.', '[', ']']);
    pieces.map(|piece| (piece.trim_end_matches(']').parse().unwrap_or(0), piece.to_owned())).collect()
}
