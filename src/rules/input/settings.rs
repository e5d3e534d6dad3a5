//! The administrator's settings for the rules.

use crate::etcd::Operator;

/// The administrator's settings for the rules, which are set by flags.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// Allowed prefixes of the etcd image. If there are none, every image is allowed
    /// (`image-allowed`).
    pub allowed_images: Vec<String>,
    /// Whether an `Etcd` is protected from deletion even without the annotation
    /// (`deletion-protected`).
    pub deletion_protection: bool,
    /// The user that the controller acts as. Set only if a controller runs (`leave-finalizer-held`,
    /// `joined-delete`, `replicas-no-shrink`).
    pub controller_user: Option<String>,
}

impl Settings {
    /// A `controller_user` that turns the rules for etcd-warden's controller on, without naming a
    /// user.
    pub(crate) const UNNAMED_CONTROLLER: String = String::new();

    /// Returns the program that runs the clusters. Without etcd-warden's controller, etcd-druid is
    /// assumed.
    pub(crate) const fn operator(&self) -> Operator {
        if self.controller_user.is_some() { Operator::Warden } else { Operator::Druid }
    }
}
