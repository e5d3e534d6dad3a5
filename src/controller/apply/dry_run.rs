//! Runs the controller's preflight of an operation for a command.

use std::sync::Arc;

use kube::Client;

use super::client::{CollectError, Namespaced};
use super::collect::Collector;
use super::health::{Health, Metrics};
use super::watches;
use crate::controller::change::operation::{OpRequest, OperationError, preflight};
use crate::controller::change::shape;
use crate::controller::etcd::Etcd;
use crate::controller::observe::Observed;
use crate::etcd::namespaces::Namespaces;

/// Returns why the controller would refuse a request now. Reads no Secret, and no other Etcd.
pub(crate) async fn find_blocker(
    client: &Client,
    etcd: &Etcd,
    request: &OpRequest,
) -> Result<Option<OperationError>, CollectError> {
    // These watches send nothing, since their changes aren't polled.
    let (watches, _) =
        watches::start(client, &Arc::new(Health::new(Metrics::default())), &Namespaces::default());
    let api = Namespaced { client, namespace: &etcd.namespace };
    let collector = Collector { api, watches: &watches, etcd: &etcd.key(), is_fresh: true };

    let inputs = Box::pin(collector.collect_own(etcd.clone())).await?;
    Ok(preflight(&shape(Observed::new(inputs)), request).err())
}
