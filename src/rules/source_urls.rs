//! Rules about the peer URLs and client endpoints of the source cluster. Both lists share the same checks.

use super::hash::{HashMap, map_with_capacity};
use super::own::OwnNames;
use super::report::Report;
use super::security::TlsUse;
use super::settings::Settings;
use super::view::{UrlAt, View};
use crate::etcd::desired::Port;
use crate::etcd::{Address, Place};
use std::fmt::Display;

/// Checks that peer URLs use `https` exactly when peers use TLS.
pub(super) fn bootstrap_peer_url_scheme(view: &View<'_>, _: &Settings, report: &mut Report) {
    scheme(&view.peer_urls, view.tls(Port::Peers), report);
}

/// Checks that client endpoints use `https` exactly when clients use TLS.
pub(super) fn bootstrap_client_endpoint_scheme(view: &View<'_>, _: &Settings, report: &mut Report) {
    if !view.has_both_schemes() {
        scheme(&view.client_endpoints, view.tls(Port::Clients), report);
    }
}

/// Checks that no peer URL is an address of this Etcd itself.
pub(super) fn bootstrap_peer_url_own(view: &View<'_>, _: &Settings, report: &mut Report) {
    report_own_names(view, &view.peer_urls, report);
    let advertised = by_address(&view.advertised_urls);
    for url in view.peer_urls.iter().filter(|url| !has_own_name(view, url)) {
        if let Some(advertised) = url.read.as_ref().ok().and_then(|address| advertised.get(&address.place()))
        {
            let detail = format!(
                "{} advertises this address for a member of this Etcd; write the address of the source member",
                advertised.place
            );
            report.invalid(url.place, url.text, detail).with(advertised.text);
        }
    }
}

/// Checks that no client endpoint is an address of this Etcd itself.
pub(super) fn bootstrap_client_endpoint_own(view: &View<'_>, _: &Settings, report: &mut Report) {
    report_own_names(view, &view.client_endpoints, report);
}

/// Reports every URL that can't be parsed.
pub(super) fn syntax(urls: &[UrlAt<'_, impl Display>], report: &mut Report) {
    for url in urls {
        if let Err(fault) = &url.read {
            report.invalid(&url.place, url.text, fault);
        }
    }
}

/// Reports every URL whose scheme doesn't match the TLS of its port.
pub(super) fn scheme(urls: &[UrlAt<'_, impl Display>], used: TlsUse, report: &mut Report) {
    let (Some(tls), field) = (used.is_on, used.field()) else { return };
    for url in urls.iter().filter(|url| url.read.as_ref().is_ok_and(|address| address.https != tls)) {
        let detail = if tls {
            format!("{field} is set, so etcd connects with TLS; write \"https://\"")
        } else {
            format!("{field} is not set, so etcd connects without TLS: set {field}")
        };
        report.invalid(&url.place, url.text, detail).with(tls).about(field);
    }
}

/// Reports every URL that has the same address as an earlier one in the list.
pub(super) fn unique<P: Display>(urls: &[UrlAt<'_, P>], report: &mut Report) {
    if urls.len() < 2 {
        return;
    }
    let mut seen: HashMap<Place<'_>, &UrlAt<'_, P>> = map_with_capacity(urls.len());
    for url in urls {
        let Ok(address) = &url.read else { continue };
        if let Some(first) = seen.get(&address.place()) {
            let detail = format!("{} already has this address; remove one of the two", first.place);
            report.duplicate(&url.place, url.text, detail).between(first.text, url.text);
        } else {
            seen.insert(address.place(), url);
        }
    }
}

/// Reports every URL whose host other pods can't reach.
pub(super) fn host(urls: &[UrlAt<'_, impl Display>], report: &mut Report) {
    for url in urls {
        if let Some(what) = url.read.as_ref().ok().and_then(Address::unreachable) {
            let detail = format!(
                "the host is {what}, which other pods can't reach; write a name or an address that every pod can \
                 reach"
            );
            report.invalid(&url.place, url.text, detail);
        }
    }
}

fn report_own_names(view: &View<'_>, urls: &[UrlAt<'_>], report: &mut Report) {
    for url in urls.iter().filter(|url| has_own_name(view, url)) {
        let detail = "is an address of this Etcd itself; write an address of the existing cluster";
        report.invalid(url.place, url.text, detail);
    }
}

fn has_own_name(view: &View<'_>, url: &UrlAt<'_>) -> bool {
    let own = OwnNames { name: view.name(), namespace: view.namespace };
    url.read.as_ref().ok().and_then(Address::name).is_some_and(|name| own.holds(name))
}

/// Returns the valid URLs by address. If several have the same address, the first one counts.
pub(super) fn by_address<'u, 'a>(urls: &'u [UrlAt<'a>]) -> HashMap<Place<'u>, &'u UrlAt<'a>> {
    let mut places = map_with_capacity(urls.len());
    for url in urls {
        if let Ok(address) = &url.read {
            places.entry(address.place()).or_insert(url);
        }
    }
    places
}
