//! The rule about the ports of a pod.

use super::change::Change;
use super::report::Report;
use super::settings::Settings;
use super::view::View;
use crate::etcd::{BACKUP_PORT, CLIENT_PORT, Field, Int32, METRICS_PORT, PEER_PORT, READINESS_PORT};

/// A port of the pod.
#[derive(Clone, Copy)]
pub(super) struct PodPort {
    pub(super) field: &'static str,
    is_set: bool,
    /// The default if the field is absent, and `None` if it has the wrong type.
    pub(super) number: Option<i64>,
}

impl PodPort {
    fn read(field: &'static str, default: u16, value: Option<&Field<Int32>>) -> Self {
        let value = value.unwrap_or(&Field::Absent);
        let number = if value.is_absent() { Some(default.into()) } else { value.number() };
        Self { field, is_set: value.is_set(), number }
    }
}

/// Returns the ports for peers, for clients and for probes.
pub(super) fn etcd_ports(view: &View<'_>) -> [PodPort; 3] {
    let etcd = view.config();
    [
        PodPort::read("spec.etcd.serverPort", PEER_PORT, etcd.map(|etcd| &etcd.server_port)),
        PodPort::read("spec.etcd.clientPort", CLIENT_PORT, etcd.map(|etcd| &etcd.client_port)),
        PodPort::read("spec.etcd.wrapperPort", READINESS_PORT, etcd.map(|etcd| &etcd.wrapper_port)),
    ]
}

/// Lists the ports for peers and clients that an update changes, each with the old and the new number.
pub(super) fn changed_ports(change: &Change<'_>) -> impl Iterator<Item = (&'static str, i64, i64)> {
    let both = etcd_ports(change.old).into_iter().zip(etcd_ports(change.new)).take(2);
    both.filter_map(|(old, new)| Some((new.field, old.number?, new.number?)))
        .filter(|(_, old, new)| old != new)
}

/// Checks that all ports differ, including defaults. Reports a collision at the later field that the manifest sets.
pub(super) fn ports(view: &View<'_>, _: &Settings, report: &mut Report) {
    let of_etcd = etcd_ports(view);
    for port in of_etcd.iter().filter(|port| port.number == Some(METRICS_PORT.into())) {
        let detail = "etcd's metrics have this port; one pod can't listen on a port twice, write another";
        report.duplicate_number(port.field, &METRICS_PORT.to_string(), detail);
    }
    let of_backup =
        view.backup().map(|backup| PodPort::read("spec.backup.port", BACKUP_PORT, Some(&backup.port)));
    let ports = || of_etcd.into_iter().chain(of_backup).enumerate();
    for (at, port) in ports().filter(|(_, port)| port.is_set) {
        // An invalid port collides with no other.
        let Some(number) = port.number.filter(|number| (1..=65535).contains(number)) else { continue };
        let collides =
            |(index, other): &(usize, PodPort)| other.number == port.number && (*index < at || !other.is_set);
        let Some((_, other)) = ports().find(collides) else { continue };
        let is = if other.is_set { "is the same port" } else { "has it by default" };
        let detail = format!("{} {is}; one pod can't listen on a port twice, write another", other.field);
        let mut pair = [port.field, other.field];
        pair.sort_unstable();
        report
            .duplicate_number(port.field, &number.to_string(), detail)
            .same_at("ports", format!("{pair:?} {number}"))
            .about(other.field);
    }
}
