//! Rules about what only etcd-druid has: fields of 0.38 and 0.39, and narrower schedules.

use std::collections::HashSet;
use std::net::Ipv6Addr;

use super::advertise::{ENTRIES_MAX, check_member_name};
use super::report::Report;
use super::settings::Settings;
use super::source::{URLS_MAX, count};
use super::source_urls;
use super::view::{UrlAt, View, items};
use crate::etcd::checks::{Schedule, check_druid_schedule};
use crate::etcd::desired::Port;
use crate::etcd::{Address, Operator};

/// Field path of the further URLs since etcd-druid 0.39.
pub(super) const ADDITIONAL_URLS: &str = "spec.etcd.additionalAdvertisedURLs";
const EXTERNAL: &str = "spec.externallyManagedMemberAddresses";

/// Checks the further client and peer URLs, as `advertise-peer-urls` checks those of earlier releases.
pub(super) fn advertised_urls(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(all) = view.config().and_then(|config| config.additional_advertised_urls.get()) else { return };
    for (kind, list, port) in
        [("clientURLs", &all.client_urls, Port::Clients), ("peerURLs", &all.peer_urls, Port::Peers)]
    {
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
        source_urls::scheme(&urls, view.own_tls(port), report);
        source_urls::host(&urls, report);
        // Clients may reach several members through one load balancer.
        if port == Port::Peers {
            source_urls::unique(&urls, report);
        }
    }
}

/// Returns etcd-druid's schedules that are set, with their fields.
pub(super) fn druid_schedules<'a>(
    view: &View<'a>,
) -> impl Iterator<Item = (&'static str, &'a str)> + use<'a> {
    let all = [
        ("spec.etcd.defragmentationSchedule", view.config().map(|config| &config.defragmentation_schedule)),
        ("spec.backup.fullSnapshotSchedule", view.backup().map(|backup| &backup.full_snapshot_schedule)),
    ];
    all.into_iter().filter_map(|(field, value)| Some((field, value?.text()?)))
}

/// Checks that etcd-druid's CRD accepts the schedules, unless etcd-warden's controller runs them.
pub(super) fn schedules(view: &View<'_>, settings: &Settings, report: &mut Report) {
    for (field, text) in druid_schedules(view).filter(|_| settings.operator() == Operator::Druid) {
        // The field's own check reports what is no schedule at all.
        if let Some(fault) = check_druid_schedule(text).err().filter(|_| Schedule::read(text).is_some()) {
            report.invalid(field, text, format_args!(
                "for etcd-druid, {fault}: write minute, hour, day of month, month and day of week (1-7), each as *, a number, \
                 a-b, a/step or */step, such as \"0 */24 * * *\""
            ));
        }
    }
}

/// Checks that each replica has a host name or an IP address of its own, if members run elsewhere.
pub(super) fn external_members(view: &View<'_>, settings: &Settings, report: &mut Report) {
    let Some(list) = view.spec().map(|spec| &spec.externally_managed_member_addresses) else { return };
    let Some(listed) = list.get().map(Vec::len).filter(|listed| *listed > 0) else { return };
    if settings.operator() == Operator::Warden {
        report.forbidden(
            EXTERNAL,
            "only etcd-druid supports this: the controller would start other members; remove the field",
        );
        return;
    }
    let mut seen = HashSet::new();
    for (index, text) in items(list) {
        let field = format_args!("{EXTERNAL}[{index}]");
        let url = if text.parse::<Ipv6Addr>().is_ok() {
            format!("http://[{}]", &**text)
        } else {
            format!("http://{}", &**text)
        };
        match Address::read(&url).ok().filter(|address| address.port.is_none() && !text.starts_with('[')) {
            Some(address) if seen.insert(address.clone()) => {}
            Some(_) => {
                _ = report.duplicate(field, text, "another member has this address; remove one of the two");
            }
            None => {
                _ = report.invalid(
                    field,
                    text,
                    "write a host name or an IP address, without a scheme and a port",
                );
            }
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
