//! What a change does to TLS and authentication: who is locked out, and what is less protected.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::Effect::{ClientAccess, PeerTrust, ProtectionLowered};
use super::{Cluster, Edit, Effects};
use crate::etcd::json::raw::{at, items_of};
use crate::etcd::settings::{self, CIPHERS, TLS_MINIMUM};
use crate::etcd::users::{self, TOKEN_LIFETIME, TOKEN_SECONDS, USERS};
use crate::etcd::{CLIENT_PORT, Spec};
use crate::text::quoted;

const SECURITY: &str = "spec.security";
const ISSUED: &str = "spec.security.tls";
const CA_SECRET: &str = "spec.security.tls.caSecretName";
const EXTRA_NAMES: &str = "spec.security.tls.extraNames";
const PLAIN_CLIENTS: &str = "spec.security.plainClients";
const PASSWORD: &str = "spec.etcd.authSecretRef";
const SETTINGS: &str = "spec.etcd.settings";

/// The fields that decide together whether members restart for TLS and authentication.
pub(super) const FIELDS: [&str; 4] = [SECURITY, CLIENTS.own, PEERS.own, PASSWORD];

/// The fields that give a port its certificates, in the order of their precedence.
struct Port {
    own: &'static str,
    automatic: &'static str,
    issuer: &'static str,
}

const CLIENTS: Port = Port {
    own: "spec.etcd.clientUrlTls",
    automatic: "spec.security.clientAutoTLS",
    issuer: "spec.security.tls.issuerRef",
};
const PEERS: Port = Port {
    own: "spec.etcd.peerUrlTls",
    automatic: "spec.security.peerAutoTLS",
    issuer: "spec.security.tls.peerIssuerRef",
};

/// What signs the certificates of a port.
#[derive(PartialEq)]
enum Signer {
    /// The port has no TLS.
    None,
    /// Each member signs its own.
    Automatic,
    /// The CA in this Secret and key.
    Own(Value),
    Issuer(Value),
    /// The controller's CA in this Secret.
    Controller(String),
}

impl Signer {
    const fn is_issued(&self) -> bool {
        matches!(self, Self::Issuer(_) | Self::Controller(_))
    }
}

impl Port {
    fn signer(&self, spec: &Spec<'_>, etcd: &str) -> Signer {
        match [self.own, self.automatic, ISSUED, self.issuer].map(|field| spec.at(field)) {
            [own @ Value::Object(_), ..] => Signer::Own(json!([
                at(&own, "tlsCASecretRef.name"),
                at(&own, "tlsCASecretRef.dataKey").as_str().unwrap_or("ca.crt")
            ])),
            [_, Value::Bool(true), ..] => Signer::Automatic,
            [_, _, Value::Null, _] => Signer::None,
            [.., Value::Null] => Signer::Controller(
                spec.at(CA_SECRET).as_str().map_or_else(|| format!("{etcd}-ca"), str::to_owned),
            ),
            [.., issuer] => Signer::Issuer(issuer),
        }
    }

    /// Returns the field whose change has led from one signer to the other.
    const fn cause(&self, signers: &[Signer; 2]) -> &'static str {
        match signers {
            [Signer::Own(_), _] | [_, Signer::Own(_)] => self.own,
            [Signer::Automatic, _] | [_, Signer::Automatic] => self.automatic,
            [Signer::None, _] | [_, Signer::None] => ISSUED,
            [Signer::Issuer(_), _] | [_, Signer::Issuer(_)] => self.issuer,
            [Signer::Controller(_), Signer::Controller(_)] => CA_SECRET,
        }
    }

    /// Whether one of the user's own Secrets gets another name.
    fn renames(&self, edit: &Edit<'_>, reference: &str) -> bool {
        edit.change(self.own, |own| at(at(own, reference), "name").clone()).is_some()
    }
}

pub(super) fn find(edit: &Edit<'_>, cluster: &Cluster<'_>, effects: &mut Effects) {
    const PORT: &str = "spec.etcd.clientPort";
    const GATEWAY: &str = "spec.etcd.enableGRPCGateway";
    const ROOT: &str = "spec.runAsRoot";
    if let Some([old, new]) = edit.change(PORT, |port| port.as_u64().unwrap_or_else(|| CLIENT_PORT.into())) {
        effects.add(
            ClientAccess,
            PORT,
            format!("clients that use port {old} are locked out: they need port {new}"),
        );
    }
    if edit.switch(GATEWAY) == Some(false) {
        effects.add(ClientAccess, GATEWAY, "clients of the JSON gateway are locked out");
    }
    if edit.switch(ROOT) == Some(true) {
        effects.add(ProtectionLowered, ROOT, "the containers run as root, and keep their capabilities");
    }
    if FIELDS.iter().any(|field| edit.touches(field)) || edit.touches(SETTINGS) {
        find_for_clients(edit, cluster, effects);
        find_for_peers(edit, cluster, effects);
        find_for_users(edit, cluster, effects);
    }
}

/// The controller takes charge of the users once the cluster is the Etcd's alone.
pub(super) fn find_after_sources(edit: &Edit<'_>, effects: &mut Effects) {
    if edit.values(PASSWORD).iter().all(Value::is_object) {
        let sentence = "authentication is enabled when the source has left, if it was off: clients without a user are then locked out";
        effects.add(ClientAccess, super::BOOTSTRAP, sentence);
    }
}

fn find_for_clients(edit: &Edit<'_>, cluster: &Cluster<'_>, effects: &mut Effects) {
    const PERIOD: &str = "for a period with both schemes, set spec.security.plainClients first";
    let signers = edit.specs.map(|spec| CLIENTS.signer(spec, cluster.name));
    let field = CLIENTS.cause(&signers);
    let [was_plain, is_plain] = edit.values(PLAIN_CLIENTS).map(|value| value == true);
    if signers[0] != signers[1]
        || ["serverTLSSecretRef", "clientTLSSecretRef"].iter().any(|name| CLIENTS.renames(edit, name))
    {
        effects.add_restart(field);
    }
    match &signers {
        [Signer::None, new] => {
            if *new != Signer::None && !is_plain {
                effects.add(
                    ClientAccess,
                    field,
                    format!("clients that use http are locked out within minutes: {PERIOD}"),
                );
            }
            return;
        }
        [_, Signer::None] => {
            let remedy = if was_plain { "move them to http first" } else { PERIOD };
            effects.add(
                ClientAccess,
                field,
                format!("clients that use https are locked out within minutes: {remedy}"),
            );
            return effects.add(
                ProtectionLowered,
                field,
                "TLS for clients is switched off: their data is sent as plain text",
            );
        }
        [old, new] if old == new => {}
        [_, Signer::Automatic] => {
            effects.add(ClientAccess, field, "clients that verify the members' certificates are locked out");
            effects.add(ProtectionLowered, field, "clients need no certificate any more");
        }
        _ => effects.add(
            ClientAccess,
            field,
            format!(
                "clients need the new CA and a certificate of it, or they are locked out ({field} changed)"
            ),
        ),
    }
    if was_plain != is_plain {
        effects.add_restart(PLAIN_CLIENTS);
        if is_plain {
            effects.add(ProtectionLowered, PLAIN_CLIENTS, "the client port is opened to clients without TLS");
        } else {
            effects.add(
                ClientAccess,
                PLAIN_CLIENTS,
                "clients that use http are locked out: move them to https first",
            );
        }
    }
    let names = |list: &Value| {
        items_of(list).iter().filter_map(|name| name.as_str().map(quoted)).collect::<BTreeSet<_>>()
    };
    if let Some([old, new]) =
        edit.change(EXTRA_NAMES, names).filter(|_| signers.iter().all(Signer::is_issued))
        && let Some(lost) = old.difference(&new).next()
    {
        effects.add(
            ClientAccess,
            EXTRA_NAMES,
            format!("clients that connect to {lost} are locked out: the certificate loses that name"),
        );
    }
    find_for_handshakes(edit, effects);
}

fn find_for_handshakes(edit: &Edit<'_>, effects: &mut Effects) {
    let suites = |all: &Value| {
        Some(settings::text(&all[CIPHERS])?.split(',').map(str::to_owned).collect::<BTreeSet<_>>())
    };
    match (edit.change(SETTINGS, |all| all[TLS_MINIMUM] == "TLS1.3"), edit.change(SETTINGS, suites)) {
        (Some([_, true]), _) => effects.add(ClientAccess, SETTINGS, "clients without TLS 1.3 are locked out"),
        (Some([_, false]), _) => effects.add(ProtectionLowered, SETTINGS, "TLS 1.2 is accepted again"),
        (None, Some([old, Some(new)])) if old.as_ref().is_none_or(|old| !old.is_subset(&new)) => {
            effects.add(
                ClientAccess,
                SETTINGS,
                "clients with TLS 1.2 and none of the remaining cipher suites are locked out",
            );
        }
        (None, _) => {}
    }
}

fn find_for_peers(edit: &Edit<'_>, cluster: &Cluster<'_>, effects: &mut Effects) {
    let signers = edit.specs.map(|spec| PEERS.signer(spec, cluster.name));
    let field = PEERS.cause(&signers);
    let [was_encrypted, has_tls] = signers.each_ref().map(|signer| *signer != Signer::None);
    if cluster.has_members && cluster.is_shared && was_encrypted != has_tls {
        let state = if was_encrypted { "encrypted" } else { "unencrypted" };
        return effects.add_ineffective(
            field,
            &format!("the peers stay {state} while the cluster has members of others"),
        );
    }
    let skips_names = edit.switch("spec.etcd.peerUrlTls.skipClientSANVerification");
    if signers[0] != signers[1] || skips_names.is_some() || PEERS.renames(edit, "serverTLSSecretRef") {
        effects.add_restart(field);
    }
    match &signers {
        [Signer::None, _] => {}
        [_, Signer::None] => {
            effects.add(ProtectionLowered, field, "TLS between members is switched off: any pod that reaches the peer port can act as a member");
        }
        [old, new] if old != new => effects.add(PeerTrust, field, format!(
            "the members get another CA ({field} changed), and reject each other unless each side trusts both: otherwise switch peer TLS off in between"
        )),
        _ => {}
    }
    if was_encrypted && skips_names == Some(true) {
        effects.add(ProtectionLowered, field, "members accept a peer's certificate whatever names it has");
    }
}

fn find_for_users(edit: &Edit<'_>, cluster: &Cluster<'_>, effects: &mut Effects) {
    let passwords = edit.specs.map(|spec| {
        let generated =
            || spec.at("spec.security.authentication").is_object().then(|| format!("{}-root", cluster.name));
        let secret =
            spec.at("spec.etcd.authSecretRef.name").as_str().map(str::to_owned).or_else(generated)?;
        Some((secret, spec.at("spec.security.authentication.passwordKey")))
    });
    if passwords.iter().all(Option::is_some) {
        find_for_declared_users(edit, effects);
    }
    let sentence = match passwords {
        [old, new] if old == new => return,
        [None, _] => "authentication is enabled: clients without a user are locked out",
        [_, None] => "authentication is disabled: every client that connects may do everything",
        _ => {
            "root gets its password from another Secret or key: clients with the former password are locked out"
        }
    };
    let field = if edit.change(PASSWORD, Value::clone).is_some() { PASSWORD } else { SECURITY };
    effects.add_restart(field);
    effects.add(ClientAccess, field, sentence);
}

fn find_for_declared_users(edit: &Edit<'_>, effects: &mut Effects) {
    if edit
        .change(TOKEN_LIFETIME, |life| life.as_str().and_then(users::token_seconds).unwrap_or(TOKEN_SECONDS))
        .is_some()
    {
        effects.add_restart(TOKEN_LIFETIME);
    }
    let Some([Some(old), Some(new)]) = edit.change(USERS, users::read_valid) else { return };
    for user in old {
        let loss = match new.iter().find(|next| next.name == user.name).map(|next| user.lost_access(next)) {
            None => "is deleted: clients with its Secret are locked out".to_owned(),
            Some(Some((verb, prefix))) => format!("may no longer {verb} all keys under {}", quoted(prefix)),
            Some(None) => continue,
        };
        effects.add(ClientAccess, USERS, format!("the user {} {loss}", user.name));
    }
}
