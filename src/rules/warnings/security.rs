//! Warnings about TLS and authentication.

use super::super::change::Change;
use super::super::report::WarningCollector;
use super::super::security::SECURITY;
use super::super::view::View;

pub(super) fn weak(view: &View<'_>, warnings: &mut WarningCollector) {
    for field in
        [view.peer_tls().1, view.client_tls().1].into_iter().filter(|field| field.ends_with("AutoTLS"))
    {
        warnings.at(
            field,
            format_args!("{field} encrypts, but authenticates no one: set spec.security.tls instead"),
        );
    }
    let Some(all) = view.security() else { return };
    let switches = [&all.plain_clients, &all.peer_auto_tls, &all.client_auto_tls];
    if all.tls.is_absent() && all.authentication.is_absent() && switches.iter().all(|one| one.is_absent()) {
        warnings.at(
            SECURITY,
            "spec.security switches nothing on: write tls: {} and authentication: {}, since a key without a value is dropped",
        );
    }
    if view.has_both_schemes() {
        let field = "spec.security.plainClients";
        warnings.at(
            field,
            format_args!("{field} lets clients in without a certificate: remove it once they have moved"),
        );
    } else if all.authentication.is_set() && view.client_tls().0 == Some(false) {
        warnings.at(
            "spec.security.authentication",
            "without TLS for clients, passwords and tokens are sent as plain text: set spec.security.tls",
        );
    }
}

pub(super) fn clients_locked_out(change: &Change<'_>, warnings: &mut WarningCollector) {
    let (old, new) = (change.old, change.new);
    if change.settings.controller_user.is_none() || !change.has_members() {
        return;
    }
    let (before, after) = (old.client_tls(), new.client_tls());
    if before.0.zip(after.0).is_some_and(|(old, new)| old != new)
        && !old.has_both_schemes()
        && !new.has_both_schemes()
    {
        let field = if after.0 == Some(true) { after.1 } else { before.1 };
        warnings.at(field, "clients with the former scheme are locked out within minutes: for a period with both, set spec.security.plainClients first");
    }
    match (old.has_authentication(), new.has_authentication()) {
        (false, true) => {
            warnings.at(SECURITY, "authentication is enabled: clients without a user are locked out");
        }
        (true, false) => {
            warnings.at(SECURITY, "authentication is disabled: every client that connects may do everything");
        }
        _ => {}
    }
}

pub(super) fn under_druid(view: &View<'_>, warnings: &mut WarningCollector) {
    if view.security().is_some() {
        warnings.at(SECURITY, "etcd-druid ignores spec.security, and runs the cluster without it. For etcd-warden's controller, lint with --with-controller");
    }
}
