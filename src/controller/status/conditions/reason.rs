//! Why a condition has its status. Each reason belongs to one status.

macro_rules! reasons {
    ($($status:literal: $($reason:ident)+;)+) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(super) enum Reason { $($($reason,)+)+ }

        impl Reason {
            pub(super) const fn status(self) -> &'static str {
                match self { $($(Self::$reason)|+ => $status,)+ }
            }
        }
    };
}

reasons! {
    "True": AllFieldsSupported AllMembersReady AllMembersUpdated AllObjectsDeleted AsWanted BackupSucceeded
        BackupVerified BootstrapSucceeded InProgress MultipleClusterIDsDetected NoAlarm NoProgress
        NoScaleOperation NotWritable ObjectsBeingDeleted Quorate Scheduled SourceMembersRemoved VolumesMounted
        WithinBounds;
    "False": AtUpperBound BackupFailed BackupVerifiedLongAgo BootstrapInProgress BootstrapMembersRemoval
        Changing DataLost EnabledByHand FieldsNotSupported GivingUp InvalidSecret LeaveInProgress
        LoginFailed MembersDiffer NamespaceLimit NoClusterIDMismatchDetected NoSpace NotAllMembersReady
        NotAllMembersUpdated NotScheduled NotStalled NotSupported NothingInProgress OtherAutoscaler
        OtherBackupsFound QuorumLost RateLimited Restoring ScalingIn ScalingOut SharedCluster UpgradePending
        VerificationFailed VolumeNotGrown VolumeUnreadable;
    "Unknown": Hibernated Hindered NoClusterIDDetected NoMembersInStatus NotQuorate NotQuorateYet NotReported
        Stalled StatefulSetNotFound Terminating;
}
