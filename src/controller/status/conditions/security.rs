//! The conditions about TLS and authentication. An Etcd has each condition only if the feature is
//! used or wanted.
//!
//! `security.wanted` has the settings of the spec, `security.next` those of the pod template, and
//! `security.authentication` the state of etcd that the voters report.

use super::{Assessment, assessment};
use crate::base::member::Authentication;
use crate::controller::change::operation::{
    SYNC_AUTHENTICATION, authentication_revision, pending_authentication,
};
use crate::controller::change::tls::failed_handshake;
use crate::controller::observe::membership::has_quorum;
use crate::controller::observe::secrets::Secrets;
use crate::controller::observe::security::Security;
use crate::controller::observe::{Observed, Pod};
use crate::controller::plan::{Mechanism, Plan};
use crate::controller::render::protection::TlsLevel;
use crate::controller::status::clients::check_unwanted_authentication;
use crate::controller::way_out::Stall;
use crate::etcd::Reason;
use crate::etcd::desired::Port;
use crate::etcd::operation::OpSource;

/// Returns why a Secret can't be read, written or issued. The checks show this error in place of an
/// error about the Secret's content, which would only be its consequence.
fn secrets_error(plan: &Plan) -> Option<&str> {
    plan.progress(Mechanism::Secrets).stall().map(Stall::message)
}

pub(super) fn tls_ready(observed: &Observed, plan: &Plan) -> Option<Assessment> {
    let security = &observed.security;
    let has_or_wants_tls = |port| {
        let in_old_pods = security.next.side(port).before;
        let in_spec = security.wanted.side(port).level;
        in_old_pods > TlsLevel::Plain || in_spec > TlsLevel::Plain
    };
    if !Port::ALL.into_iter().any(has_or_wants_tls) {
        return None;
    }
    Some(check_tls(observed, plan))
}

fn check_tls(observed: &Observed, plan: &Plan) -> Assessment {
    let security = &observed.security;
    if let Some(why) = secrets_error(plan) {
        return assessment(Reason::InvalidSecret, why);
    }
    // A hazard is a reason why a member wouldn't return from a restart.
    let hazard = security.hazard.as_ref().map(|hazard| Stall::from_hazard(observed, hazard));
    if let Some(why) = security.errors.first().cloned().or_else(|| hazard.map(String::from)) {
        if plan.is_unfinished(Mechanism::Secrets) {
            return assessment(Reason::Changing, "the certificates are being issued");
        }
        return assessment(Reason::InvalidSecret, why);
    }
    if let Some(why) = failed_handshake(observed) {
        return assessment(Reason::Changing, why);
    }
    if let Some(change) = describe_tls_change(security) {
        return assessment(Reason::Changing, change);
    }
    if security.keeps_peer_scheme {
        let peers = describe_port(security, Port::Peers);
        return assessment(
            Reason::SharedCluster,
            format!("{peers} while the cluster has members of others"),
        );
    }
    if let Some(why) = rejected_certificate(observed) {
        return assessment(Reason::InvalidSecret, why);
    }
    if !has_quorum(observed) {
        return assessment(Reason::NotReported, "no quorum shows that it works");
    }

    let ports = Port::ALL.map(|port| describe_port(security, port));
    assessment(Reason::AsWanted, ports.join("; "))
}

fn describe_tls_change(security: &Security) -> Option<String> {
    if let Some(change_of_client_ca) = &security.changeover {
        return Some(change_of_client_ca.describe());
    }
    // Only the last step of such a change is left.
    if security.changes_client_ca() {
        return Some("the members restart to drop the former CA of clients".to_owned());
    }
    security.describe_switch()
}

fn describe_port(security: &Security, port: Port) -> String {
    let how = match security.next.side(port).level {
        TlsLevel::Plain => "use no TLS",
        TlsLevel::Both => "can connect with or without TLS",
        TlsLevel::Tls if security.is_automatic(port) => {
            "use automatic TLS, which authenticates no one"
        }
        TlsLevel::Tls => "use TLS",
    };
    format!("{} {how}", port.name())
}

/// Says who rejects a certificate: applications that connect as their binding Secret says, etcd's
/// JSON gateway, or a member.
fn rejected_certificate(observed: &Observed) -> Option<String> {
    let clients = &observed.security.next.clients;
    if let Some(secrets) = Secrets::from_inputs(&observed.inputs) {
        if let Some(why) = secrets.rejected_by_bindings(clients) {
            return Some(why.to_string());
        }
        if let Some(why) = secrets.rejected_from_gateway(clients) {
            return Some(why);
        }
    }

    observed.inputs.pods.iter().find_map(Pod::rejected_certificates)
}

pub(super) fn authentication_ready(observed: &Observed, plan: &Plan) -> Option<Assessment> {
    const STOPPED: &str = "backups, operations, scaling and the repair of a lost disk have stopped";

    let security = &observed.security;
    let are_agents_denied = security.authentication == Some(Authentication::Denied);
    if security.wanted.authentication.is_none() && security.next.authentication.is_none() {
        if !are_agents_denied {
            let (reason, message) = check_unwanted_authentication(observed)?;
            return Some(assessment(reason, message));
        }

        let message = format!(
            "authentication was enabled by hand or came with restored data, and the agents have \
             no user: {STOPPED}. Put root's password into the key password of a Secret, name that \
             in spec.etcd.authSecretRef, and set spec.security.authentication: {{}}. Or run \
             etcdctl auth disable"
        );
        return Some(assessment(Reason::EnabledByHand, message));
    }
    if let Some(Err(error)) = &security.passwords {
        return Some(match secrets_error(plan) {
            Some(why) => assessment(Reason::InvalidSecret, why),
            None if plan.is_unfinished(Mechanism::Secrets) => {
                assessment(Reason::Changing, "the passwords are being generated")
            }
            None => assessment(Reason::InvalidSecret, error.to_string()),
        });
    }

    Some(if are_agents_denied {
        assessment(
            Reason::Changing,
            format!("until a member has restarted with its credentials, its {STOPPED}"),
        )
    } else if observed.inputs.pods.is_empty() {
        assessment(Reason::NotReported, "no member runs")
    } else if !has_quorum(observed) {
        assessment(Reason::NotReported, "no quorum shows that it works")
    } else if security.shares_users {
        check_shared_users(observed)
    } else {
        check_own_users(observed, plan)
    })
}

/// Checks authentication in a cluster with members of others, where the controller changes nothing.
fn check_shared_users(observed: &Observed) -> Assessment {
    let security = &observed.security;
    match (security.authentication, &security.wanted.authentication) {
        (Some(Authentication::Enabled), Some(_)) => check_logins(observed),
        (Some(Authentication::Disabled), Some(_)) => assessment(
            Reason::SharedCluster,
            "authentication is off, and can't be enabled while the cluster has members of others",
        ),
        _ => assessment(
            Reason::SharedCluster,
            "authentication stays as it is while the cluster has members of others",
        ),
    }
}

/// Checks authentication in a cluster with only this Etcd's members. There, the operation
/// [`SYNC_AUTHENTICATION`] gives etcd the users of the spec.
fn check_own_users(observed: &Observed, plan: &Plan) -> Assessment {
    let security = &observed.security;
    let mut operations = plan.status.operations.iter();
    let last = operations.rfind(|operation| {
        operation.is_from(OpSource::Spec) && operation.kind == SYNC_AUTHENTICATION
    });
    // `is_pending` goes by the stored status, so it misses an operation that has just succeeded.
    let is_pending = pending_authentication(observed).is_some();
    let has_just_synced = authentication_revision(observed, &plan.status.operations)
        != observed.inputs.etcd.status.authentication_revision;

    let is_syncing = is_pending && !has_just_synced;
    if is_syncing && let Some(last) = last {
        return assessment(Reason::Changing, format!("{}: {}", last.kind, last.message));
    }

    let has_passwords = matches!(security.passwords, Some(Ok(_)));
    let is_enabled = security.authentication == Some(Authentication::Enabled);
    if has_passwords && is_enabled && !is_syncing {
        check_logins(observed)
    } else if has_passwords && !is_pending {
        assessment(Reason::NotReported, "not all members have confirmed yet that it is enabled")
    } else {
        assessment(Reason::Changing, "authentication is being changed")
    }
}

/// Says whether the passwords work, in a cluster that demands a user and isn't being changed.
fn check_logins(observed: &Observed) -> Assessment {
    const FROZEN: &str = "the users stay as they are while the cluster has members of others";

    let etcd = &observed.inputs.etcd;
    let security = &observed.security;
    let users = observed.target.users.as_ref();
    let rejected_user = security.logins.as_ref().and_then(|logins| logins.rejected.as_deref());
    let rejected_login =
        users.and_then(|users| users.passwords().find(|(name, _)| rejected_user == Some(name)));
    let rejection = rejected_login.map(|(user, password)| {
        format!("etcd rejects the user {user} with the password in the Secret {}", password.secret)
    });
    let is_root_passwordless =
        security.logins.as_ref().is_some_and(|logins| logins.is_root_passwordless);
    let has_unapplied_users = match (&etcd.status.authentication_revision, &security.passwords) {
        (Some(applied), Some(Ok(wanted))) => applied != wanted,
        // Without two revisions to compare, every declared user counts as not applied.
        _ => !etcd.desired().users().is_empty(),
    };

    match rejection {
        Some(rejected) if security.shares_users => {
            assessment(Reason::SharedCluster, format!("{rejected}: {FROZEN}"))
        }
        Some(rejected) => assessment(
            Reason::LoginFailed,
            format!(
                "{rejected}: to undo a change by etcdctl, request the operation \
                 {SYNC_AUTHENTICATION}"
            ),
        ),
        None if users.is_some() && security.logins.is_none() => {
            assessment(Reason::NotReported, "no member has logged in with the passwords yet")
        }
        None if security.shares_users && has_unapplied_users => assessment(
            Reason::SharedCluster,
            format!("the users of the spec aren't applied yet: {FROZEN}"),
        ),
        None if is_root_passwordless => assessment(
            Reason::RootWithoutPassword,
            "enabled; root has no password, and etcd can't give it one: its clients need a \
             certificate",
        ),
        None if security.shares_users => assessment(Reason::AsWanted, format!("enabled; {FROZEN}")),
        None => assessment(Reason::AsWanted, "enabled, with the passwords in the Secrets"),
    }
}
