//! The peer URLs and client endpoints of the source cluster: their syntax, their scheme against
//! TLS, and their hosts.

use std::fmt::Display;

use crate::base::text::phrase::{phrase, plain, quote, value};
use crate::etcd::desired::Port;
use crate::etcd::{Address, Operator};
use crate::rules::common::urls::{
    UrlKind, check_host, check_scheme, check_syntax, check_unique, with_addresses,
};
use crate::rules::finding::{Report, WarningCollector, field_warning, invalid, warning};
use crate::rules::input::hash::HashSet;
use crate::rules::input::own_names::OwnNames;
use crate::rules::input::{Settings, UrlAt, View, by_address};

pub(super) fn bootstrap_peer_url_syntax(view: &View<'_>, settings: &Settings, report: &mut Report) {
    check_syntax(view, &view.peer_urls, UrlKind::SourcePeers, report);
    check_underscores(&view.peer_urls, settings, report);
}

/// Checks that peer URLs use `https` exactly when peers use TLS.
pub(super) fn bootstrap_peer_url_scheme(view: &View<'_>, _: &Settings, report: &mut Report) {
    check_scheme(view, &view.peer_urls, UrlKind::SourcePeers, view.tls(Port::Peers), report);
}

pub(super) fn bootstrap_peer_url_unique(view: &View<'_>, _: &Settings, report: &mut Report) {
    let urls = with_addresses(&view.peer_urls, UrlKind::SourcePeers, report);
    // The closure says whether two URLs are in one list: here, whether they are of one member.
    check_unique(&urls, UrlKind::SourcePeers, |one, other| one.owner() == other.owner(), report);
}

pub(super) fn bootstrap_peer_url_host(view: &View<'_>, _: &Settings, report: &mut Report) {
    let urls = with_addresses(&view.peer_urls, UrlKind::SourcePeers, report);
    check_host(&urls, UrlKind::SourcePeers, report);
}

/// Checks that no peer URL is an address of this Etcd itself.
pub(super) fn bootstrap_peer_url_own(view: &View<'_>, _: &Settings, report: &mut Report) {
    let urls = with_addresses(&view.peer_urls, UrlKind::SourcePeers, report);
    check_own_names(view, &urls, report);
    check_advertised(view, &urls, &view.advertised_urls, report);
    check_advertised(view, &urls, &view.additional_urls(Port::Peers), report);
}

/// Reports every URL of the source that this Etcd advertises for a member of its own.
fn check_advertised(
    view: &View<'_>,
    urls: &[UrlAt<'_>],
    own: &[UrlAt<'_, impl Display>],
    report: &mut Report,
) {
    if own.is_empty() {
        return;
    }

    let advertised = by_address(own);
    for url in urls {
        let Some(own_url) = url.address().and_then(|address| advertised.get(&address.place()))
        else {
            continue;
        };
        // `check_own_names` reports this URL already.
        if has_own_name(view, url) {
            continue;
        }

        let problem =
            phrase!("{} advertises this address for a member of this Etcd", plain(&own_url.place));
        let fix = "write an address of the existing cluster here, or correct that field";
        report.add(invalid(url.place, url.text).because(problem).fix(fix).depends_on(own_url.text));
    }
}

pub(super) fn bootstrap_client_endpoint_syntax(
    view: &View<'_>,
    settings: &Settings,
    report: &mut Report,
) {
    check_syntax(view, &view.client_endpoints, UrlKind::SourceClients, report);
    check_underscores(&view.client_endpoints, settings, report);
}

/// Checks that client endpoints use `https` exactly when clients use TLS. With
/// `security.plainClients` next to TLS, either scheme is right.
pub(super) fn bootstrap_client_endpoint_scheme(view: &View<'_>, _: &Settings, report: &mut Report) {
    if !view.has_both_schemes() {
        check_scheme(
            view,
            &view.client_endpoints,
            UrlKind::SourceClients,
            view.tls(Port::Clients),
            report,
        );
    }
}

pub(super) fn bootstrap_client_endpoint_unique(view: &View<'_>, _: &Settings, report: &mut Report) {
    let urls = with_addresses(&view.client_endpoints, UrlKind::SourceClients, report);
    // The closure says that all endpoints are in one list.
    check_unique(&urls, UrlKind::SourceClients, |_, _| true, report);
}

pub(super) fn bootstrap_client_endpoint_host(view: &View<'_>, _: &Settings, report: &mut Report) {
    let urls = with_addresses(&view.client_endpoints, UrlKind::SourceClients, report);
    check_host(&urls, UrlKind::SourceClients, report);
}

/// Checks that no client endpoint is an address of this Etcd itself.
pub(super) fn bootstrap_client_endpoint_own(view: &View<'_>, _: &Settings, report: &mut Report) {
    let urls = with_addresses(&view.client_endpoints, UrlKind::SourceClients, report);
    check_own_names(view, &urls, report);
    // After the join, this Etcd may advertise an endpoint of the source, such as a load balancer
    // that now leads to the new members.
    let is_join_complete = view.is_join_complete();
    if !is_join_complete {
        let own = view.additional_urls(Port::Clients);
        check_advertised(view, &urls, &own, report);
    }
}

fn host_with_underscore<'u>(url: &'u UrlAt<'_>) -> Option<&'u str> {
    url.address()?.name().filter(|host| host.contains('_'))
}

/// Rejects underscores in hosts under etcd-druid. Only etcd-warden's agent is known to join a host
/// that isn't a DNS name.
fn check_underscores(urls: &[UrlAt<'_>], settings: &Settings, report: &mut Report) {
    if settings.operator() != Operator::Druid {
        return;
    }
    for url in urls {
        let Some(host) = host_with_underscore(url) else { continue };
        let problem =
            phrase!("has the host {}, and a join with etcd-druid needs a DNS name", quote(host));
        report.add(
            invalid(url.place, url.text).because(problem).fix("write a host without underscores"),
        );
    }
}

pub(super) fn host_underscore(view: &View<'_>, warnings: &mut WarningCollector) {
    // Under etcd-druid, `check_underscores` rejects such a host.
    if warnings.operator == Operator::Druid {
        return;
    }
    for url in view.peer_urls.iter().chain(&view.client_endpoints) {
        let Some(host) = host_with_underscore(url) else { continue };
        let problem =
            phrase!("the host {} has an underscore, so pods may not resolve it", quote(host));
        warnings.add(warning(url.place, problem).fix("check that they do, or use an IP address"));
    }
}

/// Whether a URL's host is one of this Etcd's own DNS names.
fn has_own_name(view: &View<'_>, url: &UrlAt<'_>) -> bool {
    let own = OwnNames { name: view.name(), namespace: view.namespace };
    url.address().and_then(Address::name).is_some_and(|host| own.contains(host))
}

fn check_own_names(view: &View<'_>, urls: &[UrlAt<'_>], report: &mut Report) {
    for url in urls.iter().filter(|url| has_own_name(view, url)) {
        let draft = invalid(url.place, url.text).because("is an address of this Etcd itself");
        report.add(draft.fix(
            "write an address of the existing cluster, or give this Etcd another name if that \
             cluster has the same",
        ));
    }
}

pub(super) fn own_name_in_other_domain(view: &View<'_>, warnings: &mut WarningCollector) {
    let own = OwnNames { name: view.name(), namespace: view.namespace };
    for url in view.peer_urls.iter().chain(&view.client_endpoints) {
        if url.address().and_then(Address::name).is_some_and(|host| own.may_contain(host)) {
            let problem = "leads to this Etcd itself if that is this Kubernetes cluster's domain";
            let fix = "if so, write an address of the existing cluster";
            warnings.add(field_warning(url.place, problem).fix(fix));
        }
    }
}

pub(super) fn url_peer_and_client(view: &View<'_>, warnings: &mut WarningCollector) {
    // A shortcut: nearly always, the two lists have no port in common, and so no address.
    let port = |url: &UrlAt<'_>| url.address()?.port;
    let peer_ports: HashSet<_> = view.peer_urls.iter().map(port).collect();
    if !view.client_endpoints.iter().any(|url| peer_ports.contains(&port(url))) {
        return;
    }

    let peers = by_address(&view.peer_urls);
    for endpoint in &view.client_endpoints {
        let Some(peer) = endpoint.address().and_then(|address| peers.get(&address.place())) else {
            continue;
        };
        let problem = phrase!(
            "is also a peer URL ({}): etcd serves one or the other there",
            plain(peer.place)
        );
        let fix = "write the client port here, and only peer ports in peerUrls";
        warnings.add(field_warning(endpoint.place, problem).fix(fix));
    }
}

pub(super) fn endpoint_without_port(view: &View<'_>, warnings: &mut WarningCollector) {
    for url in &view.client_endpoints {
        let Some(address) = url.address().filter(|address| address.port.is_none()) else {
            continue;
        };
        let port: u16 = if address.https { 443 } else { 80 };
        let problem = phrase!(
            "{} has no port: {} is used, etcd mostly listens on 2379",
            quote(url.text),
            port
        );
        let fix = phrase!("write the port, as in {}", value(quote(&format!("{address}:2379"))));
        warnings.add(warning(url.place, problem).fix(fix));
    }
}
