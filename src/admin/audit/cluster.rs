//! Reads the records that the servers keep in the cluster, and says what they cover.
//!
//! The records are in ConfigMaps, and a *segment* is the content of one such ConfigMap.

use std::collections::HashSet;
use std::time::Duration;
use std::{fmt, io};

use jiff::Timestamp;
use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::{Api, Client};
use tokio::time::sleep;

use crate::base::kubernetes::Target;
use crate::base::text::{counted, escaped};
use crate::webhook::cluster_log::{Dropped, LineId, Store, StoreError, WRITE_INTERVAL};

/// How long a server's write takes, at most, on a healthy cluster.
const WRITE_TIME: Duration = Duration::from_millis(500);

/// The binding that lets the servers write the ConfigMaps. The chart omits it if the log in the
/// cluster is switched off.
const ROLE_BINDING: &str = "etcd-warden-audit";

/// Why the records can't be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ClusterLogError {
    #[error("{}", match .0 {
        StoreError::Call(error) => error.to_person(),
        error => error.to_string(),
    })]
    Store(#[from] StoreError),
    #[error(
        "the namespace {0} has no audit records. If the servers run in another one, write \
         --from-cluster=NAMESPACE. Otherwise they lack --audit-in-cluster, or its ConfigMaps were \
         deleted"
    )]
    Missing(String),
}

/// The records in one namespace.
pub(crate) struct ClusterRecords {
    store: Store,
    /// The stored records that [`Self::take_new`] has returned.
    taken: HashSet<LineId>,
    /// Whether [`ROLE_BINDING`] is known to be missing.
    lacks_binding: bool,
}

impl ClusterRecords {
    /// Reads the records. They include those of all requests that were answered before.
    pub(crate) async fn read(client: Client, namespace: &str) -> Result<Self, ClusterLogError> {
        let bindings = Api::<RoleBinding>::namespaced(client.clone(), namespace);
        let mut store = Store::new(client, namespace);
        store.refresh().await?;
        if store.is_empty() {
            return Err(ClusterLogError::Missing(escaped(namespace)));
        }

        // A server pauses for `WRITE_INTERVAL` after each write, and holds new records back
        // meanwhile. If that pause isn't over, wait for the next write, and read again.
        let last_write = store.segments().map(|segment| segment.header.written_at).max();
        let elapsed = Timestamp::now().duration_since(last_write.unwrap_or_default());
        let elapsed = Duration::try_from(elapsed).unwrap_or_default();
        if let Some(remaining) = (WRITE_INTERVAL + WRITE_TIME).checked_sub(elapsed) {
            sleep(remaining).await;
            store.refresh().await?;
        }

        // The user may lack the permission to read the binding, so only "not found" counts.
        let target = Target::in_namespace("get", "rolebindings", namespace, ROLE_BINDING);
        let binding = target.call(bindings.get_metadata(ROLE_BINDING)).await;
        let lacks_binding = binding.is_err_and(|error| error.is_not_found());
        Ok(Self { store, taken: HashSet::new(), lacks_binding })
    }

    /// Reads what has changed in the cluster.
    pub(crate) async fn refresh(&mut self) -> Result<(), ClusterLogError> {
        Ok(self.store.refresh().await?)
    }

    /// Returns the records that no earlier call has returned, oldest first.
    pub(crate) fn take_new(&mut self) -> io::Result<Vec<u8>> {
        let is_new = |id: &LineId| !self.taken.contains(id);
        let mut lines = Vec::new();
        for segment in self.store.segments().filter(|segment| segment.ids.iter().any(is_new)) {
            lines.extend(segment.lines()?.into_iter().filter(|line| is_new(&line.id)));
        }

        self.taken = self.store.segments().flat_map(|it| it.ids.iter().cloned()).collect();
        lines.sort_by_key(|line| line.id.time);
        Ok(lines.into_iter().map(|line| line.text).collect::<Vec<_>>().concat())
    }

    /// Returns the period and the gaps of the records, or `None` if no ConfigMap can be read.
    pub(crate) fn coverage(&self) -> Option<Coverage> {
        let mut dropped = Dropped::default();
        for segment in self.store.segments() {
            dropped.add_all(&segment.header.dropped);
        }

        let since = self.store.segments().map(|segment| segment.header.since).min()?;
        let written_at = self.store.segments().map(|segment| segment.header.written_at).max()?;
        let deleted = self.store.missing();
        Some(Coverage { since, written_at, dropped, deleted, lacks_binding: self.lacks_binding })
    }

    /// Returns a sentence for each ConfigMap whose records are missing.
    pub(crate) fn describe_unreadable(&self) -> Vec<String> {
        let describe = |(name, why)| format!("can't read the ConfigMap {name}: {}", escaped(why));
        self.store.unreadable().map(describe).collect()
    }
}

/// Which records the cluster has, and which it is known to lack.
#[derive(Debug)]
pub(crate) struct Coverage {
    since: Timestamp,
    written_at: Timestamp,
    /// For each namespace, how many records the servers have dropped.
    dropped: Dropped,
    /// The names of deleted ConfigMaps.
    deleted: Vec<String>,
    lacks_binding: bool,
}

impl fmt::Display for Coverage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { since, written_at, dropped, deleted, lacks_binding } = self;
        write!(formatter, "the log in the cluster began at {since:.0}, ")?;
        write!(formatter, "was last written at {written_at:.0}, and has dropped ")?;

        let losses = dropped.0.iter().map(|(namespace, lost)| {
            let namespace = match namespace.as_str() {
                Dropped::OTHERS => "other namespaces".to_owned(),
                name => escaped(name),
            };
            format!("{} of {namespace} (until {:.0})", counted(lost.count, "record"), lost.newest)
        });
        let losses = losses.collect::<Vec<_>>().join(", ");
        formatter.write_str(if losses.is_empty() { "no record" } else { &losses })?;

        if !deleted.is_empty() {
            write!(formatter, ". The records of the deleted {} are missing", deleted.join(", "))?;
        }
        if *lacks_binding {
            write!(
                formatter,
                ". Later rejections may be missing, since there is no RoleBinding {ROLE_BINDING}"
            )?;
        }
        Ok(())
    }
}
