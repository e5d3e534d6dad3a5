//! What changing a field can do, as `#[effect(…)]` declares it next to the field.

use std::sync::LazyLock;

use crate::etcd::Spec;
use crate::etcd::crd::spec_schema;
use crate::etcd::schema::Schema;

/// What changing a field can do to a cluster of etcd-warden's controller. For a block, that is adding or removing it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Effect {
    /// It is carried out without a disruption.
    Nothing,
    /// The block only groups its fields, which declare their own effects.
    OfFields,
    /// The field is a part of a value, and the field with that value declares the effects.
    OfParent,
    /// Admission rejects the change.
    Immutable,
    /// The controller doesn't act on the field, for this reason.
    Ignored(&'static str),
    /// Existing members keep the former value.
    Ineffective,
    /// Autoscaling decides within other bounds.
    Autoscaling,
    /// Members restart, or get other CPU or memory.
    Restart,
    /// Members leave the cluster, or stop.
    MembersLeave,
    /// Members move to new volumes, and their PVCs are deleted.
    VolumesDeleted,
    /// Existing backups are deleted.
    BackupsDeleted,
    /// Backups stop, or begin a new history.
    BackupsInterrupted,
    /// etcd goes back by a minor version.
    Downgrade,
    /// Clients need other settings, and are locked out without them.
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
            Self::Nothing | Self::OfFields | Self::OfParent | Self::Immutable | Self::Ignored(_) => {
                return None;
            }
            Self::Ineffective => "have no effect on existing members",
            Self::Autoscaling => "let autoscaling resize or restart members",
            Self::Restart => "restart members",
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

/// Returns the sentence about effects in a field's description. It is empty for a harmless change.
pub(crate) fn describe(effects: &[Effect]) -> String {
    match effects.iter().filter_map(|effect| effect.words()).collect::<Vec<_>>().as_slice() {
        [] => String::new(),
        [only] => format!("Changing it can {only}."),
        [others @ .., last] => format!("Changing it can {} or {last}.", others.join(", ")),
    }
}

/// A field, and what changing it can do.
#[derive(Clone, Debug)]
pub struct Declared {
    /// Its path, without indices.
    pub(crate) path: String,
    pub(crate) effects: &'static [Effect],
    /// Whether it has declared fields of its own.
    has_fields: bool,
}

impl Declared {
    /// Lists a field of type `T`, and those within it.
    pub(crate) fn with_fields<T: Schema>(name: &str, effects: &'static [Effect]) -> Vec<Self> {
        let fields = T::fields();
        let own = Self { path: name.to_owned(), effects, has_fields: !fields.is_empty() };
        let within = fields.into_iter().map(|field| Self { path: format!("{name}.{}", field.path), ..field });
        std::iter::once(own).chain(within).collect()
    }
}

/// Lists all fields of the spec, each before those within it.
pub(crate) fn declared() -> &'static [Declared] {
    static ALL: LazyLock<Vec<Declared>> =
        LazyLock::new(|| Declared::with_fields::<Spec<'_>>("spec", &[Effect::OfFields]));
    &ALL
}

/// Lists the blocks whose presence switches something on, and `spec.security`, which looks like one.
pub(crate) fn switches() -> &'static [&'static str] {
    static ALL: LazyLock<Vec<&str>> = LazyLock::new(|| {
        let blocks = declared()
            .iter()
            .filter(|field| field.has_fields && spec_schema(&field.path)["type"] == "object");
        let acting = blocks.filter(|field| {
            !matches!(field.effects, [Effect::OfFields | Effect::OfParent | Effect::Ignored(_)])
        });
        acting.map(|field| field.path.as_str()).chain(["spec.security"]).collect()
    });
    &ALL
}
