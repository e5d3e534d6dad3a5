//! The stages that `restore`, `recover` and `revert` share. A new cluster succeeds the present
//! cluster, in the same pods and volumes.
//!
//! One member prepares the new cluster's data while the present cluster still runs. Then all pods
//! stop, the record of the cluster is replaced, and the pods return. The new cluster has another
//! id, so that no former member can disturb it. The new cluster can't begin twice, since only one
//! volume has its data.
//!
//! A former cluster never runs again, not even for `revert`, and etcd's `--force-new-cluster` isn't
//! used. With the same id, two old members could be a quorum of their own, and revisions would go
//! back.
//!
//! | stage | what happens |
//! |---|---|
//! | `Inspect` | the members say how far their data goes |
//! | `Prepare` | one member creates the data of the new cluster |
//! | `Stop`, `Switch` | all pods end, and the record is replaced |
//! | `Start`, `Join` | the pods set their data aside. One member starts the new cluster, and the other members join |

mod prepare;
pub(super) mod rival;
mod switch;

use jiff::SignedDuration;

use super::kind::{Next, OperationError, OperationKind, check_alone, ordinal};
use crate::base::member::{ClusterId, RestoreRequest};
use crate::controller::etcd::Etcd;
use crate::controller::observe::Observed;
use crate::controller::observe::copies::LostCopies;
use crate::etcd::Operation;
use crate::etcd::operation::OpStage;
use prepare::prepare;
use switch::{start, switch};

/// The end of the message that rejects a succession in a shared cluster. It follows the names of
/// the other owners' members.
const SPLIT_WARNING: &str = "which would continue as a second cluster: \
                             `etcd-warden explain docs/recover.md#a-shared-cluster` says \
                             what to do";
pub(super) const NO_DATA: &str = "ERR_NO_DATA";

/// How long a member that may have data has to answer. An agent whose etcd keeps crashing checks
/// for requests once a minute.
const ANSWER_TIMEOUT: SignedDuration = SignedDuration::from_secs(90);

/// Where the keys of the new cluster come from.
pub(super) enum DataOrigin {
    Backup(RestoreRequest),
    /// The data of `cluster` on the members' volumes. Unless a member is named, `needed` volumes
    /// must have such data.
    Volumes {
        cluster: ClusterId,
        needed: usize,
    },
}

/// What distinguishes the kinds of operations that have these stages.
pub(super) trait Successor {
    /// Says what the new cluster begins with.
    fn begins_with(&self) -> String;

    /// Returns the member that is to prepare the new cluster, if the request names a member.
    fn member(&self) -> Option<&str>;

    /// Whether a person has declared the voters of other owners lost.
    fn gives_up_others(&self) -> bool {
        false
    }

    /// Checks that no voter of another owner would be left behind against a person's will.
    fn check_others(&self, etcd: &Etcd) -> Result<(), OperationError> {
        check_unshared(etcd)
    }

    /// Checks that the operation is possible.
    fn check(&self, etcd: &Etcd, pods: u32) -> Result<(), OperationError>;

    /// Returns the origin of the new cluster's keys, or why the present cluster must not be
    /// stopped.
    fn origin(&self, observed: &Observed, present: ClusterId)
    -> Result<DataOrigin, OperationError>;
}

impl<S: Successor> OperationKind for S {
    fn describe(&self) -> String {
        format!(
            "a new cluster is prepared from {}. Then all members stop, set their data aside, and \
             start as that cluster",
            self.begins_with()
        )
    }

    fn is_succession(&self) -> bool {
        true
    }

    fn admit(&self, etcd: &Etcd, pods: u32) -> Result<(), OperationError> {
        self.check_others(etcd)?;
        if let Some(member) = self.member() {
            ordinal(etcd, awake_size(etcd, pods), member)?;
        }
        self.check(etcd, pods)
    }

    fn committed(&self, operation: &Operation) -> Option<String> {
        let has_stopped =
            operation.is_at(&[OpStage::Stop, OpStage::Switch, OpStage::Start, OpStage::Join]);
        has_stopped.then(|| {
            "the members were stopped already. etcd-warden revert returns to their data \
             afterwards"
                .to_owned()
        })
    }

    fn next(&self, observed: &Observed, operation: &Operation, _: &[Operation]) -> Next {
        match operation.stage() {
            Some(OpStage::Stop | OpStage::Switch) => switch(observed, operation),
            Some(OpStage::Start | OpStage::Join) => start(observed, operation),
            // `prepare` returns a wait or a failure as an error only so that it can use `?`.
            _ => prepare(self, observed, operation).unwrap_or_else(|next| next),
        }
    }

    fn expired(&self, observed: &Observed, wait: &str) -> OperationError {
        let has_started = observed
            .inputs
            .succession()
            .is_some_and(|succession| succession.operation.is_at(&[OpStage::Start, OpStage::Join]));
        let state = if observed.is_new_cluster || has_started {
            "the new cluster is recorded, and its members keep trying"
        } else {
            "the cluster wasn't replaced"
        };
        OperationError::new(
            "ERR_DEADLINE_EXCEEDED",
            format!("no progress until its deadline; {state}: {wait}"),
        )
    }
}

/// Checks that the cluster has only this Etcd's members.
pub(super) fn check_unshared(etcd: &Etcd) -> Result<(), OperationError> {
    if etcd.is_joining() {
        return Err(OperationError::shared(etcd, "its source", SPLIT_WARNING));
    }
    check_alone(etcd, SPLIT_WARNING)
}

/// Returns how many pods must keep running although the succession has decided to stop them. That
/// happens if a PVC was deleted since: its data would be gone with its pod.
pub(super) fn unstoppable_pods(observed: &Observed) -> Option<u32> {
    if !observed.inputs.succession()?.is_stopped()
        || observed.check_copies(LostCopies::Cluster).is_ok()
    {
        return None;
    }
    let pods = observed.inputs.stateful_set()?.kept_pods();
    (pods > 0).then_some(pods)
}

/// Returns `pods`, or for a hibernated Etcd the number of pods that its known members need, at
/// least one.
fn awake_size(etcd: &Etcd, pods: u32) -> u32 {
    let known = etcd.status.members.iter().filter_map(|member| etcd.ordinal(&member.name));
    if pods > 0 { pods } else { known.max().unwrap_or_default().saturating_add(1) }
}
