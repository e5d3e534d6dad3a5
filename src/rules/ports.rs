//! The rule about the ports of a pod.

use super::report::Report;
use super::settings::Settings;
use super::view::View;
use crate::etcd::{BACKUP_PORT, CLIENT_PORT, Field, Int32, METRICS_PORT, PEER_PORT, READINESS_PORT};

/// A port of the pod: its field, and its number, which is the default if the field is absent.
struct Port {
    field: &'static str,
    set: bool,
    number: i64,
}

impl Port {
    /// Returns `None` if the value has the wrong type or isn't a valid port. Such a value can't collide with another.
    fn read(field: &'static str, default: u16, value: Option<&Field<Int32>>) -> Option<Self> {
        match value {
            Some(Field::Wrong(_)) => None,
            Some(Field::Set(port)) => {
                (1..=65535).contains(&port.0).then_some(Self { field, set: true, number: port.0 })
            }
            Some(Field::Absent) | None => Some(Self { field, set: false, number: default.into() }),
        }
    }
}

/// Checks that all ports differ, including defaults. Reports a collision at the later field that the manifest sets.
pub(super) fn ports(view: &View<'_>, _: &Settings, report: &mut Report) {
    let etcd = view.config();
    let of_etcd = [
        Port::read("spec.etcd.serverPort", PEER_PORT, etcd.map(|etcd| &etcd.server_port)),
        Port::read("spec.etcd.clientPort", CLIENT_PORT, etcd.map(|etcd| &etcd.client_port)),
        Port::read("spec.etcd.wrapperPort", READINESS_PORT, etcd.map(|etcd| &etcd.wrapper_port)),
    ];
    for port in of_etcd.iter().flatten().filter(|port| port.number == i64::from(METRICS_PORT)) {
        let detail = "etcd's metrics have this port; one pod can't listen on a port twice, write another";
        report.duplicate_number(port.field, &port.number.to_string(), detail);
    }
    let of_backup =
        view.backup().and_then(|backup| Port::read("spec.backup.port", BACKUP_PORT, Some(&backup.port)));
    let ports: Vec<Port> = of_etcd.into_iter().flatten().chain(of_backup).collect();
    for (at, port) in ports.iter().enumerate().filter(|(_, port)| port.set) {
        let collides = |(index, other): &(usize, &Port)| {
            other.number == port.number && (*index < at || (*index > at && !other.set))
        };
        let Some((_, other)) = ports.iter().enumerate().find(collides) else { continue };
        let is = if other.set { "is the same port" } else { "has it by default" };
        let number = port.number.to_string();
        let detail = format!("{} {is}; one pod can't listen on a port twice, write another", other.field);
        let mut pair = [port.field, other.field];
        pair.sort_unstable();
        report
            .duplicate_number(port.field, &number, detail)
            .same_at("ports", format!("{pair:?} {number}"))
            .about(other.field);
    }
}
