//! Checks lists of URLs: a source cluster's URLs, and the URLs that the Etcd's own members
//! advertise.

use std::fmt::Display;

use crate::etcd::desired::Port;
use crate::etcd::{Address, CLIENT_PORT, PEER_PORT, Place};
use crate::rules::finding::{Report, duplicate, invalid};
use crate::rules::input::hash::{HashMap, map_with_capacity};
use crate::rules::input::security::{
    CLIENT_AUTO_TLS, ISSUED, PEER_AUTO_TLS, PLAIN_CLIENTS, TlsUse,
};
use crate::rules::input::{CLIENT_TLS, PEER_TLS, UrlAt, View};
use crate::text::phrase::{Phrase, phrase, plain, quote, value};

/// What the URLs of a list lead to, which decides the fix. A source's URLs can't be chosen freely,
/// since the join compares them with the cluster's member list.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::rules) enum UrlKind {
    SourcePeers,
    SourceClients,
    OwnPeers,
    OwnClients,
}

impl UrlKind {
    fn are_for_clients(self) -> bool {
        matches!(self, Self::SourceClients | Self::OwnClients)
    }
}

/// Reports every URL that can't be parsed.
pub(in crate::rules) fn check_syntax(
    view: &View<'_>,
    urls: &[UrlAt<'_, impl Display>],
    kind: UrlKind,
    report: &mut Report,
) {
    let port = if kind.are_for_clients() { Port::Clients } else { Port::Peers };
    let usual_port = if kind.are_for_clients() { CLIENT_PORT } else { PEER_PORT };
    for url in urls {
        let Err(fault) = &url.read else { continue };
        let mut mistake = fault.explain(usual_port);

        // A URL that lacks only its port can be parsed.
        match Address::read(url.text) {
            Ok(address) if address.unreachable().is_some() => {
                mistake.fix = "write a host that every pod can reach, and its port".into();
            }
            Ok(mut address) if view.tls(port).is_on == Some(!address.https) => {
                address.https = !address.https;
                let example = value(quote(&format!("{address}:{usual_port}")));
                mistake.fix = phrase!(
                    "write the port, and the scheme that the TLS settings need, as in {}",
                    example
                );
            }
            _ => {}
        }

        report.add(invalid(&url.place, url.text).explain(mistake));
    }
}

/// Reports every URL whose scheme doesn't match the TLS of its port.
pub(in crate::rules) fn check_scheme(
    urls: &[UrlAt<'_, impl Display>],
    kind: UrlKind,
    tls: TlsUse,
    report: &mut Report,
) {
    let Some(has_tls) = tls.is_on else { return };
    let reads: &[&str] = if kind.are_for_clients() {
        &[CLIENT_TLS, ISSUED, CLIENT_AUTO_TLS, PLAIN_CLIENTS]
    } else {
        &[PEER_TLS, ISSUED, PEER_AUTO_TLS]
    };

    for url in urls {
        let Some(address) = url.address().filter(|address| address.https != has_tls) else {
            continue;
        };
        let problem = if has_tls {
            phrase!("{} is set, so etcd connects with TLS", tls.field())
        } else {
            phrase!("{} is not set, so etcd connects without TLS", tls.field())
        };

        let mut matching = address.clone();
        matching.https = has_tls;
        let advised = match address.unreachable() {
            None => value(quote(&matching.to_string())),
            Some(_) if has_tls => "https".into(),
            Some(_) => "http".into(),
        };

        let fix = fix_scheme(advised, kind, has_tls, tls.field());
        let finding = invalid(&url.place, url.text).because(problem).fix(fix);
        report.add(finding.depends_on(has_tls).related_to(tls.field()).reads(reads));
    }
}

/// Names both fixes: another scheme, or other TLS settings. For a source, members can join only
/// with the fix that matches the existing cluster.
fn fix_scheme(url: Phrase, kind: UrlKind, has_tls: bool, field: &'static str) -> Phrase {
    let is_source = matches!(kind, UrlKind::SourcePeers | UrlKind::SourceClients);
    match (is_source, has_tls) {
        (true, true) => {
            phrase!("write {} if the existing cluster uses TLS, or else remove {}", url, field)
        }
        (true, false) => {
            phrase!("set {} if the existing cluster uses TLS, or else write {}", field, url)
        }
        (false, true) => phrase!("write {}, or remove {}", url, field),
        (false, false) => phrase!("write {}, or set {}", url, field),
    }
}

/// Reports every URL that has the same address as an earlier URL. `is_same_list` says whether two
/// places are in one list.
pub(in crate::rules) fn check_unique<P: Display>(
    urls: &[UrlAt<'_, P>],
    kind: UrlKind,
    is_same_list: impl Fn(&P, &P) -> bool,
    report: &mut Report,
) {
    if urls.len() < 2 {
        return;
    }

    let mut seen: HashMap<Place<'_>, &UrlAt<'_, P>> = map_with_capacity(urls.len());
    for url in urls {
        let Some(address) = url.address() else { continue };
        let Some(first) = seen.get(&address.place()) else {
            seen.insert(address.place(), url);
            continue;
        };

        let fix = match kind {
            _ if is_same_list(&first.place, &url.place) => "remove one of the two",
            UrlKind::SourcePeers => {
                "write the peer URLs that each member has (etcdctl member list)"
            }
            _ => "give each member an address of its own",
        };
        let problem = phrase!("{} already has this address", plain(&first.place));
        report.add(
            duplicate(&url.place, url.text).because(problem).fix(fix).between(first.text, url.text),
        );
    }
}

/// Reports every URL whose host other pods can't reach.
pub(in crate::rules) fn check_host(
    urls: &[UrlAt<'_, impl Display>],
    kind: UrlKind,
    report: &mut Report,
) {
    for url in urls {
        let Some(host) = url.address().and_then(Address::unreachable) else { continue };
        let fix: Phrase = if kind == UrlKind::SourcePeers {
            "give the member a peer URL that every pod can reach (etcdctl member update), and \
             write that"
                .into()
        } else {
            "write a name or an address that every pod can reach".into()
        };
        let problem = phrase!("the host is {}, which other pods can't reach", host);
        report.add(invalid(&url.place, url.text).because(problem).fix(fix));
    }
}
