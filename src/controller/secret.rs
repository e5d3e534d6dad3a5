//! A Secret, as the controller reads and writes it.

use std::collections::BTreeMap;
use std::fmt;

use zeroize::Zeroizing;

/// The values of a Secret, by key.
pub(super) type Data = BTreeMap<String, Zeroizing<Vec<u8>>>;

/// A Secret. Its `Debug` output has no values.
#[derive(Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Secret {
    /// Its name.
    pub name: String,
    /// Its resource version. `None` if it is yet to be created.
    pub version: Option<String>,
    /// The Etcd for which the controller has created it. `None` if it is another owner's.
    pub etcd: Option<String>,
    /// Its type.
    pub kind: String,
    /// Its values.
    pub data: Data,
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

    /// Returns a value as text, which is empty if there is none.
    pub(super) fn text(&self, key: &str) -> &str {
        self.get(key).and_then(|value| str::from_utf8(value).ok()).unwrap_or_default()
    }
}
