//! The released way to run a backup, as adapters.
#![deprecated = "use `etcd-warden backup` instead"]
#![allow(deprecated, reason = "adapters use each other")]

use std::path::PathBuf;
use std::time::Duration;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{Backup, FullsDue, Session, ShipError, State};
use crate::backup::retention::Retention;
use crate::backup::store::{Mounted, Store};
use crate::data_dir::wal;
use crate::etcd_client::Endpoint;

/// How to back up.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Time between two uploads. If all members are lost, so are the writes since the last upload.
    /// `None` means that only full snapshots are taken.
    pub period: Option<Duration>,
    /// When full snapshots are taken.
    pub fulls: FullsDue,
    /// What to keep. `None` means that nothing is ever deleted.
    pub retention: Option<Retention>,
}

/// An etcd that is backed up.
#[derive(Clone, Debug)]
pub struct Shipper {
    /// The member, on this machine.
    pub endpoint: Endpoint,
    /// The member's data directory.
    pub data: PathBuf,
    /// Where the backups go.
    pub store: Store,
    /// The mounted credentials for the store, if any.
    pub credentials: Option<Mounted>,
    /// How to back up.
    pub settings: Settings,
    /// Whether the member exits together with the backup. Clients can write until the member has
    /// exited.
    pub ends_with_member: bool,
    /// A file in which a snapshot can be requested, if any.
    pub requests: Option<PathBuf>,
    /// Receives how far the backup is.
    pub state: watch::Sender<State>,
}

impl From<Shipper> for Backup {
    fn from(shipper: Shipper) -> Self {
        let Shipper {
            endpoint,
            data,
            store,
            credentials,
            settings,
            ends_with_member,
            requests,
            state,
        } = shipper;
        Self {
            endpoint,
            wal: wal::directory(&data),
            data,
            store,
            credentials,
            period: settings.period,
            fulls: settings.fulls,
            hash_every: Some(Duration::from_hours(1)),
            retention: settings.retention,
            ends_with_member,
            pod: None,
            requests,
            state,
        }
    }
}

impl Shipper {
    /// Backs up until `stop` is cancelled, the credentials change, or something fails.
    pub async fn back_up(&self, stop: &CancellationToken) -> Result<(), ShipError> {
        Session::default().back_up(self.clone().into(), stop).await
    }
}

/// Backs up until `stop` is cancelled, and tries again whatever fails.
pub async fn run(
    connect: impl Fn() -> Result<Shipper, ShipError>,
    state: &watch::Sender<State>,
    stop: &CancellationToken,
) {
    Session::default().run(|| connect().map(Backup::from), state, stop).await;
}
