//! The progress of each mechanism, from which the phase, the conditions about changes and the next
//! reconciliation follow.

use crate::controller::way_out::Stall;

/// What changes a cluster. Each mechanism has a file in `change`. The mechanisms decide in this
/// order, before or after the gate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::EnumIter)]
pub(crate) enum Mechanism {
    /// A cluster passes from etcd-druid to the controller, or back. Nothing else happens meanwhile.
    Takeover,
    /// Certificates, CAs and passwords are created and renewed.
    Secrets,
    /// The data on deleted PVCs waits for a person to request a rescue.
    Rescue,
    Objects,
    /// The pod template changes once a pod can be created from the next template.
    Template,
    Bootstrap,
    /// Outdated pods are replaced or resized.
    Rollout,
    /// A full snapshot precedes a hibernation, and another minor of etcd.
    SnapshotFirst,
    /// All members stop, unless others need their votes.
    Hibernation,
    /// etcd's image stays until all members can run the next image.
    Image,
    /// The heartbeat interval and the election timeout change in two rounds.
    Timing,
    /// A port changes between plain and TLS by way of a level with both.
    Tls,
    /// A source member is stopped before its removal.
    SourceStop,
    Departure,
    /// Source members wait for the proof that the other members have the same keys.
    Comparison,
    /// Operations that were requested once.
    Operation,
    /// The operations that give members other pods or volumes.
    Replacement,
    /// The operation that gives the cluster the users of the spec.
    Authentication,
    /// Members start in their new pods.
    MemberStart,
    /// Volumes grow.
    Growth,
    Autoscaling,
    /// Members restart for a later etcd-warden, in turn with other Etcds.
    Upgrade,
    /// The job that verifies backups.
    Verification,
    Deletion,
}

/// How far a mechanism is, with a message for a person.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    Done,
    Working(String),
    /// The mechanism waits for something that normally happens by itself. The module `waits` has
    /// the deadline, and the way out afterwards.
    Waits(String),
    /// The mechanism waits for something that probably needs a person.
    Stalled(Stall),
}

impl Progress {
    /// Returns `None` if the mechanism is done.
    pub(crate) fn message(&self) -> Option<&str> {
        match self {
            Self::Done => None,
            Self::Working(message) | Self::Waits(message) => Some(message),
            Self::Stalled(stall) => Some(stall.message()),
        }
    }

    pub(crate) const fn is_stalled(&self) -> bool {
        matches!(self, Self::Stalled(_))
    }

    pub(crate) const fn stall(&self) -> Option<&Stall> {
        if let Self::Stalled(stall) = self { Some(stall) } else { None }
    }

    /// Puts a text before the message.
    pub(crate) fn with_preface(self, preface: &str) -> Self {
        match self {
            Self::Done => Self::Done,
            Self::Working(message) => Self::Working(format!("{preface}{message}")),
            Self::Waits(message) => Self::Waits(format!("{preface}{message}")),
            Self::Stalled(stall) => Self::Stalled(stall.with_preface(preface)),
        }
    }
}

impl From<Stall> for Progress {
    fn from(stall: Stall) -> Self {
        Self::Stalled(stall)
    }
}
