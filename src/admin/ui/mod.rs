//! A live, read-only page about Etcds, backups and rejected manifests.
//!
//! The page needs no build step, and polls for JSON. The program embeds the files in `page/`.

mod fleet;
mod recoverable;
mod rejected;
mod rejection;
mod routes;

use std::io;
use std::sync::Arc;

use tokio::net::TcpListener;

pub(crate) use self::fleet::Fleet;
pub(crate) use self::recoverable::Backups;
pub(crate) use self::rejected::Rejected;
use crate::admin::remote::RemoteEtcd;
use crate::backup::store::Store;

/// Why a part of the page can't be shown.
type PageError = Box<dyn std::error::Error + Send + Sync>;

/// What the page shows.
pub(crate) struct Sources {
    /// The first segment of every path.
    pub(crate) token: String,
    pub(crate) cluster: Option<(RemoteEtcd, Arc<Fleet>)>,
    /// The flags that name the Kubernetes cluster in a command.
    pub(crate) cluster_flags: Vec<String>,
    /// A store, and the arguments that name the store in a command.
    pub(crate) store: Option<(Store, Vec<String>)>,
    pub(crate) backups: Backups,
    pub(crate) rejected: Option<Rejected>,
}

/// Serves the page until the future is dropped.
pub(crate) async fn serve(listener: TcpListener, sources: Sources) -> io::Result<()> {
    let fleet = sources.cluster.as_ref().map(|(_, fleet)| Arc::clone(fleet));
    let watch = async {
        match fleet {
            Some(fleet) => fleet.watch().await,
            None => std::future::pending().await,
        }
    };

    tokio::select! {
        served = axum::serve(listener, routes::router(sources)) => served,
        () = watch => Ok(()),
    }
}
