//! The rules that are off until an administrator requires TLS, authentication or backups. They count only what the operator
//! that runs the cluster acts on.

use super::report::Report;
use super::security::ISSUED;
use super::settings::Settings;
use super::view::{CLIENT_TLS, PEER_TLS, View};
use crate::etcd::{Field, StoreType};

const STORE: &str = "spec.backup.store";

/// Checks that peers and clients can only connect with TLS that authenticates them.
pub(super) fn require_tls(view: &View<'_>, settings: &Settings, report: &mut Report) {
    let Some(spec) = view.spec().filter(|spec| !spec.etcd.is_wrong() && !spec.security.is_wrong()) else {
        return;
    };
    let has_controller = settings.controller_user.is_some();
    for (who, own, (has_tls, field)) in
        [("peers", PEER_TLS, view.peer_tls()), ("clients", CLIENT_TLS, view.client_tls())]
    {
        let has_own = field == own && has_tls != Some(false);
        let violation = match has_tls {
            _ if !has_controller && has_own => continue,
            _ if !has_controller => {
                report.required(own, format_args!("TLS is required for {who} here; name their certificates"))
            }
            Some(false) if spec.security.get().is_some_and(|all| all.tls.is_wrong()) => continue,
            Some(false) => report.required(
                ISSUED,
                format_args!("TLS is required for {who} here; write \"tls: {{}}\", or set {own}"),
            ),
            Some(true) if field != own && field != ISSUED => report.forbidden(
                field,
                format_args!("TLS that authenticates {who} is required here; set {ISSUED} instead"),
            ),
            Some(true) if own == CLIENT_TLS && view.has_both_schemes() => report.forbidden(
                "spec.security.plainClients",
                "TLS is required for clients here; remove the field",
            ),
            None | Some(true) => continue,
        };
        // A stored Etcd without TLS may take the steps that lead to it.
        violation.same_at(own, String::new());
    }
}

/// Checks that clients must prove who they are.
pub(super) fn require_authentication(view: &View<'_>, settings: &Settings, report: &mut Report) {
    let Some(spec) = view.spec().filter(|spec| !spec.etcd.is_wrong() && !spec.security.is_wrong()) else {
        return;
    };
    if settings.controller_user.is_none() {
        if view.config().is_none_or(|config| config.client_url_tls.is_absent()) {
            report.required(
                CLIENT_TLS,
                "authentication is required here, and etcd-druid authenticates clients only by certificates; name them",
            );
        }
    } else if view.config().is_none_or(|config| config.auth_secret_ref.is_absent())
        && spec.security.get().is_none_or(|all| all.authentication.is_absent())
    {
        report.required(
            "spec.security.authentication",
            "authentication is required here; write \"authentication: {}\"",
        );
    }
}

/// Checks that there is a store that backups can be written to.
pub(super) fn require_backup(view: &View<'_>, settings: &Settings, report: &mut Report) {
    if view.spec().is_none_or(|spec| spec.backup.is_wrong()) {
        return;
    }
    let field = format_args!("{STORE}.provider");
    let is_unsupported = |name: &str| StoreType::of(name).is_some_and(|kind| !kind.is_supported());
    let violation = match view.backup().map(|backup| &backup.store) {
        None | Some(Field::Absent) => {
            report.required(STORE, "backups are required here; write the store's provider, container and prefix")
        }
        Some(Field::Set(store)) => match &store.provider {
            Field::Absent => report.required(field, "backups are required here; write a provider, such as \"aws\""),
            Field::Set(name) if settings.controller_user.is_some() && is_unsupported(name) => report.not_supported(
                field,
                name,
                "backups are required here, and the controller takes none with this provider; write aws, azure, gcp or Local",
            ),
            Field::Set(_) | Field::Wrong(_) => return,
        },
        Some(Field::Wrong(_)) => return,
    };
    violation.same_at(STORE, String::new());
}
