//! The types of an Etcd's conditions, and the statuses of conditions and members.

use strum::{Display, EnumString, IntoStaticStr};

/// The `type` of a condition that the controller writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Display, EnumString, IntoStaticStr)]
#[strum(const_into_str)]
pub(crate) enum ConditionType {
    AllMembersReady,
    AllMembersUpdated,
    AuthenticationReady,
    Autoscaling,
    BackupReady,
    BackupVerified,
    #[strum(serialize = "BootstrappedWithExistingCluster")]
    Bootstrapped,
    #[strum(serialize = "ClusterIDMismatch")]
    ClusterIdMismatch,
    DataVolumesReady,
    Left,
    MembersAgree,
    Ready,
    Reconciling,
    ScaleOperationComplete,
    SourcesLeft,
    Stalled,
    Supported,
    TakenOver,
    #[strum(serialize = "TLSReady")]
    TlsReady,
    VerificationScheduled,
    Writable,
}

/// The `status` of a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Display, EnumString, IntoStaticStr)]
#[strum(const_into_str)]
pub(crate) enum ConditionStatus {
    True,
    False,
    Unknown,
}

/// The `status` of an entry in `status.members`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Display, IntoStaticStr)]
#[strum(const_into_str)]
pub(crate) enum MemberReadiness {
    Ready,
    NotReady,
    Unknown,
}
