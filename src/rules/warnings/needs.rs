//! The warning about fields that have no effect without another one.

use std::collections::BTreeSet;

use super::super::embedded::{MOUNTS, nodes, volumes};
use super::super::report::WarningCollector;
use super::super::security::ISSUED;
use super::super::tuning::{SETTINGS, setting};
use super::super::view::View;
use crate::etcd::StoreType;
use crate::etcd::desired::Port;
use crate::etcd::raw::items_of;
use crate::etcd::settings::{CIPHERS, TLS_MINIMUM};
use crate::text::quoted;

pub(super) fn needs_field(view: &View<'_>, warnings: &mut WarningCollector) {
    of_backups(view, warnings);
    of_certificates(view, warnings);
    of_settings(view, warnings);
    let mounts = nodes(MOUNTS, view).flat_map(|list| items_of(list.value));
    let mounted: BTreeSet<&str> = mounts.filter_map(|mount| mount["name"].as_str()).collect();
    for volume in volumes(view).items() {
        if let Some(name) = volume.value["name"].as_str().filter(|name| !mounted.contains(name)) {
            warnings.at(volume.path, format_args!("no container mounts the volume {}; add it to spec.etcd.volumeMounts or spec.backup.volumeMounts", quoted(name)));
        }
    }
}

fn of_backups(view: &View<'_>, warnings: &mut WarningCollector) {
    const VERIFICATION: &str = "spec.backup.verificationSchedule";
    let Some(backup) = view.backup() else { return };
    let promising = [
        (VERIFICATION, backup.verification_schedule.is_set()),
        ("spec.backup.fullSnapshotSchedule", backup.full_snapshot_schedule.is_set()),
        ("spec.backup.deltaSnapshotPeriod", backup.delta_snapshot_period.is_set()),
        ("spec.backup.env", !items_of(backup.env.value()).is_empty()),
        ("spec.backup.volumeMounts", !items_of(backup.volume_mounts.value()).is_empty()),
    ];
    if let Some((field, _)) = promising.iter().find(|(_, is_set)| *is_set && backup.store.is_absent()) {
        warnings
            .at(field, format_args!("{field} has no effect: no backups are taken; write spec.backup.store"));
    }
    if backup.verification_schedule.is_set() && view.store_type() == Some(StoreType::Local) {
        warnings.at(
            VERIFICATION,
            format_args!(
                "{VERIFICATION} has no effect: a job can't read a Local store; write an object store"
            ),
        );
    }
}

fn of_certificates(view: &View<'_>, warnings: &mut WarningCollector) {
    let Some(tls) = view.security().and_then(|all| all.tls.get()) else { return };
    for (name, is_set, port) in [
        ("issuerRef", tls.issuer_ref.is_set(), Port::Clients),
        ("extraNames", tls.extra_names.get().is_some_and(|names| !names.is_empty()), Port::Clients),
        ("peerIssuerRef", tls.peer_issuer_ref.is_set(), Port::Peers),
    ] {
        if is_set && !view.is_issued(port) {
            let source = view.tls(port).field();
            let field = format_args!("{ISSUED}.{name}");
            warnings.at(
                field,
                format_args!("{field} has no effect: {source} takes precedence; remove one of the two"),
            );
        }
    }
}

fn of_settings(view: &View<'_>, warnings: &mut WarningCollector) {
    const HASH_CHECK: &str = "compact-hash-check-enabled";
    let has_tls = Port::ALL.iter().any(|port| view.tls(*port).is_on != Some(false));
    for (name, is_met, needed) in [
        (CIPHERS, has_tls, ISSUED),
        (TLS_MINIMUM, has_tls, ISSUED),
        (
            "compact-hash-check-time",
            setting(view, HASH_CHECK).is_some_and(|value| value == "true"),
            HASH_CHECK,
        ),
    ] {
        if !is_met && setting(view, name).is_some() {
            warnings.at(
                format_args!("{SETTINGS}[{name}]"),
                format_args!("the setting {name} has no effect alone; set {needed}"),
            );
        }
    }
}
