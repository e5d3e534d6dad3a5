//! Runs the warnings that apply to each kind of request, and gives them their levels.

use crate::rules::catalogue::{WARNINGS, WarningCheck};
use crate::rules::finding::{Finding, Findings, InForce, Level, Origin, WarningCollector};
use crate::rules::input::hash::HashSet;
use crate::rules::input::replicas::{REPLICAS, wakes_as_it_was};
use crate::rules::input::{Change, Settings, View};

/// The fixes of a raised warning that only announces an effect.
const UNDO_CHANGE: &str = "undo this change, or ask the administrator to allow it (--rule-levels)";
const KEEP_ETCD: &str = "keep the Etcd, or ask the administrator to allow its deletion (--rule-levels)";

fn collect(
    settings: &Settings,
    mut run_check: impl FnMut(WarningCheck, &mut WarningCollector),
) -> Vec<Finding> {
    let mut collector = WarningCollector { operator: settings.operator(), ..Default::default() };
    for rule in WARNINGS {
        collector.id = rule.id;
        run_check(rule.check, &mut collector);
    }
    collector.warnings
}

/// Returns the warnings about an object.
pub(super) fn of_object(view: &View<'_>, settings: &Settings) -> Vec<Finding> {
    collect(settings, |check, warnings| {
        if let WarningCheck::Object(function) = check {
            function(view, warnings);
        }
    })
}

/// Returns the warnings that an update causes. A warning about the new object is omitted if the old object had the
/// same one.
pub(super) fn of_update(change: &Change<'_>) -> Vec<Finding> {
    let mut found = of_object(change.new, change.settings);
    if !found.is_empty() {
        let before = collect(change.settings, |check, warnings| {
            if let WarningCheck::Object(function) = check
                && found.iter().any(|new| new.id == warnings.id)
            {
                function(change.old, warnings);
            }
        });
        let before: HashSet<_> = before.iter().map(statement).collect();
        found.retain(|new| !before.contains(&statement(new)));
    }

    found.extend(of_change(change));
    found
}

/// Returns what makes two warnings the same. The fix doesn't count, since it may depend on other fields.
fn statement(warning: &Finding) -> (&'static str, String) {
    (warning.id, warning.describe_problem())
}

fn of_change(change: &Change<'_>) -> Vec<Finding> {
    collect(change.settings, |check, warnings| {
        if let WarningCheck::Changed(function) = check {
            function(change, warnings);
        }
    })
}

/// Returns the warnings about a deletion.
pub(super) fn of_deletion(view: &View<'_>, settings: &Settings) -> Vec<Finding> {
    collect(settings, |check, warnings| {
        if let WarningCheck::Deleted(function) = check {
            function(view, settings, warnings);
        }
    })
}

/// The warnings of an update that are about an old mistake. They never reject, so that they block no controller.
#[derive(Default)]
pub(super) struct Standing {
    /// Those that an update without any change would get too.
    unchanged: Vec<Finding>,
    /// Whether a cluster wakes with the size that it had before its hibernation.
    keeps_size: bool,
}

impl Standing {
    pub(super) fn new(no_change: &Change<'_>, new: &View<'_>) -> Self {
        Self { unchanged: of_change(no_change), keeps_size: wakes_as_it_was(no_change.old, new) }
    }

    fn contains(&self, warning: &Finding) -> bool {
        let is_same = |old: &Finding| old.field == warning.field && statement(old) == statement(warning);
        self.unchanged.iter().any(is_same) || (self.keeps_size && warning.field == REPLICAS)
    }
}

/// Removes the warnings that are off, and raises those with the level `reject`.
pub(super) fn apply_levels(found: &mut Findings, levels: &InForce, standing: &Standing) {
    found
        .all
        .retain(|finding| finding.origin != Origin::Warning || levels.of_warning(finding.id) != Level::Off);
    for warning in found.all.iter_mut().filter(|finding| finding.origin == Origin::Warning) {
        if levels.of_warning(warning.id) == Level::Reject && !standing.contains(warning) {
            let is_about_deletion = matches!(check_of(warning.id), Some(WarningCheck::Deleted(_)));
            warning.raise(if is_about_deletion { KEEP_ETCD } else { UNDO_CHANGE });
        }
    }
}

fn check_of(id: &str) -> Option<WarningCheck> {
    WARNINGS.iter().find(|rule| rule.id == id).map(|rule| rule.check)
}

impl Findings {
    /// Removes the warnings about the effects of a request if it is rejected, since it then has none.
    pub(crate) fn enforce(&mut self) {
        if self.rejects() {
            // Advice on a number of replicas that is rejected would contradict the rejection.
            let rejects_replicas = self.rejecting().any(|finding| finding.field == REPLICAS);
            self.all.retain(|finding| {
                finding.is_violation()
                    || !(is_about_effects(finding.id) || (rejects_replicas && finding.field == REPLICAS))
            });
        }
    }
}

fn is_about_effects(id: &str) -> bool {
    matches!(check_of(id), Some(WarningCheck::Changed(_) | WarningCheck::Deleted(_)))
}
