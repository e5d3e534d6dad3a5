//! Source members whose real names the rules reject. The spec gives such a member an alias, and
//! agents and controller recognise the member by its peer URLs.

use crc_fast::{CrcAlgorithm, checksum};

use super::names::{LABEL_MAX, hyphenated, is_rfc1123_label};
use super::{MemberNames, MemberUrl, OwnedSourceMember};

/// Whether a member needs an alias in the spec: its real name is no RFC 1123 label, or is
/// `default`, which etcd gives to every member without `--name`. An empty name needs none: that
/// member has never started, and can't be listed at all.
pub(crate) fn needs_alias(name: &str) -> bool {
    name == "default" || (!name.is_empty() && !is_rfc1123_label(name))
}

/// Whether a source's URL points at a pod whose name the Etcd `etcd` needs for a pod of its own:
/// `<etcd>-<ordinal>`, in the Etcd's namespace. `memberNamePrefix` doesn't help, since it renames
/// only members. `namespace` is `None` if the Etcd's namespace isn't known.
pub(crate) fn takes_pod_name(url: &str, etcd: &str, namespace: Option<&str>) -> bool {
    let host = MemberUrl::read(url).host();
    let labels: Vec<&str> = host.trim_end_matches('.').split('.').collect();
    let (pod, is_in_namespace) = match labels[..] {
        // `<pod>.<service>` only resolves in the pod's own namespace.
        [pod, _] => (pod, true),
        // This may be an ordinary domain such as `etcd-0.example.org`, so the namespace must match.
        [pod, _, pod_namespace] => (pod, namespace == Some(pod_namespace)),
        // This is certainly a pod, so an unknown namespace counts as a match.
        [pod, _, pod_namespace, "svc"] | [pod, _, pod_namespace, "svc", "cluster", "local"] => {
            (pod, namespace.is_none_or(|namespace| namespace == pod_namespace))
        }
        _ => return false,
    };
    is_in_namespace && MemberNames { prefix: None, name: etcd }.ordinal(pod).is_some()
}

/// Returns a DNS label that resembles a member's name. If that label is taken or needs an alias
/// itself, the member's id is appended.
pub(crate) fn alias(name: &str, id: u64, is_taken: impl Fn(&str) -> bool) -> String {
    let mut similar = hyphenated(&name.to_ascii_lowercase());
    if similar.is_empty() {
        similar.push_str("member");
    }

    if !needs_alias(&similar) && !is_taken(&similar) {
        return similar;
    }

    let suffix = format!("-id{id:x}");
    similar.truncate(LABEL_MAX - suffix.len());
    similar + &suffix
}

/// Returns a checksum of a URL's host and port. An agent's report has no room for whole URLs.
pub(crate) fn url_checksum(url: &str) -> u64 {
    let url = MemberUrl::read(url);
    let port = url.place().and_then(|place| place.port).unwrap_or_default();
    checksum(CrcAlgorithm::Crc32Iscsi, format!("{}:{port}", url.host()).as_bytes())
}

impl OwnedSourceMember {
    /// Whether the checksum of one of the member's peer URLs is in `checksums`.
    pub(crate) fn has_url_among(&self, checksums: &[u64]) -> bool {
        self.peer_urls.iter().any(|url| checksums.contains(&url_checksum(url)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alias_is_a_free_label_that_resembles_the_name() {
        let long = "a".repeat(70);
        for (name, expected) in [
            ("cp1.example.org", "cp1-example-org"),
            ("_Shop__etcd 1", "shop-etcd-1"),
            ("Taken", "taken-idab"),
            ("default", "default-idab"),
            ("узел", "member"),
            (&long, &format!("{}-idab", "a".repeat(58))),
        ] {
            assert_eq!(alias(name, 0xab, |label| label == "taken"), expected);
        }
    }

    #[test]
    fn checksum_ignores_the_spelling_of_a_url() {
        assert_eq!(url_checksum("http://[fd00:0::1]:2380"), url_checksum("http://[FD00::1]:2380"));
        assert_ne!(url_checksum("http://a:2380"), url_checksum("http://a:2381"));
    }
}
