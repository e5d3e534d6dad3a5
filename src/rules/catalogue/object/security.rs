//! `spec.security`: certificates must be possible to issue, and a source cluster must accept the
//! certificates and the password.

use crate::base::text::phrase::{phrase, removal, value};
use crate::base::text::typos::count_edits;
use crate::etcd::checks::Duration;
use crate::etcd::desired::{Desired, Port, TlsSource};
use crate::etcd::json::own::Own as _;
use crate::etcd::settings::TOKEN_LIFETIME;
use crate::etcd::{
    CERT_MANAGER, Field, IssuedTls, IssuerRef, OwnedSpec, Text, is_host, is_key,
    is_rfc1123_subdomain, users,
};
use crate::rules::finding::{Finding, Report, forbidden, invalid, required, unsupported};
use crate::rules::input::secrets::secret_references;
use crate::rules::input::security::{
    AUTH_SECRET, CA_SECRET, CLIENT_AUTO_TLS, ISSUED, PEER_AUTO_TLS, is_automatic,
};
use crate::rules::input::{Settings, View, items};

const PASSWORD_KEY: &str = "spec.security.authentication.passwordKey";
const CA_LIFETIME_MINUTES_MIN: u64 = 30;
/// An issuer's group within this edit distance of `cert-manager.io` counts as a typo.
const TYPO_EDITS_MAX: usize = 2;

pub(super) fn security(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(security) = view.security() else { return };
    for port in Port::ALL {
        let has_own_secrets = view.tls(port).source == Some(TlsSource::Own);
        if is_automatic(security, port) && has_own_secrets {
            let problem =
                phrase!("{} names certificates for the same port", port.field(TlsSource::Own));
            let draft = forbidden(port.field(TlsSource::Automatic)).because(problem);
            report.add(draft.fix(removal("remove one of the two")));
        }
    }

    if let Some(tls) = security.tls.get() {
        check_issued(view, tls, report);
    }

    let Some(authentication) = security.authentication.get() else { return };
    if let Some(key) = authentication.password_key.text() {
        report.add(check_password_key(key));
    }

    if let Some(lifetime) = authentication.token_lifetime.text()
        && users::token_seconds(lifetime).is_none()
    {
        let fix = phrase!(
            "write a duration from {} to {}, such as {}",
            value("1m"),
            value("365d"),
            value("1h")
        );
        report.add(invalid(TOKEN_LIFETIME, lifetime).fix(fix));
    }

    if view.is_joining() && view.config().is_some_and(|config| config.auth_secret_ref.is_absent()) {
        let draft = required(AUTH_SECRET)
            .because("the existing cluster doesn't know a password that the controller generates");
        report.add(draft.fix("name the Secret with the password of that cluster's root"));
    }
}

fn check_password_key(key: &str) -> Option<Finding> {
    if key == "username" {
        Some(
            invalid(PASSWORD_KEY, key)
                .because("this key has the name of the user")
                .fix("write another"),
        )
    } else if is_key(key) {
        None
    } else {
        Some(
            invalid(PASSWORD_KEY, key)
                .because("no key of a Secret can have this name")
                .fix("write A-Z a-z 0-9 - _ ."),
        )
    }
}

/// Checks `spec.security.tls`, with which the controller or cert-manager issues the certificates.
fn check_issued(view: &View<'_>, tls: &IssuedTls<'_>, report: &mut Report) {
    report.add(check_name(CA_SECRET, &tls.ca_secret_name));
    if let Some(name) = tls.ca_secret_name.text().filter(|name| has_other_use(view, name)) {
        let draft = invalid(CA_SECRET, name)
            .because("this Secret has another purpose, and must not hold the CAs' keys");
        let fix = phrase!("write another name, or {}", removal("remove the field"));
        report.add(draft.fix(fix).with_input_fields(&[PEER_AUTO_TLS, CLIENT_AUTO_TLS]));
    }

    check_issuer(Port::Clients.issuer_field(), &tls.issuer_ref, report);
    check_issuer(Port::Peers.issuer_field(), &tls.peer_issuer_ref, report);
    for (index, name) in items(&tls.extra_names).filter(|(_, name)| !is_host(name)) {
        let fix = "write a host name in lower case or an IP address, without a scheme and a port";
        report.add(invalid(format_args!("{ISSUED}.extraNames[{index}]"), name).fix(fix));
    }

    let has_issuer = tls.issuer_ref.is_set() || tls.peer_issuer_ref.is_set();
    // cert-manager issues no certificate for less than an hour.
    let minutes_min = if has_issuer { 60 } else { 10 };
    report.add(check_lifetime("certificateLifetime", &tls.certificate_lifetime, minutes_min));
    report.add(check_lifetime("caLifetime", &tls.ca_lifetime, CA_LIFETIME_MINUTES_MIN));

    let controller_signs_clients = tls.issuer_ref.is_absent() && view.is_issued(Port::Clients);
    let controller_signs_peers = tls.peer_issuer_ref.is_absent() && view.is_issued(Port::Peers);
    let creates_new_ca =
        (controller_signs_clients || controller_signs_peers) && tls.ca_secret_name.is_absent();
    if view.is_joining() && creates_new_ca {
        let draft = required(CA_SECRET).because("the existing cluster doesn't trust a new CA");
        let finding =
            draft.fix("name the CA Secret of its Etcd, or set peerUrlTls and clientUrlTls instead");
        report.add(finding.with_input_fields(&[PEER_AUTO_TLS, CLIENT_AUTO_TLS]));
    }
}

fn check_name(field: &str, name: &Field<Text<'_>>) -> Option<Finding> {
    let name = name.text().filter(|name| !is_rfc1123_subdomain(name))?;
    Some(
        invalid(field, name).because("no object can have this name").fix("write a-z, 0-9, - and ."),
    )
}

/// Whether the controller writes other things to a Secret, or pods mount the Secret.
fn has_other_use(view: &View<'_>, secret: &str) -> bool {
    // The names of the controller's Secrets depend only on the Etcd's name and on `spec.security`.
    // `own` makes an owned copy.
    let security = view.security().and_then(|security| security.own(None)).unwrap_or_default();
    let spec = OwnedSpec { security, ..OwnedSpec::default() };
    let written = Desired { name: view.name(), spec: &spec }.own_secrets();
    let mut mounted = secret_references(view)
        .into_iter()
        .filter_map(|reference| reference.field.get()?.name.text());
    written.iter().any(|name| name == secret) || mounted.any(|name| name == secret)
}

fn check_issuer(field: &str, issuer: &Field<IssuerRef<'_>>, report: &mut Report) {
    let Some(issuer) = issuer.get() else { return };
    if issuer.name.is_absent() {
        report.add(
            required(format_args!("{field}.name"))
                .fix("write the name of an issuer of cert-manager"),
        );
    }
    report.add(check_name(&format!("{field}.name"), &issuer.name));

    let group = issuer.group.text().filter(|group| !group.is_empty()).unwrap_or(CERT_MANAGER);
    let kind = issuer.kind.text().unwrap_or_default();
    if !is_rfc1123_subdomain(group) {
        let draft = invalid(format_args!("{field}.group"), group).because("is no API group");
        report.add(
            draft.fix(phrase!("write one without a version, such as {}", value(CERT_MANAGER))),
        );
    } else if group != CERT_MANAGER && count_edits(group, CERT_MANAGER) <= TYPO_EDITS_MAX {
        let draft =
            invalid(format_args!("{field}.group"), group).because("no issuer has this group");
        report.add(draft.fix(phrase!("write {}", value(CERT_MANAGER))));
    } else if group == CERT_MANAGER && !["", "Issuer", "ClusterIssuer"].contains(&kind) {
        let draft = unsupported(format_args!("{field}.kind"), kind)
            .because("cert-manager has no such kind");
        let fix = phrase!(
            "write {} or {}, or the group of an external issuer",
            value("Issuer"),
            value("ClusterIssuer")
        );
        report.add(draft.fix(fix));
    }
}

fn check_lifetime(name: &str, lifetime: &Field<Text<'_>>, minutes_min: u64) -> Option<Finding> {
    let text = lifetime.text()?;
    let seconds = Duration::read_with_days(text)?.seconds()?;
    if seconds >= minutes_min * 60 {
        return None;
    }

    let draft = invalid(format_args!("{ISSUED}.{name}"), text)
        .because("a renewal wouldn't reach the pods in time");
    Some(draft.fix(phrase!("write {} or more", value(phrase!("{}m", minutes_min)))))
}
