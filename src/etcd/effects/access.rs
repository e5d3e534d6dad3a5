//! What a change does to TLS and authentication: who is locked out, and what is less protected.
//!
//! Each `find…` function adds what it finds to `effects`. A pair from `Edit` is `[old, new]`.

use std::collections::BTreeSet;

use super::edit::{ClusterFacts, Edit};
use super::result::Effects;
use crate::base::text::phrase::{bare, phrase, plain, quote};
use crate::etcd::desired::{Desired, Issuer, Port, PortTls, TlsSource};
use crate::etcd::json::declaration::Effect::{ClientAccess, PeerTrust, ProtectionLowered, Restart};
use crate::etcd::settings::{CIPHERS, TLS_MINIMUM, TOKEN_LIFETIME};
use crate::etcd::users::{self, USERS};

const PLAIN_CLIENTS: &str = "spec.security.plainClients";
/// Ends the sentence about a user who may no longer read keys: only a restart ends open watches.
const ENDS_WATCHES: &str = ", and the members restart to end its watches";
const SETTINGS: &str = "spec.etcd.settings";

/// What an edit does to the TLS of a port.
struct TlsChange<'a> {
    /// The old and the new TLS.
    tls: [Option<PortTls<'a>>; 2],
    /// The field whose change has led from the old TLS to the new.
    field: &'static str,
    /// Whether the same CA signs the certificates, or the port still has no CA.
    keeps_ca: bool,
}

impl<'a> TlsChange<'a> {
    fn from_edit(edit: &'a Edit<'_>, port: Port) -> Self {
        use PortTls::{Automatic, Issued, Own};

        let tls = edit.both(|desired| desired.tls(port));
        // The arms follow the precedence of the fields: the user's Secrets, automatic TLS, issued
        // certificates. The change is attributed to the first of these that either side uses.
        let (field, keeps_ca) = match tls {
            [Some(Own(old)), Some(Own(new))] => (port.field(TlsSource::Own), old.ca() == new.ca()),
            [Some(Own(_)), _] | [_, Some(Own(_))] => (port.field(TlsSource::Own), false),
            [Some(Automatic), other] | [other, Some(Automatic)] => {
                (port.field(TlsSource::Automatic), other == Some(Automatic))
            }
            [None, other] | [other, None] => (port.field(TlsSource::Issued), other.is_none()),
            [Some(Issued(Issuer::Controller, _)), Some(Issued(Issuer::Controller, _))] => {
                ("spec.security.tls.caSecretName", !edit.changes(Desired::ca_secret))
            }
            [Some(Issued(old, _)), Some(Issued(new, _))] => (port.issuer_field(), old == new),
        };
        Self { tls, field, keeps_ca }
    }
}

pub(super) fn find(edit: &Edit<'_>, cluster: &ClusterFacts<'_>, effects: &mut Effects) {
    if let Some([old, new]) = edit.change(Desired::client_port) {
        let sentence = phrase!(
            "clients that use port {} are locked out: they need port {}",
            plain(old),
            plain(new)
        );
        effects.add(ClientAccess, "spec.etcd.clientPort", sentence);
    }

    if edit.both(|desired| desired.spec.etcd.enable_grpc_gateway) == [true, false] {
        effects.add(
            ClientAccess,
            "spec.etcd.enableGRPCGateway",
            "clients of the JSON gateway are locked out",
        );
    }

    if edit.both(|desired| desired.spec.run_as_root) == [false, true] {
        effects.add(
            ProtectionLowered,
            "spec.runAsRoot",
            "the containers run as root, and keep their capabilities",
        );
    }

    find_for_clients(edit, effects);
    find_for_peers(edit, cluster, effects);
    find_for_users(edit, effects);
}

/// Finds the effect of an edit that removes the last source member. With `authSecretRef`, the
/// controller then enables authentication, which it leaves alone in a shared cluster.
pub(super) fn find_after_source_leaves(edit: &Edit<'_>, effects: &mut Effects) {
    if edit.both(|desired| desired.spec.etcd.auth_secret_ref.is_some()) == [true; 2] {
        let sentence = "authentication is enabled when the source has left, if it was off: clients \
                        without a user are then locked out";
        effects.add(ClientAccess, "spec.etcd.bootstrapWithExistingCluster", sentence);
    }
}

/// Finds the restarts that follow if TLS is switched on or off for a hibernated cluster. A port
/// changes its TLS in steps, and the cluster takes the later steps when its members run again.
pub(super) fn find_after_waking(edit: &Edit<'_>, effects: &mut Effects) {
    if let Some(port) =
        Port::ALL.into_iter().find(|port| edit.changes(|desired| desired.tls(*port).is_some()))
    {
        let field = TlsChange::from_edit(edit, port).field;
        let sentence = phrase!(
            "when the cluster has woken, its members may restart one at a time ({} changed)",
            field
        );
        effects.add(Restart, field, sentence);
    }
}

fn find_for_clients(edit: &Edit<'_>, effects: &mut Effects) {
    const BOTH_SCHEMES_ADVICE: &str =
        "for a period with both schemes, set spec.security.plainClients first";

    let TlsChange { tls, field, keeps_ca } = TlsChange::from_edit(edit, Port::Clients);
    let [allowed_http, allows_http] = edit.both(|desired| desired.spec.security.plain_clients);
    if !keeps_ca || edit.changes(|desired| desired.certificates(Port::Clients)) {
        effects.add_restart(field);
    }

    // If TLS is absent on either side, the comparisons after this `match` don't apply.
    match tls {
        [None, new] => {
            if new.is_some() && !allows_http {
                effects.add_with_advice(
                    ClientAccess,
                    field,
                    "clients that use http are locked out within minutes",
                    BOTH_SCHEMES_ADVICE,
                );
            }
            return;
        }
        [_, None] => {
            let remedy = if allowed_http { "move them to http first" } else { BOTH_SCHEMES_ADVICE };
            effects.add_with_advice(
                ClientAccess,
                field,
                "clients that use https are locked out within minutes",
                remedy,
            );

            return effects.add(
                ProtectionLowered,
                field,
                "TLS for clients is switched off: their data is sent as plain text",
            );
        }
        // From here on, both sides have TLS.
        _ if keeps_ca => {}
        [_, Some(PortTls::Automatic)] => {
            effects.add(
                ClientAccess,
                field,
                "clients that verify the members' certificates are locked out",
            );
            effects.add(ProtectionLowered, field, "clients need no certificate any more");
        }
        _ => effects.add(
            ClientAccess,
            field,
            phrase!(
                "clients need the new CA and a certificate of it, or they are locked out ({} \
                 changed)",
                field
            ),
        ),
    }

    if allowed_http != allows_http {
        effects.add_restart(PLAIN_CLIENTS);
        if allows_http {
            effects.add(
                ProtectionLowered,
                PLAIN_CLIENTS,
                "the client port is opened to clients without TLS",
            );
        } else {
            let sentence = "clients that use http are locked out";
            effects.add_with_advice(
                ClientAccess,
                PLAIN_CLIENTS,
                sentence,
                "move them to https first",
            );
        }
    }

    if let [Some(PortTls::Issued(_, old)), Some(PortTls::Issued(_, new))] = tls {
        let kept: BTreeSet<&String> = new.extra_names.iter().collect();
        if let Some(lost) = old.extra_names.iter().filter(|name| !kept.contains(name)).min() {
            let sentence = phrase!(
                "clients that connect to {} are locked out: the certificate loses that name",
                quote(lost)
            );
            effects.add(ClientAccess, "spec.security.tls.extraNames", sentence);
        }
    }

    find_for_handshakes(edit, effects);
}

/// Finds the effects of another minimum TLS version, or of fewer cipher suites.
fn find_for_handshakes(edit: &Edit<'_>, effects: &mut Effects) {
    let settings = edit.both(|desired| &desired.spec.etcd.settings);
    let needs_1_3 = settings.map(|all| all.get(TLS_MINIMUM).is_some_and(|least| least == "TLS1.3"));
    let suites =
        settings.map(|all| Some(all.get(CIPHERS)?.as_str()?.split(',').collect::<BTreeSet<_>>()));
    match (needs_1_3, suites) {
        ([false, true], _) => {
            effects.add(ClientAccess, SETTINGS, "clients without TLS 1.3 are locked out");
        }
        ([true, false], _) => effects.add(ProtectionLowered, SETTINGS, "TLS 1.2 is accepted again"),
        // Without the setting, all default suites are allowed, so any list may drop some.
        (_, [old, Some(new)]) if old.as_ref().is_none_or(|old| !old.is_subset(&new)) => {
            effects.add(
                ClientAccess,
                SETTINGS,
                "clients with TLS 1.2 and none of the remaining cipher suites are locked out",
            );
        }
        _ => {}
    }
}

fn find_for_peers(edit: &Edit<'_>, cluster: &ClusterFacts<'_>, effects: &mut Effects) {
    let TlsChange { tls, field, keeps_ca } = TlsChange::from_edit(edit, Port::Peers);
    let [was_encrypted, is_encrypted] = tls.map(|tls| tls.is_some());
    if cluster.has_members && cluster.is_shared && was_encrypted != is_encrypted {
        let state = if was_encrypted { "encrypted" } else { "unencrypted" };
        return effects.add_ineffective(
            field,
            phrase!("the peers stay {} while the cluster has members of others", state),
        );
    }

    if !keeps_ca || edit.changes(|desired| desired.certificates(Port::Peers)) {
        effects.add_restart(field);
    }

    if !was_encrypted {
        return;
    }

    if !is_encrypted {
        let sentence = "TLS between members is switched off: any pod that reaches the peer port \
                        can act as a member";
        effects.add(ProtectionLowered, field, sentence);
    } else if !keeps_ca {
        let sentence = phrase!(
            "the members get another CA ({} changed), and reject each other unless each side \
             trusts both",
            field
        );
        effects.add_with_advice(
            PeerTrust,
            field,
            sentence,
            "otherwise switch peer TLS off in between, with etcd-warden.dev/allow-insecure",
        );
    }

    if edit.both(Desired::skips_san_verification) == [false, true] {
        effects.add(
            ProtectionLowered,
            field,
            "members accept a peer's certificate whatever names it has",
        );
    }
}

fn find_for_users(edit: &Edit<'_>, effects: &mut Effects) {
    // Each side is the Secret and the key of root's password, or `None` without authentication.
    let passwords = edit.both(Desired::root_password);
    let keeps_authentication = passwords.iter().all(Option::is_some);
    if keeps_authentication {
        find_for_declared_users(edit, effects);
    }

    let sentence = match passwords {
        [old, new] if old == new => return,
        [None, _] => "authentication is enabled: clients without a user are locked out",
        [_, None] => "authentication is disabled: every client that connects may do everything",
        _ => {
            "root gets its password from another Secret or key: clients with the former password \
             are locked out"
        }
    };

    let changes_secret_ref = edit.changes(|desired| &desired.spec.etcd.auth_secret_ref);
    let field = if changes_secret_ref { "spec.etcd.authSecretRef" } else { "spec.security" };
    effects.add_restart(field);
    effects.add(ClientAccess, field, sentence);
}

fn find_for_declared_users(edit: &Edit<'_>, effects: &mut Effects) {
    if edit.changes(Desired::token_seconds) {
        effects.add_restart(TOKEN_LIFETIME);
    }

    let [old, new] = edit.both(Desired::users);
    if !users::are_valid(old) || !users::are_valid(new) {
        return;
    }

    for user in old {
        let loss = match new.iter().find(|updated| updated.name == user.name) {
            None => phrase!("is deleted: clients with its Secret are locked out{}", ENDS_WATCHES),
            Some(updated) => {
                let Some((verb, prefix)) = user.lost_access(updated) else { continue };
                let restart = if verb == "read" { ENDS_WATCHES } else { "" };
                phrase!("may no longer {} all keys under {}{}", verb, quote(prefix), restart)
            }
        };
        effects.add(ClientAccess, USERS, phrase!("the user {} {}", bare(&user.name), loss));
    }
}
