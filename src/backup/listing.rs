//! Lists the store while a member has no data. The controller bootstraps no cluster before it knows
//! whether there is a backup.

use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;

use super::catalog::Catalog;
use super::plan::newest_foreign;
use super::ship::{ERROR_MAX, State};
use super::store::{Store, StoreError};
use super::timeline::Timeline;
use crate::base::kubernetes::Backoff;
use crate::base::member::{FoundBackups, FoundTimeline, StoreListing};
use crate::base::text::{escaped, shortened};

/// How many timelines a report names. The controller only needs older ones for its advice.
const TIMELINES_MAX: usize = 8;
/// Longest time between two listings, after which a corrected Secret or a copied backup counts.
const INTERVAL_MAX: Duration = Duration::from_secs(30);

/// Keeps a recent listing in the state while the member has no data, which means that the directory
/// `wal` doesn't exist. Calls `open` for each listing, so that changed credentials count.
pub(crate) async fn list_while_without_data(
    wal: &Path,
    open: impl Fn() -> Result<Store, StoreError>,
    state: &watch::Sender<State>,
) -> Infallible {
    let mut backoff = Backoff::new(Duration::from_secs(2), INTERVAL_MAX);
    loop {
        let listing = if wal.exists() { None } else { Some(list(open()).await) };
        if state.borrow().listing != listing {
            state.send_modify(|state| state.listing = listing);
        }
        // The interval grows up to `INTERVAL_MAX`, whether or not the listing has failed.
        sleep(backoff.failed()).await;
    }
}

async fn list(store: Result<Store, StoreError>) -> StoreListing {
    match async { Catalog::read(&store?).await }.await {
        Ok(catalog) => summarize(&catalog),
        Err(error) => {
            tracing::warn!(%error, "the store can't be listed");
            StoreListing::Failed(escaped(&shortened(&error.to_string(), ERROR_MAX)))
        }
    }
}

/// Summarizes a store for the controller. A backup counts even if it is incomplete: a person
/// decides whether it can be given up.
fn summarize(catalog: &Catalog) -> StoreListing {
    let of_druid = newest_foreign(catalog).map(|snapshot| snapshot.taken);
    let ends = catalog.timelines.iter().filter_map(Timeline::end);
    let Some(until) = ends.chain(of_druid).max() else { return StoreListing::Empty };

    // A snapshot file from `backup import` counts for `until`, but has no cluster id to report.
    let uploaded = catalog.timelines.iter().filter(|timeline| !timeline.is_imported());
    let mut timelines: Vec<FoundTimeline> = uploaded.filter_map(describe).collect();
    timelines.drain(..timelines.len().saturating_sub(TIMELINES_MAX));
    StoreListing::Backups(FoundBackups { until, timelines })
}

fn describe(timeline: &Timeline) -> Option<FoundTimeline> {
    let until = timeline.end()?;
    let from = timeline.all_fulls().map(|full| full.taken).min().unwrap_or(until);
    Some(FoundTimeline { cluster: timeline.id.cluster, number: timeline.id.number, from, until })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tokio::time::timeout;

    use super::*;
    use crate::backup::note::Note;
    use crate::backup::store::Credentials;
    use crate::backup::testing::{at_second, full_at, part_of};
    use crate::base::member::ClusterId;

    /// etcd-backup-restore has taken it at second 1,700,000,000.
    const OF_DRUID: &str = "v2/Full-00000000-00000009-1700000000.gz";

    fn snapshot(cluster: ClusterId, second: i64) -> [String; 2] {
        let full = full_at(1, 1, second);
        [full.snapshot_name(), full.name(cluster)]
    }

    fn found(names: impl IntoIterator<Item = String>) -> FoundBackups {
        match summarize(&Catalog::of_names(names)) {
            StoreListing::Backups(found) => found,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn every_kind_of_backup_is_found() {
        let cluster = ClusterId(7);
        let [file, description] = snapshot(cluster, 100);
        let part = part_of(2, 9, 200).name(cluster);

        for (name, until) in
            [(file, 100), (description, 100), (part, 200), (OF_DRUID.to_owned(), 1_700_000_000)]
        {
            assert_eq!(found([name.clone()]).until, at_second(until), "{name}");
        }

        let imported = snapshot(cluster, 100).into_iter().chain([Note::Imported.name(cluster)]);
        assert_eq!(found(imported), FoundBackups { until: at_second(100), timelines: Vec::new() });
    }

    #[test]
    fn only_the_newest_timelines_are_named() {
        let names = (1..=20_i64).flat_map(|number| {
            let cluster = ClusterId((21 - number.unsigned_abs()) << 32);
            [snapshot(cluster, number * 100), snapshot(cluster, number * 100 + 50)].concat()
        });
        let timelines = found(names).timelines;

        let (from, until) = (at_second(2000), at_second(2050));
        let newest = FoundTimeline { cluster: ClusterId(1 << 32), number: 1, from, until };
        assert_eq!((timelines.len(), timelines.last()), (8, Some(&newest)));
    }

    #[tokio::test(start_paused = true)]
    async fn listing_follows_the_store_until_the_member_has_data() {
        let folder = tempfile::tempdir().unwrap();
        let store = folder.path().join("store");
        let wal = folder.path().join("wal");
        let open =
            || Store::open(store.to_str().unwrap().parse().unwrap(), &Credentials::default());
        let state = watch::Sender::new(State::default());

        let mut states = state.subscribe();
        let mut until = async |holds: fn(&Option<StoreListing>) -> bool| {
            let change = states.wait_for(|state| holds(&state.listing));
            timeout(2 * INTERVAL_MAX, change).await.unwrap().unwrap();
        };
        let steps = async {
            until(|listing| matches!(listing, Some(StoreListing::Failed(_)))).await;
            fs::create_dir_all(store.join("v2")).unwrap();
            until(|listing| *listing == Some(StoreListing::Empty)).await;
            fs::write(store.join(OF_DRUID), "").unwrap();
            until(|listing| matches!(listing, Some(StoreListing::Backups(_)))).await;
            fs::create_dir(&wal).unwrap();
            until(Option::is_none).await;
        };

        tokio::select! {
            () = steps => {}
            never = list_while_without_data(&wal, open, &state) => match never {},
        }
    }
}
