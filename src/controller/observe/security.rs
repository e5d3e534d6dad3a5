//! How far the members are with TLS and authentication, and what their pods get next.
//!
//! A port moves through the levels `Plain` < `Both` < `Tls`, one rollout for each step. During a
//! step, a [`Side`] has the new `level`, and in `before` the level that pods may still have.

use super::secrets::SecretError;
use crate::base::member::Authentication;
use crate::base::member::security::Logins;
use crate::controller::render::protection::{Protection, Side, TlsLevel};
use crate::etcd::annotations::CLIENT_CA_OVERLAP;
use crate::etcd::desired::{Certificates, Port};

/// What follows from the facts about TLS and authentication.
#[derive(Clone, Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "independent findings")]
pub(crate) struct Security {
    /// What the spec asks for.
    pub(crate) wanted: Protection,
    /// What the pod template gets.
    pub(crate) next: Protection,
    /// Whether `next` differs from the stored protection.
    pub(crate) is_changed: bool,
    /// Whether all members run with `next`.
    pub(crate) is_rolled_out: bool,
    /// Why the Secrets that the spec names for TLS can't be used.
    pub(crate) errors: Vec<String>,
    /// Why a member that restarts wouldn't return.
    pub(crate) hazard: Option<Hazard>,
    /// Whether peers keep their scheme, since members of others would have to follow.
    pub(crate) keeps_peer_scheme: bool,
    /// Whether no pod may start yet, because a Secret has yet to be created, or the source has yet
    /// to enable authentication.
    pub(crate) is_pending: bool,
    /// Identifies the cluster and the wanted passwords, or says why the passwords can't be used.
    /// `None` if no passwords are wanted, or no cluster is known.
    pub(crate) passwords: Option<Result<String, SecretError>>,
    /// The state of authentication on which all reporting voters agree.
    pub(crate) authentication: Option<Authentication>,
    /// The latest result of logging in with the wanted passwords.
    pub(crate) logins: Option<Logins>,
    /// Whether the cluster has members of others, or is about to.
    pub(crate) is_shared: bool,
    /// Whether the cluster already has members of other owners, so that this Etcd must not change
    /// the users.
    pub(crate) shares_users: bool,
    pub(crate) changeover: Option<Changeover>,
}

/// Why a member that restarts wouldn't return.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum Hazard {
    #[error("{pod} doesn't trust the CA that has signed the certificate in the Secret {secret}")]
    Distrusted { pod: String, secret: String },
    /// The present Secrets can't be used, for this reason.
    #[error("{0}")]
    Unusable(String),
}

/// A change of the client port to another CA.
#[derive(Clone, Debug)]
pub(crate) struct Changeover {
    pub(crate) stage: ChangeoverStage,
    /// The CAs that members and clients trust meanwhile.
    pub(crate) trusted: String,
    /// Whether the members keep their present certificates for now.
    pub(crate) keeps_certificates: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChangeoverStage {
    /// The members restart to trust both CAs.
    Trust,
    /// Clients get their new certificates, and have until this time to load the certificates.
    Clients(jiff::Timestamp),
    /// The members restart with their new certificates.
    Members,
}

impl Changeover {
    pub(crate) fn describe(&self) -> String {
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

/// What a port gains or loses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Switch {
    TlsOn,
    TlsOff,
    PlainOn,
    PlainOff,
}

impl Switch {
    fn describe(self, ports: &str) -> String {
        let (scheme, direction) = match self {
            Self::TlsOn => ("TLS", "on"),
            Self::TlsOff => ("TLS", "off"),
            Self::PlainOn => ("plain http", "on"),
            Self::PlainOff => ("plain http", "off"),
        };
        format!("{scheme} for {ports} is being switched {direction}")
    }
}

impl Security {
    /// Whether a port has yet to take a step, or to complete a step.
    pub(crate) fn is_switching(&self, port: Port) -> bool {
        let next = self.next.side(port);
        let wanted = self.wanted.side(port);
        let is_kept = port == Port::Peers && self.keeps_peer_scheme;
        let is_step_under_way = next.level != next.before;
        let changes_ca = port == Port::Clients && self.changes_client_ca();
        let differs = next.level != wanted.level || next.certificates != wanted.certificates;
        is_step_under_way || changes_ca || (differs && !is_kept)
    }

    /// Says what is being switched on or off, and in which round of restarts. Returns `None` if no
    /// port is switching.
    pub(crate) fn describe_switch(&self) -> Option<String> {
        let ports: Vec<Port> = Port::ALL.into_iter().filter(|it| self.is_switching(*it)).collect();
        let switches: Vec<(Switch, &str)> =
            ports.iter().filter_map(|port| Some((self.switch(*port)?, port.name()))).collect();
        let change = match switches[..] {
            [] if ports.is_empty() => return None,
            // No level changes, so only the certificates do.
            [] => {
                let names: Vec<&str> = ports.iter().map(|port| port.name()).collect();
                return Some(format!("the certificates for {} change", names.join(" and ")));
            }
            [(switch, port), (other_switch, other_port)] if switch == other_switch => {
                switch.describe(&format!("{port} and {other_port}"))
            }
            _ => {
                let each = switches.iter().map(|(switch, port)| switch.describe(port));
                each.collect::<Vec<_>>().join(", and ")
            }
        };

        // A switch of the peer port has two rounds. The client port can start or end at `Both`, so
        // its last round may also be its first.
        let is_last = |port: &Port| self.next.side(*port).level == self.wanted.side(*port).level;
        let round = if !ports.iter().all(is_last) {
            "restart round 1 of 2"
        } else if ports.contains(&Port::Peers) {
            "restart round 2 of 2"
        } else {
            "the last restart round"
        };
        Some(format!("{change}, in {round}"))
    }

    /// Returns what a port gains or loses on its way to the wanted level, or `None` if all pods are
    /// at that level. The first arm that matches counts.
    fn switch(&self, port: Port) -> Option<Switch> {
        let Side { level, before, .. } = *self.next.side(port);
        let wanted = self.wanted.side(port).level;
        Some(match wanted {
            _ if level == wanted && before == wanted => return None,
            TlsLevel::Plain => Switch::TlsOff,
            TlsLevel::Both if level.max(before) == TlsLevel::Tls => Switch::PlainOn,
            TlsLevel::Tls if port == Port::Clients && level == TlsLevel::Tls => Switch::PlainOff,
            TlsLevel::Both | TlsLevel::Tls => Switch::TlsOn,
        })
    }

    /// Whether the client port is changing to another CA, so that a member may still trust the
    /// former CA.
    pub(crate) const fn changes_client_ca(&self) -> bool {
        self.changeover.is_some() || self.next.clients.overlap.is_some()
    }

    /// Whether clients are to use TLS now: all members serve TLS, and TLS is wanted or the only
    /// scheme.
    pub(crate) fn clients_use_tls(&self) -> bool {
        let Side { level, before, .. } = self.next.clients;
        let is_required = level.max(before) == TlsLevel::Tls;
        let is_offered = level.min(before) == TlsLevel::Both;
        let is_wanted = self.wanted.clients.level > TlsLevel::Plain;
        is_required || (is_offered && is_wanted)
    }

    /// Whether a port has etcd's automatic TLS.
    pub(crate) fn is_automatic(&self, port: Port) -> bool {
        self.next.side(port).certificates == Some(Certificates::Automatic)
    }
}
