//! Edits of the source cluster after the join, and what a join leaves unused.

use crate::base::text::phrase::{Phrase, bare, phrase, quote, value};
use crate::etcd::druid;
use crate::rules::common::reconciliation::announce_wait_for_druid;
use crate::rules::common::urls::{UrlKind, with_addresses};
use crate::rules::finding::{Report, WarningCollector, forbidden, invalid, warning};
use crate::rules::input::hash::{HashMap, HashSet};
use crate::rules::input::joins::SourcePeer;
use crate::rules::input::shared::{SharedCluster, are_sources_gone};
use crate::rules::input::source_edits::{describe_endpoints_edit, describe_members_edit};
use crate::rules::input::{BOOTSTRAP, Change, STORE, View, by_address, items};

/// Rejects another name for a source member that keeps a peer URL. The former name would be gone
/// from the spec, which asks for that member's removal from the cluster.
pub(super) fn bootstrap_member_renamed(change: &Change<'_>, report: &mut Report) {
    let leaving: HashSet<&str> =
        change.effects().leaving_sources.iter().map(String::as_str).collect();
    if leaving.is_empty() {
        return;
    }

    let stored_names: HashMap<usize, &str> = change
        .old
        .members
        .iter()
        .filter_map(|(index, member)| Some((*index, member.name.text()?)))
        .collect();
    let old_urls = with_addresses(&change.old.peer_urls, UrlKind::SourcePeers, report);
    let stored_urls = by_address(&old_urls);

    let new_urls = with_addresses(&change.new.peer_urls, UrlKind::SourcePeers, report);
    // For each entry of the new list, the leaving member that had one of the entry's URLs.
    // `url.place.owner()` is the index of a URL's entry, and `address.place()` its host and port.
    let mut former_names = HashMap::default();
    for url in new_urls.iter() {
        let stored = url.address().and_then(|address| stored_urls.get(&address.place()));
        let name = stored.and_then(|stored| stored_names.get(&stored.place.owner()).copied());
        if let Some(former) = name.filter(|name| leaving.contains(name)) {
            former_names.entry(url.place.owner()).or_insert(former);
        }
    }

    for (index, member) in &change.new.members {
        let Some(name) = member.name.text() else { continue };
        let Some(&former) = former_names.get(index) else { continue };

        let problem = phrase!(
            "has the peer URL of {}, which would be removed from the cluster",
            quote(former)
        );
        let fix = phrase!(
            "write {} again, or remove the whole entry if that member is to leave",
            value(quote(former).if_removed("the stored name"))
        );
        let draft = invalid(format_args!("{BOOTSTRAP}.members[{index}].name"), name);
        report.add(draft.because(problem).fix(fix).with_input_fields(&["../../[*].name"]));
    }
}

/// Rejects an update that drops all source members which the status records, and lists a member of
/// another namespace's Etcd instead. etcd-druid would record a join with that Etcd, and
/// `joined-delete` could then keep its owner from deleting it.
pub(super) fn source_replaced(change: &Change<'_>, report: &mut Report) {
    if !change.is_run_by_druid() || change.old.bootstrap() == change.new.bootstrap() {
        return;
    }
    let record = change.old.status().and_then(|it| it.bootstrap_with_existing_cluster.get());
    let Some(record) = record else { return };

    let recorded: Vec<_> = items(&record.members).map(|(_, member)| member).collect();
    let is_recorded = |name| recorded.iter().any(|member| member.name.text() == name);
    if change.new.members.iter().any(|(_, member)| is_recorded(member.name.text())) {
        return;
    }

    let namespace = change.new.namespace;
    let joined: Vec<_> = recorded.iter().map(|it| SourcePeer::read(it, namespace)).collect();
    for (index, member) in &change.new.members {
        let peer = SourcePeer::read(member, namespace);
        let Some((peer_namespace, name)) = peer.etcd() else { continue };
        if peer_namespace == namespace || joined.iter().any(|it| it.etcd() == peer.etcd()) {
            continue;
        }

        let problem = phrase!(
            "names {}/{} as the source: {}",
            bare(peer_namespace),
            bare(name),
            druid::RECORDS_AGAIN
        );
        let field = format_args!("{BOOTSTRAP}.members[{index}]");
        let fix = "restore the stored members, or remove bootstrapWithExistingCluster";
        report.add(forbidden(field).because(problem).fix(fix));
        return;
    }
}

/// Whether the update removes source members from the cluster. The release of etcd-druid isn't
/// known, so one that removes members is assumed.
fn do_sources_leave(change: &Change<'_>) -> bool {
    (change.takes_members_out() || change.is_run_by_druid())
        && !change.effects().leaving_sources.is_empty()
}

pub(super) fn edit_after_join(change: &Change<'_>, warnings: &mut WarningCollector) {
    let has_joined = change.old.is_join_complete() && change.old.bootstrap().is_some();
    if !has_joined {
        return;
    }
    let Some(new) = change.new.bootstrap() else { return };
    if new.members.is_wrong() || new.client_endpoints.is_wrong() {
        return;
    }

    let is_edited =
        describe_members_edit(change).is_some() || describe_endpoints_edit(change).is_some();
    // `leave_source` announces an edit that removes members.
    if !is_edited || do_sources_leave(change) {
        return;
    }

    let effect = if !change.is_run_by_druid() || change.new.replicas() == Some(0) {
        "has no effect".into()
    } else if SharedCluster::from_view(change.old).is_some_and(|shared| !shared.can_spare_a_voter())
    {
        let outage = "the cluster has no quorum meanwhile";
        phrase!("changes no member, but {}, and {}", druid::RESTARTS_FOR_SOURCE, outage)
    } else {
        phrase!("changes no member, but {}", druid::RESTARTS_FOR_SOURCE)
    };
    let effect =
        phrase!("the join is complete: an edit of bootstrapWithExistingCluster {}", effect);
    warnings.announce(warning(BOOTSTRAP, effect));
    announce_wait_for_druid(change, BOOTSTRAP, warnings);
}

pub(super) fn leave_source(change: &Change<'_>, warnings: &mut WarningCollector) {
    let leaving = &change.effects().leaving_sources;
    if leaving.is_empty() || are_sources_gone(change.new, warnings.operator) {
        return;
    }

    let names = Phrase::list(leaving.iter().map(bare));
    let is_one = leaving.len() == 1;
    if change.takes_members_out() {
        let (effect, their) = if is_one {
            ("a member of the source leaves the cluster", "its")
        } else {
            ("members of the source leave the cluster one by one", "their")
        };
        let advice = phrase!(
            "give {} clients this Etcd's endpoints now. Clients outside Kubernetes must not update \
             their endpoints from the member list",
            their
        );
        let draft = warning(BOOTSTRAP, phrase!("{}: {}", effect, names));
        warnings.announce_with_advice(draft.fix(advice));
    } else if change.is_run_by_druid() {
        let otherwise = if is_one { "it stays a voter" } else { "they stay voters" };
        let effect = phrase!(
            "{}: {}. Under earlier releases {}",
            druid::REMOVES_SOURCE_MEMBERS,
            names,
            otherwise
        );
        warnings.announce(warning(BOOTSTRAP, effect));
    } else if change.new.bootstrap().is_none() {
        let effect = if is_one {
            "the source's member stays in the cluster: no controller here removes it"
        } else {
            "the source's members stay in the cluster: no controller here removes them"
        };
        warnings.announce(warning(BOOTSTRAP, effect));
    }
    announce_wait_for_druid(change, BOOTSTRAP, warnings);
}

pub(super) fn backup_not_restored(view: &View<'_>, warnings: &mut WarningCollector) {
    if view.is_joining() && view.store().is_some() {
        let problem =
            "the backups in spec.backup.store are not restored into a cluster that joins another";
        warnings.add(
            warning(STORE, problem)
                .fix("add the store after the join, unless you expect only new backups in it"),
        );
    }
}
