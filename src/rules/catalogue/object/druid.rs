//! Warnings about manifests that break a cluster of etcd-druid.

use crate::base::text::phrase::{bare, phrase, removal, value};
use crate::etcd::annotations::HIBERNATED_REPLICAS;
use crate::etcd::druid::{self, WITHOUT_RUNTIME};
use crate::etcd::{Minor, Operator, RESTORE, RESTORE_PREFIX};
use crate::rules::catalogue::DRUID_PREFIX;
use crate::rules::finding::{Finding, WarningCollector, field_warning, warning};
use crate::rules::input::replicas::{REPLICAS, hibernated_size, present_size};
use crate::rules::input::security::SECURITY;
use crate::rules::input::sizes::{CAPACITY, capacity};
use crate::rules::input::{CLIENT_TLS, Change, IMAGE, RESTORE_FIELD, STORE_PREFIX, View};

const HIBERNATED_FIELD: &str = "metadata.annotations[etcd-warden.dev/hibernated-replicas]";

pub(super) fn druid_security(view: &View<'_>, warnings: &mut WarningCollector) {
    if view.security().is_some() {
        let draft = warning(SECURITY, druid::IGNORES_SECURITY);
        let fix = "use spec.etcd.clientUrlTls and peerUrlTls instead";
        warnings.add(draft.fix(fix));
    }
}

pub(super) fn druid_probe_tls(view: &View<'_>, warnings: &mut WarningCollector) {
    let has_tls = view.config().is_some_and(|config| config.client_url_tls.is_set());
    if has_tls && view.backup().is_some_and(|backup| backup.tls.is_absent()) {
        warnings.add(warning(CLIENT_TLS, druid::NEEDS_BACKUP_TLS).fix("set both"));
    }
}

pub(super) fn druid_image(view: &View<'_>, warnings: &mut WarningCollector) {
    let Some(image) = view.image() else { return };
    let name = short_name(image);
    let has_etcd_version = || Minor::of_image(image).is_some();
    let is_plain_etcd = name == "etcd" || (has_etcd_version() && !name.contains("wrapper"));
    if is_plain_etcd {
        let fix = phrase!("write an image of etcd-wrapper, or {}", removal("remove the field"));
        warnings.add(warning(IMAGE, druid::NEEDS_WRAPPER).fix(fix));
    }
}

/// Returns the name of an image without its registry, path, tag and digest.
fn short_name(image: &str) -> &str {
    let tagged = image.split_once('@').map_or(image, |(tagged, _digest)| tagged);
    let last = tagged.rsplit_once('/').map_or(tagged, |(_path, last)| last);
    last.split_once(':').map_or(last, |(name, _tag)| name)
}

pub(super) fn druid_restore(view: &View<'_>, warnings: &mut WarningCollector) {
    if view.annotation(RESTORE).is_some() {
        let problem = phrase!("etcd-druid ignores {}: {}", RESTORE, druid::RESTORES_NEWEST);
        let fix = match view.annotation(RESTORE_PREFIX) {
            Some(_) => phrase!("remove the annotation, and {}", RESTORE_PREFIX),
            None => removal("remove the annotation"),
        };
        warnings.add(warning(RESTORE_FIELD, problem).fix(fix));
    }
}

/// Warns if a cluster is hibernated (scaled to 0 replicas) or woken without a record of its size.
/// etcd-druid forgets the size, so only the annotation `hibernated-replicas` keeps it.
pub(super) fn druid_hibernation(change: &Change<'_>, warnings: &mut WarningCollector) {
    let Some(old_replicas) = change.old.replicas() else { return };
    let Some(new_replicas) = change.new.replicas() else { return };
    if !change.is_run_by_druid() {
        return;
    }

    // An Etcd with 0 replicas has never had members if it is still joining, since a join can't be
    // hibernated, or if its spec has never changed (generation 1).
    let generation = change.old.etcd.metadata.get().and_then(|it| it.generation.number());
    let may_have_run = !change.old.is_joining() && generation != Some(1);
    let members = present_size(change.old);

    // The value counts, since the annotation may still have an earlier size after `kubectl scale`.
    // A single member needs no annotation: it can't wake with fewer.
    let is_size_annotated = hibernated_size(change.new).max(1) == members;
    let is_size_unknown = members == 0;
    let hibernates = old_replicas > 0 && new_replicas == 0;
    let wakes = old_replicas == 0 && new_replicas > 0;
    if hibernates && !is_size_annotated {
        let problem = phrase!(
            "{} {} members, and it has no quorum if it wakes with fewer",
            druid::FORGETS_SIZE,
            members
        );
        let size = value(phrase!("\"{}\"", members)).at(HIBERNATED_FIELD);

        warnings.add(warning(REPLICAS, problem).fix(phrase!(
            "annotate the Etcd {}: {}",
            HIBERNATED_REPLICAS,
            size
        )));
    } else if wakes && is_size_unknown && may_have_run {
        let problem = phrase!(
            "the size before the hibernation isn't known: if the cluster had more members than {}, \
             it may have no quorum",
            new_replicas
        );
        let fix = phrase!("first annotate the Etcd {} with that size", HIBERNATED_REPLICAS);
        warnings.add(warning(REPLICAS, problem).fix(fix));
    }
}

/// Warns of an edit that etcd-druid writes into an immutable field of its StatefulSet. Rules reject
/// the other such edits: those of `storageClass` and `volumeClaimTemplate`.
pub(super) fn druid_statefulset(change: &Change<'_>, warnings: &mut WarningCollector) {
    if !change.is_run_by_druid() {
        return;
    }

    let old = capacity(change.old, Operator::Druid);
    let new = capacity(change.new, Operator::Druid);
    if old.amount().is_some() && new.amount().is_some() && old.amount() != new.amount() {
        let problem = phrase!(
            "{} unless the StatefulSet has {} already",
            druid::KEEPS_CAPACITY,
            bare(new.text())
        );
        let fix = "keep the size with which the Etcd was created, and expand the PVCs instead";
        warnings.add(field_warning(CAPACITY, problem).fix(fix));
    }

    // With this annotation, etcd-druid creates no pods and no Services. Its removal would set the
    // StatefulSet's immutable `serviceName`.
    let has_no_pods = |view: &View<'_>| view.annotation(WITHOUT_RUNTIME).is_some();
    if has_no_pods(change.old) && !has_no_pods(change.new) {
        let field = format_args!("metadata.annotations[{WITHOUT_RUNTIME}]");
        warnings.announce_with_advice(
            warning(field, druid::KEEPS_SERVICE_NAME)
                .fix(phrase!("keep the annotation {}", WITHOUT_RUNTIME)),
        );
    }
}

/// Returns the warning that the prefix of a store overlaps another Etcd's prefix.
pub(crate) fn overlapping_prefix(other: &str) -> Finding {
    let problem = phrase!(
        "{} {}, since one prefix begins with the other",
        druid::CONFUSES_PREFIXES,
        bare(other)
    );
    let finding = warning(STORE_PREFIX, problem).fix("write another prefix");
    finding.with_input_fields(&["spec.backup.store.**"]).with_id(DRUID_PREFIX)
}
