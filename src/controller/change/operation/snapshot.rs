//! `onDemandSnapshot`: the backup process of one member takes a snapshot, a follower's if possible.
//! While that process fails, another member is asked too. A snapshot disrupts nothing, and only
//! waits for earlier snapshots.

use serde::Deserialize;

use super::kind::{Next, OperationError, OperationKind, StageEntry};
use crate::base::member::{Role, SnapshotRequest};
use crate::controller::etcd::Etcd;
use crate::controller::observe::{Observed, Pod};
use crate::controller::plan::Write;
use crate::controller::render::Destination;
use crate::etcd::Operation;
use crate::etcd::operation::OpStage;

pub(super) const NAME: &str = "onDemandSnapshot";
const FAILED: &str = "ERR_CREATE_SNAPSHOT";

/// How long a full snapshot may take, unless the task sets a timeout.
const FULL_SECONDS: u64 = 900;
/// How long the upload of the WAL may take, unless the task sets a timeout.
const DELTA_SECONDS: u64 = 60;

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct TakeSnapshot {
    /// `delta` uploads only the WAL. Anything else takes a full snapshot.
    #[serde(rename = "type")]
    kind: Option<String>,
    timeout_seconds_full: Option<u64>,
    timeout_seconds_delta: Option<u64>,
}

impl OperationKind for TakeSnapshot {
    fn describe(&self) -> String {
        if self.is_full() { "a member takes a full snapshot" } else { "a member uploads its WAL" }
            .to_owned()
    }

    fn admit(&self, etcd: &Etcd, _: u32) -> Result<(), OperationError> {
        if matches!(Destination::from_etcd(etcd), Destination::Store(..)) {
            return Ok(());
        }
        let message =
            format!("{} isn't backed up: name a store in its spec.backup.store", etcd.name);
        Err(OperationError::new("ERR_BACKUP_NOT_ENABLED", message))
    }

    fn next(&self, observed: &Observed, operation: &Operation, earlier: &[Operation]) -> Next {
        let request_id = operation.request_id();
        let mut results = observed
            .inputs
            .pods
            .iter()
            .filter_map(|pod| Some((pod, pod.backup.as_ref()?.requested.as_ref()?)));
        if let Some((pod, result)) = results.find(|(_, result)| result.request_id == request_id) {
            let message = format!("{}: {}", pod.name, result.message);
            return if result.failed {
                Next::Failed(OperationError::new(FAILED, message))
            } else {
                Next::Succeeded(message)
            };
        }
        if let Some(first) = earlier.iter().find(|other| other.is_active() && other.kind == NAME) {
            return Next::Waits(format!(
                "{} is carried out first",
                first.task.as_ref().unwrap_or(&first.id)
            ));
        }

        let able = observed
            .inputs
            .pods
            .iter()
            .filter(|pod| !pod.is_terminating && pod.can_take_snapshot());
        // A pod whose backup process fails isn't `able`. If only such a pod was asked, `asked` is
        // empty, and another pod gets the request.
        let (asked, others): (Vec<&Pod>, Vec<&Pod>) =
            able.partition(|pod| pod.snapshot_requested.as_ref() == Some(&request_id));

        // Reading the whole database costs the leader more than a follower.
        let best =
            others.into_iter().min_by_key(|pod| (pod.role() == Some(Role::Leader), pod.ordinal));
        let stage =
            StageEntry::for_cluster(OpStage::Snapshot, "a member is asked for it".to_owned())
                .within(self.timeout_seconds());

        if asked.is_empty()
            && let Some(pod) = best
        {
            let request = SnapshotRequest { request_id, full: self.is_full() };
            return Next::EnterAndWrite(stage, Write::RequestSnapshot(pod.into(), Some(request)));
        }
        Next::Enter(stage)
    }

    fn expired(&self, observed: &Observed, _: &str) -> OperationError {
        let error = observed
            .inputs
            .pods
            .iter()
            .find_map(|pod| Some((&pod.name, pod.backup.as_ref()?.failure()?)));
        let because = error.map_or_default(|(pod, error)| format!(": {pod}: {error}"));
        let name = &observed.inputs.etcd.name;
        OperationError::new(
            FAILED,
            format!(
                "no member of {name} has taken it within {} s{because}",
                self.timeout_seconds()
            ),
        )
    }
}

impl TakeSnapshot {
    fn is_full(&self) -> bool {
        self.kind.as_deref() != Some("delta")
    }

    fn timeout_seconds(&self) -> u64 {
        if self.is_full() {
            self.timeout_seconds_full.unwrap_or(FULL_SECONDS)
        } else {
            self.timeout_seconds_delta.unwrap_or(DELTA_SECONDS)
        }
    }
}
