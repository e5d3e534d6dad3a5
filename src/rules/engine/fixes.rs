//! Adapts the fixes of the rules about an object to an update. These rules don't see the stored object.

use serde_json::Value;

use crate::etcd::fields::Walk;
use crate::etcd::json::path::is_within;
use crate::rules::finding::{Findings, Origin};
use crate::rules::input::{BOOTSTRAP, Change, MEMBER_NAME_PREFIX, NAME};
use crate::text::phrase::{Phrase, bare, phrase, value};

/// The fields that no update of a valid Etcd can correct.
const IMMUTABLE: [&str; 3] = [NAME, MEMBER_NAME_PREFIX, "spec.volumeClaimTemplate"];

pub(super) fn adapt(found: &mut Findings, change: &Change<'_>) {
    for finding in &mut found.all {
        let fix = if finding.origin == Origin::Ratcheted {
            leave_frozen_field(&finding.field, change)
        } else if finding.prefers_stored_value {
            restore(&finding.field, change)
        } else {
            None
        };
        if let Some(fix) = fix {
            finding.fix = fix;
        }
    }
}

/// Another rule would reject the correction of such a field.
fn leave_frozen_field(field: &str, change: &Change<'_>) -> Option<Phrase> {
    if IMMUTABLE.contains(&field) {
        Some("leave it, since no update can change it".into())
    } else if change.old.is_joining() && is_within(field, BOOTSTRAP) {
        Some("leave it during the join, or create the Etcd again if the join fails".into())
    } else {
        None
    }
}

/// Advises the stored value, if there is one to go back to.
fn restore(field: &str, change: &Change<'_>) -> Option<Phrase> {
    let stored =
        field.split('.').try_fold(change.old.etcd as &dyn Walk, |parent, name| parent.field(name))?;
    match stored.json() {
        Value::Object(_) => Some("put the field back, with what it had".into()),
        Value::Number(number) if !change.was_wrong(field) => {
            Some(phrase!("write {} to keep the stored value", value(bare(number))))
        }
        _ => None,
    }
}
