//! The conditions about TLS and authentication. An Etcd has each only if it uses the feature, or is to.

use super::reason::Reason;
use super::{Finding, finding};
use crate::controller::change::operation::{
    SYNC_AUTHENTICATION, authentication_revision, pending_authentication,
};
use crate::controller::change::tls::failed_handshake;
use crate::controller::observe::membership::has_quorum;
use crate::controller::observe::secrets::Secrets;
use crate::controller::observe::{Observed, Pod};
use crate::controller::plan::{Mechanism, Plan, Progress};
use crate::controller::render::protection::Level;
use crate::etcd::desired::Port;
use crate::etcd::operation::Source;
use crate::member::Authentication;

/// Returns why a Secret can't be read, written or issued. That is the cause of whatever is wrong with its content.
fn cause(plan: &Plan) -> Option<&String> {
    if let Progress::Stalled(why) = plan.progress(Mechanism::Secrets) { Some(why) } else { None }
}

pub(super) fn tls_ready(observed: &Observed, plan: &Plan) -> Option<Finding> {
    let security = &observed.security;
    let is_used = |port| security.next.side(port).before.max(security.wanted.side(port).level) > Level::Plain;
    if !Port::ALL.into_iter().any(is_used) {
        return None;
    }
    let fault = security.faults.first().or(security.hazard.as_ref());
    let switching = Port::ALL.into_iter().filter(|port| security.is_switching(*port));
    let switching: Vec<&str> = switching.map(Port::name).collect();
    let describe = |port: Port| {
        let how = match security.next.side(port).level {
            Level::Plain => "no TLS",
            Level::Both => "TLS, or none",
            Level::Tls if security.is_automatic(port) => "automatic TLS, which authenticates no one",
            Level::Tls => "TLS",
        };
        format!("{} use {how}", port.name())
    };
    Some(match (cause(plan), fault) {
        (None, Some(_)) if plan.is_open(Mechanism::Secrets) => {
            finding(Reason::Changing, "the certificates are being issued")
        }
        (Some(why), _) | (None, Some(why)) => finding(Reason::InvalidSecret, why),
        _ if let Some(why) = failed_handshake(observed) => finding(Reason::Changing, why),
        _ if let Some(changeover) = &security.changeover => finding(Reason::Changing, changeover.describe()),
        _ if security.changes_client_ca() => {
            finding(Reason::Changing, "the members restart to drop the former CA of clients")
        }
        (None, None) if !switching.is_empty() => finding(
            Reason::Changing,
            format!("TLS for {} is being changed, with two rounds of restarts", switching.join(" and ")),
        ),
        (None, None) if security.keeps_peer_scheme => finding(
            Reason::SharedCluster,
            format!("{} while the cluster has members of others", describe(Port::Peers)),
        ),
        _ if let Some(why) =
            Secrets::of(observed).and_then(|it| it.rejected_by_bindings(&security.next.clients)) =>
        {
            finding(Reason::InvalidSecret, why)
        }
        _ if let Some(why) =
            Secrets::of(observed).and_then(|it| it.rejected_from_gateway(&security.next.clients)) =>
        {
            finding(Reason::InvalidSecret, why)
        }
        _ if let Some(why) = observed.pods.iter().find_map(Pod::rejected_certificates) => {
            finding(Reason::InvalidSecret, why)
        }
        (None, None) if !has_quorum(observed) => {
            finding(Reason::NotReported, "no quorum shows that it works")
        }
        (None, None) => finding(Reason::AsWanted, Port::ALL.map(describe).join("; ")),
    })
}

pub(super) fn authentication_ready(observed: &Observed, plan: &Plan) -> Option<Finding> {
    const STOPPED: &str = "backups, operations, scaling and the repair of a lost disk have stopped";
    let security = &observed.security;
    let is_denied = security.authentication == Some(Authentication::Denied);
    if security.wanted.authentication.is_none() && security.next.authentication.is_none() {
        let message = format!(
            "authentication was enabled by hand, and the agents have no user: {STOPPED}. Put root's password into the key \
             password of a Secret, name that in spec.etcd.authSecretRef, and set spec.security.authentication: {{}}. Or run etcdctl \
             auth disable"
        );
        return is_denied.then(|| finding(Reason::EnabledByHand, message));
    }
    let mut operations = plan.status.operations.iter();
    let last = operations.rfind(|it| it.is_from(Source::Spec) && it.kind == SYNC_AUTHENTICATION);
    let is_pending = pending_authentication(observed).is_some();
    let is_applied = authentication_revision(observed, &plan.status.operations)
        != observed.etcd.status.authentication_revision;
    Some(match (&security.passwords, cause(plan)) {
        (Some(Err(_)), None) if plan.is_open(Mechanism::Secrets) => {
            finding(Reason::Changing, "the passwords are being generated")
        }
        (Some(Err(_)), Some(why)) | (Some(Err(why)), None) => finding(Reason::InvalidSecret, why),
        _ if is_denied => finding(
            Reason::Changing,
            format!("until a member has restarted with its credentials, its {STOPPED}"),
        ),
        _ if observed.pods.is_empty() => finding(Reason::NotReported, "no member runs"),
        _ if !has_quorum(observed) => finding(Reason::NotReported, "no quorum shows that it works"),
        _ if security.shares_users => match (security.authentication, &security.wanted.authentication) {
            (Some(Authentication::Enabled), Some(_)) => by_logins(observed),
            (Some(Authentication::Disabled), Some(_)) => finding(
                Reason::SharedCluster,
                "authentication is off, and can't be enabled while the cluster has members of others",
            ),
            _ => finding(
                Reason::SharedCluster,
                "authentication stays as it is while the cluster has members of others",
            ),
        },
        _ if let Some(last) = last.filter(|_| is_pending && !is_applied) => {
            finding(Reason::Changing, format!("{}: {}", last.kind, last.message))
        }
        (Some(Ok(_)), _)
            if security.authentication == Some(Authentication::Enabled) && (is_applied || !is_pending) =>
        {
            by_logins(observed)
        }
        (Some(Ok(_)), _) if !is_pending => {
            finding(Reason::NotReported, "not all members have confirmed yet that it is enabled")
        }
        _ => finding(Reason::Changing, "authentication is being changed"),
    })
}

/// Says whether the passwords work, in a cluster that demands a user and isn't being changed.
fn by_logins(observed: &Observed) -> Finding {
    const FROZEN: &str = "the users stay as they are while the cluster has members of others";
    let (etcd, security, users) = (&observed.etcd, &observed.security, observed.target.users.as_ref());
    let user = security.logins.as_ref().and_then(|logins| logins.rejected.as_deref());
    let rejected = users.and_then(|users| users.passwords().find(|(name, _)| user == Some(name)));
    let rejected = rejected.map(|(user, password)| {
        format!("etcd rejects the user {user} with the password in the Secret {}", password.secret)
    });
    let is_outdated = match (&etcd.status.authentication_revision, &security.passwords) {
        (Some(applied), Some(Ok(wanted))) => applied != wanted,
        _ => !etcd.desired().users().is_empty(),
    };
    match (rejected, security.shares_users) {
        (Some(rejected), true) => finding(Reason::SharedCluster, format!("{rejected}: {FROZEN}")),
        (Some(rejected), false) => finding(
            Reason::LoginFailed,
            format!("{rejected}: to undo a change by etcdctl, request the operation {SYNC_AUTHENTICATION}"),
        ),
        _ if users.is_some() && security.logins.is_none() => {
            finding(Reason::NotReported, "no member has logged in with the passwords yet")
        }
        (None, true) if is_outdated => {
            finding(Reason::SharedCluster, format!("the users of the spec aren't applied yet: {FROZEN}"))
        }
        (None, true) => finding(Reason::AsWanted, format!("enabled; {FROZEN}")),
        (None, false) => finding(Reason::AsWanted, "enabled, with the passwords in the Secrets"),
    }
}
