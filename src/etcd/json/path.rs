//! The paths of fields.

use std::fmt;

/// The Kubernetes field path of a value. A path is built on the stack, and formatted only when
/// needed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Path<'p> {
    /// The object itself.
    Root,
    /// A field of an object.
    Field(&'p Self, &'static str),
    /// An entry of a list.
    Index(&'p Self, usize),
    /// An entry of a map.
    Entry(&'p Self, &'p str),
}

impl fmt::Display for Path<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Root => Ok(()),
            Self::Field(Self::Root, name) => formatter.write_str(name),
            Self::Field(parent, name) => write!(formatter, "{parent}.{name}"),
            Self::Index(parent, index) => write!(formatter, "{parent}[{index}]"),
            Self::Entry(parent, key) => write!(formatter, "{parent}[{key}]"),
        }
    }
}

/// Whether a field path equals `above` or is nested in `above`.
pub(crate) fn is_within(field: &str, above: &str) -> bool {
    field.strip_prefix(above).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
}
