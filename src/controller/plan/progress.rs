//! The progress of each mechanism, from which the phase, the conditions about changes and the next
//! reconciliation follow.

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
    Return,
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
    /// The mechanism waits for something that normally happens by itself.
    Waits(String),
    /// The mechanism waits for something that probably needs a person.
    Stalled(String),
}

impl Progress {
    /// Returns a stall with the cause as its message.
    pub(crate) fn stalled(cause: &impl std::fmt::Display) -> Self {
        Self::Stalled(cause.to_string())
    }

    /// Returns `None` if the mechanism is done.
    pub(crate) fn message(&self) -> Option<&str> {
        match self {
            Self::Done => None,
            Self::Working(message) | Self::Waits(message) | Self::Stalled(message) => Some(message),
        }
    }

    pub(crate) const fn is_stalled(&self) -> bool {
        matches!(self, Self::Stalled(_))
    }

    /// Puts a text before the message.
    pub(crate) fn after(mut self, preface: &str) -> Self {
        if let Self::Working(message) | Self::Waits(message) | Self::Stalled(message) = &mut self {
            message.insert_str(0, preface);
        }
        self
    }

    /// Appends a text to the message.
    pub(crate) fn followed_by(mut self, suffix: &str) -> Self {
        if let Self::Working(message) | Self::Waits(message) | Self::Stalled(message) = &mut self {
            message.push_str(suffix);
        }
        self
    }
}
