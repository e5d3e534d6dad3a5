//! Warnings about values that are valid, but probably not what was meant.

use super::super::druid_fields::druid_schedules;
use super::super::embedded::{RESOURCES, VARIABLES, nodes, volumes};
use super::super::node::Node;
use super::super::pod::go_bytes;
use super::super::ports::{PodPort, etcd_ports};
use super::super::report::WarningCollector;
use super::super::resources::{Size, visit_sizes};
use super::super::tuning::{SETTINGS, capacity, cipher_suites, quota, setting};
use super::super::view::View;
use super::{QUOTA, REPLICAS, STORE};
use crate::etcd::checks::{Quantity, Schedule};
use crate::etcd::ciphers::OF_HTTP2;
use crate::etcd::desired::{Port, TlsSource};
use crate::etcd::raw::at;
use crate::etcd::settings::{CIPHERS, REQUEST_BYTES};
use crate::etcd::{IntOrText, Path};
use crate::text::quoted;

/// The most members that etcd's documentation advises.
const MEMBERS_MAX: i64 = 7;
/// Ports below this one are reserved for root.
const UNPRIVILEGED: i64 = 1024;

pub(super) fn unlikely_value(view: &View<'_>, warnings: &mut WarningCollector) {
    let is_small =
        |size: Option<Quantity>, mebibytes| size.is_some_and(|size| size < Quantity::mebibytes(mebibytes));
    let is_valid = |size: &Quantity| *size >= Quantity::units(1_000_000);
    if is_small(quota(view).amount().filter(is_valid), 32) {
        warnings
            .at(QUOTA, "spec.etcd.quota is less than 32Mi: etcd soon rejects all writes; did you mean Gi?");
    }
    if is_small(capacity(view).amount().filter(is_valid), 192) {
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
    unlikely_settings(view, warnings);
    unlikely_extras(view, warnings);
    unlikely_schedules(view, warnings);
    privileged_ports(view, warnings);
}

fn unlikely_resources(view: &View<'_>, warnings: &mut WarningCollector) {
    for resources in nodes(RESOURCES, view) {
        visit_sizes(&resources, |size| unlikely_size(&size, warnings));
    }
    let Some(compute) = view.spec().and_then(|spec| spec.autoscaling.get()?.compute.get()) else { return };
    for (path, bounds) in [
        ("spec.autoscaling.compute.minAllowed", &compute.min_allowed),
        ("spec.autoscaling.compute.maxAllowed", &compute.max_allowed),
    ] {
        let path = Path::Field(&Path::Root, path);
        for (name, bound) in
            bounds.get().into_iter().flat_map(|bounds| [("cpu", &bounds.cpu), ("memory", &bounds.memory)])
        {
            let Some(text) = bound.get().map(IntOrText::as_text) else { continue };
            unlikely_size(
                &Size {
                    field: Path::Field(&path, name),
                    is_limit: false,
                    name,
                    amount: Quantity::read(&text),
                    text,
                },
                warnings,
            );
        }
    }
}

fn unlikely_size(size: &Size<'_>, warnings: &mut WarningCollector) {
    let Some(amount) = size.amount.filter(|amount| amount.is_positive()) else { return };
    let why = match (size.name, size.is_limit) {
        ("cpu", _) if amount >= Quantity::units(100) => "is 100 CPUs or more; did you mean thousandths (m)?",
        ("memory", false) if amount < Quantity::mebibytes(1) => "is less than 1Mi; did you mean Mi or Gi?",
        ("memory", true) if (Quantity::mebibytes(16)..Quantity::mebibytes(64)).contains(&amount) => {
            "is less than 64Mi: the container is soon killed; write more"
        }
        _ => return,
    };
    warnings.at(size.field, format_args!("{} {} {why}", size.field, quoted(&size.text)));
}

fn unlikely_settings(view: &View<'_>, warnings: &mut WarningCollector) {
    if setting(view, REQUEST_BYTES)
        .and_then(|bytes| bytes.parse::<u64>().ok())
        .is_some_and(|bytes| bytes > 10 << 20)
    {
        warnings.at(
            format_args!("{SETTINGS}[{REQUEST_BYTES}]"),
            "max-request-bytes is above etcd's advice of 10 MiB: one such request delays all others, and can cause an election",
        );
    }
    let has_ecdsa_keys =
        matches!(view.tls(Port::Clients).source, Some(TlsSource::Automatic | TlsSource::Issued));
    if has_ecdsa_keys && cipher_suites(view).is_some_and(|suites| !suites.contains("ECDSA")) {
        warnings.at(
            format_args!("{SETTINGS}[{CIPHERS}]"),
            format_args!("no cipher suite fits the members' ECDSA certificates, so only clients with TLS 1.3 can connect; add {}", OF_HTTP2[0]),
        );
    }
}

fn unlikely_extras(view: &View<'_>, warnings: &mut WarningCollector) {
    for list in nodes(VARIABLES, view) {
        for variable in list.items().filter(|variable| variable.field("name").text() == "GOMEMLIMIT") {
            let is_small = go_bytes(variable.field("value").text()).is_some_and(|bytes| bytes < 16 << 20);
            if is_small
                || Quantity::of_json(at(variable.value, "valueFrom.resourceFieldRef.divisor"))
                    > Some(Quantity::units(1))
            {
                warnings.at(variable.path, "GOMEMLIMIT counts bytes, and with so few Go collects garbage all the time; write a unit such as MiB, and no divisor");
            }
        }
    }
    for volume in volumes(view).items() {
        if volume.set_fields().eq(["name"]) {
            warnings.at(
                volume.path,
                format_args!(
                    "{} has no source, so it is an empty directory; write a source, or emptyDir: {{}}",
                    volume.path
                ),
            );
        }
        if Quantity::of_json(at(volume.value, "emptyDir.sizeLimit"))
            .is_some_and(|size| size.is_positive() && size < Quantity::units(4096))
        {
            let field = format_args!("{}.emptyDir.sizeLimit", volume.path);
            warnings.at(
                field,
                format_args!(
                    "{field} is less than 4Ki, and a pod that exceeds it is evicted; did you mean Mi or Gi?"
                ),
            );
        }
        for source in ["secret", "configMap", "projected", "downwardAPI"].map(|kind| volume.field(kind)) {
            decimal_mode(&source.field("defaultMode"), warnings);
            source.field("items").items().for_each(|item| decimal_mode(&item.field("mode"), warnings));
        }
    }
}

fn privileged_ports(view: &View<'_>, warnings: &mut WarningCollector) {
    if view.spec().is_some_and(|spec| spec.run_as_root.is_true()) {
        return;
    }
    for PodPort { field, number, .. } in etcd_ports(view) {
        if let Some(port) = number.filter(|port| (1..UNPRIVILEGED).contains(port)) {
            let sentence = format_args!(
                "{field} {port}: on many nodes only root can listen there; write {UNPRIVILEGED} or more"
            );
            warnings.at(field, sentence);
        }
    }
}

fn decimal_mode(mode: &Node<'_, '_>, warnings: &mut WarningCollector) {
    if let Some(number @ (400 | 440 | 444 | 500)) = mode.value.as_i64() {
        warnings.at(
            mode.path,
            format_args!("{} {number} is decimal, and means 0{number:o}; did you mean 0{number}?", mode.path),
        );
    }
}

fn schedules<'a>(view: &View<'a>) -> impl Iterator<Item = (&'static str, &'a str)> + use<'a> {
    let verification = view.backup().and_then(|backup| backup.verification_schedule.text());
    druid_schedules(view).chain(verification.map(|text| ("spec.backup.verificationSchedule", text)))
}

fn unlikely_schedules(view: &View<'_>, warnings: &mut WarningCollector) {
    for (field, text) in schedules(view).filter(|(_, text)| text.starts_with("* ") && *text != "* * * * *") {
        warnings.at(
            field,
            format_args!(
                "{field} {} is due every minute of its hours; did you mean 0 as the minute?",
                quoted(text)
            ),
        );
    }
}

pub(super) fn schedule_never(view: &View<'_>, warnings: &mut WarningCollector) {
    for (field, text) in schedules(view) {
        if Schedule::read(text).is_some_and(|schedule| !schedule.is_ever_due()) {
            warnings.at(field, format_args!("{field} {}: this time never comes", quoted(text)));
        }
    }
}

pub(super) fn schedule_differs(view: &View<'_>, warnings: &mut WarningCollector) {
    let window = view.spec().and_then(|spec| spec.maintenance_window.get()?.zone_and_schedule());
    let window = window.map(|(_, text)| ("spec.maintenanceWindow.schedule", text));
    for (field, text) in schedules(view).chain(window) {
        if let Some(sentence) = Schedule::describe_difference(field, text) {
            warnings.at(field, sentence);
        }
    }
}

pub(super) fn store_without_provider(view: &View<'_>, warnings: &mut WarningCollector) {
    if view.store().is_some_and(|store| store.provider.is_absent()) {
        warnings
            .at(STORE, "spec.backup.store has no provider: no backups are taken; write one, such as \"aws\"");
    }
}
