//! Kubernetes' cause types.

/// Kubernetes' cause types, which are used in `status.details.causes[].reason`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Cause {
    /// A required value is missing.
    Required,
    /// A value is invalid.
    Invalid,
    /// A value occurs twice but must be unique.
    Duplicate,
    /// A value isn't one of the supported values.
    NotSupported,
    /// The change or the deletion isn't allowed.
    Forbidden,
    /// A list is too long.
    TooMany,
    /// A value has another JSON type than its field.
    TypeInvalid,
}

impl Cause {
    /// Returns the name of the cause type.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Required => "FieldValueRequired",
            Self::Invalid => "FieldValueInvalid",
            Self::Duplicate => "FieldValueDuplicate",
            Self::NotSupported => "FieldValueNotSupported",
            Self::Forbidden => "FieldValueForbidden",
            Self::TooMany => "FieldValueTooMany",
            Self::TypeInvalid => "FieldValueTypeInvalid",
        }
    }

    /// Returns the words with which Kubernetes begins such a validation error.
    pub(super) const fn prefix(self) -> &'static str {
        match self {
            Self::Required => "Required value",
            Self::Invalid | Self::TypeInvalid => "Invalid value",
            Self::Duplicate => "Duplicate value",
            Self::NotSupported => "Unsupported value",
            Self::Forbidden => "Forbidden",
            Self::TooMany => "Too many",
        }
    }
}
