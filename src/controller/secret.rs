//! A Secret, as the controller reads and writes it.

use std::collections::BTreeMap;
use std::fmt;

use zeroize::Zeroizing;

/// The values of a Secret, by key.
pub(super) type SecretData = BTreeMap<String, Zeroizing<Vec<u8>>>;

/// A Secret, whose `Debug` output has no values.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Secret {
    /// The Secret's name.
    pub name: String,
    /// The resource version. `None` if the Secret is yet to be created.
    pub version: Option<String>,
    /// The Etcd for which the controller has created the Secret. `None` if the Secret is another
    /// owner's.
    pub etcd: Option<String>,
    /// The Secret's `type`.
    pub kind: String,
    /// The Secret's values, by key.
    pub data: SecretData,
}

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Secret {} {:?}", self.name, self.data.keys())
    }
}

impl Secret {
    pub(super) fn get(&self, key: &str) -> Option<&[u8]> {
        self.data.get(key).map(|value| value.as_slice())
    }

    /// Returns a value as text, which is empty if the key is missing or the value isn't UTF-8.
    pub(crate) fn text(&self, key: &str) -> &str {
        self.get(key).and_then(|value| str::from_utf8(value).ok()).unwrap_or_default()
    }
}
