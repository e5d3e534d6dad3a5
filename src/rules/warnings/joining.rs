//! Warnings about joining an existing cluster.

use super::super::change::Change;
use super::super::freeze::is_edited;
use super::super::report::WarningCollector;
use super::super::source_urls::by_address;
use super::super::view::{BOOTSTRAP, View};
use super::{REPLICAS, STORE};
use crate::etcd::{Address, Bootstrap};
use crate::text::quoted;

/// Returns the numbers of source members and own members. Returns `None` if the Etcd names no existing cluster, or if
/// one of the numbers is 0.
fn voters(view: &View<'_>) -> Option<(usize, usize)> {
    let sources = view.bootstrap()?.members.get()?.len();
    let targets = usize::try_from(view.replicas()?).ok()?;
    (sources > 0 && targets > 0).then_some((sources, targets))
}

pub(super) fn even_voters(view: &View<'_>, warnings: &mut WarningCollector) {
    let Some((sources, targets)) = voters(view) else { return };
    if (sources + targets).is_multiple_of(2) {
        warnings.at(REPLICAS, format_args!(
            "{sources} source and {targets} own members make {} voters, which tolerate no more failures than {} do. \
             In a migration this is fine until the source members are removed",
            sources + targets,
            sources + targets - 1
        ));
    }
}

pub(super) fn many_voters(view: &View<'_>, warnings: &mut WarningCollector) {
    const USEFUL: usize = 7; // recommended by etcd's documentation
    let Some((sources, targets)) = voters(view) else { return };
    if sources + targets > USEFUL {
        warnings.at(REPLICAS, format_args!(
            "{sources} source and {targets} own members make {} voters: more than {USEFUL} slow each write",
            sources + targets
        ));
    }
}

pub(super) fn nothing_joins_yet(view: &View<'_>, warnings: &mut WarningCollector) {
    if view.is_joining() && view.replicas() == Some(0) {
        warnings.at(REPLICAS, "spec.replicas is 0: nothing joins the existing cluster until it is raised");
    }
}

pub(super) fn backup_not_restored(view: &View<'_>, warnings: &mut WarningCollector) {
    if view.is_joining() && view.store().is_some() {
        warnings
            .at(STORE, "spec.backup.store: its backups are not restored into a cluster that joins another");
    }
}

pub(super) fn url_peer_and_client(view: &View<'_>, warnings: &mut WarningCollector) {
    let peers = by_address(&view.peer_urls);
    for endpoint in &view.client_endpoints {
        let peer = endpoint.read.as_ref().ok().and_then(|address| peers.get(&address.place()));
        if let Some(peer) = peer {
            warnings.at(
                endpoint.place,
                format_args!(
                    "{} is also a peer URL ({}): etcd serves one or the other there",
                    endpoint.place, peer.place
                ),
            );
        }
    }
}

pub(super) fn endpoint_without_port(view: &View<'_>, warnings: &mut WarningCollector) {
    let without = |address: &Address| address.port.is_none();
    for url in view.client_endpoints.iter().filter(|url| url.read.as_ref().is_ok_and(without)) {
        let port = if url.read.as_ref().is_ok_and(|address| address.https) { 443 } else { 80 };
        warnings.at(
            url.place,
            format_args!("{} has no port: {port} is used, etcd mostly listens on 2379", quoted(url.text)),
        );
    }
}

/// Whether source members leave the cluster, at least under the newest etcd-druid.
fn sources_leave(change: &Change<'_>) -> bool {
    (change.takes_members_out() || change.is_run_by_druid()) && !change.effects().leaving_sources.is_empty()
}

pub(super) fn edit_after_join(change: &Change<'_>, warnings: &mut WarningCollector) {
    let is_readable =
        |bootstrap: &Bootstrap<'_>| !bootstrap.members.is_wrong() && !bootstrap.client_endpoints.is_wrong();
    let is_edit = || change.new.bootstrap().is_some_and(is_readable) && is_edited(change);
    if change.old.is_complete() && is_edit() && !sources_leave(change) {
        warnings.at(BOOTSTRAP, "the join is complete: an edit of bootstrapWithExistingCluster has no effect");
    }
}

pub(super) fn leave_source(change: &Change<'_>, warnings: &mut WarningCollector) {
    let leaving = change.effects().leaving_sources.join(", ");
    if !sources_leave(change) {
        if !leaving.is_empty() && change.new.bootstrap().is_none() {
            warnings
                .at(BOOTSTRAP, "the source's members stay in the cluster: no controller here removes them");
        }
    } else if change.takes_members_out() {
        warnings.at(BOOTSTRAP, format_args!(
            "members of the source leave the cluster one by one: {leaving}. Clients that use their endpoints need those of \
             this Etcd now"
        ));
    } else {
        warnings.at(BOOTSTRAP, format_args!(
            "etcd-druid 0.39 and later remove these members from the cluster: {leaving}. Under earlier releases they stay voters"
        ));
    }
}
