//! After an upgrade of etcd-warden, the members of every Etcd have to restart. An Etcd needs a
//! *turn* for that, and only a limited number of Etcds have a turn at a time.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::sync::{Mutex, PoisonError};

use kube::core::DynamicObject;

use super::cache::{Cache, CacheKey, Name};
use crate::controller::change::upgrade::UpgradeState;

const RUNNING_UPGRADES: CacheKey = CacheKey::Set("upgrade under way");
const STALLED_UPGRADES: CacheKey = CacheKey::Set("upgrade stalled");

fn upgrade_state(etcd: &DynamicObject) -> Option<UpgradeState> {
    etcd.data.pointer("/status/upgrade/state")?.as_str()?.parse().ok()
}

pub(super) fn is_stalled(etcd: &DynamicObject) -> bool {
    upgrade_state(etcd) == Some(UpgradeState::Stalled)
}

/// Returns the keys by which the cache finds the Etcds with a running or a stalled upgrade.
pub(super) fn keys(etcd: &DynamicObject) -> Vec<CacheKey> {
    match upgrade_state(etcd) {
        Some(UpgradeState::Running) => vec![RUNNING_UPGRADES],
        Some(UpgradeState::Stalled) => vec![STALLED_UPGRADES],
        _ => Vec::new(),
    }
}

/// Why an Etcd has to wait for its turn.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum TurnBlocker {
    #[error("a member of the Etcd {namespace}/{name} hasn't returned from its upgrade")]
    Stalled { namespace: String, name: String },
    #[error("other Etcds come first, {most} at a time")]
    LimitReached { most: NonZeroUsize },
}

/// The Etcds that have got their turn. The watch may not show their new status yet.
#[derive(Default)]
pub(super) struct Turns(Mutex<BTreeSet<Name>>);

impl Turns {
    /// Takes a turn for an Etcd. Fails while any upgrade is stalled, or while `most` other Etcds
    /// have a turn.
    pub(super) fn take(
        &self,
        etcds: &Cache,
        etcd: Name,
        most: NonZeroUsize,
    ) -> Result<(), TurnBlocker> {
        if let Some((namespace, name)) = etcds.names(&STALLED_UPGRADES).pop_first() {
            return Err(TurnBlocker::Stalled { namespace, name });
        }

        let mut taken = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        taken.retain(|other| etcds.contains(other));
        let under_way = etcds.names(&RUNNING_UPGRADES);
        if taken.union(&under_way).filter(|other| **other != etcd).count() >= most.get() {
            return Err(TurnBlocker::LimitReached { most });
        }

        taken.insert(etcd);
        Ok(())
    }

    pub(super) fn give_back(&self, etcd: &Name) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).remove(etcd);
    }
}

#[cfg(test)]
mod tests {
    use kube::runtime::watcher::Event;
    use serde_json::json;

    use super::*;
    use crate::controller::apply::etcds;
    use crate::etcd::namespaces::WatchScope;

    #[test]
    fn turns_are_limited_and_end_with_a_stalled_upgrade() {
        let (cache, turns) = (Cache::new(keys), Turns::default());
        let set = |name: &str, state: &str| {
            let etcd = DynamicObject::new(name, &etcds()).within("shop");
            cache.apply(
                &WatchScope::All,
                &mut Event::Apply(etcd.data(json!({"status": {"upgrade": {"state": state}}}))),
            );
        };

        let name = |name: &str| ("shop".to_owned(), name.to_owned());
        let take = |etcd| turns.take(&cache, name(etcd), NonZeroUsize::new(2).unwrap());
        for (name, state) in [("a", "Running"), ("b", "Waiting"), ("c", "Waiting")] {
            set(name, state);
        }

        assert_eq!(["b", "c", "b"].map(|etcd| take(etcd).is_ok()), [true, false, true]);
        turns.give_back(&name("b"));
        set("a", "Stalled");
        assert!(take("c").unwrap_err().to_string().contains("shop/a"));

        set("a", "");
        assert_eq!(take("c"), Ok(()));
    }
}
