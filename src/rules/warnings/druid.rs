//! Warnings about manifests that break a cluster of etcd-druid.

use super::super::backup::RESTORE_FIELD;
use super::super::change::Change;
use super::super::image::image;
use super::super::report::{Warning, WarningCollector};
use super::super::size::hibernated_size;
use super::super::view::{CLIENT_TLS, View};
use super::{DRUID_PREFIX, REPLICAS};
use crate::etcd::annotations::HIBERNATED_REPLICAS;
use crate::etcd::{Minor, RESTORE};

pub(super) fn probe_tls(view: &View<'_>, warnings: &mut WarningCollector) {
    let has_tls = view.config().is_some_and(|config| config.client_url_tls.is_set());
    if has_tls && view.backup().is_some_and(|backup| backup.tls.is_absent()) {
        warnings.at(
            CLIENT_TLS,
            "under etcd-druid, pods with clientUrlTls never become ready without spec.backup.tls: set both",
        );
    }
}

pub(super) fn plain_image(view: &View<'_>, warnings: &mut WarningCollector) {
    let Some(image) = image(view) else { return };
    let name = image
        .split('@')
        .next()
        .and_then(|name| name.rsplit('/').next()?.split(':').next())
        .unwrap_or_default();
    if name == "etcd" || Minor::of_image(image).is_some() && !name.contains("wrapper") {
        warnings.at(
            "spec.etcd.image",
            "under etcd-druid, an image of plain etcd doesn't start: write one of etcd-wrapper, or none",
        );
    }
}

pub(super) fn restore(view: &View<'_>, warnings: &mut WarningCollector) {
    if view.annotation(RESTORE).is_some() {
        warnings.at(
            RESTORE_FIELD,
            format_args!("etcd-druid ignores {RESTORE}: it restores the newest backup, or begins empty"),
        );
    }
}

pub(super) fn hibernation(change: &Change<'_>, warnings: &mut WarningCollector) {
    let (true, Some(old), Some(new)) =
        (change.is_run_by_druid(), change.old.replicas(), change.new.replicas())
    else {
        return;
    };
    if old > 1 && new == 0 && hibernated_size(change.new) < old {
        warnings.at(REPLICAS, format_args!(
            "etcd-druid forgets that the cluster has {old} members, and it has no quorum if it wakes with fewer: annotate the \
             Etcd {HIBERNATED_REPLICAS}: \"{old}\""
        ));
    } else if old == 0 && new > 0 && !change.has_members() && hibernated_size(change.old) == 0 {
        warnings.at(REPLICAS, format_args!(
            "the size before the hibernation isn't known: if the cluster had more members than {new}, it may have no quorum"
        ));
    }
}

/// Returns the warning that the prefix of a store overlaps that of another Etcd.
pub(crate) fn overlapping_prefix(other: &str) -> Warning {
    let sentence = format_args!(
        "under etcd-druid, a restore can pick a snapshot of {other}, since one prefix begins with the other: write another prefix"
    );
    Warning::new(DRUID_PREFIX, sentence).at("spec.backup.store.prefix")
}
