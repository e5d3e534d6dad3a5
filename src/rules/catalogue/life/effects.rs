//! Warnings that announce what a change does to the members and their backups.

use crate::base::text::phrase::{Phrase, bare, phrase, plain, removal};
use crate::etcd::annotations::LATEST_OR_EMPTY;
use crate::etcd::effects::BackupEffect;
use crate::etcd::{Effect, RESTORE};
use crate::rules::common::effects::announce;
use crate::rules::finding::{WarningCollector, field_warning, warning};
use crate::rules::input::sizes::{QUOTA, quota};
use crate::rules::input::{Change, RESTORE_FIELD, STORE};

/// Maximum number of fields in a warning, which has room for 256 characters.
const LISTED_FIELDS_MAX: usize = 4;

fn list_fields(fields: &[String]) -> Phrase {
    let shown = Phrase::list(fields.iter().take(LISTED_FIELDS_MAX).map(plain));
    match fields.len().saturating_sub(LISTED_FIELDS_MAX) {
        0 => shown,
        more => phrase!("{} and {} more", shown, more),
    }
}

/// Announces that the members restart, or else that their pods are resized. `effects.restart` and
/// `effects.resize` list the changed fields that cause this.
pub(super) fn restart(change: &Change<'_>, warnings: &mut WarningCollector) {
    let effects = change.effects();
    let has_one_member = change.new.replicas() == Some(1) && change.old.replicas() == Some(1);
    if let Some(first) = effects.restart.first() {
        let what = if has_one_member {
            "the only member restarts, and doesn't answer meanwhile"
        } else {
            "the members restart one at a time"
        };
        warnings.announce(warning(
            first,
            phrase!("{} ({} changed)", what, list_fields(&effects.restart)),
        ));
    } else if let Some(first) = effects.resize.first() {
        let what = if has_one_member {
            "the only member gets other CPU or memory, and restarts if Kubernetes can't resize its \
             pod"
        } else {
            "the members get other CPU or memory one at a time, and restart if Kubernetes can't \
             resize their pods"
        };
        warnings.announce(warning(
            first,
            phrase!("{} ({} changed)", what, list_fields(&effects.resize)),
        ));
    } else {
        // No field is listed, but a change may have its own sentence about these effects.
        announce(Effect::Restart, change, warnings);
        announce(Effect::Autoscaling, change, warnings);
    }
}

pub(super) fn quota_lowered(change: &Change<'_>, warnings: &mut WarningCollector) {
    let Some(old) = quota(change.old).amount() else { return };
    let Some(new) = quota(change.new).amount() else { return };
    if change.has_members() && new < old {
        let draft = field_warning(
            QUOTA,
            "is lowered: if the database is larger than that, etcd rejects all writes",
        );
        warnings.announce_with_advice(draft.fix("compare it with the size first"));
    }
}

pub(super) fn backups_stop(change: &Change<'_>, warnings: &mut WarningCollector) {
    if change.effects().backups == BackupEffect::Stop {
        warnings.announce(warning(
            STORE,
            "backups stop: nothing that is written from now on can be recovered",
        ));
    }
}

pub(super) fn store_moved(change: &Change<'_>, warnings: &mut WarningCollector) {
    if let BackupEffect::Move(fields) = &change.effects().backups {
        let effect =
            phrase!("moves ({} changed): an empty backup history begins", plain(fields.join(", ")));
        warnings.announce(field_warning(STORE, effect));
    }
}

pub(super) fn restore_ignored(change: &Change<'_>, warnings: &mut WarningCollector) {
    let has_cluster = change.new.status().is_some_and(|status| status.member_count() > 0);
    // `latest-or-empty` asks for no particular restore, so it may stay in a manifest for good.
    let is_absent_or_permanent =
        change.new.annotation(RESTORE).is_none_or(|value| value == LATEST_OR_EMPTY);
    if !has_cluster || is_absent_or_permanent {
        return;
    }

    let problem = phrase!("the annotation {} has no effect on a running cluster", RESTORE);
    let fix = phrase!(
        "{}, or keep it as {}. To go back now: etcd-warden restore {} -n {}",
        removal("remove it from your manifest"),
        LATEST_OR_EMPTY,
        bare(change.new.name()),
        bare(change.new.namespace)
    );
    warnings.add(warning(RESTORE_FIELD, problem).fix(fix));
}
