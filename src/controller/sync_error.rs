//! What failed: a code for programs, and a message for people. Both go into `status.lastErrors` and
//! into an event.

use std::fmt;

use super::kind::Kind;

/// Something that failed, or can't be done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SyncError {
    /// What failed.
    pub code: SyncErrorCode,
    /// How it failed, with the remedy.
    pub message: String,
}

impl SyncError {
    pub(crate) fn new(code: SyncErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }
}

/// What failed. `Display` gives the code in the status, such as `ERR_SYNC_STATEFULSET`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SyncErrorCode {
    /// The Etcd can't be read.
    Unreadable,
    /// The members' present configuration can't be read.
    ConfigMap,
    /// The Etcd's objects can't be rendered.
    Render,
    /// The record of the cluster can't be read.
    Record,
    /// An object of another owner has a name that the Etcd's objects need.
    ForeignObject,
    /// An object can't be applied.
    Sync(Kind),
    /// An object can't be deleted.
    Delete(Kind),
    /// The finalizer can't be added or removed.
    Finalizer,
    /// The Etcd's annotations can't be changed.
    PatchEtcd,
    /// A pod can't be deleted for a rolling change.
    ReplacePod,
    /// A pod can't be resized in place now.
    ResizePod,
    /// A pod can never be resized in place, and is replaced instead.
    ResizeUnsupported,
    /// The volume of the pod with this number can't grow.
    GrowVolume(u32),
    /// An object of another owner has the name of an optional object.
    ForeignOptionalObject,
    /// A pod's annotations can't be changed.
    PatchPod,
    /// The cluster can't be recorded.
    RecordCluster,
    /// No full snapshot can be requested.
    CreateOpsTask,
}

impl SyncErrorCode {
    /// Whether the error needs no entry in `status.lastErrors`: a pod that can't be resized is
    /// replaced, and a volume that can't grow shows in the condition `Supported`.
    pub(super) const fn is_shown_elsewhere(self) -> bool {
        matches!(self, Self::ResizeUnsupported | Self::GrowVolume(_))
    }

    /// Whether the spec counts as not applied until the error is gone.
    pub(super) const fn hinders_others(self) -> bool {
        !matches!(self, Self::ResizePod | Self::ForeignOptionalObject | Self::CreateOpsTask)
            && !self.is_shown_elsewhere()
    }
}

impl fmt::Display for SyncErrorCode {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let code = match self {
            Self::Unreadable => "ERR_UNREADABLE",
            Self::ConfigMap => "ERR_CONFIG_MAP",
            Self::Render => "ERR_RENDER",
            Self::Record => "ERR_RECORD",
            Self::ForeignObject | Self::ForeignOptionalObject => "ERR_FOREIGN_OBJECT",
            Self::Sync(kind) => {
                return write!(formatter, "ERR_SYNC_{}", kind.name().to_uppercase());
            }
            Self::Delete(kind) => {
                return write!(formatter, "ERR_DELETE_{}", kind.name().to_uppercase());
            }
            Self::Finalizer => "ERR_FINALIZER",
            Self::PatchEtcd => "ERR_PATCH_ETCD",
            Self::ReplacePod => "ERR_REPLACE_POD",
            Self::ResizePod | Self::ResizeUnsupported => "ERR_RESIZE_POD",
            Self::GrowVolume(_) => "ERR_GROW_VOLUME",
            Self::PatchPod => "ERR_PATCH_POD",
            Self::RecordCluster => "ERR_RECORD_CLUSTER",
            Self::CreateOpsTask => "ERR_CREATE_ETCDOPSTASK",
        };
        formatter.write_str(code)
    }
}
