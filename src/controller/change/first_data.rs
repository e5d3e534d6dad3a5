//! Decides whether a new cluster starts empty or from a backup. No cluster starts empty or outdated
//! next to a backup: the members' backup containers list the store first.
//!
//! No annotation lets a cluster start empty next to a backup, since it would still be in the
//! manifest when that is applied again after a disaster. Such a cluster needs another prefix in the
//! store.

use jiff::Timestamp;

use crate::base::member::{FoundBackups, RestoreRequest, StoreListing, Volume};
use crate::base::util::moment::{Moment, Target, TimelineId};
use crate::controller::etcd::Etcd;
use crate::controller::observe::{Observed, Pod};
use crate::controller::plan::Progress;
use crate::controller::render::{Destination, has_local_store, restore_request};
use crate::controller::way_out::{Cause, Edit, Stall, WayOut};
use crate::etcd::annotations::LATEST_OR_EMPTY;
use crate::etcd::backup_place::clean_prefix;
use crate::etcd::{OwnedStore, RESTORE, RESTORE_PREFIX};

const STORE: &str = "spec.backup.store";

/// Returns the backup that a new cluster is restored from, or `None` for an empty cluster. The
/// error says why no cluster may start yet.
pub(super) fn choose(observed: &Observed) -> Result<Option<RestoreRequest>, Progress> {
    let etcd = &observed.inputs.etcd;
    let request = restore_request(etcd).map_err(|error| Progress::Waits(error.to_string()))?;
    let Some(store) = find_listable_store(observed)? else { return Ok(None) };

    let Some(request) = request else {
        return match find_backups(observed)? {
            None => Ok(None),
            Some(found) => {
                Err(prepend_changed_choice(observed, explain_empty_start(etcd, store, &found)))
            }
        };
    };

    let is_own_prefix = |prefix: &String| clean_prefix(prefix) == clean_prefix(&store.prefix);
    let restores_own_backup = etcd.annotations.get(RESTORE_PREFIX).is_none_or(is_own_prefix);
    if !restores_own_backup {
        // Backups under the Etcd's own prefix may be newer than those under the other prefix.
        return match find_backups(observed)? {
            None => Ok(Some(request)),
            Some(found) => {
                Err(prepend_changed_choice(observed, explain_other_prefix(etcd, store, &found)))
            }
        };
    }

    // The listing is needed only if the request names no cluster, and either is for a time, which
    // may be outdated, or may end in an empty cluster, or reads a `Local` store, which differs
    // between nodes. Any other request is restored as it is.
    let may_be_empty = etcd.annotations.get(RESTORE).is_some_and(|value| value == LATEST_OR_EMPTY);
    let time = match request.moment.parse::<Moment>() {
        Ok(Moment { target: Target::Time(time), cluster: None }) => Some(time),
        Ok(Moment { cluster: None, .. }) if may_be_empty || has_local_store(etcd) => None,
        _ => return Ok(Some(request)),
    };

    let Some(found) = find_backups(observed)? else {
        return Ok(if may_be_empty { None } else { Some(request) });
    };
    let outdated_time = time.and_then(|time| explain_outdated_time(etcd, time, found.backups));
    if let Some(stall) = explain_other_node(observed, &found) {
        return Err(stall.into());
    }
    match outdated_time {
        Some(stall) => Err(prepend_changed_choice(observed, stall)),
        None => Ok(Some(request)),
    }
}

/// Says before a stall what has changed, if the Etcd was allowed to start earlier: GitOps may have
/// undone the edit that allowed it.
fn prepend_changed_choice(observed: &Observed, stall: Stall) -> Progress {
    let etcd = &observed.inputs.etcd;
    let was_requested = etcd.status.restore_requested == Some(true);
    let change = if was_requested && !etcd.annotations.contains_key(RESTORE) {
        format!("the annotation {RESTORE} was removed before the restore ended: put it")
    } else if etcd.status.bootstrap_attempt.is_none() {
        return stall.into();
    } else if was_requested {
        "the annotations or the store have changed during the start: put your choice".to_owned()
    } else {
        "the store or its prefix has changed during the start: put your choice".to_owned()
    };
    stall.with_preface(&format!("{change} in your manifest. Now ")).into()
}

/// Returns `None` if the Etcd has no store. Fails for a store that the members have no access to.
fn find_listable_store(observed: &Observed) -> Result<Option<&OwnedStore>, Stall> {
    let why = match (Destination::from_etcd(&observed.inputs.etcd), &observed.target.refused_store)
    {
        (Destination::None, _) => return Ok(None),
        (Destination::Store(store, _), None) => return Ok(Some(store)),
        (Destination::Store(..), Some(why)) => why.clone(),
        (Destination::Unsupported(provider), _) => {
            format!("its provider {provider} is none of aws, azure, gcp and Local")
        }
    };

    let correct = WayOut::edit(&observed.inputs.etcd, Edit::Correct(STORE))
        .saying(format!("Correct {STORE}. To start empty and without backups, remove it"));
    Err(Stall::new(describe_unlisted(&why), correct))
}

fn describe_unlisted(why: &str) -> String {
    format!("no cluster starts, since the backup store can't be listed and may have backups: {why}")
}

/// The newest backups that any member has found.
struct Found<'a> {
    pod: &'a Pod,
    backups: &'a FoundBackups,
}

/// Returns `None` only if the store is proved to have no backup. One member's listing proves that
/// for an object store. A `Local` store needs the listing of each member without data.
fn find_backups(observed: &Observed) -> Result<Option<Found<'_>>, Progress> {
    let has_no_data = |pod: &&Pod| {
        pod.ordinal < observed.target.pods
            && pod.report().is_none_or(|report| report.volume == Volume::Empty)
    };

    let mut found = Vec::new();
    let mut is_listed = false;
    let mut listing_error = None;
    let mut awaited = None;
    for pod in observed.inputs.pods.iter().filter(has_no_data) {
        match current_listing(observed, pod) {
            Some(StoreListing::Empty) => is_listed = true,
            Some(StoreListing::Backups(backups)) => {
                is_listed = true;
                found.push(Found { pod, backups });
            }
            Some(StoreListing::Failed(why)) => listing_error = listing_error.or(Some(why)),
            None => awaited = awaited.or(Some(pod)),
        }
    }

    let is_complete = listing_error.is_none() && awaited.is_none();
    if is_listed && (is_complete || !has_local_store(&observed.inputs.etcd)) {
        return Ok(found.into_iter().max_by_key(|found| found.backups.until));
    }
    if let Some(why) = listing_error {
        return Err(Stall::new(describe_unlisted(why), WayOut::repair(Cause::BackupStore)).into());
    }

    let name = awaited.map_or("a member", |pod| &pod.name);
    let error = awaited.and_then(|pod| pod.backup.as_ref()?.failure());
    let because = error.map_or_default(|error| format!(": {error}"));
    Err(Progress::Waits(format!("{name} has yet to list the backup store{because}")))
}

/// Returns what a pod has found in the store, unless the pod is of an earlier template, and so may
/// have listed another store.
fn current_listing<'p>(observed: &Observed, pod: &'p Pod) -> Option<&'p StoreListing> {
    if !observed.inputs.is_current(pod) {
        return None;
    }
    pod.backup.as_ref()?.listing.as_ref()
}

fn describe_found(store: &OwnedStore, found: &Found<'_>) -> String {
    format!("the prefix {:?} has backups until {:.0}", store.prefix, found.backups.until)
}

fn explain_empty_start(etcd: &Etcd, store: &OwnedStore, found: &Found<'_>) -> Stall {
    let cause = format!("no empty cluster starts, since {}", describe_found(store, found));
    let start_empty =
        move_backups(etcd, store).saying("To start empty instead, back up to another prefix");
    Stall::new(cause, restore_latest(etcd)).or(start_empty)
}

fn explain_other_prefix(etcd: &Etcd, store: &OwnedStore, found: &Found<'_>) -> Stall {
    let cause = format!(
        "the backup in {RESTORE_PREFIX} may be outdated, since {}",
        describe_found(store, found)
    );
    let copy = move_backups(etcd, store)
        .saying("To restore the annotation's backup instead, back up to another prefix");
    Stall::new(cause, restore_latest(etcd)).or(copy)
}

/// Explains why a time before the newest timeline isn't restored: the annotation may be left from
/// the restore that began this timeline.
fn explain_outdated_time(etcd: &Etcd, time: Timestamp, backups: &FoundBackups) -> Option<Stall> {
    let (newest, earlier) = backups.timelines.split_last()?;
    if time >= newest.from {
        return None;
    }

    let cause = format!(
        "{time:.0} in {RESTORE} may be outdated, since cluster {} has later backups, from {:.0} \
         to {:.0}",
        newest.cluster, newest.from, newest.until
    );
    let go_back = match earlier.iter().rfind(|it| (it.from..=it.until).contains(&time)) {
        Some(timeline) => {
            let id = TimelineId { cluster: timeline.cluster, number: timeline.number };
            WayOut::edit(etcd, Edit::Restore(format!("{time} of {id}")))
                .saying("To give up all later writes instead, name the cluster of that time")
        }
        None => WayOut::repair(Cause::Manual("recover.md#if-the-etcd-waits"))
            .saying("To go back to that time instead"),
    };
    Some(Stall::new(cause, restore_latest(etcd)).or(go_back))
}

/// Explains why the first member can't restore a `Local` store: another node has newer backups.
fn explain_other_node(observed: &Observed, found: &Found<'_>) -> Option<Stall> {
    let first = observed.inputs.pod(0)?;
    let has_newest = matches!(
        current_listing(observed, first),
        Some(StoreListing::Backups(own)) if own.until >= found.backups.until
    );
    if has_newest || !has_local_store(&observed.inputs.etcd) {
        return None;
    }

    let cause = format!(
        "{} restores the backup, but the newest one is on the node of {}",
        first.name, found.pod.name
    );
    let copy = format!("Copy the store's directory from that node to the node of {}", first.name);
    Some(Stall::new(cause, WayOut::repair(Cause::BackupStore).saying(copy)))
}

fn restore_latest(etcd: &Etcd) -> WayOut {
    WayOut::edit(etcd, Edit::Restore("latest".to_owned())).saying("To restore the newest backup")
}

/// Advises to back up to a new prefix: the present prefix, followed by the beginning of the Etcd's
/// UID.
fn move_backups(etcd: &Etcd, store: &OwnedStore) -> WayOut {
    let present = clean_prefix(&store.prefix);
    let stem = if present.is_empty() { &etcd.name } else { &present };
    WayOut::edit(etcd, Edit::MoveBackups(format!("{stem}-{:.8}", etcd.uid)))
}
