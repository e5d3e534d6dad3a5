//! Announces what a change does to the cluster, by [`crate::etcd::effects`].

use crate::etcd::Effect;
use crate::rules::finding::{WarningCollector, warning};
use crate::rules::input::Change;

/// Gives a warning for each consequence of one kind.
pub(crate) fn announce(effect: Effect, change: &Change<'_>, warnings: &mut WarningCollector) {
    for consequence in &change.effects().consequences {
        if consequence.effect == effect {
            let draft = warning(consequence.field, &consequence.sentence);
            warnings.announce_with_advice(draft.fix(consequence.advice));
        }
    }
}
