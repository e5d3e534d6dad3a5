//! The rule about a cluster that passes from etcd-druid to the controller, or back.

use super::change::Change;
use super::ports::changed_ports;
use super::report::Report;
use super::size::replicas_changed;
use super::view::View;
use crate::etcd::desired::{Port, TlsSource};
use crate::etcd::{LEAVE_FINALIZER, Status};

/// Rejects what pods of the two kinds must agree on.
pub(super) fn takeover_frozen(change: &Change<'_>, report: &mut Report) {
    let Change { old, new, .. } = change;
    if !old.status().is_some_and(Status::is_not_taken_over) || !old.has_finalizer(LEAVE_FINALIZER) {
        return;
    }
    let has_own_tls = |view: &View<'_>, port| view.own_tls(port).source.is_some();
    let tls =
        Port::ALL.map(|port| (port.field(TlsSource::Own), has_own_tls(old, port) != has_own_tls(new, port)));
    let has_password = |view: &View<'_>| view.config().is_some_and(|etcd| etcd.auth_secret_ref.is_set());
    let others = [
        ("spec.replicas", replicas_changed(change).is_some()),
        ("spec.etcd.authSecretRef", !has_password(old) && has_password(new)),
        ("spec.security", new.security().is_some() && old.security() != new.security()),
    ];
    let changed = tls.into_iter().chain(others).filter_map(|(field, differs)| differs.then_some(field));
    for field in changed.chain(changed_ports(change).map(|(field, ..)| field)) {
        report.forbidden(field, "can't change during a takeover or the way back, while pods of etcd-druid and of etcd-warden work together. \
             Restore the stored value, and change it afterwards");
    }
}
