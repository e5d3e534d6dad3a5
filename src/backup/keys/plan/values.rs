//! Decides which version of a deleted key is restored.

use super::Options;
use crate::backup::keys::filter::ChangedKey;
use crate::backup::keys::state::{Keys, Version};

/// What happened to a key between the restored version and the key's deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Later {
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

/// Puts the last versions of deleted keys into the earlier moment, if the options ask for last
/// values or only a status differs.
pub(crate) fn choose_values(from: &mut Keys, deleted: &Keys, options: &Options) {
    for (key, last) in deleted {
        let old = from.get(key);
        let last = last.restorable();
        let is_wanted = (options.last_values && !may_hide_deletion(last))
            || old.is_some_and(|old| old.has_intent_of(last));

        // A version that is being deleted shows that the moment is too late, and must stay for that
        // check.
        if is_wanted && !old.is_some_and(Version::is_ending) {
            let mut last = last.clone();
            // A lease that the key got afterwards may be the mistake.
            last.lease = old.filter(|old| old.lease == 0).map_or(last.lease, |old| old.lease);
            from.insert(key.clone(), last);
        }
    }
}

/// Whether an opaque object may have a `deletionTimestamp`. Secrets and `ConfigMaps` rarely have
/// finalizers, and their deletion deletes nothing else.
fn may_hide_deletion(last: &Version) -> bool {
    let is_opaque = last.object.as_ref().is_some_and(|object| {
        object.uid.is_none() && !["secrets", "configmaps"].contains(&&*object.resource)
    });
    is_opaque && last.mod_revision != last.create_revision
}
