//! The ports of a pod.

use super::change::Change;
use super::view::View;
use crate::etcd::{BACKUP_PORT, CLIENT_PORT, Field, Int32, PEER_PORT, READINESS_PORT};

/// A port of the pod.
#[derive(Clone, Copy)]
pub(crate) struct PodPort {
    pub(crate) field: &'static str,
    pub(crate) is_set: bool,
    /// The default if the field is absent, and `None` if the field has the wrong type.
    pub(crate) number: Option<i64>,
}

impl PodPort {
    fn read(field: &'static str, default: u16, value: Option<&Field<Int32>>) -> Self {
        let value = value.unwrap_or(&Field::Absent);
        let number = if value.is_absent() { Some(default.into()) } else { value.number() };
        Self { field, is_set: value.is_set(), number }
    }
}

/// Returns the ports for peers, for clients and for probes.
pub(crate) fn etcd_ports(view: &View<'_>) -> [PodPort; 3] {
    let etcd = view.config();
    [
        PodPort::read("spec.etcd.serverPort", PEER_PORT, etcd.map(|etcd| &etcd.server_port)),
        PodPort::read("spec.etcd.clientPort", CLIENT_PORT, etcd.map(|etcd| &etcd.client_port)),
        PodPort::read("spec.etcd.wrapperPort", READINESS_PORT, etcd.map(|etcd| &etcd.wrapper_port)),
    ]
}

pub(crate) fn backup_port(view: &View<'_>) -> Option<PodPort> {
    Some(PodPort::read("spec.backup.port", BACKUP_PORT, Some(&view.backup()?.port)))
}

/// A port that an update changes.
pub(crate) struct ChangedPort {
    pub(crate) field: &'static str,
    pub(crate) old: i64,
    pub(crate) new: i64,
}

/// Lists the ports for peers and clients that an update changes.
pub(crate) fn changed_ports(change: &Change<'_>) -> impl Iterator<Item = ChangedPort> {
    let [old_peers, old_clients, _] = etcd_ports(change.old);
    let [new_peers, new_clients, _] = etcd_ports(change.new);
    [compare_ports(old_peers, new_peers), compare_ports(old_clients, new_clients)]
        .into_iter()
        .flatten()
}

fn compare_ports(old: PodPort, new: PodPort) -> Option<ChangedPort> {
    let port = ChangedPort { field: new.field, old: old.number?, new: new.number? };
    (port.old != port.new).then_some(port)
}
