//! A cluster that passes from etcd-druid to the controller, or back.

use crate::etcd::desired::{Port, TlsSource};
use crate::etcd::{LEAVE_FINALIZER, Status};
use crate::rules::finding::{Finding, Report, forbidden};
use crate::rules::input::ports::changed_ports;
use crate::rules::input::replicas::{REPLICAS, replicas_changed};
use crate::rules::input::security::{AUTH_SECRET, SECURITY};
use crate::rules::input::{ADVERTISED, Change, View};

/// Rejects changes of the settings that etcd-druid's pods and the controller's pods must agree on.
pub(super) fn takeover_frozen(change: &Change<'_>, report: &mut Report) {
    let Change { old, new, .. } = change;
    // `TakenOver` is also `False` while the cluster is etcd-druid's alone. The controller's
    // finalizer shows that a takeover, or the way back, is under way.
    let is_in_takeover =
        old.status().is_some_and(Status::is_not_taken_over) && old.has_finalizer(LEAVE_FINALIZER);
    if !is_in_takeover {
        return;
    }

    for port in Port::ALL {
        // `tls_under_druid` is the TLS that etcd-druid sees. Its `source` is `None` if TLS is off.
        if old.tls_under_druid(port).source != new.tls_under_druid(port).source {
            report.add(forbid_change(port.field(TlsSource::Own)));
        }

        let [before, after] = [old, new].map(|view| {
            let block = view.additional_block(port)?;
            Some((block.override_default_url.is_true(), &block.members))
        });
        if before != after {
            report.add(forbid_change(port.urls_field()));
        }
    }

    let [before, after] =
        [old, new].map(|view| view.config()?.additional_advertise_peer_urls.get());
    if before != after {
        report.add(forbid_change(ADVERTISED));
    }

    if replicas_changed(change).is_some() {
        report.add(forbid_change(REPLICAS));
    }
    if !has_auth_secret(old) && has_auth_secret(new) {
        report.add(forbid_change(AUTH_SECRET));
    }
    // etcd-druid's pods ignore `spec.security`, so it may be removed, but not added or changed.
    if new.security().is_some() && old.security() != new.security() {
        report.add(forbid_change(SECURITY));
    }
    for port in changed_ports(change) {
        report.add(forbid_change(port.field));
    }
}

fn forbid_change(field: &str) -> Finding {
    let problem = "can't change during a takeover or the way back, while pods of etcd-druid and of \
                   etcd-warden work together";
    forbidden(field).because(problem).fix("restore the stored value, and change it afterwards")
}

fn has_auth_secret(view: &View<'_>) -> bool {
    view.config().is_some_and(|etcd| etcd.auth_secret_ref.is_set())
}
