//! Validates names, and derives the names of an Etcd's members.

use std::fmt;
use std::net::IpAddr;

/// Maximum length of an RFC 1123 label and of a label's value.
pub(crate) const LABEL_MAX: usize = 63;
/// Maximum length of an RFC 1123 subdomain.
const SUBDOMAIN_MAX: usize = 253;

/// Whether a name is an RFC 1123 label: 1 to 63 characters of `a-z 0-9 -`, alphanumeric at both
/// ends.
pub(crate) fn is_rfc1123_label(name: &str) -> bool {
    name.len() <= LABEL_MAX && is_label_text(name.as_bytes())
}

fn is_label_text(bytes: &[u8]) -> bool {
    bytes.first().copied().is_some_and(is_lowercase_alphanumeric)
        && bytes.last().copied().is_some_and(is_lowercase_alphanumeric)
        && bytes.iter().all(|&byte| is_lowercase_alphanumeric(byte) || byte == b'-')
}

fn is_lowercase_alphanumeric(byte: u8) -> bool {
    byte.is_ascii_lowercase() || byte.is_ascii_digit()
}

/// Whether a name is a DNS-1035 label: an RFC 1123 label that begins with a letter.
pub(crate) fn is_dns1035_label(name: &str) -> bool {
    is_rfc1123_label(name) && name.starts_with(|first: char| first.is_ascii_lowercase())
}

/// Whether a name is an RFC 1123 subdomain: labels joined with dots, 253 characters at most. A
/// label may be longer than 63 characters, as in Kubernetes' own check.
pub(crate) fn is_rfc1123_subdomain(name: &str) -> bool {
    // A single pass, since admission calls this for every URL. Starting after an imaginary dot
    // rejects an empty name, and one that begins with `.` or `-`.
    let mut previous = b'.';
    for byte in name.bytes() {
        let fits = match byte {
            b'a'..=b'z' | b'0'..=b'9' => true,
            b'-' => previous != b'.',
            b'.' => !matches!(previous, b'.' | b'-'),
            _ => false,
        };
        if !fits {
            return false;
        }
        previous = byte;
    }
    name.len() <= SUBDOMAIN_MAX && !matches!(previous, b'.' | b'-')
}

/// Whether a text is a valid key of a label or an annotation: a name of at most 63 characters of
/// `A-Z a-z 0-9 - _ .`, alphanumeric at both ends, after an optional subdomain and `/`.
pub(crate) fn is_qualified_name(key: &str) -> bool {
    match key.split_once('/') {
        Some((prefix, name)) => is_rfc1123_subdomain(prefix) && is_qualified_part(name),
        None => is_qualified_part(key),
    }
}

/// Whether a text is a valid value of a label: empty, or like the name in a key.
pub(crate) fn is_label_value(value: &str) -> bool {
    value.is_empty() || is_qualified_part(value)
}

/// Whether a text is a valid data key of a Secret or a ConfigMap.
pub(crate) fn is_key(key: &str) -> bool {
    let is_plain = key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    is_plain && (1..=SUBDOMAIN_MAX).contains(&key.len()) && key != "." && !key.starts_with("..")
}

/// Whether a certificate can name a host: an IP address, or a DNS name with an optional wildcard.
pub(crate) fn is_host(name: &str) -> bool {
    name.parse::<IpAddr>().is_ok() || is_rfc1123_subdomain(name.strip_prefix("*.").unwrap_or(name))
}

/// Whether a text is a valid name of a store's bucket, which the spec calls `container`: 3 to 63
/// characters of `A-Z a-z 0-9 . _ -`, alphanumeric at both ends.
pub(super) fn is_container(name: &str) -> bool {
    name.len() >= 3 && is_label_value(name)
}

fn is_qualified_part(text: &str) -> bool {
    let bytes = text.as_bytes();
    text.len() <= LABEL_MAX
        && bytes.first().is_some_and(u8::is_ascii_alphanumeric)
        && bytes.last().is_some_and(u8::is_ascii_alphanumeric)
        && bytes.iter().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.'))
}

/// The names of an Etcd's members: `<name>-<ordinal>`, or `<prefix>-<name>-<ordinal>`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemberNames<'a> {
    /// `spec.memberNamePrefix`.
    pub prefix: Option<&'a str>,
    /// `metadata.name`.
    pub name: &'a str,
}

impl MemberNames<'_> {
    /// Returns the ordinal in a member's name. Returns `None` if the name isn't one of this Etcd's.
    /// An ordinal is decimal, without leading zeros.
    pub(crate) fn ordinal(&self, member: &str) -> Option<u64> {
        let rest = match self.prefix {
            Some(prefix) => member.strip_prefix(prefix)?.strip_prefix('-')?,
            None => member,
        };
        ordinal(rest.strip_prefix(self.name)?.strip_prefix('-')?)
    }
}

impl fmt::Display for MemberNames<'_> {
    /// Formats the part of the names before the dash and the ordinal.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.prefix {
            Some(prefix) => write!(formatter, "{prefix}-{}", self.name),
            None => formatter.write_str(self.name),
        }
    }
}

/// Parses a decimal number without leading zeros. A number that doesn't fit 64 bits counts as
/// `u64::MAX`.
pub(crate) fn ordinal(text: &str) -> Option<u64> {
    let is_decimal = !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    let is_canonical = is_decimal && (text == "0" || !text.starts_with('0'));
    is_canonical.then(|| text.parse().unwrap_or(u64::MAX))
}

/// Joins the runs of ASCII letters and digits in a text with hyphens.
pub(crate) fn hyphenated(text: &str) -> String {
    let words = text.split(|character: char| !character.is_ascii_alphanumeric());
    words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels() {
        let longest = "a".repeat(63);
        for good in ["a", "0", "a-b", "0a", "a--b", &longest] {
            assert!(is_rfc1123_label(good), "{good}");
        }

        let long = "a".repeat(64);
        for bad in ["", "-", "-a", "a-", "A", "a.b", "a_b", "ä", "a b", &long] {
            assert!(!is_rfc1123_label(bad), "{bad}");
        }

        assert!(is_dns1035_label("a0"));
        assert!(!is_dns1035_label("0a"));
    }

    #[test]
    fn subdomain_is_labels_with_dots_between() {
        let mut names = vec![String::new()];
        for _ in 0..5 {
            let longer = names
                .iter()
                .flat_map(|name| ["a", "0", "-", ".", "A"].map(|end| name.clone() + end));
            names = longer.chain([String::new()]).collect();
        }

        for name in names {
            assert_eq!(
                is_rfc1123_subdomain(&name),
                name.split('.').all(is_rfc1123_label),
                "{name}"
            );
        }
    }

    #[test]
    fn keys_and_values() {
        for good in ["app", "app.kubernetes.io/name", "A_b.c-1", "x/y"] {
            assert!(is_qualified_name(good), "{good}");
        }

        let long = "a".repeat(64);
        for bad in ["", "/", "a/", "/a", "a/b/c", "-a", "a b", "UPPER/a", &long] {
            assert!(!is_qualified_name(bad), "{bad}");
        }

        assert!(is_label_value(""));
        assert!(is_label_value("A.b"));
        assert!(!is_label_value("a b"));
        assert!(!is_label_value(&long));
    }

    #[test]
    fn ordinal_is_read_from_a_member_name() {
        let plain = MemberNames { prefix: None, name: "c2" };
        for (member, ordinal) in [
            ("c2-0", Some(0)),
            ("c2-12", Some(12)),
            ("c2-02", None),
            ("c2-main-0", None),
            ("c2", None),
            ("c2-", None),
        ] {
            assert_eq!(plain.ordinal(member), ordinal, "{member}");
        }

        let prefixed = MemberNames { prefix: Some("p"), name: "c2" };
        assert_eq!((prefixed.ordinal("p-c2-1"), prefixed.ordinal("c2-1")), (Some(1), None));
        assert_eq!(prefixed.to_string(), "p-c2");
        assert_eq!(plain.ordinal("c2-99999999999999999999"), Some(u64::MAX));
    }
}
