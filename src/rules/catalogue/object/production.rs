//! The rules that require TLS, authentication or backups. A field satisfies them only if the
//! cluster's operator acts on it: etcd-druid, for example, ignores `spec.security`.
//!
//! The rules are off until the administrator gives them a level. The exception is the *default
//! check* of `require-tls`, which applies to the Etcds of etcd-warden's controller.

use crate::base::text::phrase::{Phrase, choice, phrase, removal, string, value};
use crate::etcd::annotations::ALLOW_INSECURE;
use crate::etcd::desired::{Port, TlsSource};
use crate::etcd::{Field, Operator, Spec};
use crate::rules::finding::{Finding, Report, forbidden, required, unsupported};
use crate::rules::input::security::{
    AUTH_SECRET, AUTHENTICATION, CLIENT_AUTO_TLS, ISSUED, PEER_AUTO_TLS, PLAIN_CLIENTS, TLS_FIELDS,
};
use crate::rules::input::{CLIENT_TLS, PEER_TLS, STORE, STORE_PROVIDER, Settings, View};

const ALLOW_INSECURE_FIELD: &str = "metadata.annotations[etcd-warden.dev/allow-insecure]";
const RESTORE_LABEL_FIELD: &str = "metadata.labels[velero.io/restore-name]";
/// The fields that the default check depends on. The engine waives that check for an Etcd with the
/// annotation, and only warns for one that Velero restores.
const FIELDS_OF_DEFAULT_CHECK: &[&str] = &[
    PEER_TLS,
    CLIENT_TLS,
    ISSUED,
    PEER_AUTO_TLS,
    CLIENT_AUTO_TLS,
    ALLOW_INSECURE_FIELD,
    RESTORE_LABEL_FIELD,
];
const MOVE_CLIENTS_TO_TLS_FIX: &str = "write \"tls: {}\" and \"plainClients: true\", move the \
                                       clients to https, and then remove plainClients";

/// Returns the spec, unless a block with its TLS or authentication has the wrong type.
fn readable_spec<'a>(view: &View<'a>) -> Option<&'a Spec<'a>> {
    view.spec().filter(|spec| !spec.etcd.is_wrong() && !spec.security.is_wrong())
}

/// Checks that peers and clients can only connect with TLS that authenticates them.
pub(super) fn require_tls(view: &View<'_>, settings: &Settings, report: &mut Report) {
    if readable_spec(view).is_none() {
        return;
    }

    let is_default_check = !report.is_level_set();
    if is_default_check && settings.operator() == Operator::Druid {
        return;
    }

    let input_fields = if is_default_check { FIELDS_OF_DEFAULT_CHECK } else { TLS_FIELDS };
    for port in Port::ALL {
        let Some(mut finding) = check_tls(view, port, settings.operator()) else { continue };
        if is_default_check {
            finding = explain_default_check(finding, view, port);
        }

        // Ratcheting compares only the port, and neither the field nor a value. So a stored Etcd
        // without TLS may take an intermediate step, such as TLS with `plainClients`.
        report.add(finding.same_at(port.field(TlsSource::Own), "").with_input_fields(input_fields));
    }
}

/// Rewrites a finding for the default check: names the risk, and offers the annotation
/// `allow-insecure`. If the source of a join dictates the TLS settings, the finding only warns.
fn explain_default_check(mut finding: Finding, view: &View<'_>, port: Port) -> Finding {
    let lacks_tls = |port: Port| view.tls(port).source.is_none();
    finding.problem = match port {
        _ if Port::ALL.into_iter().all(lacks_tls) => {
            "the controller would let any pod read and write all data"
        }
        Port::Peers => "the controller would let any pod act as a member",
        Port::Clients => "the controller would let any pod connect as a client",
    }
    .into();

    // A join must match its source's TLS, but needs `plainClients` only for endpoints with http.
    let has_needless_plain_clients =
        finding.field == PLAIN_CLIENTS && !has_http_url(view, Port::Clients);
    let is_dictated_by_source = view.bootstrap().is_some() && !has_needless_plain_clients;

    let secure_port = if !lacks_tls(port) {
        finding.fix
    } else if is_dictated_by_source {
        phrase!("set {}", ISSUED)
    } else {
        advise_enabling_tls(view)
    };
    finding.fix = if is_dictated_by_source {
        phrase!("{} once the source has left", secure_port)
    } else {
        let allow = string("true").at(ALLOW_INSECURE_FIELD);
        phrase!("{}, or annotate the Etcd {}: {} to stay open", secure_port, ALLOW_INSECURE, allow)
    };
    finding.only_warns_if(is_dictated_by_source)
}

fn has_http_url(view: &View<'_>, port: Port) -> bool {
    let https = false;
    view.uses_scheme(port, https)
}

fn advise_enabling_tls(view: &View<'_>) -> Phrase {
    let has_plain_urls = has_http_url(view, Port::Peers);
    let urls = if has_plain_urls { " and use https in every peer URL" } else { "" };
    phrase!("add {}{}{} to the spec{}", "security: {tls: ", value("{}"), "}", urls)
}

/// Finds a port that accepts connections without a verified certificate.
fn check_tls(view: &View<'_>, port: Port, operator: Operator) -> Option<Finding> {
    // `peerUrlTls` or `clientUrlTls`, which name the user's own Secrets.
    let own_field = port.field(TlsSource::Own);
    let tls = view.tls(port);
    // The rule `type` reports a TLS field of the wrong type.
    let has_wrong_type = tls.is_on.is_none();
    if has_wrong_type {
        return None;
    }
    let problem = phrase!("TLS is required for {} here", port.name());

    match tls.source {
        // etcd-druid supports only the user's own Secrets. These two arms cover all its cases.
        Some(TlsSource::Own) if operator == Operator::Druid => None,
        _ if operator == Operator::Druid => Some(
            required(own_field)
                .because(problem)
                .fix(phrase!("name its Secrets in {}", secret_fields(port))),
        ),
        None if view.security().is_some_and(|security| security.tls.is_wrong()) => None,
        None if view.is_joining() => {
            let fix = phrase!(
                "switch it on in the existing cluster first, then set {} and write its https URLs",
                own_field
            );
            Some(required(ISSUED).because(problem).fix(fix))
        }
        None => {
            let fix = phrase!("write \"tls: {}\", or set {}", value("{}"), own_field);
            let finding = required(ISSUED).because(problem).fix(fix);
            let has_plain_clients = view.tls(Port::Clients).is_on == Some(false);
            // TLS can't change while the spec names a source.
            let can_move_clients = has_plain_clients && view.bootstrap().is_none();
            Some(if can_move_clients { finding.if_kept(MOVE_CLIENTS_TO_TLS_FIX) } else { finding })
        }
        Some(TlsSource::Automatic) => {
            let problem = phrase!("TLS that authenticates {} is required here", port.name());
            Some(
                forbidden(tls.field())
                    .because(problem)
                    .fix(phrase!("remove the field, and set {}", ISSUED)),
            )
        }
        Some(_) if port == Port::Clients && view.has_both_schemes() => Some(
            forbidden(PLAIN_CLIENTS)
                .because(problem)
                .fix(removal("remove the field"))
                .if_kept("remove the field when all clients use https"),
        ),
        Some(_) => None,
    }
}

fn secret_fields(port: Port) -> &'static str {
    match port {
        Port::Peers => "tlsCASecretRef and serverTLSSecretRef",
        Port::Clients => "tlsCASecretRef, serverTLSSecretRef and clientTLSSecretRef",
    }
}

/// Checks that clients must authenticate.
pub(super) fn require_authentication(view: &View<'_>, settings: &Settings, report: &mut Report) {
    if readable_spec(view).is_none() {
        return;
    }
    if settings.operator() == Operator::Druid {
        if view.config().is_none_or(|config| config.client_url_tls.is_absent()) {
            let problem = "authentication is required here, and etcd-druid authenticates clients \
                           only by certificates";
            let fix = phrase!(
                "set {} in this field and in spec.backup.tls",
                secret_fields(Port::Clients)
            );
            report.add(required(CLIENT_TLS).because(problem).fix(fix));
        }
        return;
    }

    let lacks_secret = view.config().is_none_or(|config| config.auth_secret_ref.is_absent());
    let lacks_block = view.security().is_none_or(|security| security.authentication.is_absent());
    let lacks_authentication = lacks_secret && lacks_block;
    if !lacks_authentication {
        return;
    }

    let fix = if view.is_joining() {
        phrase!(
            "name the Secret with the password of the existing cluster's root in {}",
            AUTH_SECRET
        )
    } else {
        phrase!("write \"authentication: {}\"", value("{}"))
    };
    let finding = required(AUTHENTICATION).because("authentication is required here").fix(fix);
    report.add(finding.if_kept(
        "set it with a user for each client: clients that don't log in are then locked out",
    ));
}

/// Checks that there is a store that backups can be written to.
pub(super) fn require_backup(view: &View<'_>, settings: &Settings, report: &mut Report) {
    if view.spec().is_none_or(|spec| spec.backup.is_wrong()) {
        return;
    }
    if let Some(finding) = check_store(view, settings.operator()) {
        // Ratcheting treats a missing store and an unusable provider as the same violation.
        report.add(finding.same_at(STORE, ""));
    }
}

fn check_store(view: &View<'_>, operator: Operator) -> Option<Finding> {
    const BACKUPS_REQUIRED: &str = "backups are required here";

    let store = match view.backup().map_or(&Field::Absent, |backup| &backup.store) {
        Field::Absent => {
            return Some(
                required(STORE)
                    .because(BACKUPS_REQUIRED)
                    .fix("write the store's provider, container and prefix"),
            );
        }
        Field::Wrong(_) => return None,
        Field::Set(store) => store,
    };

    let is_unsupported = store.kind().is_some_and(|kind| !kind.is_supported());
    match &store.provider {
        Field::Absent => {
            let fix = "write the store's provider, such as \"aws\", and its container";
            Some(required(STORE_PROVIDER).because(BACKUPS_REQUIRED).fix(fix))
        }
        Field::Set(name) if operator == Operator::Warden && is_unsupported => {
            let problem =
                phrase!("{}, and the controller takes none with this provider", BACKUPS_REQUIRED);
            let fix = phrase!(
                "write {}, {}, {} or {}",
                choice("aws"),
                choice("azure"),
                choice("gcp"),
                choice("Local")
            );
            Some(unsupported(STORE_PROVIDER, name).because(problem).fix(fix))
        }
        Field::Set(_) | Field::Wrong(_) => None,
    }
}
