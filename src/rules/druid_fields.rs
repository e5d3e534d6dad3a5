//! Rules about the fields that etcd-druid 0.38 and 0.39 have added.

use std::collections::HashSet;
use std::net::IpAddr;

use super::advertise::{ENTRIES_MAX, check_member_name};
use super::report::Report;
use super::settings::Settings;
use super::source::{URLS_MAX, count};
use super::source_urls;
use super::view::{CLIENT_TLS, PEER_TLS, UrlAt, View, is_on, items};
use crate::etcd::raw::items_of;
use crate::etcd::{Address, is_rfc1123_label};

/// Field path of the further URLs since etcd-druid 0.39.
pub(super) const ADDITIONAL_URLS: &str = "spec.etcd.additionalAdvertisedURLs";
const EXTERNAL: &str = "spec.externallyManagedMemberAddresses";

/// Checks the further client and peer URLs, as `advertise-peer-urls` checks those of earlier releases.
pub(super) fn advertised_urls(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(config) = view.config() else { return };
    let Some(all) = config.additional_advertised_urls.get() else { return };
    for (kind, list, tls, tls_field) in [
        ("clientURLs", &all.client_urls, &config.client_url_tls, CLIENT_TLS),
        ("peerURLs", &all.peer_urls, &config.peer_url_tls, PEER_TLS),
    ] {
        let Some(list) = list.get() else { continue };
        let path = format!("{ADDITIONAL_URLS}.{kind}.members");
        count(report, &path, &list.members, ENTRIES_MAX, "list 1 to 10 members, or remove the block", "");
        let (mut names, mut urls) = (HashSet::new(), Vec::new());
        for (index, member) in items(&list.members) {
            let (field, name) = (format!("{path}[{index}].name"), member.name.text().unwrap_or_default());
            check_member_name(view, &field, &member.name, report);
            if !names.insert(name) && !name.is_empty() {
                report.duplicate(field, name, "another entry is about this member; put all its URLs there");
            }
            let field = format!("{path}[{index}].urls");
            count(report, &field, &member.urls, URLS_MAX, "list 1 to 5 URLs, or remove the entry", name);
            let read = |(at, text): (usize, &'_ str)| (format!("{field}[{at}]"), Address::with_port(text));
            urls.extend(items(&member.urls).map(|(at, text)| {
                let (place, read) = read((at, text));
                UrlAt { place, text, read }
            }));
        }
        source_urls::syntax(&urls, report);
        source_urls::scheme(&urls, (is_on(tls), tls_field), report);
        source_urls::host(&urls, report);
        // Clients may reach several members through one load balancer.
        if tls_field == PEER_TLS {
            source_urls::unique(&urls, report);
        }
    }
}

/// Checks that volumes have valid and different names, and that each mount has a volume and a path.
pub(super) fn volume_mounts(view: &View<'_>, _: &Settings, report: &mut Report) {
    let volumes = view.spec().map(|spec| spec.volumes.value()).unwrap_or_default();
    let mut names = HashSet::new();
    for (index, volume) in items_of(&volumes).iter().enumerate() {
        let (field, Some(name)) = (format!("spec.volumes[{index}].name"), volume["name"].as_str()) else {
            continue;
        };
        if !names.insert(name) {
            report.duplicate(field, name, "another volume has this name; rename one of the two");
        } else if !is_rfc1123_label(name) {
            report.invalid(
                field,
                name,
                "a volume's name is an RFC 1123 label; write 1 to 63 of a-z, 0-9 and -",
            );
        }
    }
    for (path, mounts) in [
        ("spec.etcd.volumeMounts", view.config().map(|etcd| etcd.volume_mounts.value())),
        ("spec.backup.volumeMounts", view.backup().map(|backup| backup.volume_mounts.value())),
    ] {
        for (index, mount) in items_of(&mounts.unwrap_or_default()).iter().enumerate() {
            let Some(name) = mount["name"].as_str() else { continue };
            if !names.contains(name) {
                report.invalid(
                    format_args!("{path}[{index}].name"),
                    name,
                    "spec.volumes has no such volume; add it",
                );
            }
            if mount["mountPath"].as_str().is_none_or(str::is_empty) {
                report
                    .required(format_args!("{path}[{index}].mountPath"), "write where the volume is mounted");
            }
        }
    }
}

/// Checks that each replica has an IP address of its own, if members run elsewhere.
pub(super) fn external_members(view: &View<'_>, settings: &Settings, report: &mut Report) {
    let Some(list) = view.spec().map(|spec| &spec.externally_managed_member_addresses) else { return };
    let Some(listed) = list.get().map(Vec::len).filter(|listed| *listed > 0) else { return };
    if settings.controller_user.is_some() {
        report.forbidden(
            EXTERNAL,
            "only etcd-druid supports this: the controller would start other members; remove the field",
        );
        return;
    }
    let mut seen = HashSet::new();
    for (index, text) in items(list) {
        let field = format_args!("{EXTERNAL}[{index}]");
        match text.parse::<IpAddr>() {
            Ok(address) if seen.insert(address) => {}
            Ok(_) => {
                _ = report.duplicate(field, text, "another member has this address; remove one of the two");
            }
            Err(_) => _ = report.invalid(field, text, "write an IP address, without a scheme and a port"),
        }
    }
    if let Some(replicas) = view.replicas().filter(|replicas| usize::try_from(*replicas) != Ok(listed)) {
        report.invalid_number(
            "spec.replicas",
            replicas,
            format_args!("{EXTERNAL} has {listed} members; write {listed}"),
        );
    }
}
