//! What an update does to the Etcds that have joined an Etcd of etcd-druid.

use crate::base::text::phrase::{Phrase, bare, phrase};
use crate::rules::input::replicas::{REPLICAS, scales_in};
use crate::rules::input::{BOOTSTRAP, Change, Joiner};

/// Returns the field whose change makes etcd-druid remove members, and with them all that the spec
/// doesn't name.
pub(crate) fn removing_field(change: &Change<'_>) -> Option<&'static str> {
    if !change.is_run_by_druid() || change.new.is_terminating() {
        None
    } else if scales_in(change.old, change.new) {
        Some(REPLICAS)
    } else if !change.dropped_addresses().is_empty() {
        Some(change.new.external_addresses_field())
    } else if !change.effects().leaving_sources.is_empty() {
        Some(BOOTSTRAP)
    } else {
        None
    }
}

/// Names the first of some Etcds, and counts the others. Returns `None` if there are none.
pub(crate) fn list_joiners<'j>(mut joiners: impl Iterator<Item = &'j Joiner>) -> Option<Phrase> {
    let first = bare(joiners.next()?);
    Some(match joiners.count() {
        0 => first,
        more => phrase!("{} and {} more", first, more),
    })
}
