//! Defines what the controller and the agents write for each other, and what both know about a
//! member.
//!
//! | from | to | where | what |
//! |---|---|---|---|
//! | controller | agent | ConfigMap `<name>-config`, key [`Config::KEY`] | [`Config`]: how the member runs, and which cluster it joins |
//! | controller | agent | ConfigMap `<name>-config`, key [`Starts::KEY`] | [`Starts`]: how often etcd was started, as observed |
//! | controller | agent | ConfigMap `<name>-cluster`, immutable | [`ClusterRecord`]: which cluster was formed or joined, and [`FORMER_CLUSTERS`] |
//! | controller | agent | annotation [`BOOTSTRAP_PERMIT`] on the member's pod | [`BootstrapPermit`]: how to bootstrap a cluster |
//! | controller | agent | annotation [`REMOVAL_REQUEST`] on the member's pod | [`RemovalRequest`]: which member to remove |
//! | controller | agent | annotation [`EVICTION_REQUEST`] on a member's pod | [`EvictionRequest`]: which member to remove, without letting it join again |
//! | controller | agent | annotation [`TASK_REQUEST`] on the member's pod | [`TaskRequest`]: what to do once |
//! | controller | backup | annotation [`SNAPSHOT_REQUEST`] on the member's pod | [`SnapshotRequest`]: back up at once |
//! | backup | controller | annotation [`BACKUP_REPORT`] on the member's pod | [`BackupReport`]: how far the backup is |
//! | controller | agent | `users.json` in the members' ConfigMap | etcd's users, the key prefixes that they may access, and where their passwords are |
//! | controller | agent | `drain-seconds` in the members' ConfigMap | how long a member serves after it has left the Service |
//! | controller | agent | `claim-template` in the members' ConfigMap | how the PVCs are named |
//! | agent | controller | annotation [`MEMBER_REPORT`] on the member's pod | [`Report`]: what the member is, and what it waits for |
//!
//! The members' ConfigMap is `<name>-config`. Everything is JSON with the version of its format
//! (see `format`). Readers ignore what they don't know, since the controller and the agents are of
//! different releases while an upgrade is rolled out or rolled back.
//!
//! RBAC can't restrict single annotations, so `manifests/standalone/policies.yaml` lets only the
//! controller write permits and requests, and only a pod's own token write that pod's reports. The
//! readers also limit what a forged annotation can do:
//!
//! - A permit could create a second cluster. An agent accepts one only for its own Etcd, only if
//!   that has no source and no recorded cluster, and only on a volume that never had a WAL.
//! - Requests for removals and evictions could reduce a cluster to one voter. An agent removes only
//!   the named member, and only if the other voters keep a quorum.
//! - Requests for tasks and snapshots could slow down or stop a member, compact the history, delete
//!   former data, or disable authentication. An agent clears the alarm `CORRUPT` only if all voters
//!   have the same keys.
//! - A report could falsify the status, and delay an update or a removal. The controller reads at
//!   most 4 KiB, and only from the Etcd's own pods. Before a change of the membership, agents ask
//!   etcd itself.

mod backup_report;
mod cluster_record;
pub(crate) mod comparison;
mod config;
mod empty_voters;
mod first_annotations;
pub(crate) mod format;
mod id;
mod listing;
mod report;
mod requests;
pub(crate) mod restored_data;
pub(crate) mod security;
pub(crate) mod stamp;
mod starts;
mod stored_sentences;
pub(crate) mod succession;
#[cfg(test)]
pub(crate) mod testing;
mod usage;
pub(crate) mod users;

pub use backup_report::BackupReport;
pub use cluster_record::ClusterRecord;
pub use config::{Advertised, Config, Endpoints, EtcdSettings, Owner, Scheme, Source, TlsFiles};
pub(crate) use empty_voters::EmptyVoters;
pub(crate) use first_annotations::{find_annotation, former_annotation};
pub(crate) use id::Identity;
pub use id::{ClusterId, MemberId};
pub use listing::{FoundBackups, FoundTimeline, StoreListing};
pub use report::{
    Alarm, Eviction, Listed, Progress, Report, Role, TaskResult, Volume, WaitReason, Waiting,
};
pub(crate) use report::{Expiring, ReportSizeError, has_no_vote};
pub(crate) use requests::Preparation;
pub use requests::{
    BootstrapPermit, EvictionRequest, RemovalRequest, RestoreRequest, SnapshotRequest, Task,
    TaskRequest,
};
pub(crate) use security::{Authentication, PasswordRef, SecurityReport};
pub use starts::{SeenStarts, Starts};
pub(crate) use succession::{FORMER_CLUSTERS, LastEntry};
pub use usage::Usage;

/// Returns how many votes are a quorum of this many voters.
pub(crate) const fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}

/// Annotation with a bootstrap permit. Written only by the controller.
pub const BOOTSTRAP_PERMIT: &str = "etcd-warden.dev/bootstrap-permit";
/// Annotation with a removal request. Written only by the controller.
pub const REMOVAL_REQUEST: &str = "etcd-warden.dev/removal-request";
/// Annotation with an eviction request. Written only by the controller.
pub const EVICTION_REQUEST: &str = "etcd-warden.dev/eviction-request";
/// Annotation with a task. Written only by the controller.
pub const TASK_REQUEST: &str = "etcd-warden.dev/task-request";
/// Annotation with a request for a snapshot. Written only by the controller. The kubelet hands the
/// annotation to the backup process as a file.
pub(crate) const SNAPSHOT_REQUEST: &str = "etcd-warden.dev/snapshot-request";
/// Annotation with a member's report. Written only with the pod's own token.
pub const MEMBER_REPORT: &str = "etcd-warden.dev/member-report";
/// Annotation with the report of a member's backup. Written only with the pod's own token.
pub(crate) const BACKUP_REPORT: &str = "etcd-warden.dev/backup-report";

/// Key in the members' ConfigMap: how long a member keeps serving after leaving the Service.
pub(crate) const DRAIN_KEY: &str = "drain-seconds";
/// The default for [`DRAIN_KEY`]. kube-proxy needs about a second to stop routing to a pod.
pub(crate) const DRAIN_SECONDS: u64 = 5;
/// Key in the members' ConfigMap that exists once the source's members have left the cluster.
/// Agents then ignore the source's endpoints, which stay in a pod's configuration until the pod is
/// replaced.
pub(crate) const SOURCES_LEFT_KEY: &str = "sources-left";
/// Key in the members' ConfigMap: the name of the volume claim template, with which the names of
/// the PVCs begin.
pub(crate) const CLAIM_TEMPLATE_KEY: &str = "claim-template";
