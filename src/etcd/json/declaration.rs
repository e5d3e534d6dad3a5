//! What a field declares next to its type: the possible effects of a change, and the check that
//! values must pass.

/// What changing a field can do to a cluster of etcd-warden's controller. For a block (an object
/// with declared fields of its own), a change means adding or removing the block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Effect {
    /// The change is carried out without a disruption.
    Nothing,
    /// The block only groups its fields, which declare their own effects.
    PerField,
    /// The enclosing field declares the effects, as a reference to a Secret does for its `name`.
    SameAsParent,
    /// Admission rejects the change.
    Immutable,
    /// The controller doesn't act on the field, for this reason.
    Ignored(&'static str),
    /// Existing members keep the former value.
    Ineffective,
    /// Autoscaling decides within other bounds.
    Autoscaling,
    /// Members restart, unless only the spelling changes, as from `1Gi` to `1024Mi`.
    Restart,
    /// Members restart if the Etcd has backups: only the backup container gets the field.
    RestartWithBackups,
    /// The field is one of several that together decide TLS, authentication or the store. Members
    /// restart if the combined result changes.
    RestartWithOthers,
    /// Members need no restart if only CPU or memory changes.
    Resize,
    /// Members leave the cluster, or stop.
    MembersLeave,
    /// Members move to new volumes, and their PVCs are deleted.
    VolumesDeleted,
    /// Existing backups are deleted.
    BackupsDeleted,
    /// Backups stop, or begin again at another place.
    BackupsInterrupted,
    /// etcd goes back by a minor version.
    Downgrade,
    /// Clients are locked out until they have other settings.
    ClientAccess,
    /// Members have to trust another CA.
    PeerTrust,
    /// The cluster is less protected.
    ProtectionLowered,
}

impl Effect {
    /// Returns the words after "Changing it can".
    const fn words(self) -> Option<&'static str> {
        Some(match self {
            Self::Nothing
            | Self::PerField
            | Self::SameAsParent
            | Self::Immutable
            | Self::Ignored(_)
            | Self::Resize => {
                return None;
            }
            Self::Ineffective => "have no effect on existing members",
            Self::Autoscaling => "let autoscaling resize or restart members",
            Self::Restart | Self::RestartWithBackups | Self::RestartWithOthers => "restart members",
            Self::MembersLeave => "remove members",
            Self::VolumesDeleted => "delete PVCs",
            Self::BackupsDeleted => "delete backups",
            Self::BackupsInterrupted => "stop or move backups",
            Self::Downgrade => "downgrade etcd",
            Self::ClientAccess => "lock clients out",
            Self::PeerTrust => "change the peers' CA",
            Self::ProtectionLowered => "lower the protection",
        })
    }
}

/// Returns the sentence about effects in a field's description. The sentence is empty for a
/// harmless change.
pub(crate) fn describe(effects: &[Effect]) -> String {
    match effects.iter().filter_map(|effect| effect.words()).collect::<Vec<_>>().as_slice() {
        [] => String::new(),
        [only] => format!("Changing it can {only}."),
        [others @ .., last] => format!("Changing it can {} or {last}.", others.join(", ")),
    }
}

/// The check of a field's values. Each variant has the name of its function in `checks`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(
    non_camel_case_types,
    reason = "one name in a declaration selects both the function and the variant"
)]
pub(crate) enum ValueCheck {
    ports,
    numbers,
    quantities,
    storage_capacity,
    quota,
    durations,
    durations_or_off,
    durations_with_days,
    schedules,
    own_schedules,
    provider,
    container,
    endpoint_override,
    auto_compaction_mode,
    compression_policy,
    freelist_type,
    garbage_collection_policy,
    metrics,
    traffic_distribution,
}

/// The declaration of a field.
#[derive(Clone, Debug)]
pub(crate) struct Declared {
    /// The field path for people, without indices.
    pub(crate) path: String,
    /// The JSON names that lead to the field.
    pub(crate) names: Vec<&'static str>,
    pub(crate) rust_name: &'static str,
    pub(crate) effects: &'static [Effect],
    pub(crate) check: Option<ValueCheck>,
    /// Whether the field is an object with declared fields of its own.
    pub(crate) is_block: bool,
}

impl Declared {
    /// Prepends the name of the enclosing field to the path.
    pub(super) fn below(mut self, parent: &'static str) -> Self {
        self.names.insert(0, parent);
        Self { path: self.names.join("."), ..self }
    }
}

/// A field in which two versions of a spec differ, with its declared effects.
#[derive(Debug)]
pub(crate) struct Changed {
    pub(crate) path: String,
    pub(crate) effects: &'static [Effect],
}
