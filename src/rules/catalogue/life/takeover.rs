//! A cluster that passes from etcd-druid to the controller, or back.

use crate::etcd::desired::{Port, TlsSource};
use crate::etcd::{LEAVE_FINALIZER, Status};
use crate::rules::finding::{Report, forbidden};
use crate::rules::input::ports::changed_ports;
use crate::rules::input::replicas::{REPLICAS, replicas_changed};
use crate::rules::input::security::{AUTH_SECRET, SECURITY};
use crate::rules::input::{Change, View};

/// Rejects changes of what pods of the two kinds must agree on.
pub(super) fn takeover_frozen(change: &Change<'_>, report: &mut Report) {
    let Change { old, new, .. } = change;
    if !old.status().is_some_and(Status::is_not_taken_over) || !old.has_finalizer(LEAVE_FINALIZER) {
        return;
    }

    let mut forbid = |field: &str| {
        let problem = "can't change during a takeover or the way back, while pods of etcd-druid and of etcd-warden work together";
        report
            .add(forbidden(field).because(problem).fix("restore the stored value, and change it afterwards"));
    };

    for port in Port::ALL {
        if old.own_tls(port).source != new.own_tls(port).source {
            forbid(port.field(TlsSource::Own));
        }
    }

    if replicas_changed(change).is_some() {
        forbid(REPLICAS);
    }
    if !has_password(old) && has_password(new) {
        forbid(AUTH_SECRET);
    }
    if new.security().is_some() && old.security() != new.security() {
        forbid(SECURITY);
    }
    for port in changed_ports(change) {
        forbid(port.field);
    }
}

fn has_password(view: &View<'_>) -> bool {
    view.config().is_some_and(|etcd| etcd.auth_secret_ref.is_set())
}
