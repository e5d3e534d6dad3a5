//! Warnings about TLS and authentication that protect less than they seem to, or less than before.

use crate::base::text::phrase::{phrase, removal};
use crate::etcd::desired::{Port, TlsSource};
use crate::etcd::{CERT_MANAGER, DEFAULT_ISSUER_KIND, Effect, IssuerRef, Operator, Security};
use crate::rules::common::effects::announce;
use crate::rules::finding::{Finding, WarningCollector, field_warning, warning};
use crate::rules::input::security::{
    AUTH_SECRET, AUTHENTICATION, ISSUED, PLAIN_CLIENTS, SECURITY, TLS_FIELDS,
};
use crate::rules::input::shared::is_protected;
use crate::rules::input::{Change, View};

pub(super) fn weak_security(view: &View<'_>, warnings: &mut WarningCollector) {
    let operator = warnings.operator;
    let mut add = |finding: Finding| warnings.add(finding.with_input_fields(TLS_FIELDS));
    for port in Port::ALL {
        let tls = view.tls(port);
        if tls.source == Some(TlsSource::Automatic) {
            let draft = field_warning(tls.field(), "encrypts, but authenticates no one");
            add(draft.fix(phrase!("remove it, and set {}", ISSUED)));
        }
    }

    // Passwords come from `spec.security.authentication` or from `spec.etcd.authSecretRef`.
    let has_authentication_block =
        view.security().is_some_and(|security| security.authentication.is_set());
    // etcd-druid doesn't act on authSecretRef.
    let has_passwords =
        has_authentication_block || (operator == Operator::Warden && view.has_authentication());
    if has_passwords && view.tls(Port::Clients).is_on == Some(false) {
        let field = if has_authentication_block { AUTHENTICATION } else { AUTH_SECRET };
        let draft =
            warning(field, "without TLS for clients, passwords and tokens are sent as plain text");
        add(draft.fix(phrase!("set {}", ISSUED)));
    }

    let Some(security) = view.security() else { return };
    if switches_nothing_on(security) {
        // A joining Etcd must match the existing cluster, so it can't just switch TLS on.
        let fix = if view.is_joining() {
            removal("remove it")
        } else {
            "write tls: {} and authentication: {}, since a key without a value is dropped".into()
        };
        add(field_warning(SECURITY, "switches nothing on").fix(fix));
    }

    if view.has_both_schemes() {
        let draft = field_warning(PLAIN_CLIENTS, "lets clients in without a certificate");
        add(draft.fix(removal("remove it once they have moved")));
    }

    if shares_issuer_between_ports(view, security) {
        let problem =
            "peers and clients have one issuer, so each client's certificate can act as a member";
        let fix = phrase!("name another issuer for peers, or {}", removal("remove peerIssuerRef"));
        add(warning(Port::Peers.issuer_field(), problem).fix(fix));
    }
}

fn switches_nothing_on(security: &Security<'_>) -> bool {
    security.tls.is_absent()
        && security.authentication.is_absent()
        && security.plain_clients.is_absent()
        && security.peer_auto_tls.is_absent()
        && security.client_auto_tls.is_absent()
}

fn shares_issuer_between_ports(view: &View<'_>, security: &Security<'_>) -> bool {
    let Some(tls) = security.tls.get() else { return false };
    let Some(client_issuer) = tls.issuer_ref.get() else { return false };
    let Some(peer_issuer) = tls.peer_issuer_ref.get() else { return false };
    view.is_issued(Port::Clients)
        && view.is_issued(Port::Peers)
        && issuer_identity(client_issuer) == issuer_identity(peer_issuer)
}

/// Returns name, kind and group. cert-manager gives an empty kind or group its default.
fn issuer_identity<'a>(issuer: &'a IssuerRef<'_>) -> [&'a str; 3] {
    [
        issuer.name.text().unwrap_or_default(),
        issuer.kind.text().filter(|kind| !kind.is_empty()).unwrap_or(DEFAULT_ISSUER_KIND),
        issuer.group.text().filter(|group| !group.is_empty()).unwrap_or(CERT_MANAGER),
    ]
}

pub(super) fn protection_lowered(change: &Change<'_>, warnings: &mut WarningCollector) {
    announce(Effect::ProtectionLowered, change, warnings);
    if is_protected(change.old, change.settings) && !is_protected(change.new, change.settings) {
        warnings
            .announce(warning("metadata.annotations", "the Etcd loses its deletion protection"));
    }
}
