//! Decides whether a value may be a credential, by where the value is in a manifest. A rejected
//! manifest can have any form, so the names of fields count wherever they are, and an unexpected
//! value in such a place is removed.

/// Length from which a text in Base64 can hold a manifest. A checksum in Base64 is shorter.
const ENCODED_MIN: usize = 100;

/// Where a value is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    /// A list of environment variables.
    Variables,
    /// An environment variable.
    Variable,
    /// A variable's name.
    Name,
    /// A variable's `valueFrom`.
    Source,
    /// What a field of `valueFrom` refers to.
    Reference,
    /// A variable's literal value, or any other field of a variable.
    Literal,
    /// The settings of a volume's driver.
    Driver,
    /// A map of annotations.
    Annotations,
    /// An annotation.
    Annotation,
    /// An annotation whose key names a credential.
    SecretAnnotation,
    /// A URL or an address, or a list of them.
    Url,
    /// Anywhere else.
    Other,
}

impl Place {
    /// Returns the place of a field or an item of the value in this place.
    pub(super) fn child(self, name: &str) -> Self {
        match (self, name) {
            (Self::Other, "env") => Self::Variables,
            (Self::Other, "annotations") => Self::Annotations,
            (Self::Other, "volumeAttributes" | "options") => Self::Driver,
            (Self::Other, name) if names_url(name) => Self::Url,
            (Self::Variables, _) => Self::Variable,
            (Self::Variable, "name") => Self::Name,
            (Self::Variable, "valueFrom") => Self::Source,
            (
                Self::Source,
                "secretKeyRef" | "configMapKeyRef" | "fieldRef" | "resourceFieldRef" | "fileKeyRef",
            ) => Self::Reference,
            (Self::Variable | Self::Name | Self::Source, _) | (Self::Reference, "value") => {
                Self::Literal
            }
            (Self::Annotations, key) if names_credential(key) => Self::SecretAnnotation,
            (Self::Annotations, _) => Self::Annotation,
            // A manifest that wasn't written as a string.
            (Self::Annotation, _) => Self::SecretAnnotation,
            (same, _) => same,
        }
    }

    /// Whether every value here is removed, also a number.
    pub(super) fn is_literal(self) -> bool {
        match self {
            Self::Variables
            | Self::Variable
            | Self::Source
            | Self::Literal
            | Self::Driver
            | Self::Annotations
            | Self::SecretAnnotation => true,
            Self::Name | Self::Reference | Self::Annotation | Self::Url | Self::Other => false,
        }
    }

    /// Returns the end of a text in this place, if that end must be removed.
    pub(super) fn secret(self, text: &str) -> Option<&str> {
        let secret = match self {
            Self::Name => text.split_once('=')?.1,
            Self::Annotation if may_be_manifest(text) => text,
            // The rule `env` reads the size in GOMEMLIMIT.
            Self::Literal if is_size(text) => return None,
            _ if self.is_literal() => text,
            _ => return None,
        };
        Some(secret).filter(|secret| !secret.is_empty())
    }

    /// Returns a word that is in the field or the text of each message about this place.
    pub(super) fn topic(self) -> &'static str {
        match self {
            Self::Variables
            | Self::Variable
            | Self::Name
            | Self::Source
            | Self::Reference
            | Self::Literal => "env",
            Self::Driver => "volumes",
            Self::Annotations | Self::Annotation | Self::SecretAnnotation => "annotation",
            Self::Url | Self::Other => "",
        }
    }
}

fn names_url(name: &str) -> bool {
    ends_with(name, b"url")
        || ends_with(name, b"urls")
        || ends_with(name, b"endpoint")
        || ends_with(name, b"endpoints")
        || ends_with(name, b"endpointoverride")
        || ends_with(name, b"addresses")
}

/// Whether a name ends with these lower-case letters, in any case. A constant length makes this one
/// comparison.
fn ends_with<const N: usize>(name: &str, letters: &[u8; N]) -> bool {
    const LOWER_CASE: u8 = 0x20;
    name.as_bytes()
        .last_chunk::<N>()
        .is_some_and(|end| end.map(|byte| byte | LOWER_CASE) == *letters)
}

pub(super) fn names_credential(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    ["password", "token", "secret", "credential"].iter().any(|word| key.contains(word))
}

/// Whether a text is JSON, YAML, or Base64, in which tools store a compressed copy of the manifest.
fn may_be_manifest(text: &str) -> bool {
    let is_encoded = || {
        text.len() >= ENCODED_MIN
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=-_\r\n".contains(&byte))
            && text.contains(char::is_uppercase)
    };
    (text.contains(':') && (text.contains('{') || text.trim().contains('\n'))) || is_encoded()
}

/// Whether a text is a short number with a unit of bytes, or `off`.
fn is_size(text: &str) -> bool {
    let unit =
        text.trim_start_matches(|character: char| character.is_ascii_digit() || character == '.');
    let is_unit =
        |prefix| ["", "B", "i", "iB"].iter().any(|end| unit.strip_prefix(prefix) == Some(end));
    text == "off"
        || ((1..=5).contains(&(text.len() - unit.len()))
            && ['K', 'M', 'G', 'T'].into_iter().any(is_unit))
}
