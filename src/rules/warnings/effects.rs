//! Warnings that announce what a change does to the cluster, by [`crate::etcd::effects`].

use std::fmt::Display;

use super::super::change::Change;
use super::super::embedded::{MOUNTS, VARIABLES, nodes};
use super::super::end::is_protected;
use super::super::report::WarningCollector;
use super::super::tuning::quota;
use super::super::view::View;
use super::{QUOTA, REPLICAS, STORE};
use crate::etcd::effects::{Backups, ignored_fields};
use crate::etcd::extras::{reserved_name, reserved_path};
use crate::etcd::fields::Walk;
use crate::etcd::{Effect, Operator, Status};

/// Most names that a warning lists. It has room for 256 characters.
const LISTED_MAX: usize = 4;

fn listed(names: &[impl AsRef<str>]) -> String {
    let shown: Vec<&str> = names.iter().take(LISTED_MAX).map(AsRef::as_ref).collect();
    match names.len() - shown.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}

pub(super) fn restart(change: &Change<'_>, warnings: &mut WarningCollector) {
    let effects = change.effects();
    let is_alone = change.new.replicas() == Some(1) && change.old.replicas() == Some(1);
    if let Some(first) = effects.restart.first() {
        let what = if is_alone {
            "the only member restarts, and doesn't answer meanwhile"
        } else {
            "the members restart one at a time"
        };
        warnings.at(first, format_args!("{what} ({} changed)", listed(&effects.restart)));
    } else if let Some(first) = effects.resize.first() {
        warnings.at(first, format_args!(
            "the members get other CPU or memory one at a time, and restart if Kubernetes can't resize their pods ({} changed)",
            listed(&effects.resize)
        ));
    } else {
        announce(Effect::Restart, change, warnings);
        announce(Effect::Autoscaling, change, warnings);
    }
}

pub(super) fn scale_in(change: &Change<'_>, warnings: &mut WarningCollector) {
    let hibernates = change.new.replicas() == Some(0) && change.old.replicas() > Some(0);
    if hibernates && change.settings.operator() == Operator::Warden {
        let what = if change.old.status().is_some_and(Status::has_unready_volume) {
            "DataVolumesReady is False: all members stop, unless that would lose the data of deleted PVCs; see etcd-warden status"
        } else {
            "all members stop and keep their data: the cluster doesn't answer until it wakes"
        };
        warnings.at(REPLICAS, what);
    }
    let (ordinals, Some(own)) = (&change.effects().leaving_members, change.new.member_names()) else {
        return;
    };
    if ordinals.is_empty() || !(change.takes_members_out() || change.is_run_by_druid()) {
        return;
    }
    let (first, last) = (ordinals.start, ordinals.end - 1);
    match last - first {
        0 => warnings.at(REPLICAS, format_args!("the member {own}-{first} leaves the cluster")),
        1 => warnings.at(
            REPLICAS,
            format_args!("the members {own}-{first} and {own}-{last} leave the cluster one by one"),
        ),
        _ => warnings.at(
            REPLICAS,
            format_args!("the members {own}-{first} to {own}-{last} leave the cluster one by one"),
        ),
    }
}

pub(super) fn field_ignored(view: &View<'_>, warnings: &mut WarningCollector) {
    let written = |names: &[&str]| {
        let field = names.iter().try_fold(view.etcd as &dyn Walk, |parent, name| parent.field(name));
        field.map(Walk::json).unwrap_or_default()
    };
    let mut warn =
        |field: &dyn Display, why| warnings.at(field, format_args!("the controller ignores {field}: {why}"));
    for (field, why) in ignored_fields(written, view.store().and_then(|store| store.provider.text())) {
        warn(&field, why);
    }
    // Rules reject the entries without a name or a path.
    for (lists, key, reserved) in
        [(VARIABLES, "name", reserved_name as fn(&_) -> _), (MOUNTS, "mountPath", reserved_path)]
    {
        for list in nodes(lists, view) {
            let entries = list.items().filter(|entry| !entry.field(key).text().is_empty());
            entries
                .filter_map(|entry| Some((entry.path, reserved(entry.value)?)))
                .for_each(|(path, why)| warn(&path, why));
        }
    }
}

/// Gives a warning for each consequence of one kind.
pub(super) fn announce(effect: Effect, change: &Change<'_>, warnings: &mut WarningCollector) {
    for consequence in change.effects().consequences.iter().filter(|consequence| consequence.effect == effect)
    {
        warnings.at(consequence.field, &consequence.sentence);
    }
}

pub(super) fn protection_lowered(change: &Change<'_>, warnings: &mut WarningCollector) {
    announce(Effect::ProtectionLowered, change, warnings);
    if is_protected(change.old, change.settings) && !is_protected(change.new, change.settings) {
        warnings.at("metadata.annotations", "the Etcd loses its deletion protection");
    }
}

pub(super) fn store_moved(change: &Change<'_>, warnings: &mut WarningCollector) {
    if let Backups::Move(fields) = &change.effects().backups {
        let fields = fields.join(", ");
        warnings.at(
            STORE,
            format_args!("spec.backup.store moves ({fields} changed): an empty backup history begins"),
        );
    }
}

pub(super) fn backups_stop(change: &Change<'_>, warnings: &mut WarningCollector) {
    if change.effects().backups == Backups::Stop {
        warnings.at(STORE, "backups stop: nothing that is written from now on can be recovered");
    }
}

pub(super) fn quota_lowered(change: &Change<'_>, warnings: &mut WarningCollector) {
    let quotas = quota(change.old).amount().zip(quota(change.new).amount());
    if change.has_members() && quotas.is_some_and(|(old, new)| new < old) {
        warnings.at(
            QUOTA,
            "spec.etcd.quota is lowered: if the database is larger than that, etcd rejects all writes; compare it with the size first",
        );
    }
}
