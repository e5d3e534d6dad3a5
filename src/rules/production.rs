//! The rules that are off until an administrator requires TLS, authentication or backups. They count only what the operator
//! that runs the cluster acts on.

use super::report::Report;
use super::security::ISSUED;
use super::settings::Settings;
use super::view::{CLIENT_TLS, View};
use crate::etcd::desired::{Port, TlsSource};
use crate::etcd::{Field, Operator};

const STORE: &str = "spec.backup.store";

/// Checks that peers and clients can only connect with TLS that authenticates them.
pub(super) fn require_tls(view: &View<'_>, settings: &Settings, report: &mut Report) {
    let Some(spec) = view.spec().filter(|spec| !spec.etcd.is_wrong() && !spec.security.is_wrong()) else {
        return;
    };
    for port in Port::ALL {
        let (who, own, tls) = (port.name(), port.field(TlsSource::Own), view.tls(port));
        let violation = match tls.source {
            _ if tls.is_on.is_none() => continue,
            Some(TlsSource::Own) if settings.operator() == Operator::Druid => continue,
            _ if settings.operator() == Operator::Druid => {
                report.required(own, format_args!("TLS is required for {who} here; name their certificates"))
            }
            None if spec.security.get().is_some_and(|all| all.tls.is_wrong()) => continue,
            None => report.required(
                ISSUED,
                format_args!("TLS is required for {who} here; write \"tls: {{}}\", or set {own}"),
            ),
            Some(TlsSource::Automatic) => report.forbidden(
                tls.field(),
                format_args!("TLS that authenticates {who} is required here; set {ISSUED} instead"),
            ),
            Some(_) if port == Port::Clients && view.has_both_schemes() => report.forbidden(
                "spec.security.plainClients",
                "TLS is required for clients here; remove the field",
            ),
            Some(_) => continue,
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
    if settings.operator() == Operator::Druid {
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
    let is_unsupported = view.store_type().is_some_and(|kind| !kind.is_supported());
    let violation = match view.backup().map(|backup| &backup.store) {
        None | Some(Field::Absent) => {
            report.required(STORE, "backups are required here; write the store's provider, container and prefix")
        }
        Some(Field::Set(store)) => match &store.provider {
            Field::Absent => report.required(field, "backups are required here; write a provider, such as \"aws\""),
            Field::Set(name) if settings.operator() == Operator::Warden && is_unsupported => report.not_supported(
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
