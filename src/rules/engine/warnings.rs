//! Runs the warnings that apply to each kind of request, and applies the administrator's levels.

use crate::rules::catalogue::{SCALE_CONFLICT, WARNINGS, WarningCheck};
use crate::rules::finding::{
    EffectiveLevels, Finding, FindingOrigin, Findings, REQUIRE_TLS, RuleLevel, WarningCollector,
};
use crate::rules::input::hash::HashSet;
use crate::rules::input::replicas::{REPLICAS, wakes_with_same_size};
use crate::rules::input::{Change, Settings, View};

/// The fixes for a warning that only announces an effect, and so has no fix that prevents it, when
/// the administrator has raised the warning to `reject`.
const UNDO_CHANGE_FIX: &str =
    "undo this change, or ask the administrator to allow it (--rule-levels)";
const KEEP_ETCD_FIX: &str =
    "keep the Etcd, or ask the administrator to allow its deletion (--rule-levels)";

fn collect_warnings(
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
pub(super) fn check_object(view: &View<'_>, settings: &Settings) -> Vec<Finding> {
    collect_warnings(settings, |check, warnings| {
        if let WarningCheck::Object(function) = check {
            function(view, warnings);
        }
    })
}

/// Returns the warnings that an update causes. A warning about the new object is omitted if the old
/// object had the same warning.
pub(super) fn check_update(change: &Change<'_>) -> Vec<Finding> {
    let mut found = check_object(change.new, change.settings);
    if !found.is_empty() {
        // Runs only the checks that have warned about the new object. `warnings.id` is the id of
        // the current check.
        let old_warnings = collect_warnings(change.settings, |check, warnings| {
            if let WarningCheck::Object(function) = check
                && found.iter().any(|new| new.id == warnings.id)
            {
                function(change.old, warnings);
            }
        });
        let old_keys: HashSet<_> = old_warnings.iter().map(Finding::warning_key).collect();
        found.retain(|new| !old_keys.contains(&new.warning_key()));
    }

    found.extend(check_change(change));
    found
}

fn check_change(change: &Change<'_>) -> Vec<Finding> {
    collect_warnings(change.settings, |check, warnings| {
        if let WarningCheck::Changed(function) = check {
            function(change, warnings);
        }
    })
}

/// Returns the warnings about a deletion.
pub(super) fn check_deletion(view: &View<'_>, settings: &Settings) -> Vec<Finding> {
    collect_warnings(settings, |check, warnings| {
        if let WarningCheck::Deleted(function) = check {
            function(view, settings, warnings);
        }
    })
}

/// The warnings of an update that are about an old mistake. They don't reject even at the level
/// `reject`, since that would block every controller that updates the Etcd.
#[derive(Default)]
pub(super) struct PreexistingWarnings {
    /// The warnings that an update without any change would get too.
    unchanged: Vec<Finding>,
    /// Whether a cluster wakes with the size that it had before its hibernation.
    keeps_size: bool,
}

impl PreexistingWarnings {
    /// `no_change` is the update from the stored object to itself.
    pub(super) fn new(no_change: &Change<'_>, new: &View<'_>) -> Self {
        Self {
            unchanged: check_change(no_change),
            keeps_size: wakes_with_same_size(no_change.old, new),
        }
    }

    fn contains(&self, warning: &Finding) -> bool {
        let key = warning.warning_key();
        let is_unchanged = self.unchanged.iter().any(|old| {
            old.unfiltered_field() == warning.unfiltered_field() && old.warning_key() == key
        });
        is_unchanged || (self.keeps_size && warning.field == REPLICAS)
    }
}

/// Removes the warnings that are off, and raises the warnings with the level `reject`.
pub(super) fn apply_levels(
    found: &mut Findings,
    levels: &EffectiveLevels,
    preexisting: &PreexistingWarnings,
) {
    found.all.retain(|finding| {
        finding.origin != FindingOrigin::Warning || levels.of_warning(finding.id) != RuleLevel::Off
    });

    for warning in found.all.iter_mut().filter(|finding| finding.origin == FindingOrigin::Warning) {
        if levels.of_warning(warning.id) == RuleLevel::Reject && !preexisting.contains(warning) {
            let is_about_deletion =
                matches!(find_check(warning.id), Some(WarningCheck::Deleted(_)));
            warning.raise(if is_about_deletion { KEEP_ETCD_FIX } else { UNDO_CHANGE_FIX });
        }
    }
}

fn find_check(id: &str) -> Option<WarningCheck> {
    WARNINGS.iter().find(|rule| rule.id == id).map(|rule| rule.check)
}

impl Findings {
    /// Removes the warnings about an update's effects if it violates `scale-conflict`. etcd-druid's
    /// CRD rejects such an update even if the webhook only warns, so it has no effects.
    pub(super) fn remove_impossible_effects(&mut self) {
        if self.all.iter().any(|finding| finding.id == SCALE_CONFLICT) {
            self.all.retain(|finding| !is_about_effects(finding.id));
        }
    }

    /// If the findings reject the request, removes what doesn't apply to a rejected request: the
    /// overrides, the warnings about its effects, and advice that contradicts the rejection.
    pub(crate) fn prune_if_rejected(&mut self) {
        if !self.rejects() {
            return;
        }
        self.overrides.clear();

        // `require-tls` may reject switching TLS off for one port, and tolerate the other port,
        // which had none. That warning's steps towards TLS would contradict the rejection.
        if self.rejecting().any(|finding| finding.id == REQUIRE_TLS) {
            self.all.retain(|finding| finding.is_violation() || finding.id != REQUIRE_TLS);
        }

        // Advice on a number of replicas that is rejected would contradict the rejection.
        let rejects_replicas = self.rejecting().any(|finding| finding.field == REPLICAS);
        self.all.retain(|finding| {
            let contradicts_rejection = rejects_replicas && finding.field == REPLICAS;
            finding.is_violation() || !(is_about_effects(finding.id) || contradicts_rejection)
        });
    }
}

fn is_about_effects(id: &str) -> bool {
    matches!(find_check(id), Some(WarningCheck::Changed(_) | WarningCheck::Deleted(_)))
}
