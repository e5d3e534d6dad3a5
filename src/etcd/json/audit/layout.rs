//! The tree of an Etcd's fields, as the audit log needs it.

use std::sync::LazyLock;

use super::content::Content;

/// The type of a value, with the content of its scalars.
#[derive(Debug)]
pub(crate) enum Layout {
    Scalar(Content),
    List(Box<Self>),
    /// A map whose keys the user chooses.
    Map(Content),
    /// A map in which the key decides the content.
    Annotations,
    /// `spec.etcd.settings`.
    Settings,
    Object(Vec<(&'static str, Self)>),
    /// One of Kubernetes' own types, whose schema is parsed only if a manifest uses the type.
    Kubernetes(&'static LazyLock<Self>),
}

impl Layout {
    pub(crate) fn list(item: Self) -> Self {
        Self::List(item.into())
    }

    /// Adds a field to an object.
    pub(crate) fn with_field(mut self, name: &'static str, field: Self) -> Self {
        if let Self::Object(fields) = &mut self {
            fields.push((name, field));
        }
        self
    }
}
