//! The syntax of a reference to an image: `[REGISTRY/]NAME[:TAG][@DIGEST]`.

use std::net::Ipv6Addr;

/// Maximum length of an image, as in the CRD.
const LENGTH_MAX: usize = 1024;

/// Whether a text is a reference to an image. A reference has no place for a login.
pub(crate) fn is_image(image: &str) -> bool {
    let (name, digest) = split_digest(image);
    let (registry, path) = match name.split_once('/') {
        Some((registry, path)) if registry.contains(['.', ':']) => (registry, path),
        _ => ("localhost", name),
    };
    let (path, tag) = path.split_once(':').unwrap_or((path, "latest"));

    name.len() + digest.len() <= LENGTH_MAX
        && is_registry(registry)
        && path.split('/').all(|part| is_component(part, u8::is_ascii_lowercase))
        && is_component(tag, u8::is_ascii_alphabetic)
}

/// Returns what follows the login that a text has before its reference, from the `@` on.
pub(crate) fn after_login(image: &str) -> Option<&str> {
    let (name, _) = split_digest(image);
    image.get(name.rfind('@')?..)
}

/// Splits a text before the `@` of a digest. The second part is empty if there is no digest.
fn split_digest(image: &str) -> (&str, &str) {
    let is_digest = |text: &str| {
        let hex = text.strip_prefix("@sha256:").or_else(|| text.strip_prefix("@sha512:"));
        hex.is_some_and(|hex| !hex.is_empty() && hex.bytes().all(|byte| byte.is_ascii_hexdigit()))
    };
    let parts = image.rfind('@').map(|at| image.split_at(at));
    parts.filter(|(_, digest)| is_digest(digest)).unwrap_or((image, ""))
}

fn is_registry(registry: &str) -> bool {
    let host = match registry.rsplit_once(':') {
        Some((host, port)) if port.parse::<u16>().is_ok() => host,
        _ => registry,
    };
    match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        Some(address) => address.parse::<Ipv6Addr>().is_ok(),
        None => is_component(host, u8::is_ascii_alphabetic),
    }
}

/// Whether a text consists of letters, digits, `-`, `_` and `.`, and isn't empty.
fn is_component(text: &str, is_letter: fn(&u8) -> bool) -> bool {
    let is_allowed = |byte: u8| is_letter(&byte) || byte.is_ascii_digit() || b"-_.".contains(&byte);
    !text.is_empty() && text.bytes().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn images_are_told_from_slips() {
        for image in [
            "etcd",
            "etcd:3.6.1-0",
            "Registry.example:5000/a/etcd:RC_1",
            "etcd@sha256:ab",
            "[::1]:5000/etcd",
            "[::1]/etcd",
        ] {
            assert!(is_image(image), "{image}");
            assert_eq!(after_login(image), None, "{image}");
        }
        for image in [
            "",
            "etcd:",
            " etcd",
            "Etcd:3.6",
            "https://registry.example/etcd",
            "a//b",
            "etcd:v3:6",
            "registry.example:port/etcd",
        ] {
            assert!(!is_image(image), "{image}");
        }
    }

    #[test]
    fn login_makes_no_image_and_is_found_whole() {
        for login in ["kim:secret", "kim@corp.example:secret", "token", "kim:se/cr@t"] {
            for reference in ["registry.example/etcd:v3.6.4", "etcd@sha256:ab"] {
                let image = format!("{login}@{reference}");
                assert!(!is_image(&image), "{image}");
                assert_eq!(after_login(&image), Some(&*format!("@{reference}")));
            }
        }
    }
}
