//! The rules that require TLS, authentication or backups. They count only what the operator that
//! runs the cluster acts on. Only TLS for an Etcd of our controller is required by default.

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
/// The fields that decide whether the default demands TLS.
const DEFAULT_FIELDS: &[&str] = &[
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

    let is_demanded = report.is_level_set();
    if !is_demanded && settings.operator() == Operator::Druid {
        return;
    }

    let is_wide_open = Port::ALL.into_iter().all(|port| view.tls(port).source.is_none());
    for port in Port::ALL {
        let found = check_tls(view, port, settings.operator());
        let open = (!is_wide_open).then_some(port);
        let found =
            if is_demanded { found } else { found.map(|it| explain_default(it, view, open)) };
        // A stored Etcd without TLS may take the steps that lead to TLS.
        let reads = if is_demanded { TLS_FIELDS } else { DEFAULT_FIELDS };
        report.add(found.map(|it| it.same_at(port.field(TlsSource::Own), "").reads(reads)));
    }
}

/// Says what an open port means, and offers the annotation. `None` stands for both ports.
fn explain_default(mut finding: Finding, view: &View<'_>, port: Option<Port>) -> Finding {
    finding.problem = match port {
        Some(Port::Peers) => "the controller would let any pod act as a member",
        Some(Port::Clients) => "the controller would let any pod connect as a client",
        None => "the controller would let any pod read and write all data",
    }
    .into();

    // A join must match its source, which needs plainClients only for endpoints with http.
    let is_absent = port.is_none_or(|port| view.tls(port).source.is_none());
    let is_own_choice = finding.field == PLAIN_CLIENTS && !view.uses_scheme(Port::Clients, false);
    let is_dictated = view.bootstrap().is_some() && !is_own_choice;

    let close = match (is_absent, is_dictated) {
        (true, true) => phrase!("set {}", ISSUED),
        (true, false) => advise_closing(view),
        (false, _) => finding.fix,
    };
    finding.fix = if is_dictated {
        phrase!("{} once the source has left", close)
    } else {
        let open = string("true").at(ALLOW_INSECURE_FIELD);
        phrase!("{}, or annotate the Etcd {}: {} to stay open", close, ALLOW_INSECURE, open)
    };
    finding.inherited_if(is_dictated)
}

fn advise_closing(view: &View<'_>) -> Phrase {
    let has_plain_urls = view.uses_scheme(Port::Peers, false);
    let urls = if has_plain_urls { " and use https in every peer URL" } else { "" };
    phrase!("add {}{}{} to the spec{}", "security: {tls: ", value("{}"), "}", urls)
}

fn check_tls(view: &View<'_>, port: Port, operator: Operator) -> Option<Finding> {
    let own = port.field(TlsSource::Own);
    let tls = view.tls(port);
    // The rule `type` reports a TLS field of the wrong type.
    tls.is_on?;
    let problem = phrase!("TLS is required for {} here", port.name());

    match tls.source {
        Some(TlsSource::Own) if operator == Operator::Druid => None,
        _ if operator == Operator::Druid => Some(
            required(own)
                .because(problem)
                .fix(phrase!("name its Secrets in {}", secret_fields(port))),
        ),
        None if view.security().is_some_and(|security| security.tls.is_wrong()) => None,
        None if view.is_joining() => {
            let fix = phrase!(
                "switch it on in the existing cluster first, then set {} and write its https URLs",
                own
            );
            Some(required(ISSUED).because(problem).fix(fix))
        }
        None => {
            let fix = phrase!("write \"tls: {}\", or set {}", value("{}"), own);
            let finding = required(ISSUED).because(problem).fix(fix);
            let has_plain_clients = view.tls(Port::Clients).is_on == Some(false);
            // TLS can't change next to a source.
            let can_move = has_plain_clients && view.bootstrap().is_none();
            Some(if can_move { finding.if_kept(MOVE_CLIENTS_TO_TLS_FIX) } else { finding })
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
    if !lacks_secret || !lacks_block {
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
