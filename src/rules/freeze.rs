//! Rules about what can't be changed: the existing cluster that an Etcd joins and, until the join is complete, all
//! settings whose change would move an address under a member that is joining.

use super::change::{Change, first_missing};
use super::druid_fields::ADDITIONAL_URLS;
use super::hash::{HashMap, HashSet};
use super::ports::changed_ports;
use super::report::Report;
use super::security::TlsUse;
use super::size::replicas_changed;
use super::source_urls::by_address;
use super::view::{ADVERTISED, BOOTSTRAP, UrlAt, View};
use crate::etcd::desired::Port;
use crate::etcd::{BEFORE_JOINED, Bootstrap, Field};
use crate::text::quoted;

/// Rejects adding an existing cluster after the Etcd was created.
pub(super) fn bootstrap_create_only(change: &Change<'_>, report: &mut Report) {
    if change.old.bootstrap().is_none() && change.new.bootstrap().is_some() {
        report.forbidden(
            BOOTSTRAP,
            "an existing cluster can be named only when the Etcd is created: this one has its own cluster, or has \
             left the one that it joined. Remove the field, or create another Etcd with it",
        );
    }
}

/// Rejects removing the existing cluster before the join is complete.
pub(super) fn bootstrap_no_removal(change: &Change<'_>, report: &mut Report) {
    let Some(config) = change.new.config() else {
        if change.old.is_joining() && !change.rejects("required") {
            forbid_removal(report);
        }
        return;
    };
    let removed = match &config.bootstrap_with_existing_cluster {
        Field::Absent => true,
        Field::Wrong(_) => false,
        // A block that was already stored empty, before there were rules, isn't emptied now.
        Field::Set(bootstrap) => is_emptied(bootstrap) && !change.old.bootstrap().is_some_and(is_emptied),
    };
    if change.old.is_joining() && removed {
        forbid_removal(report);
    }
}

fn forbid_removal(report: &mut Report) {
    report.forbidden(
        BOOTSTRAP,
        format!(
            "can't be removed or emptied {BEFORE_JOINED}: members may already be learners of the existing cluster. Put \
             the field back, or delete the Etcd"
        ),
    );
}

/// Rejects changes of the source members and client endpoints before the join is complete.
pub(super) fn bootstrap_frozen(change: &Change<'_>, report: &mut Report) {
    let (true, Some(old), Some(new)) =
        (change.old.is_joining(), change.old.bootstrap(), change.new.bootstrap())
    else {
        return;
    };
    if is_emptied(new) || old == new {
        return;
    }
    if reports_edit_of(&new.members, change.rejects("bootstrap-members"))
        && let Some(what) = members_edited(change, old, new)
    {
        forbid_edit(change, "members", &what, report);
    }
    if reports_edit_of(&new.client_endpoints, change.rejects("bootstrap-client-endpoints"))
        && let Some(what) = endpoints_edited(change)
    {
        forbid_edit(change, "clientEndpoints", &what, report);
    }
}

/// Describes how the members differ from the stored ones. Returns `None` if they don't.
fn members_edited<'v>(change: &'v Change<'v>, old: &Bootstrap<'_>, new: &Bootstrap<'_>) -> Option<String> {
    let (old_names, new_names) = (member_names(old), member_names(new));
    if old_names.len() != new_names.len() {
        return Some(format!("{} members would become {}", old_names.len(), new_names.len()));
    }
    let shown = |name: Option<&str>| name.map_or_else(|| "a member without a name".to_owned(), quoted);
    if let Some((old, new)) = old_names.iter().zip(&new_names).find(|(old, new)| old != new) {
        return Some(format!("{} would become {}", shown(*old), shown(*new)));
    }
    let (old_urls, new_urls) = (change.old.urls_by_member(), change.new.urls_by_member());
    let urls_of = |urls: &HashMap<usize, Vec<&'v UrlAt<'v>>>, member: usize| {
        urls.get(&member).cloned().unwrap_or_default()
    };
    new_names.iter().enumerate().find_map(|(member, name)| {
        let what = urls_edited(&urls_of(&old_urls, member), &urls_of(&new_urls, member))?;
        Some(format!("peer URLs of {}: {what}", shown(*name)))
    })
}

fn member_names<'b>(bootstrap: &'b Bootstrap<'_>) -> Vec<Option<&'b str>> {
    bootstrap.members.get().into_iter().flatten().map(|member| member.get()?.name.text()).collect()
}

/// Describes how a set of URLs differs from the stored one. Returns `None` if it doesn't.
fn urls_edited(old: &[&UrlAt<'_>], new: &[&UrlAt<'_>]) -> Option<String> {
    let (added, removed) = (first_missing(new, old), first_missing(old, new));
    match (added, removed) {
        (None, None) => None,
        (Some(added), None) => Some(format!("{} would be added", quoted(added.text))),
        (None, Some(removed)) => Some(format!("{} would be removed", quoted(removed.text))),
        (Some(added), Some(removed)) => {
            Some(format!("{} would replace {}", quoted(added.text), quoted(removed.text)))
        }
    }
}

/// Whether `bootstrap-frozen` reports an edit of this list. Other rules report a missing list and a wrong type.
fn reports_edit_of<T>(list: &Field<Vec<Field<T>>>, is_empty_rejected: bool) -> bool {
    !(list.is_wrong() || is_empty(list) && is_empty_rejected)
}

fn forbid_edit(change: &Change<'_>, list: &str, what: &str, report: &mut Report) {
    let field = format!("{BOOTSTRAP}.{list}");
    let remedy = if change.was_wrong(&field) {
        "The stored value breaks a rule itself, and only deleting the Etcd and creating it again can fix it"
    } else {
        "Restore the stored value, and edit it after the join, or delete the Etcd and create it again"
    };
    report.forbidden(field, format!("can't be changed {BEFORE_JOINED}: {what}. {remedy}"));
}

fn is_emptied(bootstrap: &Bootstrap<'_>) -> bool {
    is_empty(&bootstrap.members) && is_empty(&bootstrap.client_endpoints)
}

fn is_empty<T>(list: &Field<Vec<Field<T>>>) -> bool {
    match list {
        Field::Absent => true,
        Field::Wrong(_) => false,
        Field::Set(items) => items.is_empty(),
    }
}

/// Describes how the client endpoints differ from the stored ones. Returns `None` if they don't.
fn endpoints_edited(change: &Change<'_>) -> Option<String> {
    let old: Vec<_> = change.old.client_endpoints.iter().collect();
    let new: Vec<_> = change.new.client_endpoints.iter().collect();
    urls_edited(&old, &new)
}

/// Whether members or client endpoints differ from the stored ones.
pub(super) fn is_edited(change: &Change<'_>) -> bool {
    let (Some(old), Some(new)) = (change.old.bootstrap(), change.new.bootstrap()) else { return false };
    members_edited(change, old, new).is_some() || endpoints_edited(change).is_some()
}

/// Rejects another name for a source member that keeps a peer URL: the member would be removed from the cluster.
pub(super) fn bootstrap_member_renamed(change: &Change<'_>, report: &mut Report) {
    let leaving: HashSet<&str> = change.effects().leaving_sources.iter().map(String::as_str).collect();
    if leaving.is_empty() {
        return;
    }
    let stored: HashMap<usize, &str> =
        change.old.members.iter().filter_map(|(index, member)| Some((*index, member.name.text()?))).collect();
    let (owners, urls) = (by_address(&change.old.peer_urls), change.new.urls_by_member());
    for (index, member) in &change.new.members {
        let mut former = urls
            .get(index)
            .into_iter()
            .flatten()
            .filter_map(|url| stored.get(&owners.get(&url.read.as_ref().ok()?.place())?.place.owner()));
        if let Some((former, name)) = former.find(|name| leaving.contains(**name)).zip(member.name.text()) {
            let detail = format!(
                "has the peer URL of {0}, which would be removed from the cluster. Write {0} again, or remove the whole entry",
                quoted(former)
            );
            report.invalid(format_args!("{BOOTSTRAP}.members[{index}].name"), name, detail);
        }
    }
}

/// Rejects changes of the number of members before the join is complete, except from 0 to the first size.
pub(super) fn bootstrap_replicas_frozen(change: &Change<'_>, report: &mut Report) {
    let Some((old, new)) = replicas_changed(change) else { return };
    if !change.old.is_joining() || old == 0 {
        return;
    }
    report.forbidden(
        "spec.replicas",
        format!(
            "can't change from {old} to {new} {BEFORE_JOINED}: each new member changes the quorum of the existing \
             cluster. Write {old}, and scale after the join"
        ),
    );
}

/// Rejects changes of ports, TLS and advertised peer URLs before the join is complete.
pub(super) fn bootstrap_settings_frozen(change: &Change<'_>, report: &mut Report) {
    let (true, Some(old), Some(new)) = (change.old.is_joining(), change.old.config(), change.new.config())
    else {
        return;
    };
    for (field, old, new) in changed_ports(change) {
        forbid_setting(report, field, &format!("can't change from {old} to {new}"));
    }
    for port in Port::ALL {
        frozen_presence(report, change.old.tls(port), change.new.tls(port));
    }
    if !new.additional_advertise_peer_urls.is_wrong()
        && new.additional_advertise_peer_urls != old.additional_advertise_peer_urls
        && let Some(what) = advertised_edited(change.old, change.new)
    {
        forbid_setting(report, ADVERTISED, &format!("can't change ({what})"));
    }
    let [old, new] =
        [old, new].map(|etcd| etcd.additional_advertised_urls.get().and_then(|all| all.peer_urls.get()));
    if old != new {
        forbid_setting(report, &format!("{ADDITIONAL_URLS}.peerURLs"), "can't change");
    }
}

fn frozen_presence(report: &mut Report, old: TlsUse, new: TlsUse) {
    match (old.is_on, new.is_on) {
        (Some(false), Some(true)) => forbid_setting(report, new.field(), "TLS can't be switched on"),
        (Some(true), Some(false)) => forbid_setting(report, old.field(), "TLS can't be switched off"),
        _ => {}
    }
}

fn forbid_setting(report: &mut Report, field: &str, what: &str) {
    report.forbidden(
        field,
        format!(
            "{what} {BEFORE_JOINED}: the existing cluster may already know members by these addresses. Restore the \
             stored value, and change it after the join"
        ),
    );
}

/// Describes how the advertised URLs differ from the stored ones, regardless of their order. Returns `None` if they
/// don't.
fn advertised_edited(old: &View<'_>, new: &View<'_>) -> Option<String> {
    let (old, new) = (old.urls_by_name(), new.urls_by_name());
    let mut names: Vec<&str> = old.keys().chain(new.keys()).copied().collect();
    names.sort_unstable();
    names.into_iter().find_map(|name| match (old.get(name), new.get(name)) {
        (Some(old), Some(new)) => {
            urls_edited(old, new).map(|what| format!("URLs of {}: {what}", quoted(name)))
        }
        (None, _) => Some(format!("URLs of {} would be added", quoted(name))),
        (_, None) => Some(format!("URLs of {} would be removed", quoted(name))),
    })
}
