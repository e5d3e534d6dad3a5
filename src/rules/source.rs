//! Rules about the numbers of source members, peer URLs and client endpoints.

use super::report::Report;
use super::settings::Settings;
use super::view::{BOOTSTRAP, View};
use crate::etcd::Field;
use std::fmt::{Debug, Display};

/// Maximum number of source members, as in etcd-druid.
const MEMBERS_MAX: usize = 10;
/// Maximum number of peer URLs of one member, as in etcd-druid.
pub(super) const URLS_MAX: usize = 5;
/// Maximum number of client endpoints, as in etcd-druid.
const ENDPOINTS_MAX: usize = 10;

/// Checks that there are 1 to 10 source members.
pub(super) fn bootstrap_members(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(bootstrap) = view.bootstrap() else { return };
    let detail = "list all members of the existing cluster, 1 to 10: etcd refuses to join if one is missing";
    count(report, format_args!("{BOOTSTRAP}.members"), &bootstrap.members, MEMBERS_MAX, detail, "");
}

/// Checks that each source member has 1 to 5 peer URLs.
pub(super) fn bootstrap_peer_urls(view: &View<'_>, _: &Settings, report: &mut Report) {
    for (index, member) in &view.members {
        let detail = "list all peer URLs of this member, 1 to 5: etcd compares them with those that the existing \
                      cluster knows";
        let owner = member.name.text().unwrap_or_default();
        count(
            report,
            format_args!("{BOOTSTRAP}.members[{index}].peerUrls"),
            &member.peer_urls,
            URLS_MAX,
            detail,
            owner,
        );
    }
}

/// Checks that there are 1 to 10 client endpoints.
pub(super) fn bootstrap_client_endpoints(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(bootstrap) = view.bootstrap() else { return };
    let detail = "list 1 to 10 client URLs of the existing cluster, such as \"http://10.0.0.1:2379\": new members \
                  join through them";
    count(
        report,
        format_args!("{BOOTSTRAP}.clientEndpoints"),
        &bootstrap.client_endpoints,
        ENDPOINTS_MAX,
        detail,
        "",
    );
}

/// Checks that a list has 1 to `most` entries. `owner` distinguishes the missing lists of different members when
/// ratcheting compares violations.
pub(super) fn count<T: Debug>(
    report: &mut Report,
    field: impl Display,
    list: &Field<Vec<Field<T>>>,
    most: usize,
    detail: &str,
    owner: &str,
) {
    let length = list.get().map_or(0, Vec::len);
    if length > most {
        report.too_many(field, length, most, list);
    } else if length == 0 && !list.is_wrong() {
        report.required(field, detail).with(owner);
    }
}
