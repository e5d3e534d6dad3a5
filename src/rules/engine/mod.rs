//! Runs the catalogue on a request. If several rules find the same mistake, only one reports it.

mod fields;
mod fixes;
mod levels;
mod rules;
mod warnings;

pub(crate) use levels::{Levels, Setting, SettingError, list_enforcers, still_enforced};

use super::finding::{Finding, Findings, InForce, Report};
use super::input::{Change, Settings, View};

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

/// Validates a request of `user`. `more_warnings` are those that need more than the objects.
pub(crate) fn find(
    request: &Request<'_>,
    settings: &Settings,
    user: &str,
    levels: &InForce,
    more_warnings: Vec<Finding>,
) -> Findings {
    let change = |old, new| Change::new(old, new, settings, user, levels, rules::check_object);
    let report = Report::at(levels);
    let mut found = match *request {
        Request::Create(new) => {
            let mut found = rules::check_creation(new, settings, report);
            found.all.extend(warnings::of_object(new, settings));
            found
        }
        Request::Update { old, new } => {
            let change = change(old, new);
            let mut found = rules::check_update(&change);
            found.all.extend(warnings::of_update(&change));
            found
        }
        Request::UpdateStatus { old, new } => rules::check_status(&change(old, new), report),
        Request::UpdateScale { old, new } => rules::check_scale(&change(old, new), report),
        Request::Delete(old) => {
            let mut found = rules::check_deletion(old, settings, user, report);
            // These warnings describe the effects of the deletion, so they are given only if it is allowed.
            if !found.rejects() {
                found.all.extend(warnings::of_deletion(old, settings));
            }
            found
        }
    };
    found.all.extend(more_warnings);
    if !levels.is_default() {
        let standing = match *request {
            Request::Update { old, new } => warnings::Standing::of(&change(old, old), new),
            _ => warnings::Standing::default(),
        };
        warnings::apply_levels(&mut found, levels, &standing);
    }
    found.sort();
    found
}
