//! The rule about a cluster that passes from etcd-druid to the controller, or back.

use super::change::Change;
use super::report::Report;
use super::size::replicas_changed;
use super::view::View;
use crate::etcd::{CLIENT_PORT, LEAVE_FINALIZER, PEER_PORT, Status};

/// Rejects what pods of the two kinds must agree on.
pub(super) fn takeover_frozen(change: &Change<'_>, report: &mut Report) {
    let Change { old, new, .. } = change;
    if !old.status().is_some_and(Status::is_not_taken_over) || !old.has_finalizer(LEAVE_FINALIZER) {
        return;
    }
    let peer_port = |view: &View<'_>| {
        view.config().and_then(|etcd| etcd.server_port.number()).unwrap_or_else(|| PEER_PORT.into())
    };
    let client_port = |view: &View<'_>| {
        view.config().and_then(|etcd| etcd.client_port.number()).unwrap_or_else(|| CLIENT_PORT.into())
    };
    let has = |view: &View<'_>| {
        view.config()
            .map(|etcd| {
                [
                    etcd.peer_url_tls.get().is_some(),
                    etcd.client_url_tls.get().is_some(),
                    etcd.auth_secret_ref.get().is_some(),
                ]
            })
            .unwrap_or_default()
    };
    let (before, after) = (has(old), has(new));
    let fields = [
        ("spec.replicas", replicas_changed(change).is_some()),
        ("spec.etcd.serverPort", peer_port(old) != peer_port(new)),
        ("spec.etcd.clientPort", client_port(old) != client_port(new)),
        ("spec.etcd.peerUrlTls", before[0] != after[0]),
        ("spec.etcd.clientUrlTls", before[1] != after[1]),
        ("spec.etcd.authSecretRef", !before[2] && after[2]),
        ("spec.security", new.security().is_some() && old.security() != new.security()),
    ];
    for (field, _) in fields.into_iter().filter(|(_, differs)| *differs) {
        report.forbidden(field, "can't change during a takeover or the way back, while pods of etcd-druid and of etcd-warden work together. \
             Restore the stored value, and change it afterwards");
    }
}
