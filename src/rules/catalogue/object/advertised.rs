//! The further URLs of the Etcd's own members, and members outside of pods.

use std::net::Ipv6Addr;

use crate::base::text::phrase::{phrase, removal};
use crate::etcd::desired::Port;
use crate::etcd::{Address, Operator, UrlsOfMembers};
use crate::rules::common::lists::{ENTRIES_MAX, URLS_MAX, check_length, is_empty};
use crate::rules::common::names::check_member_name;
use crate::rules::common::urls::{UrlKind, check_host, check_scheme, check_syntax, check_unique};
use crate::rules::finding::{Report, duplicate, forbidden, invalid, invalid_number, required};
use crate::rules::input::additional_urls::members_field;
use crate::rules::input::hash::{HashMap, HashSet};
use crate::rules::input::replicas::REPLICAS;
use crate::rules::input::{ADVERTISED, Settings, View, items};

const EXTERNAL_ADDRESSES: &str = "spec.externallyManagedMemberAddresses";

/// Checks `additionalAdvertisePeerURLs`: the number of entries, their member names and their URLs.
pub(super) fn advertise_peer_urls(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(config) = view.config() else { return };
    let list = &config.additional_advertise_peer_urls;
    report.add(check_length(ADVERTISED, list, ENTRIES_MAX));

    let mut seen = HashMap::default();
    for (index, entry) in items(list) {
        let name = entry.member_name.text().unwrap_or_default();
        let name_field = format_args!("{ADVERTISED}[{index}].memberName");
        report.add(check_member_name(view, name_field, &entry.member_name));
        let first = *seen.entry(name).or_insert(index);
        if first != index && !name.is_empty() {
            let problem = phrase!("{}[{}] is about this member already", ADVERTISED, first);
            report.add(duplicate(name_field, name).because(problem).fix("put all its URLs there"));
        }

        let urls_field = format_args!("{ADVERTISED}[{index}].urls");
        if is_empty(&entry.urls) {
            let fix =
                "list the further peer URLs of this member, 1 to 5 of them, or remove the entry";
            report.add(required(urls_field).fix(fix).depends_on(name));
        }
        report.add(check_length(urls_field, &entry.urls, URLS_MAX));
    }

    let urls = &view.advertised_urls;
    check_syntax(view, urls, UrlKind::OwnPeers, report);
    check_scheme(view, urls, UrlKind::OwnPeers, view.tls(Port::Peers), report);
    check_host(urls, UrlKind::OwnPeers, report);
    check_unique(urls, UrlKind::OwnPeers, |one, other| one.owner() == other.owner(), report);
}

/// Checks `additionalAdvertisedURLs` like `additionalAdvertisePeerURLs`. etcd-druid has the field
/// since 0.39.
pub(super) fn advertised_urls(view: &View<'_>, settings: &Settings, report: &mut Report) {
    for (port, kind) in [(Port::Clients, UrlKind::OwnClients), (Port::Peers, UrlKind::OwnPeers)] {
        let Some(block) = view.additional_block(port) else { continue };
        check_members(view, &members_field(port), block, report);

        let urls = view.additional_urls(port);
        check_syntax(view, &urls, kind, report);
        let tls = match settings.operator() {
            Operator::Warden => view.tls(port),
            Operator::Druid => view.own_tls(port),
        };
        check_scheme(view, &urls, kind, tls, report);
        check_host(&urls, kind, report);
        // Clients may reach several members through one load balancer, so their URLs needn't differ.
        if kind == UrlKind::OwnPeers {
            check_unique(&urls, kind, |one, other| one.member == other.member, report);
        }
    }
}

/// Checks the entries of one block.
fn check_members(view: &View<'_>, path: &str, list: &UrlsOfMembers<'_>, report: &mut Report) {
    if is_empty(&list.members) {
        report.add(required(path).fix("list 1 to 10 members, or remove the block"));
    }

    report.add(check_length(path, &list.members, ENTRIES_MAX));

    let mut names = HashSet::default();
    for (index, member) in items(&list.members) {
        let name = member.name.text().unwrap_or_default();
        let name_field = format_args!("{path}[{index}].name");
        report.add(check_member_name(view, name_field, &member.name));
        if !names.insert(name) && !name.is_empty() {
            let draft = duplicate(name_field, name).because("another entry is about this member");
            report.add(draft.fix("put all its URLs there"));
        }

        let urls_field = format_args!("{path}[{index}].urls");
        if is_empty(&member.urls) {
            report.add(
                required(urls_field).fix("list 1 to 5 URLs, or remove the entry").depends_on(name),
            );
        }

        report.add(check_length(urls_field, &member.urls, URLS_MAX));
    }
}

/// Checks that each replica has a host name or an IP address of its own, if members run elsewhere.
pub(super) fn external_members(view: &View<'_>, settings: &Settings, report: &mut Report) {
    let Some(spec) = view.spec() else { return };
    let list = &spec.externally_managed_member_addresses;
    let listed = list.get().map_or(0, Vec::len);
    if listed == 0 {
        return;
    }
    if settings.operator() == Operator::Warden {
        let problem = "only etcd-druid supports this: the controller would start other members";
        report.add(forbidden(EXTERNAL_ADDRESSES).because(problem).fix(removal("remove the field")));
        return;
    }

    let mut seen = HashSet::default();
    for (index, text) in items(list) {
        let field = format_args!("{EXTERNAL_ADDRESSES}[{index}]");
        let Some(host) = read_host(text) else {
            report.add(
                invalid(field, text)
                    .because("etcd-druid makes URLs of it")
                    .fix("write a host name or an IP address, without a scheme and a port"),
            );
            continue;
        };

        if !seen.insert(host) {
            let draft =
                duplicate(field, text).because("etcd-druid would give two members this address");
            report.add(draft.fix("write the address of this member"));
        }
    }

    if let Some(replicas) =
        view.replicas().filter(|replicas| usize::try_from(*replicas) != Ok(listed))
    {
        let draft = invalid_number(REPLICAS, replicas).because(phrase!(
            "etcd-druid requires the length of {}, which is {}",
            EXTERNAL_ADDRESSES,
            listed
        ));
        report.add(draft.fix("list one address for each replica"));
    }
}

/// Parses a host name or an IP address, without brackets and a port.
fn read_host(text: &str) -> Option<Address> {
    if text.starts_with('[') {
        return None;
    }
    let url = if text.parse::<Ipv6Addr>().is_ok() {
        format!("http://[{text}]")
    } else {
        format!("http://{text}")
    };
    Address::read(&url).ok().filter(|address| address.port.is_none())
}
