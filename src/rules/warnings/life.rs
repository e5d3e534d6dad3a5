//! Warnings about an Etcd's size, version, restore and deletion.

use super::super::change::Change;
use super::super::end::{combined, leaves_first, left_behind, quorum_lost_by_deletion};
use super::super::image::image;
use super::super::report::WarningCollector;
use super::super::settings::Settings;
use super::super::view::{View, items};
use super::{NAME, REPLICAS};
use crate::etcd::{ALLOW_QUORUM_LOSS, Minor, RESTORE, Status};
use crate::rules::backup::RESTORE_FIELD;
use crate::text::quoted;

pub(super) fn even_replicas(view: &View<'_>, warnings: &mut WarningCollector) {
    let Some(replicas) = view.replicas().filter(|replicas| *replicas > 0 && replicas % 2 == 0) else {
        return;
    };
    if view.bootstrap().is_none() {
        warnings.at(REPLICAS, format_args!(
            "spec.replicas {replicas}: {replicas} members tolerate no more failures than {} do; write {} or {}",
            replicas - 1,
            replicas - 1,
            replicas + 1
        ));
    }
}

pub(super) fn image_version_unknown(change: &Change<'_>, warnings: &mut WarningCollector) {
    let (old, new) = (image(change.old), image(change.new));
    let is_unreadable = change.new.config().is_none_or(|config| config.image.is_wrong());
    if old == new || is_unreadable {
        return;
    }
    let unknown = [old, new].into_iter().find(|image| image.and_then(Minor::of_image).is_none());
    if let Some(unknown) = unknown {
        let shown = unknown.map_or_else(|| "the default image".to_owned(), quoted);
        warnings.at(
            "spec.etcd.image",
            format_args!(
                "no etcd version in the tag of {shown}: make sure that the minor rises by one at most"
            ),
        );
    }
}

pub(super) fn leaving(view: &View<'_>, settings: &Settings, warnings: &mut WarningCollector) {
    if let Some(combined) =
        combined(view).filter(|combined| combined.targets > 0 && leaves_first(view, settings))
    {
        let members = match combined.targets {
            1 => "its member leaves the combined cluster".to_owned(),
            more => format!("its {more} members leave the combined cluster one by one"),
        };
        let rest = match view.annotation(ALLOW_QUORUM_LOSS) {
            Some("true") => {
                "; one that can't is given up after a minute, and stays in the cluster's list as a dead member"
            }
            _ => "",
        };
        warnings.at(NAME, format_args!("{members} before the Etcd goes{rest}"));
    }
}

pub(super) fn dead_members_remain(view: &View<'_>, settings: &Settings, warnings: &mut WarningCollector) {
    let is_rejected = quorum_lost_by_deletion(view, settings).is_some();
    if view.is_terminating() || left_behind(view, settings).is_none() || is_rejected {
        return;
    }
    let members = view.status().map(|status| &status.members);
    let names: Vec<&str> =
        members.map(|list| items(list).filter_map(|(_, m)| m.name.text()).collect()).unwrap_or_default();
    let who = if names.is_empty() { "its voters".to_owned() } else { names.join(", ") };
    warnings.at(NAME, format_args!(
        "dead members remain in the combined cluster's list, remove them with etcdctl member remove: {who}"
    ));
}

pub(super) fn deleted_mid_join(view: &View<'_>, _: &Settings, warnings: &mut WarningCollector) {
    let unseen = view.status().is_none_or(|status| status.member_count() == 0);
    if view.is_joining() && unseen && !view.is_terminating() {
        warnings.at(NAME, "deleted before the join is complete: look for a learner of it at the source");
    }
}

pub(super) fn volumes_not_ready(view: &View<'_>, _: &Settings, warnings: &mut WarningCollector) {
    if view.status().is_some_and(Status::has_unready_volume) && !view.is_terminating() {
        warnings.at(NAME, "DataVolumesReady is False: if a PVC of this Etcd is being deleted, its data is lost with its pod");
    }
}

pub(super) fn restore_ignored(change: &Change<'_>, warnings: &mut WarningCollector) {
    let has_cluster = change.new.status().is_some_and(|status| status.member_count() > 0);
    if has_cluster && change.new.annotation(RESTORE).is_some() {
        let (name, namespace) = (change.new.name(), change.new.namespace);
        warnings.at(
            RESTORE_FIELD,
            format_args!(
                "the annotation {RESTORE} has no effect on a running cluster. Remove it from your manifest: a later Etcd would \
                 go back to that moment. To go back now: etcd-warden restore {name} -n {namespace}"
            ),
        );
    }
}
