//! Operations: what is requested of a cluster once, by an `EtcdOpsTask`, an annotation, a schedule, an alarm or the spec.
//!
//! A kind of operation is one file and one row of [`KINDS`]. It decides what is next from what is observed, and from the record
//! in `status.operations`, which is written before each step. So any controller can go on after a crash.
//!
//! | file | what is in it |
//! |---|---|
//! | `kind` | what a kind has to decide |
//! | `sources` | which operations are requested now |
//! | `progress` | the records: admission, stages, deadlines, cancellation, history |
//! | `succession` | the stages that `restore`, `recover` and `revert` share |

mod authenticate;
mod compact;
mod defragment;
mod discard;
mod downgrade;
mod kind;
mod lead;
mod progress;
mod recover;
mod replace_member;
mod replace_volumes;
mod restart;
mod restore;
mod revert;
mod rotate_ca;
mod snapshot;
mod sources;
mod succession;

use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::controller::etcd::Etcd;
use crate::etcd::Operation;
pub(in crate::controller) use authenticate::{
    NAME as SYNC_AUTHENTICATION, authentication_revision, pending_authentication,
};
pub(super) use downgrade::snapshot_after_downgrade;
use kind::Kind;
pub(crate) use kind::{Fault, NO_MEMBER};
pub(in crate::controller) use progress::Operations;
pub(super) use rotate_ca::Rotation;
pub(crate) use sources::annotation_of;
pub(in crate::controller) use sources::unusable_requests;

/// Reads the parameters of a kind.
type Read = fn(&Value) -> serde_json::Result<Box<dyn Kind>>;

/// Every kind of operation, by its name in `spec.config` of an `EtcdOpsTask`.
const KINDS: &[(&str, Read)] = &[
    (compact::NAME, read::<compact::Compact>),
    (defragment::NAME, read::<defragment::Defragment>),
    (discard::NAME, read::<discard::Discard>),
    (downgrade::NAME, read::<downgrade::Downgrade>),
    (lead::NAME, read::<lead::Lead>),
    (snapshot::NAME, read::<snapshot::Snapshot>),
    (recover::NAME, read::<recover::Recover>),
    (replace_member::NAME, read::<replace_member::ReplaceMember>),
    (replace_volumes::NAME, read::<replace_volumes::ReplaceVolumes>),
    (restart::NAME, read::<restart::Restart>),
    (restore::NAME, read::<restore::Restore>),
    (revert::NAME, read::<revert::Revert>),
    (rotate_ca::NAME, read::<rotate_ca::RotateCa>),
    (authenticate::NAME, read::<authenticate::SyncAuthentication>),
];

fn read<K: Kind + DeserializeOwned + 'static>(parameters: &Value) -> serde_json::Result<Box<dyn Kind>> {
    Ok(Box::new(K::deserialize(parameters)?))
}

/// Lists the names of all kinds of operations.
pub fn operation_kinds() -> impl Iterator<Item = &'static str> {
    KINDS.iter().map(|(name, _)| *name)
}

/// An operation as it is requested.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Request {
    /// The name of its kind.
    pub(crate) kind: String,
    pub(crate) parameters: Value,
}

impl Request {
    pub(crate) fn new(kind: &str, parameters: Value) -> Self {
        Self { kind: kind.to_owned(), parameters }
    }

    fn of(operation: &Operation) -> Self {
        Self::new(&operation.kind, serde_json::from_str(&operation.parameters).unwrap_or_default())
    }

    fn read(&self) -> Result<Box<dyn Kind>, Fault> {
        let unsupported = |why: String| Fault::new("ERR_UNSUPPORTED_TASK", why);
        let Some((name, read)) = KINDS.iter().find(|(name, _)| *name == self.kind) else {
            let known = operation_kinds().collect::<Vec<_>>().join(", ");
            return Err(unsupported(format!("spec.config has {:?}: write one of {known}", self.kind)));
        };
        read(&self.parameters)
            .map_err(|error| unsupported(format!("spec.config.{name} can't be read: {error}")))
    }

    /// Checks that it is possible for an Etcd, and returns what would happen.
    pub(crate) fn admit(&self, etcd: &Etcd) -> Result<String, Fault> {
        let kind = self.read()?;
        kind::admit(&*kind, etcd).map(|()| kind.describe())
    }
}

/// Whether a recovery, a restore or a revert is pending or in progress.
pub(super) fn wants_succession(etcd: &Etcd) -> bool {
    let mut active = etcd.status.operations.iter().filter(|operation| operation.is_active());
    active.any(|operation| Request::of(operation).read().is_ok_and(|kind| kind.is_succession()))
}

/// Checks that an operation can still be cancelled. The error says why not.
pub(crate) fn check_cancellable(operation: &Operation) -> Result<(), String> {
    Request::of(operation).read().ok().and_then(|kind| kind.committed(operation)).map_or(Ok(()), Err)
}
