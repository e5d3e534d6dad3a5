//! How far the members are with TLS and authentication, and what their pods get next.

use super::secrets::SecretError;
use crate::controller::render::protection::{Protection, Side, TlsLevel};
use crate::etcd::annotations::CLIENT_CA_OVERLAP;
use crate::etcd::desired::{Certificates, Port};
use crate::member::Authentication;
use crate::member::security::Logins;

/// What follows from the facts about TLS and authentication.
#[derive(Clone, Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "independent findings")]
pub(in crate::controller) struct Security {
    pub(in crate::controller) wanted: Protection,
    /// What the pod template gets.
    pub(in crate::controller) next: Protection,
    /// Whether `next` differs from the stored protection.
    pub(in crate::controller) is_changed: bool,
    /// Whether all members run with `next`.
    pub(in crate::controller) is_rolled_out: bool,
    /// Why the Secrets that the spec names for TLS can't be used.
    pub(in crate::controller) faults: Vec<String>,
    /// Why a member that restarts wouldn't return.
    pub(in crate::controller) hazard: Option<String>,
    /// Whether peers keep their scheme, since members of others would have to follow.
    pub(in crate::controller) keeps_peer_scheme: bool,
    /// Whether no pod may start yet: a Secret is yet to be created, or the source to enable
    /// authentication.
    pub(in crate::controller) is_pending: bool,
    /// Identifies the cluster and the wanted passwords, or says why the passwords can't be used.
    /// `None` if no passwords are wanted, or no cluster is known.
    pub(in crate::controller) passwords: Option<Result<String, SecretError>>,
    /// The state of authentication on which all reporting voters agree.
    pub(in crate::controller) authentication: Option<Authentication>,
    /// The latest result of logging in with the wanted passwords.
    pub(in crate::controller) logins: Option<Logins>,
    /// Whether the cluster has members of others, or is about to.
    pub(in crate::controller) is_shared: bool,
    /// Whether the cluster already has members of other owners, so that this Etcd must not change
    /// the users.
    pub(in crate::controller) shares_users: bool,
    pub(in crate::controller) changeover: Option<Changeover>,
}

/// A change of the client port to another CA.
#[derive(Clone, Debug)]
pub(in crate::controller) struct Changeover {
    pub(in crate::controller) stage: ChangeoverStage,
    /// The CAs that members and clients trust meanwhile.
    pub(in crate::controller) trusted: String,
    /// Whether the members keep their present certificates for now.
    pub(in crate::controller) keeps_certificates: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::controller) enum ChangeoverStage {
    /// The members restart to trust both CAs.
    Trust,
    /// Clients get their new certificates, and have until this time to load the certificates.
    Clients(jiff::Timestamp),
    /// The members restart with their new certificates.
    Members,
}

impl Changeover {
    pub(in crate::controller) fn describe(&self) -> String {
        match self.stage {
            ChangeoverStage::Trust => {
                "the members restart to trust the new CA of clients, too".to_owned()
            }
            ChangeoverStage::Clients(until) => format!(
                "clients have until {until} to load their new certificate and both CAs: to change \
                 that time, set the annotation {CLIENT_CA_OVERLAP}"
            ),
            ChangeoverStage::Members => {
                "the members get certificates of the new CA of clients".to_owned()
            }
        }
    }
}

impl Security {
    /// Whether a port has yet to take a step, or to complete a step.
    pub(in crate::controller) fn is_switching(&self, port: Port) -> bool {
        let next = self.next.side(port);
        let wanted = self.wanted.side(port);
        let is_kept = port == Port::Peers && self.keeps_peer_scheme;
        let is_in_step = next.level != next.before;
        let changes_ca = port == Port::Clients && self.changes_client_ca();
        let differs = next.level != wanted.level || next.certificates != wanted.certificates;
        is_in_step || changes_ca || (differs && !is_kept)
    }

    /// Whether a member may still trust the client CA of a former source.
    pub(in crate::controller) const fn changes_client_ca(&self) -> bool {
        self.changeover.is_some() || self.next.clients.overlap.is_some()
    }

    /// Whether clients are to use TLS now: all members serve TLS, and TLS is wanted or the only
    /// scheme.
    pub(in crate::controller) fn clients_use_tls(&self) -> bool {
        let Side { level, before, .. } = self.next.clients;
        let is_required = level.max(before) == TlsLevel::Tls;
        let is_offered = level.min(before) == TlsLevel::Both;
        let is_wanted = self.wanted.clients.level > TlsLevel::Plain;
        is_required || (is_offered && is_wanted)
    }

    /// Whether a port has etcd's automatic TLS.
    pub(in crate::controller) fn is_automatic(&self, port: Port) -> bool {
        self.next.side(port).certificates == Some(Certificates::Automatic)
    }
}
