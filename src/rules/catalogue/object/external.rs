//! Checks the members that run outside of pods. etcd-druid has two fields for their addresses: the
//! deprecated `spec.externallyManagedMemberAddresses`, and `spec.etcd.externallyManagedMembers`.

use std::net::Ipv6Addr;

use crate::base::text::phrase::{phrase, removal, string};
use crate::etcd::checks::Duration;
use crate::etcd::druid::crd::EXTERNAL_ADDRESSES;
use crate::etcd::{Address, ExternalMembers, Field, LEAVE_FINALIZER, Operator, Text};
use crate::rules::common::lists::is_empty;
use crate::rules::finding::{
    Finding, Report, duplicate, forbidden, invalid, invalid_number, required,
};
use crate::rules::input::hash::HashSet;
use crate::rules::input::replicas::REPLICAS;
use crate::rules::input::{Change, Settings, View, items};

const DEPRECATED_ADDRESSES: &str = EXTERNAL_ADDRESSES.path;
const MEMBERS: &str = "spec.etcd.externallyManagedMembers";
const ADDRESSES: &str = EXTERNAL_ADDRESSES.successor;
const FILE: &str = "spec.etcd.externallyManagedMembers.endpointsDiscovery.endpointsFilePath";
const REFRESH: &str = "spec.etcd.externallyManagedMembers.endpointsDiscovery.refreshEnabled";
const INTERVAL: &str = "spec.etcd.externallyManagedMembers.endpointsDiscovery.refreshInterval";

const LIST_ADDRESSES_FIX: &str = "list one address for each replica";

/// Checks that each replica has a host name or an IP address of its own, if members run elsewhere.
pub(super) fn external_members(view: &View<'_>, settings: &Settings, report: &mut Report) {
    let Some(spec) = view.spec() else { return };
    let deprecated = &spec.externally_managed_member_addresses;
    let members = view.external_members();
    // etcd-warden's controller doesn't support external members. An Etcd that etcd-druid still runs
    // may have them, since the controller leaves it alone and doesn't take it over.
    if settings.operator() == Operator::Warden && !view.is_run_by_druid() {
        report.add(forbid_for_controller(DEPRECATED_ADDRESSES, deprecated));
        report.add(members.and_then(|members| forbid_for_controller(MEMBERS, &members.addresses)));
        return;
    }

    check_addresses(view, report);

    let Some(members) = members else { return };
    if deprecated.is_set() {
        let problem = phrase!("etcd-druid doesn't allow it next to its successor, {}", MEMBERS);
        let draft = forbidden(DEPRECATED_ADDRESSES).because(problem);
        let finding = draft.fix(removal("remove the field"));
        report.add(finding.if_kept("leave it, since no update can remove it"));
    }
    check_discovery(members, report);
}

fn forbid_for_controller<T>(field: &str, addresses: &Field<Vec<T>>) -> Option<Finding> {
    if addresses.get().is_none_or(Vec::is_empty) {
        return None;
    }
    let problem = "only etcd-druid supports this: the controller would start other members";
    Some(forbidden(field).because(problem).fix(removal("remove the field")))
}

fn check_addresses(view: &View<'_>, report: &mut Report) {
    let Some(list) = view.external_addresses_list() else { return };
    let Some(count) = list.get().map(Vec::len) else { return };
    let path = view.external_addresses_field();

    let mut seen = HashSet::default();
    for (index, text) in items(list) {
        let field = format_args!("{path}[{index}]");
        let Some(host) = read_host(text) else {
            report.add(
                invalid(field, text)
                    .because("is no host name or IP address, and etcd-druid makes URLs of it")
                    .fix("write the address of the member, without a scheme and a port"),
            );
            continue;
        };

        if !seen.insert(host) {
            let draft =
                duplicate(field, text).because("etcd-druid would give two members this address");
            report.add(draft.fix("write the address of this member"));
        }
    }

    if let Some(replicas) = view.replicas()
        && usize::try_from(replicas) != Ok(count)
    {
        let problem = phrase!("etcd-druid requires the length of {}, which is {}", path, count);
        let fix = if count == 0 {
            let remove = removal("create the Etcd without that field").at(path);
            phrase!("{}, or {}", LIST_ADDRESSES_FIX, remove)
        } else {
            LIST_ADDRESSES_FIX.into()
        };
        report.add(invalid_number(REPLICAS, replicas).because(problem).fix(fix));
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

fn check_discovery(members: &ExternalMembers<'_>, report: &mut Report) {
    const WRITE_FILE_FIX: &str = "write the path that the file has on each node";

    let Some(discovery) = members.endpoints_discovery.get() else { return };
    let file = &discovery.endpoints_file_path;
    if file.text() == Some("") {
        report.add(invalid(FILE, "").because("etcd-druid needs a file").fix(WRITE_FILE_FIX));
    }
    if file.is_set() && is_empty(&members.addresses) {
        let draft = required(ADDRESSES).because("etcd-druid needs them for endpointsFilePath");
        report.add(draft.fix(LIST_ADDRESSES_FIX));
    }

    if !discovery.refresh_enabled.is_true() {
        return;
    }
    if file.is_absent() {
        let fix =
            phrase!("{}, or {}", WRITE_FILE_FIX, removal("remove refreshEnabled").at(REFRESH));
        report.add(required(FILE).because("etcd-druid needs it for refreshEnabled").fix(fix));
    }
    if let Some(text) = discovery.refresh_interval.text()
        && Duration::read(text).is_some_and(|interval| interval.whole_seconds() == 0)
    {
        let draft =
            invalid(INTERVAL, text).because("etcd-druid needs at least 1s for refreshEnabled");
        report.add(draft.fix(phrase!("write a longer time, such as {}", string("30s"))));
    }
}

/// Rejects adding or removing a field that etcd-druid's CRD allows only when the Etcd is created.
pub(super) fn external_members_frozen(change: &Change<'_>, report: &mut Report) {
    let is_druids = change.settings.operator() == Operator::Druid || change.old.is_run_by_druid();
    // Only etcd-warden's controller adds this finalizer.
    let is_run_by_controller = || change.old.has_finalizer(LEAVE_FINALIZER);
    if !is_druids || is_run_by_controller() {
        return;
    }

    let Some(old_spec) = change.old.spec() else { return };
    let Some(new_spec) = change.new.spec() else { return };
    report.add(forbid_adding_or_removing(
        DEPRECATED_ADDRESSES,
        &old_spec.externally_managed_member_addresses,
        &new_spec.externally_managed_member_addresses,
    ));

    let Some(old_config) = change.old.config() else { return };
    let Some(new_config) = change.new.config() else { return };
    let old_block = &old_config.externally_managed_members;
    let new_block = &new_config.externally_managed_members;
    report.add(forbid_adding_or_removing(MEMBERS, old_block, new_block));

    let Some(old_members) = old_block.get() else { return };
    let Some(new_members) = new_block.get() else { return };
    report.add(forbid_adding_or_removing(
        ADDRESSES,
        &old_members.addresses,
        &new_members.addresses,
    ));

    let Some(old_file) = endpoints_file(old_members) else { return };
    let Some(new_file) = endpoints_file(new_members) else { return };
    report.add(forbid_adding_or_removing(FILE, old_file, new_file));
}

/// Returns `endpointsFilePath`, or `None` if its block has the wrong type.
fn endpoints_file<'m, 'a>(members: &'m ExternalMembers<'a>) -> Option<&'m Field<Text<'a>>> {
    match &members.endpoints_discovery {
        Field::Set(discovery) => Some(&discovery.endpoints_file_path),
        Field::Absent => Some(&Field::Absent),
        Field::Wrong(_) => None,
    }
}

fn forbid_adding_or_removing<T>(field: &str, old: &Field<T>, new: &Field<T>) -> Option<Finding> {
    let (edit, fix) = match (old, new) {
        (Field::Absent, Field::Set(_)) => ("added", removal("remove the field again")),
        (Field::Set(_), Field::Absent) => ("removed", "put the field back".into()),
        _ => return None,
    };
    let problem = phrase!("under etcd-druid, it can't be {} after the Etcd was created", edit);
    Some(forbidden(field).because(problem).fix(fix))
}
