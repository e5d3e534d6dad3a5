//! The rule about `spec.security`, and what other rules need to know of it.

use std::net::IpAddr;

use serde_json::Value;

use super::references::is_key;
use super::report::Report;
use super::secrets::secret_references;
use super::settings::Settings;
use super::view::{View, items};
use crate::etcd::checks::Duration;
use crate::etcd::desired::{Desired, Port, TlsSource};
use crate::etcd::fields::Walk as _;
use crate::etcd::json::own::Own as _;
use crate::etcd::settings::TOKEN_LIFETIME;
use crate::etcd::{
    CERT_MANAGER, Field, IssuedTls, IssuerRef, Operator, OwnedSpec, Security, Text, is_rfc1123_subdomain,
    users,
};

pub(super) const SECURITY: &str = "spec.security";
pub(super) const ISSUED: &str = Port::Peers.field(TlsSource::Issued);

/// What a manifest says about the TLS of a port.
#[derive(Clone, Copy)]
pub(super) struct TlsUse {
    port: Port,
    /// Whether it has TLS. That isn't known if the field for the user's own Secrets has the wrong type.
    pub(super) is_on: Option<bool>,
    /// Where its certificates come from, if it is known to have any.
    pub(super) source: Option<TlsSource>,
}

impl TlsUse {
    /// Returns the field that decides it.
    pub(super) fn field(self) -> &'static str {
        self.port.field(self.source.unwrap_or(TlsSource::Own))
    }
}

impl<'a> View<'a> {
    pub(super) fn security(&self) -> Option<&'a Security<'a>> {
        self.spec()?.security.get()
    }

    pub(super) fn tls(&self, port: Port) -> TlsUse {
        self.tls_with(port, self.security())
    }

    /// Returns the same for etcd-druid, which ignores `spec.security`.
    pub(super) fn own_tls(&self, port: Port) -> TlsUse {
        self.tls_with(port, None)
    }

    fn tls_with(&self, port: Port, security: Option<&Security<'_>>) -> TlsUse {
        let own = self.config().map_or(&Field::Absent, |config| match port {
            Port::Peers => &config.peer_url_tls,
            Port::Clients => &config.client_url_tls,
        });
        if own.is_wrong() {
            return TlsUse { port, is_on: None, source: None };
        }
        let source = TlsSource::choose(|source| match source {
            TlsSource::Own => own.is_set(),
            TlsSource::Automatic => security.is_some_and(|all| is_automatic(all, port)),
            TlsSource::Issued => security.is_some_and(|all| all.tls.is_set()),
        });
        TlsUse { port, is_on: Some(source.is_some()), source }
    }

    /// Whether the certificates of a port are issued, as `spec.security.tls` says.
    pub(super) fn is_issued(&self, port: Port) -> bool {
        self.tls(port).source == Some(TlsSource::Issued)
    }

    /// Whether clients may use either scheme.
    pub(super) fn has_both_schemes(&self) -> bool {
        self.tls(Port::Clients).source.is_some()
            && self.security().is_some_and(|all| all.plain_clients.is_true())
    }

    /// Returns the list of declared users.
    pub(super) fn users(&self) -> Value {
        self.security().and_then(|all| Some(all.authentication.get()?.users.json())).unwrap_or_default()
    }

    pub(super) fn has_authentication(&self) -> bool {
        self.config().is_some_and(|config| config.auth_secret_ref.is_set())
            || self.security().is_some_and(|all| all.authentication.is_set())
    }

    /// Whether it is meant for etcd-warden's CRD, in which `labels`, `etcd` and `backup` are optional.
    pub(super) fn may_be_short(&self, settings: &Settings) -> bool {
        settings.operator() == Operator::Warden || self.security().is_some()
    }
}

fn is_automatic(security: &Security<'_>, port: Port) -> bool {
    match port {
        Port::Peers => security.peer_auto_tls.is_true(),
        Port::Clients => security.client_auto_tls.is_true(),
    }
}

/// Checks that certificates can be issued, and that a source cluster can accept them and the password.
pub(super) fn security(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(all) = view.security() else { return };
    for port in Port::ALL {
        if is_automatic(all, port) && view.tls(port).source == Some(TlsSource::Own) {
            let own = port.field(TlsSource::Own);
            let detail = format_args!("{own} names certificates for the same port; remove one of the two");
            report.forbidden(port.field(TlsSource::Automatic), detail);
        }
    }
    if let Some(tls) = all.tls.get() {
        check_issued(view, tls, report);
    }
    let Some(authentication) = all.authentication.get() else { return };
    if let Some(key) = authentication.password_key.text().filter(|key| !is_key(key)) {
        report.invalid(
            "spec.security.authentication.passwordKey",
            key,
            "no key of a Secret can have this name; write A-Z a-z 0-9 - _ .",
        );
    }
    if let Some(key @ "username") = authentication.password_key.text() {
        report.invalid(
            "spec.security.authentication.passwordKey",
            key,
            "this key has the name of the user; write another",
        );
    }
    if let Some(life) =
        authentication.token_lifetime.text().filter(|life| users::token_seconds(life).is_none())
    {
        report.invalid(TOKEN_LIFETIME, life, "write a duration from 1m to 365d, such as 1h");
    }
    if view.is_joining() && view.config().is_some_and(|config| config.auth_secret_ref.is_absent()) {
        report.required(
            "spec.etcd.authSecretRef",
            "the existing cluster doesn't know a generated password; name the Secret with that of its root",
        );
    }
}

/// Checks that the declared users can be created.
pub(super) fn declared_users(view: &View<'_>, _: &Settings, report: &mut Report) {
    for fault in users::faults(&users::read(&view.users())) {
        report.invalid(fault.field, &fault.value, fault.why);
    }
}

/// Whether the controller writes other things to a Secret, or pods mount it.
fn has_other_use(view: &View<'_>, secret: &str) -> bool {
    let security = view.security().and_then(|security| security.own(None)).unwrap_or_default();
    let spec = OwnedSpec { security, ..OwnedSpec::default() };
    Desired { name: view.name(), spec: &spec }.own_secrets().iter().any(|own| own == secret)
        || secret_references(view)
            .iter()
            .filter_map(|it| it.field.get()?.name.text())
            .any(|name| name == secret)
}

fn check_issuer_type(field: &str, issuer: &IssuerRef<'_>, report: &mut Report) {
    let group = issuer.group.text().filter(|group| !group.is_empty()).unwrap_or(CERT_MANAGER);
    let kind = issuer.kind.text().unwrap_or_default();
    if !is_rfc1123_subdomain(group) {
        report.invalid(
            format_args!("{ISSUED}.{field}.group"),
            group,
            "is no API group; write one without a version, such as cert-manager.io",
        );
    } else if group != CERT_MANAGER && strsim::levenshtein(group, CERT_MANAGER) <= 2 {
        report.invalid(
            format_args!("{ISSUED}.{field}.group"),
            group,
            format_args!("no issuer has this group; write {CERT_MANAGER}"),
        );
    } else if group == CERT_MANAGER && !["", "Issuer", "ClusterIssuer"].contains(&kind) {
        let detail = "cert-manager has no such kind; write Issuer or ClusterIssuer, or the group of an external issuer";
        report.not_supported(format_args!("{ISSUED}.{field}.kind"), kind, detail);
    }
}

fn check_issued(view: &View<'_>, tls: &IssuedTls<'_>, report: &mut Report) {
    let check_name = |field: &str, name: &Field<Text<'_>>, report: &mut Report| {
        if let Some(name) = name.text().filter(|name| !is_rfc1123_subdomain(name)) {
            report.invalid(
                format_args!("{ISSUED}.{field}"),
                name,
                "no object can have this name; write a-z, 0-9, - and .",
            );
        }
    };
    check_name("caSecretName", &tls.ca_secret_name, report);
    if let Some(name) = tls.ca_secret_name.text().filter(|name| has_other_use(view, name)) {
        report.invalid(format_args!("{ISSUED}.caSecretName"), name, "this Secret has another purpose, and must not hold the CAs' keys; write another name, or remove the field");
    }
    let issuers =
        [("issuerRef", &tls.issuer_ref, Port::Clients), ("peerIssuerRef", &tls.peer_issuer_ref, Port::Peers)];
    for (field, issuer) in issuers.iter().filter_map(|(field, issuer, _)| Some((field, issuer.get()?))) {
        if issuer.name.is_absent() {
            report.required(
                format_args!("{ISSUED}.{field}.name"),
                "write the name of an issuer of cert-manager",
            );
        }
        check_name(&format!("{field}.name"), &issuer.name, report);
        check_issuer_type(field, issuer, report);
    }
    let is_host = |name: &str| {
        name.parse::<IpAddr>().is_ok() || is_rfc1123_subdomain(name.strip_prefix("*.").unwrap_or(name))
    };
    for (index, name) in items(&tls.extra_names).filter(|(_, name)| !is_host(name)) {
        report.invalid(
            format_args!("{ISSUED}.extraNames[{index}]"),
            name,
            "write a host name in lower case or an IP address, without a scheme and a port",
        );
    }
    let least = if issuers.iter().any(|(_, issuer, _)| issuer.is_set()) { 60 } else { 10 };
    for (field, life, minutes) in
        [("certificateLifetime", &tls.certificate_lifetime, least), ("caLifetime", &tls.ca_lifetime, 30)]
    {
        if let Some(life) = life.text().filter(|life| {
            Duration::read_with_days(life)
                .and_then(Duration::seconds)
                .is_some_and(|seconds| seconds < minutes * 60)
        }) {
            report.invalid(
                format_args!("{ISSUED}.{field}"),
                life,
                format_args!("a renewal wouldn't reach the pods in time; write {minutes}m or more"),
            );
        }
    }
    let has_own_ca = issuers.iter().any(|(_, issuer, port)| issuer.is_absent() && view.is_issued(*port));
    if view.is_joining() && has_own_ca && tls.ca_secret_name.is_absent() {
        report.required(
            "spec.security.tls.caSecretName",
            "the existing cluster doesn't trust a new CA; name the CA Secret of its Etcd, or set peerUrlTls and clientUrlTls instead",
        );
    }
}
