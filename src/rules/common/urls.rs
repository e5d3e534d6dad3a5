//! Checks lists of URLs: a source cluster's URLs, and the URLs that the Etcd's own members
//! advertise.
//!
//! A DNS name must be in ASCII. A URL without a port never equals a URL with a port. Rules about
//! changes compare addresses, not spelling.

use std::borrow::Cow;
use std::collections::hash_map::Entry;
use std::fmt::Display;

use super::url_syntax::{UrlForm, explain_syntax, guess_address};
use crate::base::text::phrase::{InputFinding, Phrase, phrase, plain, quote, value};
use crate::etcd::desired::Port;
use crate::etcd::{Address, CLIENT_PORT, PEER_PORT, Place};
use crate::rules::finding::{Report, duplicate, invalid};
use crate::rules::input::hash::{HashMap, map_with_capacity};
use crate::rules::input::security::{
    CLIENT_AUTO_TLS, ISSUED, PEER_AUTO_TLS, PLAIN_CLIENTS, TlsUse,
};
use crate::rules::input::{BOOTSTRAP, CLIENT_TLS, PEER_TLS, UrlAt, View};

/// What the URLs of a list lead to, which decides the fix. A source's URLs can't be chosen freely,
/// since the join compares them with the cluster's member list.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum UrlKind {
    SourcePeers,
    SourceClients,
    OwnPeers,
    OwnClients,
}

impl UrlKind {
    fn are_for_clients(self) -> bool {
        matches!(self, Self::SourceClients | Self::OwnClients)
    }

    fn is_source(self) -> bool {
        matches!(self, Self::SourcePeers | Self::SourceClients)
    }

    fn port(self) -> Port {
        if self.are_for_clients() { Port::Clients } else { Port::Peers }
    }

    /// Whether an invalid URL is reported for its syntax, and so needs no second message. That
    /// always holds for the Etcd's own URLs, since the same rule makes all their checks.
    fn is_syntax_enforced(self, report: &Report) -> bool {
        match self {
            Self::SourcePeers => report.rejects("bootstrap-peer-url-syntax"),
            Self::SourceClients => report.rejects("bootstrap-client-endpoint-syntax"),
            Self::OwnPeers | Self::OwnClients => true,
        }
    }
}

/// Returns a source's URLs for the rules about their hosts. If the rule about their syntax only
/// warns or is off, host and port of an invalid URL are guessed, so that those rules still apply.
#[inline]
pub(crate) fn with_addresses<'u, 'a>(
    urls: &'u [UrlAt<'a>],
    kind: UrlKind,
    report: &Report,
) -> Cow<'u, [UrlAt<'a>]> {
    let mut urls = Cow::Borrowed(urls);
    if urls.iter().any(|url| url.read.is_err()) && !kind.is_syntax_enforced(report) {
        for url in urls.to_mut().iter_mut().filter(|url| url.read.is_err()) {
            if let Some(address) = guess_address(url.text) {
                url.read = Ok(address);
            }
        }
    }
    urls
}

/// Reports every URL that can't be parsed.
pub(crate) fn check_syntax(
    view: &View<'_>,
    urls: &[UrlAt<'_, impl Display>],
    kind: UrlKind,
    report: &mut Report,
) {
    for url in urls {
        let Err(error) = &url.read else { continue };
        let form = UrlForm {
            usual_port: if kind.are_for_clients() { CLIENT_PORT } else { PEER_PORT },
            needs_port: kind != UrlKind::SourceClients,
            has_tls: view.tls(kind.port()).is_on,
            is_of_source_member: kind == UrlKind::SourcePeers,
        };
        let mut why = explain_syntax(url.text, error, form);
        if drops_tls(url.text, &why)
            && let Some(with_tls) = fix_with_tls(view, kind)
        {
            why.fix = phrase!("correct the URL, {}, or else {}", with_tls, why.fix);
        }
        report.add(invalid(&url.place, url.text).explain(why));
    }
}

/// Whether a fix advises `http` for a URL with `https`.
fn drops_tls(text: &str, why: &InputFinding) -> bool {
    text.to_ascii_lowercase().contains("https") && why.fix.as_str().contains("http://")
}

/// Returns the advice to switch TLS on, in case the source uses it. Returns `None` unless the URLs
/// are a source's, their port has no TLS, and the join isn't complete.
fn fix_with_tls(view: &View<'_>, kind: UrlKind) -> Option<Phrase> {
    let tls = view.tls(kind.port());
    if !kind.is_source() || tls.is_on != Some(false) || view.is_join_complete() {
        return None;
    }

    let urls = if kind.are_for_clients() { "client endpoint" } else { "peer URL" };
    Some(phrase!(
        "set {} and use https in every {} if the existing cluster uses TLS",
        tls.field(),
        urls
    ))
}

/// Reports every URL whose scheme doesn't match the TLS of its port.
pub(crate) fn check_scheme(
    view: &View<'_>,
    urls: &[UrlAt<'_, impl Display>],
    kind: UrlKind,
    tls: TlsUse,
    report: &mut Report,
) {
    let Some(has_tls) = tls.is_on else { return };
    let input_fields: &[&str] = if kind.are_for_clients() {
        &[CLIENT_TLS, ISSUED, CLIENT_AUTO_TLS, PLAIN_CLIENTS]
    } else {
        &[PEER_TLS, ISSUED, PEER_AUTO_TLS]
    };

    let prefix = if has_tls { "https://" } else { "http://" };
    let opposite_prefix = if has_tls { "http://" } else { "https://" };
    // Computed at most once, since `can_switch_tls` reads all URLs.
    let mut may_switch = None;
    for url in urls {
        let is_wrong = match url.address() {
            Some(address) => address.https != has_tls,
            None => !kind.is_syntax_enforced(report) && !has_scheme(url.text, prefix),
        };
        if !is_wrong {
            continue;
        }

        let problem = if has_tls && tls.field() == ISSUED {
            phrase!("{} is set, so the controller makes etcd connect with TLS", ISSUED)
        } else if has_tls {
            phrase!("{} is set, so etcd connects with TLS", tls.field())
        } else {
            phrase!("{} is not set, so etcd connects without TLS", tls.field())
        };

        let advised = match url.address() {
            None => phrase!("a URL that begins with {}", prefix),
            Some(address) if address.unreachable().is_none() => {
                let mut matching = address.clone();
                matching.https = has_tls;
                value(quote(&matching.to_string()))
            }
            // A URL with an unreachable host, such as localhost, would be bad advice.
            Some(_) if has_tls => "https".into(),
            Some(_) => "http".into(),
        };

        // Other TLS settings can only help a URL that has the opposite scheme.
        let fix = if !has_scheme(url.text, opposite_prefix) {
            phrase!("write {}", advised)
        } else if *may_switch.get_or_insert_with(|| can_switch_tls(view, kind.port(), has_tls)) {
            fix_scheme(advised, kind, has_tls, tls.field())
        } else if let Some(with_tls) = fix_with_tls(view, kind) {
            phrase!("{}, or else write {}", with_tls, advised)
        } else {
            phrase!("write {}", advised)
        };
        let finding = invalid(&url.place, url.text).because(problem).fix(fix);
        report.add(
            finding.depends_on(has_tls).related_to(tls.field()).with_input_fields(input_fields),
        );
    }
}

/// Whether a URL begins with a scheme, in any letter case.
fn has_scheme(url: &str, prefix: &str) -> bool {
    url.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix))
}

/// Whether setting or removing one field switches a port's TLS, and makes no other URL wrong.
fn can_switch_tls(view: &View<'_>, port: Port, has_tls: bool) -> bool {
    let has_matching_url = |port| view.uses_scheme(port, has_tls);
    // `spec.security.tls` serves both ports, so its removal may affect the other port too.
    let breaks_other_port = || {
        view.is_issued(port)
            && Port::ALL.into_iter().any(|port| view.is_issued(port) && has_matching_url(port))
    };
    !has_matching_url(port) && view.count_tls_sources(port) <= 1 && !breaks_other_port()
}

/// Names both fixes: another scheme, or other TLS settings. For a source, members can join only
/// with the fix that matches the existing cluster. The way with TLS comes first in every message.
fn fix_scheme(url: Phrase, kind: UrlKind, has_tls: bool, field: &'static str) -> Phrase {
    match (kind.is_source(), has_tls) {
        (true, true) => {
            phrase!("write {} if the existing cluster uses TLS, or else remove {}", url, field)
        }
        (true, false) => {
            phrase!("set {} if the existing cluster uses TLS, or else write {}", field, url)
        }
        (false, true) => phrase!("write {}, or remove {}", url, field),
        (false, false) => phrase!("set {}, or write {}", field, url),
    }
}

/// Reports every URL that has the same address as an earlier URL. `is_same_list` says whether two
/// places are in one list.
pub(crate) fn check_unique<P: Display>(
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
        let first = match seen.entry(address.place()) {
            Entry::Occupied(first) => *first.get(),
            Entry::Vacant(place) => {
                place.insert(url);
                continue;
            }
        };

        let fix = match kind {
            _ if is_same_list(&first.place, &url.place) => "remove one of the two",
            UrlKind::SourcePeers => {
                "write the peer URLs that each member has (etcdctl member list)"
            }
            _ => "give each member an address of its own",
        };
        // The message already begins with this URL's path. A warning has no room for a second whole
        // path, so the earlier URL's is shown without `spec.etcd.bootstrapWithExistingCluster.`.
        let first_place = first.place.to_string();
        let within = first_place.strip_prefix(BOOTSTRAP).and_then(|path| path.strip_prefix('.'));
        let problem = phrase!("{} already has this address", plain(within.unwrap_or(&first_place)));
        report.add(
            duplicate(&url.place, url.text).because(problem).fix(fix).between(first.text, url.text),
        );
    }
}

/// Reports every URL whose host other pods can't reach.
pub(crate) fn check_host(urls: &[UrlAt<'_, impl Display>], kind: UrlKind, report: &mut Report) {
    let is_reachable = |address: &Address| address.unreachable().is_none();
    for url in urls {
        let Some(host) = url.address().and_then(Address::unreachable) else { continue };
        let fix = match kind {
            UrlKind::SourcePeers => {
                "write the peer URLs that etcdctl member list shows. If they have such a host too, \
                 first change them with etcdctl member update"
            }
            UrlKind::SourceClients if urls.iter().filter_map(UrlAt::address).any(is_reachable) => {
                "remove this entry, or write another address that every pod can reach"
            }
            _ => "write a name or an address that every pod can reach",
        };
        let problem = phrase!("the host is {}, which other pods can't reach", host);
        report.add(invalid(&url.place, url.text).because(problem).fix(fix));
    }
}
