//! The rule about `spec.security`, and what other rules need to know of it.

use std::net::IpAddr;

use serde_json::Value;

use super::references::{is_key, secrets};
use super::report::Report;
use super::settings::Settings;
use super::view::{CLIENT_TLS, PEER_TLS, View, is_on, items};
use crate::etcd::checks::Duration;
use crate::etcd::fields::Walk as _;
use crate::etcd::{Field, IssuedTls, IssuerRef, Security, Text, is_rfc1123_subdomain, users};

pub(super) const SECURITY: &str = "spec.security";

/// Whether a port has TLS, and the field that decides it. It isn't known if that has the wrong type.
pub(super) type TlsUse = (Option<bool>, &'static str);

fn is_true(switch: &Field<bool>) -> bool {
    switch.get() == Some(&true)
}

impl<'a> View<'a> {
    pub(super) fn security(&self) -> Option<&'a Security<'a>> {
        self.spec()?.security.get()
    }

    pub(super) fn peer_tls(&self) -> TlsUse {
        let own = self.config().map_or(Some(false), |config| is_on(&config.peer_url_tls));
        self.tls(
            (own, PEER_TLS),
            self.security().is_some_and(|all| is_true(&all.peer_auto_tls)),
            "spec.security.peerAutoTLS",
        )
    }

    pub(super) fn client_tls(&self) -> TlsUse {
        let own = self.config().map_or(Some(false), |config| is_on(&config.client_url_tls));
        self.tls(
            (own, CLIENT_TLS),
            self.security().is_some_and(|all| is_true(&all.client_auto_tls)),
            "spec.security.clientAutoTLS",
        )
    }

    fn tls(&self, own: TlsUse, is_automatic: bool, automatic: &'static str) -> TlsUse {
        match own.0 {
            Some(false) if is_automatic => (Some(true), automatic),
            Some(false) if self.security().is_some_and(|all| all.tls.is_set()) => (Some(true), ISSUED),
            _ => own,
        }
    }

    /// Whether clients may use either scheme.
    pub(super) fn has_both_schemes(&self) -> bool {
        self.client_tls().0 == Some(true) && self.security().is_some_and(|all| is_true(&all.plain_clients))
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
        settings.controller_user.is_some() || self.security().is_some()
    }
}

pub(super) const ISSUED: &str = "spec.security.tls";

/// Checks that certificates can be issued, and that a source cluster can accept them and the password.
pub(super) fn security(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(all) = view.security() else { return };
    for (switch, name, (has_tls, field)) in [
        (&all.peer_auto_tls, "peerAutoTLS", view.peer_tls()),
        (&all.client_auto_tls, "clientAutoTLS", view.client_tls()),
    ] {
        if is_true(switch) && has_tls == Some(true) && !field.starts_with(SECURITY) {
            report.forbidden(
                format_args!("{SECURITY}.{name}"),
                format_args!("{field} names certificates for the same port; remove one of the two"),
            );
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
        report.invalid(users::TOKEN_LIFETIME, life, "write a duration from 1m to 365d, such as 1h");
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
    let purpose =
        secret.strip_prefix(view.name()).and_then(|rest| rest.strip_prefix('-')).unwrap_or_default();
    matches!(purpose, "binding" | "root" | "token-key")
        || matches!(
            purpose.split_once('-'),
            Some(("peer" | "server" | "agent" | "app" | "gateway", "tls" | "cert"))
        )
        || users::read(&view.users()).iter().any(|user| {
            purpose == format!("binding-{}", user.name) || purpose == format!("app-{}-cert", user.name)
        })
        || secrets(view).iter().any(|(_, reference)| reference.name.text() == Some(secret))
}

pub(super) const CERT_MANAGER: &str = "cert-manager.io";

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
    let issuers = [
        ("issuerRef", &tls.issuer_ref, view.client_tls()),
        ("peerIssuerRef", &tls.peer_issuer_ref, view.peer_tls()),
    ];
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
    let has_own_ca = issuers.iter().any(|(_, issuer, (_, field))| issuer.is_absent() && *field == ISSUED);
    if view.is_joining() && has_own_ca && tls.ca_secret_name.is_absent() {
        report.required(
            "spec.security.tls.caSecretName",
            "the existing cluster doesn't trust a new CA; name the CA Secret of its Etcd, or set peerUrlTls and clientUrlTls instead",
        );
    }
}
