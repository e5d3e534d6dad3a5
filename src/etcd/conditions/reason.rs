//! Why a condition has its status. Each reason belongs to one status, and has an explanation.

use super::explanation::{
    BACKUP_PAGE, CERTIFICATE_PAGE, CHANGE_PAGE, DISK_PAGE, DOWN_PAGE, Explanation, FOREIGN_PAGE,
    FULL_PAGE, MEMBER_PAGE,
};
use super::kind::{ConditionStatus, ConditionType};

/// Defines [`Reason`] from rows of this form:
///
/// ```text
/// Variant = "name in the status": status, [condition types], page of the manual or "",
///     "summary", alarm "etcd's alarm that causes it";
/// ```
///
/// The alarm is optional.
macro_rules! reasons {
    ($($reason:ident = $name:literal: $status:ident, [$($kind:ident),+], $page:expr, $summary:literal $(, alarm $alarm:literal)?;)+) => {
        /// The `reason` of a condition.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display, strum::EnumIter)]
        #[derive(strum::IntoStaticStr)]
        #[strum(const_into_str)]
        pub(crate) enum Reason { $(#[strum(serialize = $name)] $reason,)+ }

        impl Reason {
            pub(crate) const fn status(self) -> ConditionStatus {
                match self { $(Self::$reason => ConditionStatus::$status,)+ }
            }

            pub(crate) fn explain(self) -> Explanation {
                match self { $(Self::$reason => Explanation {
                    $(alarm: Some($alarm),)?
                    ..Explanation::new(self, $summary, $page)
                        .for_conditions(&[$(ConditionType::$kind),+], self.status())
                },)+ }
            }
        }
    };
}

reasons! {
    Quorate = "Quorate": True, [Ready], "",
        "A member answers linearizable reads, so the cluster has a quorum.";
    QuorumLost = "QuorumLost": False, [Ready], DOWN_PAGE,
        "Too few voters answer, so clients can neither read nor write. If their volumes won't \
         return, run `etcd-warden recover NAME --dry-run`.";
    Restoring = "Restoring": False, [Ready], "recover.md#replace-the-cluster",
        "A restore, a recovery or a revert has stopped the members, and the new cluster hasn't \
         started yet.";
    NotQuorateYet = "NotQuorateYet": Unknown, [Ready], MEMBER_PAGE,
        "The cluster is being created or joined, and no member has answered yet.";
    NoMembersInStatus = "NoMembersInStatus": Unknown,
        [Ready, AllMembersReady], "operate.md#create-a-cluster",
        "The Etcd has no cluster yet. The message says what the controller waits for.";
    Terminating = "Terminating": Unknown, [Ready], "delete.md#delete",
        "The Etcd is being deleted.";
    NotReported = "NotReported": Unknown,
        [Ready, DataVolumesReady, BackupReady, TlsReady, AuthenticationReady],
        MEMBER_PAGE,
        "The members that would know don't run, or haven't reported yet.";
    Hibernated = "Hibernated": Unknown,
        [Ready, Writable, AllMembersReady, DataVolumesReady, BackupReady, ScaleOperationComplete],
        "operate.md#hibernate",
        "`spec.replicas` is 0, so no member runs.";
    NoAlarm = "NoAlarm": True, [Writable], "",
        "A quorum answers, and no alarm is raised.";
    NoSpace = "NoSpace": False, [Writable], FULL_PAGE,
        "The database has reached its quota, so etcd has raised the alarm NOSPACE, and rejects \
         writes. Raise `spec.etcd.quota`, or delete keys.",
        alarm "NOSPACE";
    MembersDiffer = "MembersDiffer": False,
        [Writable], "member-down.md#members-have-different-data",
        "etcd has raised the alarm CORRUPT, and rejects writes. Replace the member whose data \
         differs.",
        alarm "CORRUPT";
    NotQuorate = "NotQuorate": Unknown,
        [Writable, Ready, AllMembersReady, DataVolumesReady, BackupReady, ScaleOperationComplete],
        DOWN_PAGE,
        "The condition can't be checked without a quorum.";
    AllMembersReady = "AllMembersReady": True, [AllMembersReady], "",
        "Every member has a vote, and answers.";
    NotAllMembersReady = "NotAllMembersReady": False, [AllMembersReady], MEMBER_PAGE,
        "A member has no vote, or doesn't answer. The word in brackets in the message is the \
         member's own reason.";
    MembersPartitioned = "MembersPartitioned": False,
        [AllMembersReady], "member-down.md#members-cant-reach-each-other",
        "All members serve, but some can't reach each other. Repair the network between them: \
         evictions wait until then.";
    AllMembersUpdated = "AllMembersUpdated": True, [AllMembersUpdated], "",
        "Every pod is as the spec wants it, and its member has started in it.";
    NotAllMembersUpdated = "NotAllMembersUpdated": False, [AllMembersUpdated], CHANGE_PAGE,
        "A pod is being replaced or resized, or waits for that.";
    UpgradePending = "UpgradePending": False, [AllMembersUpdated], "upgrade.md#members-restart",
        "The members still run the agent of an earlier etcd-warden, and wait for their turn or \
         their maintenance window.";
    StatefulSetNotFound = "StatefulSetNotFound": Unknown, [AllMembersUpdated], CHANGE_PAGE,
        "The StatefulSet doesn't exist. If that lasts, `status.lastErrors` says why.";
    VolumesMounted = "VolumesMounted": True, [DataVolumesReady], "",
        "Each member's etcd answers from its volume.";
    ClaimDeleted = "ClaimDeleted": False, [DataVolumesReady], "deleted-pvc.md",
        "A member's PVC is deleted, and Kubernetes keeps its volume only until the pod ends. \
         Delete no pod, and run `etcd-warden rescue-volumes NAME`.";
    VolumeUnreadable = "VolumeUnreadable": False, [DataVolumesReady], DISK_PAGE,
        "The data in a volume can't be read. The message names the member and the error.";
    DataLost = "DataLost": False, [DataVolumesReady], DISK_PAGE,
        "A volume has lost its data.";
    ForeignData = "ForeignData": False, [DataVolumesReady], FOREIGN_PAGE,
        "A volume has the data of another member, another cluster or an earlier Etcd. That may be \
         the only copy.";
    NoClusterIDMismatchDetected = "NoClusterIDMismatchDetected": False, [ClusterIdMismatch], "",
        "All members report the same cluster.";
    MultipleClusterIDsDetected = "MultipleClusterIDsDetected": True,
        [ClusterIdMismatch], FOREIGN_PAGE,
        "Members report different clusters, mostly because a PVC was swapped or reused. Find out \
         whose data it has before you delete it.";
    NoClusterIDDetected = "NoClusterIDDetected": Unknown, [ClusterIdMismatch], MEMBER_PAGE,
        "No member reports a cluster.";
    NothingInProgress = "NothingInProgress": False, [Reconciling], "",
        "No change is under way.";
    InProgress = "InProgress": True, [Reconciling], CHANGE_PAGE,
        "The controller is carrying out a change.";
    Stalled = "Stalled": Unknown, [Reconciling], CHANGE_PAGE,
        "A change makes no progress. The condition `Stalled` quotes the cause.";
    NotStalled = "NotStalled": False, [Stalled], "",
        "Nothing blocks the controller.";
    Hindered = "Hindered": Unknown, [Stalled], CHANGE_PAGE,
        "Something has blocked the controller for less than two minutes.";
    NoProgress = "NoProgress": True, [Stalled], CHANGE_PAGE,
        "Something has blocked the controller for two minutes. Correct the cause in the message; \
         the controller keeps trying.";
    DeadlineExceeded = "DeadlineExceeded": True, [Stalled], CHANGE_PAGE,
        "A wait that normally ends by itself has passed its deadline. The message says what the \
         Etcd waits for, and `etcd-warden status NAME` shows more.";
    MembersDisagree = "MembersDisagree": True, [Stalled], "migrate.md#members-differ",
        "A migration has stopped, because the members in the message have different keys.";
    NotWritable = "NotWritable": True, [Stalled], FULL_PAGE,
        "etcd rejects writes, and the controller can't repair that. The condition `Writable` names \
         the alarm.";
    AllFieldsSupported = "AllFieldsSupported": True, [Supported], "",
        "Every field of the spec has its effect.";
    FieldsNotSupported = "FieldsNotSupported": False, [Supported], "fields.md",
        "The fields in the message have no effect. Correct or remove them.";
    BackupSucceeded = "BackupSucceeded": True, [BackupReady], "",
        "A member's backup works, and is at most 15 minutes behind.";
    ExpiryFailed = "ExpiryFailed": True,
        [BackupReady], "backup-stores.md#locks-and-retention-policies",
        "Backups work, but expired ones can't be deleted. A locked object is deleted once its lock \
         ends. Otherwise, allow the credentials to delete.";
    BackupFailed = "BackupFailed": False, [BackupReady], BACKUP_PAGE,
        "The backups of all members fail, or the newest backup is over 15 minutes late. Later \
         writes can't be restored.";
    OtherBackupsFound = "OtherBackupsFound": False, [BackupReady], "back-up.md#timelines",
        "Backups go on, but the prefix has another head, so a restore asks which to use. Restore \
         the other one, or keep this cluster's.";
    EncryptionKeyMissing = "EncryptionKeyMissing": False,
        [BackupReady], "backup-stores.md#encrypt-backups",
        "Backups go on, but earlier ones need a key that the Secret no longer has. Add that key.";
    NotSupported = "NotSupported": False, [BackupReady], "backup-stores.md",
        "No backups are taken, because the controller doesn't support or allow this store.";
    BackupVerified = "BackupVerified": True, [BackupVerified], "",
        "The backup was verified in the last eight days.";
    VerificationFailed = "VerificationFailed": False, [BackupVerified], BACKUP_PAGE,
        "The last verification has failed, so the backup may be corrupt. Read the log of its job.";
    BackupVerifiedLongAgo = "BackupVerifiedLongAgo": False, [BackupVerified], BACKUP_PAGE,
        "The last successful verification is over eight days old.";
    Scheduled = "Scheduled": True, [VerificationScheduled], "",
        "The CronJob for `spec.backup.verificationSchedule` exists.";
    NotScheduled = "NotScheduled": False, [VerificationScheduled], "verify-backups.md",
        "The CronJob that verifies backups can't be created. The message says why.";
    AsWanted = "AsWanted": True, [TlsReady, AuthenticationReady], "",
        "The cluster has what the spec wants, and its certificates or passwords work.";
    RootWithoutPassword = "RootWithoutPassword": True,
        [AuthenticationReady], "users.md#authentication",
        "Authentication is enabled. root was created without a password, and etcd can't give it \
         one, so the password in its Secret has no effect.";
    Changing = "Changing": False, [TlsReady, AuthenticationReady], CHANGE_PAGE,
        "Certificates, passwords or users are being changed. If that lasts, the message quotes the \
         error.";
    InvalidSecret = "InvalidSecret": False, [TlsReady, AuthenticationReady], CERTIFICATE_PAGE,
        "A Secret is missing or lacks a key, or its certificate has expired or doesn't fit. \
         Correct the Secret in the message.";
    SharedCluster = "SharedCluster": False,
        [TlsReady, AuthenticationReady], "migrate.md#4-let-the-old-members-leave",
        "The change waits until the members of the source, and of other Etcds, have left the \
         cluster.";
    EnabledByHand = "EnabledByHand": False, [AuthenticationReady], "users.md#authentication",
        "Authentication was enabled with etcdctl or came with restored data, and the agents have \
         no user. Name root's password in `spec.etcd.authSecretRef`.";
    NotInSpec = "NotInSpec": False, [AuthenticationReady], "users.md#authentication",
        "The data has authentication that the spec lacks, so the binding Secret has no user that \
         the controller maintains. Set `spec.security.authentication`.";
    LoginFailed = "LoginFailed": False, [AuthenticationReady], "users.md#authentication",
        "etcd rejects the password in a Secret. Request the operation `syncAuthentication`.";
    WithinBounds = "WithinBounds": True, [Autoscaling], "",
        "The cluster gets the storage, CPU and memory that it needs.";
    AtUpperBound = "AtUpperBound": False, [Autoscaling], "operate.md#autoscaling",
        "The cluster needs more than a bound in `spec.autoscaling` allows. Raise that bound.";
    NamespaceLimit = "NamespaceLimit": False, [Autoscaling], "operate.md#autoscaling",
        "The members need more than their limits, a LimitRange or a ResourceQuota allow.";
    RateLimited = "RateLimited": False, [Autoscaling], "operate.md#autoscaling",
        "The requests have changed four times in a day, so the next change waits.";
    VolumeNotGrown = "VolumeNotGrown": False,
        [Autoscaling], "operate.md#larger-volumes-other-cpu-and-memory",
        "A volume doesn't grow, so the quota can't rise.";
    OtherAutoscaler = "OtherAutoscaler": False, [Autoscaling], "operate.md#autoscaling",
        "A VerticalPodAutoscaler changes the same pods. Use only one of the two.";
    NoScaleOperation = "NoScaleOperation": True, [ScaleOperationComplete], "",
        "No member is joining or leaving.";
    ScalingOut = "ScalingOut": False, [ScaleOperationComplete], "operate.md#scale",
        "Members are joining, one at a time.";
    ScalingIn = "ScalingIn": False, [ScaleOperationComplete], "operate.md#scale",
        "Members are leaving, one at a time.";
    Hibernating = "Hibernating": False, [ScaleOperationComplete], "operate.md#hibernate",
        "`spec.replicas` is 0, and the members are about to stop.";
    VotesNeeded = "VotesNeeded": False, [ScaleOperationComplete, Left],
        "operate.md#stop-an-etcd-that-shares-its-cluster",
        "The Etcd is to hibernate or is being deleted, and its members keep running, because the \
         other members of the cluster need their votes.";
    BootstrapMembersRemoval = "BootstrapMembersRemoval": False, [ScaleOperationComplete],
        "migrate.md#4-let-the-old-members-leave",
        "The members of the source are leaving, one at a time.";
    BootstrapSucceeded = "BootstrapSucceeded": True, [Bootstrapped], "",
        "Every new member has a vote in the source's cluster.";
    BootstrapInProgress = "BootstrapInProgress": False,
        [Bootstrapped], "migrate.md#if-the-migration-waits",
        "The message counts the members that have joined, and says what each of the others waits \
         for.";
    HashesEqual = "HashesEqual": True, [MembersAgree], "",
        "At the revision in the message, the members of a migration had the same keys.";
    DataDiffers = "DataDiffers": False, [MembersAgree], "migrate.md#members-differ",
        "The members have different keys, so the source stays, and a learner that finds this gets \
         no vote. You must choose the right copy.";
    HashesDiffer = "HashesDiffer": False, [MembersAgree], "migrate.md#request-a-comparison",
        "A comparison with `allow-pause` has found a difference, perhaps only in old revisions. \
         Only another such comparison ends it.";
    NotCompared = "NotCompared": Unknown, [MembersAgree], "migrate.md#nothing-was-compared",
        "A member is down, or can't be compared without stopping it. The join goes on, but that \
         member doesn't leave yet.";
    LeftUncompared = "LeftUncompared": Unknown,
        [MembersAgree], "migrate.md#when-a-source-member-leaves",
        "A source member was dead, and left without a comparison. Keep its data directory until \
         you have checked your keys.";
    EqualOnRequest = "EqualOnRequest": True, [MembersAgree], "",
        "The comparison that the annotation `etcd-warden.dev/compare` requests has found the same \
         keys on all voters.";
    SourceMembersRemoved = "SourceMembersRemoved": True, [SourcesLeft], "",
        "The source's members have left, and the cluster belongs to this Etcd alone. Until then \
         the condition is absent, and `etcd-warden status` says what the migration waits for.";
    LeaveInProgress = "LeaveInProgress": False, [Left], "migrate.md#cancel-a-migration",
        "The Etcd is being deleted, and its members first leave the cluster that they share with \
         others.";
    GivingUp = "GivingUp": False, [Left], "migrate.md#cancel-a-migration",
        "The Etcd is deleted although some members can't leave. If their cluster still exists, \
         remove them with `etcdctl member remove`.";
    ObjectsBeingDeleted = "ObjectsBeingDeleted": True, [Left], "",
        "No member has to leave any more, and the pods and other objects are being deleted.";
    AllObjectsDeleted = "AllObjectsDeleted": True, [Left], "",
        "The pods and other objects of the Etcd are gone.";
}
