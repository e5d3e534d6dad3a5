//! Runs the catalogue on a request. If several rules find the same mistake, only one rule reports
//! the mistake.

mod fields;
mod fixes;
mod ignored;
mod levels;
mod overrides;
mod rules;
mod safe_defaults;
mod warnings;

pub use levels::{Levels, SettingError};
pub(crate) use levels::{Setting, WILDCARD, list_enforcers, still_enforced};
pub(crate) use overrides::{find_exempted, find_overrides};

use super::catalogue::{PROTECTION_LOWERED, named_as_source};
use super::finding::{EffectiveLevels, Finding, Findings, Override, Report};
use super::input::{Change, Settings, View};
use crate::etcd::{LEAVE_FINALIZER, Operator};
use ignored::{explain_violations, is_ignored, list_ignored_fields, without_ignored_fields};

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

/// Validates a request of `user`. `more_warnings` are warnings that the caller has found itself,
/// and that get their levels here. No finding that this returns quotes a credential.
pub(crate) fn find(
    request: &Request<'_>,
    settings: &Settings,
    user: &str,
    levels: &EffectiveLevels,
    more_warnings: Vec<Finding>,
) -> Findings {
    let mut found = find_for_operator(request, settings, user, levels, more_warnings);
    found.filter_quotes();
    found
}

/// Runs the catalogue on the request as the Etcd's operator sees it.
///
/// etcd-druid ignores the fields that only etcd-warden's CRD has. If its Etcd has such fields, the
/// catalogue runs twice: without them for the findings at all other fields, and with them for the
/// findings at those fields.
fn find_for_operator(
    request: &Request<'_>,
    settings: &Settings,
    user: &str,
    levels: &EffectiveLevels,
    more_warnings: Vec<Finding>,
) -> Findings {
    let (old, new) = match *request {
        Request::Create(new) => (None, new),
        Request::Update { old, new } | Request::UpdateScale { old, new } => (Some(old), new),
        Request::UpdateStatus { .. } | Request::Delete(_) => {
            return run_catalogue(request, settings, user, levels, more_warnings);
        }
    };

    // The finalizer shows that etcd-warden's controller runs the cluster, whatever the flags say.
    let is_run_by_druid = settings.operator() == Operator::Druid
        && !old.is_some_and(|old| old.has_finalizer(LEAVE_FINALIZER));
    let ignored = list_ignored_fields(new);
    let has_ignored_fields =
        || !ignored.is_empty() || old.is_some_and(|old| !list_ignored_fields(old).is_empty());
    if !is_run_by_druid || !has_ignored_fields() {
        return run_catalogue(request, settings, user, levels, more_warnings);
    }

    let new_etcd = without_ignored_fields(new);
    let old_etcd = old.map(without_ignored_fields);
    let new = &new.with_etcd(&new_etcd);
    let old = old.zip(old_etcd.as_ref()).map(|(view, etcd)| view.with_etcd(etcd));

    let druid_request = match (request, &old) {
        (Request::UpdateScale { .. }, Some(old)) => Request::UpdateScale { old, new },
        (_, Some(old)) => Request::Update { old, new },
        (_, None) => Request::Create(new),
    };
    let mut found = run_catalogue(&druid_request, settings, user, levels, more_warnings);

    // The ignored fields keep their own findings, since a takeover would use them.
    let with_ignored = run_catalogue(request, settings, user, levels, Vec::new());
    found.all.retain(|finding| !is_ignored(&finding.field));
    explain_violations(&mut found, &with_ignored, &ignored);
    found.all.extend(with_ignored.all.into_iter().filter(|finding| is_ignored(&finding.field)));
    found.left_out = found.left_out.max(with_ignored.left_out);
    found.sort();
    found
}

fn run_catalogue(
    request: &Request<'_>,
    settings: &Settings,
    user: &str,
    levels: &EffectiveLevels,
    more_warnings: Vec<Finding>,
) -> Findings {
    let change = |old, new| Change::new(old, new, settings, user, levels, rules::check_object);
    let report = Report::with_levels(levels);
    let mut found = match *request {
        Request::Create(new) => {
            let mut found = rules::check_creation(new, settings, report);
            found.all.extend(warnings::check_object(new, settings));
            fixes::adapt_to_creation(&mut found, new);
            found
        }
        Request::Update { old, new } => {
            let change = change(old, new);
            let mut found = rules::check_update(&change);
            found.all.extend(warnings::check_update(&change));
            found.remove_impossible_effects();
            if !found.rejects() {
                found.all.extend(named_as_source(old, Some(&change)));
            }
            found
        }
        Request::UpdateStatus { old, new } => rules::check_status(&change(old, new), report),
        Request::UpdateScale { old, new } => rules::check_scale(&change(old, new), report),
        Request::Delete(old) => {
            let mut found = rules::check_deletion(old, settings, user, report);
            // A rejected deletion has no effects to warn about.
            if !found.rejects() {
                found.all.extend(warnings::check_deletion(old, settings));
                found.all.extend(named_as_source(old, None));
            }
            found
        }
    };

    // The audit log records a lowered protection even if its warning is off, so this must precede
    // `apply_levels`.
    if found.all.iter().any(|finding| finding.id == PROTECTION_LOWERED) {
        found.overrides.push(Override { annotation: None, rule: Some(PROTECTION_LOWERED) });
    }

    found.all.extend(more_warnings);
    safe_defaults::apply(&mut found, request, settings, levels);
    if !levels.is_default() {
        let preexisting = match *request {
            Request::Update { old, new } => {
                let no_change = change(old, old);
                warnings::PreexistingWarnings::new(&no_change, new)
            }
            _ => warnings::PreexistingWarnings::default(),
        };
        warnings::apply_levels(&mut found, levels, &preexisting);
    }

    found.sort();
    found
}
