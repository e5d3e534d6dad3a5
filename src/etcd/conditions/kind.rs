//! The types of an Etcd's conditions, and the statuses of conditions and members.

use strum::{Display, EnumString, IntoStaticStr};

/// The `type` of a condition that the controller writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Display, EnumString, IntoStaticStr)]
#[strum(const_into_str)]
pub(crate) enum ConditionType {
    #[strum(serialize = "AllMembersReady")]
    AllMembersReady,
    #[strum(serialize = "AllMembersUpdated")]
    AllMembersUpdated,
    #[strum(serialize = "AuthenticationReady")]
    AuthenticationReady,
    #[strum(serialize = "Autoscaling")]
    Autoscaling,
    #[strum(serialize = "BackupReady")]
    BackupReady,
    #[strum(serialize = "BackupVerified")]
    BackupVerified,
    #[strum(serialize = "BootstrappedWithExistingCluster")]
    Bootstrapped,
    #[strum(serialize = "ClusterIDMismatch")]
    ClusterIdMismatch,
    #[strum(serialize = "DataVolumesReady")]
    DataVolumesReady,
    #[strum(serialize = "Left")]
    Left,
    #[strum(serialize = "MembersAgree")]
    MembersAgree,
    #[strum(serialize = "Ready")]
    Ready,
    #[strum(serialize = "Reconciling")]
    Reconciling,
    #[strum(serialize = "ScaleOperationComplete")]
    ScaleOperationComplete,
    #[strum(serialize = "SourcesLeft")]
    SourcesLeft,
    #[strum(serialize = "Stalled")]
    Stalled,
    #[strum(serialize = "Supported")]
    Supported,
    #[strum(serialize = "TakenOver")]
    TakenOver,
    #[strum(serialize = "TLSReady")]
    TlsReady,
    #[strum(serialize = "VerificationScheduled")]
    VerificationScheduled,
    #[strum(serialize = "Writable")]
    Writable,
}

/// The `status` of a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Display, EnumString, IntoStaticStr)]
#[strum(const_into_str)]
pub(crate) enum ConditionStatus {
    #[strum(serialize = "True")]
    True,
    #[strum(serialize = "False")]
    False,
    #[strum(serialize = "Unknown")]
    Unknown,
}

/// The `status` of an entry in `status.members`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Display, IntoStaticStr)]
#[strum(const_into_str)]
pub(crate) enum MemberReadiness {
    #[strum(serialize = "Ready")]
    Ready,
    #[strum(serialize = "NotReady")]
    NotReady,
    #[strum(serialize = "Unknown")]
    Unknown,
}
