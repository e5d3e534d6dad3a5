//! Which program runs the cluster of an Etcd.

/// The program that runs the clusters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Operator {
    /// etcd-warden's controller.
    Warden,
    /// etcd-druid, of a release that isn't known.
    #[default]
    Druid,
}

impl Operator {
    /// Returns the operator's name, as in the label `app.kubernetes.io/managed-by`.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Warden => "etcd-warden",
            Self::Druid => "etcd-druid",
        }
    }
}
