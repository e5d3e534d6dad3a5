//! Reads which key has encrypted a value: `k8s:enc:PROVIDER:VERSION:NAME:` precedes the ciphertext.

use jiff::Timestamp;

/// The key of an encrypted value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Encryption {
    /// Provider, version and name: `aesgcm:v1:key1`.
    pub(crate) key: String,
    /// The text after `key`, up to the last colon. A name can have colons, so this text is either
    /// the rest of the name or ciphertext.
    rest: String,
}

impl Encryption {
    /// Returns `None` if the value isn't encrypted.
    pub(super) fn read(value: &[u8]) -> Option<Self> {
        /// No name is longer in practice.
        const HEADER_BYTES_MAX: usize = 512;

        let sealed = value.strip_prefix(b"k8s:enc:")?;
        let head = sealed.get(..HEADER_BYTES_MAX).unwrap_or(sealed);
        let text = head.utf8_chunks().next().map_or("", |chunk| chunk.valid());
        let header = text.rsplit_once(':').map_or(text, |(header, _)| header);

        // The key's name ends at the third colon, unless that colon is within a time.
        let mut ends = header.match_indices(':').map(|(at, _)| at).chain([header.len()]).skip(2);
        let first = ends.next().unwrap_or(header.len());

        // k3s ends a name with an RFC 3339 time, which has two colons, or three with an offset.
        let start = first.saturating_sub("2026-03-01T10".len());
        let is_time = |end: &usize| {
            header.get(start..*end).is_some_and(|time| time.parse::<Timestamp>().is_ok())
        };
        let (key, rest) =
            header.split_at_checked(ends.take(3).filter(is_time).last().unwrap_or(first))?;
        Some(Self { key: key.to_owned(), rest: rest.to_owned() })
    }

    pub(super) fn name(&self) -> &str {
        self.key.splitn(3, ':').last().unwrap_or_default()
    }

    /// Whether the value begins with this name from the API server's configuration.
    pub(super) fn is_called(&self, name: &str) -> bool {
        let rest = name.strip_prefix(self.name()).and_then(|more| self.rest.strip_prefix(more));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(':'))
    }
}
