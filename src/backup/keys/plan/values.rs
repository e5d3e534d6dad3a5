//! Decides which version of a deleted key is restored: that of the earlier moment, or the last one
//! before the deletion, which has the writes in between.
//!
//! If an object has a `deletionTimestamp` at the earlier moment, its last version from before that
//! deletion is restored, unless that version is compacted.

use super::needs::is_replaceable;
use super::{Options, UndoPlan, UndoStep};
use crate::backup::keys::filter::ChangedKey;
use crate::backup::keys::state::{Keys, Version};

/// Which value a deleted key gets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum RestoredValues {
    /// The last value before the deletion. If one is unknown, nothing is written.
    #[default]
    Last,
    /// The last value if that is known, and otherwise the value of the earlier moment.
    LastOrEarlier,
    /// The value of the earlier moment.
    Earlier,
}

impl<'k> UndoPlan<'k> {
    /// Returns the keys whose last value is compacted, lost or encrypted.
    fn unknown_values(&self) -> Vec<&'k [u8]> {
        let is_unknown = |step: &&UndoStep<'k>| {
            step.change.was_deleted()
                && !step.object().is_some_and(is_replaceable)
                && (step.later == Later::Hidden || !self.trail.knows_last_value(step.change.key))
        };
        let written = self.writes().filter(is_unknown).map(|step| step.change.key);
        written.chain(self.omitted.iter().copied()).collect()
    }

    /// Returns why the plan may not restore all selected keys as the options ask.
    pub(crate) fn finding(&self, options: &Options) -> Option<UndoFinding<'k>> {
        match (options.values, self.unknown_values()) {
            (RestoredValues::Earlier, _) => None,
            (RestoredValues::Last, keys) if !keys.is_empty() => Some(UndoFinding::Values(keys)),
            _ if !self.omitted.is_empty() => Some(UndoFinding::Omitted),
            _ => {
                let has_skipped_revisions = self.trail.complete_since > self.trail.start;
                has_skipped_revisions.then_some(UndoFinding::Gap)
            }
        }
    }
}

/// What an undo can't restore.
#[derive(Debug)]
pub(crate) enum UndoFinding<'k> {
    /// The last values of these keys are unknown, so nothing may be written.
    Values(Vec<&'k [u8]>),
    /// Some keys were created after the earlier moment and then deleted, and aren't restored: see
    /// `UndoPlan::omitted`.
    Omitted,
    /// Keys may have been created and deleted in revisions that can't be read.
    Gap,
}

/// What happened to a key between the restored version and the key's deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Later {
    /// The key wasn't deleted, or had the restored value until its deletion.
    Nothing,
    /// The key's last write has this revision.
    Written(i64),
    /// The key's last write is encrypted, and may have begun the deletion.
    Hidden,
    /// The revisions in between are compacted.
    Unknown,
}

impl Later {
    pub(super) fn from_change(change: &ChangedKey<'_>, deleted: &Keys) -> Self {
        let Some(old) = change.before else { return Self::Nothing };
        if !change.was_deleted() {
            return Self::Nothing;
        }

        match deleted.get(change.key).map(Version::restorable) {
            Some(last) if last.has_value_of(old.restorable()) => Self::Nothing,
            Some(last) if may_hide_deletion(last) => Self::Hidden,
            Some(last) => Self::Written(last.mod_revision),
            None => Self::Unknown,
        }
    }
}

/// Replaces the versions in the earlier moment `from` by the last versions of the `deleted` keys,
/// so that the plan restores those. Does so if the options ask for last values, or if only the
/// status differs.
pub(crate) fn choose_values(from: &mut Keys, deleted: &Keys, options: &Options) {
    for (key, last) in deleted {
        let old = from.get(key);
        let last = last.restorable();
        let is_wanted = (options.values != RestoredValues::Earlier && !may_hide_deletion(last))
            || old.is_some_and(|old| old.has_intent_of(last));

        // A version that is already being deleted stays, so that the plan refuses the moment as too
        // late.
        if is_wanted && !old.is_some_and(Version::is_ending) {
            let mut last = last.clone();
            // A key with a lease is skipped as transient. But a lease that the key only got after
            // the moment may be the very mistake that has deleted it.
            if old.is_some_and(|old| old.lease == 0) {
                last.lease = 0;
            }
            from.insert(key.clone(), last);
        }
    }
}

/// Whether a version may have a `deletionTimestamp` that can't be seen, since the value is opaque:
/// encrypted or in CBOR. Secrets and `ConfigMaps` don't count: they rarely have finalizers, and
/// their deletion deletes nothing else.
fn may_hide_deletion(last: &Version) -> bool {
    let is_opaque = last.object.as_ref().is_some_and(|object| {
        object.is_opaque() && !["secrets", "configmaps"].contains(&&*object.resource)
    });
    let was_updated = last.mod_revision != last.create_revision;
    is_opaque && was_updated
}
