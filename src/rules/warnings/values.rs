//! Warnings about values that are valid, but probably not what was meant.

use jiff::Timestamp;

use super::super::embedded;
use super::super::report::WarningCollector;
use super::super::resources::sizes;
use super::super::view::View;
use super::object::{capacity, quota, schedules};
use super::{QUOTA, REPLICAS, STORE, store};
use crate::etcd::checks::{Quantity, Schedule};
use crate::text::quoted;

/// The most members that etcd's documentation advises.
const MEMBERS_MAX: i64 = 7;
/// Ports below this one are reserved for root.
const UNPRIVILEGED: i64 = 1024;

pub(super) fn unlikely_value(view: &View<'_>, warnings: &mut WarningCollector) {
    let is_small =
        |size: Option<Quantity>, mebibytes| size.is_some_and(|size| size < Quantity::mebibytes(mebibytes));
    let is_valid = |size: &Quantity| *size >= Quantity::units(1_000_000);
    if is_small(quota(view).filter(is_valid), 32) {
        warnings
            .at(QUOTA, "spec.etcd.quota is less than 32Mi: etcd soon rejects all writes; did you mean Gi?");
    }
    if is_small(capacity(view).filter(is_valid), 192) {
        warnings.at(
            "spec.storageCapacity",
            "spec.storageCapacity is less than 192Mi, which etcd's WAL alone takes; did you mean Gi?",
        );
    }
    if let Some(replicas) =
        view.replicas().filter(|replicas| *replicas > MEMBERS_MAX && view.bootstrap().is_none())
    {
        warnings.at(
            REPLICAS,
            format_args!("spec.replicas {replicas}: more than {MEMBERS_MAX} members slow each write"),
        );
    }
    unlikely_resources(view, warnings);
    privileged_ports(view, warnings);
}

fn unlikely_resources(view: &View<'_>, warnings: &mut WarningCollector) {
    for (path, raw) in embedded::resources(view) {
        for size in sizes(path, &raw.value()) {
            let Some(amount) = size.amount.filter(|amount| amount.is_positive()) else { continue };
            let why = match (size.name, size.is_limit) {
                ("cpu", _) if amount >= Quantity::units(100) => {
                    "is 100 CPUs or more; did you mean thousandths (m)?"
                }
                ("memory", false) if amount < Quantity::mebibytes(1) => {
                    "is less than 1Mi; did you mean Mi or Gi?"
                }
                ("memory", true) if (Quantity::mebibytes(16)..Quantity::mebibytes(64)).contains(&amount) => {
                    "is less than 64Mi: the container is soon killed; write more"
                }
                _ => continue,
            };
            warnings.at(&size.field, format_args!("{} {} {why}", size.field, quoted(&size.text)));
        }
    }
}

fn privileged_ports(view: &View<'_>, warnings: &mut WarningCollector) {
    let is_root = view.spec().is_some_and(|spec| spec.run_as_root.get() == Some(&true));
    let Some(etcd) = view.config().filter(|_| !is_root) else { return };
    for (name, port) in [
        ("serverPort", &etcd.server_port),
        ("clientPort", &etcd.client_port),
        ("wrapperPort", &etcd.wrapper_port),
    ] {
        if let Some(port) = port.number().filter(|port| (1..UNPRIVILEGED).contains(port)) {
            let field = format_args!("spec.etcd.{name}");
            warnings.at(
                field,
                format_args!(
                    "{field} {port}: on many nodes only root can listen there; write {UNPRIVILEGED} or more"
                ),
            );
        }
    }
}

pub(super) fn schedule_never(view: &View<'_>, warnings: &mut WarningCollector) {
    for (field, text) in schedules(view) {
        if Schedule::read(text).is_some_and(|schedule| schedule.next(Timestamp::UNIX_EPOCH).is_none()) {
            warnings.at(field, format_args!("{field} {}: this time never comes", quoted(text)));
        }
    }
}

pub(super) fn store_without_provider(view: &View<'_>, warnings: &mut WarningCollector) {
    if store(view).is_some_and(|store| store.provider.is_absent()) {
        warnings
            .at(STORE, "spec.backup.store has no provider: no backups are taken; write one, such as \"aws\"");
    }
}
