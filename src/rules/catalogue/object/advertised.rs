//! The additional URLs that the Etcd's own members advertise. Two fields list them:
//! `additionalAdvertisePeerURLs`, and `additionalAdvertisedURLs` with a block each for peers and
//! clients.

use crate::base::text::phrase::phrase;
use crate::etcd::desired::Port;
use crate::etcd::{Operator, UrlsOfMembers};
use crate::rules::common::lists::{ENTRIES_MAX, URLS_MAX, check_length, is_empty};
use crate::rules::common::names::check_member_name;
use crate::rules::common::urls::{UrlKind, check_host, check_scheme, check_syntax, check_unique};
use crate::rules::finding::{Report, duplicate, required};
use crate::rules::input::additional_urls::{AdditionalUrlPlace, members_field};
use crate::rules::input::hash::{HashMap, HashSet};
use crate::rules::input::{ADVERTISED, Settings, UrlAt, View, items};

/// Checks `additionalAdvertisePeerURLs`: the number of entries, their member names and their URLs.
pub(super) fn advertise_peer_urls(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(config) = view.config() else { return };
    let list = &config.additional_advertise_peer_urls;
    report.add(check_length(ADVERTISED, list, ENTRIES_MAX));

    let mut seen = HashMap::default();
    for (index, entry) in items(list) {
        let name = entry.member_name.text().unwrap_or_default();
        let name_field = format_args!("{ADVERTISED}[{index}].memberName");
        report.add(check_member_name(view, name_field, &entry.member_name, report));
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
            // etcd-druid ignores the TLS that `spec.security` switches on.
            Operator::Druid => view.tls_under_druid(port),
        };
        check_scheme(view, &urls, kind, tls, report);
        check_host(&urls, kind, report);
        if kind == UrlKind::OwnPeers {
            check_unique(&urls, kind, |one, other| one.member == other.member, report);
        } else if settings.operator() == Operator::Druid {
            check_unique_in_member(&urls, report);
        }
    }
}

/// Checks that no member has a client URL twice. Clients may reach several members through one
/// load balancer, so the URLs of different members needn't differ.
fn check_unique_in_member(urls: &[UrlAt<'_, AdditionalUrlPlace>], report: &mut Report) {
    let mut seen = HashSet::default();
    for url in urls {
        if !seen.insert((url.place.member, url.text)) {
            let draft = duplicate(&url.place, url.text)
                .because("etcd-druid's CRD rejects a URL that one member has twice");
            report.add(draft.fix("remove one of the two"));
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
        report.add(check_member_name(view, name_field, &member.name, report));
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
