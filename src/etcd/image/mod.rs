//! The syntax of a reference to an image: `[REGISTRY/]NAME[:TAG][@DIGEST]`.
//!
//! The API server accepts any text as an image, and only the kubelet parses it. So this module
//! accepts what the kubelet does: `ParseNormalizedNamed` of `distribution/reference` 0.6, with the
//! algorithms of `go-digest`. The crates `oci-spec`, `container_image_dist_ref`, `docker-image`,
//! `docker-image-reference` and `use-oci-reference` each differ from it in both directions.

#[cfg(test)]
mod tests;

/// Maximum length of an image, as in the CRD. The kubelet has no limit for the registry, but no
/// host's name is that long.
const LENGTH_MAX: usize = 1024;
/// Maximum length of a name, without its registry.
const NAME_LENGTH_MAX: usize = 255;
/// Maximum length of a tag.
const TAG_LENGTH_MAX: usize = 128;
/// Number of hexadecimal digits in the id of an image.
const ID_DIGITS: usize = 64;

/// The algorithms of digests, each with its number of hexadecimal digits.
const ALGORITHMS: [(&str, usize); 3] = [("sha256", 64), ("sha384", 96), ("sha512", 128)];

/// The names of the registry of an image that names none.
const DOCKER_HUB: [&str; 2] = ["docker.io", "index.docker.io"];
/// What the kubelet puts before a name of one component on Docker Hub.
const OFFICIAL_PREFIX: &str = "library/";

/// Why the kubelet can't parse an image. Each message is the fix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ImageError {
    /// The registry or the name is malformed, or the parts can't be told apart.
    #[error("write REGISTRY/NAME:TAG, without a scheme, with NAME in lower case")]
    Syntax,
    /// A part of the registry or the name has `.`, `_` or `-` in a wrong place.
    #[error("write each . _ or - of REGISTRY/NAME between letters or digits")]
    Separator,
    /// The name, or the whole image, is too long.
    #[error(
        "write a name of at most {NAME_LENGTH_MAX} characters, and at most {LENGTH_MAX} in all"
    )]
    Length,
    /// The tag is malformed.
    #[error("write a tag of 1 to {TAG_LENGTH_MAX} of A-Z a-z 0-9 _ . -, without . or - in front")]
    Tag,
    /// The digest is cut, too long, or not in lower case.
    #[error("write the whole digest: {digits} of 0-9 and a-f after @{algorithm}:")]
    Digest { algorithm: &'static str, digits: usize },
}

/// Checks that the kubelet can parse an image. It can't parse one with `user:password@` in front.
pub(crate) fn check_image(image: &str) -> Result<(), ImageError> {
    // An image's id would pass as a name, but the kubelet rejects it.
    if is_lower_hex(image, ID_DIGITS) {
        return Err(ImageError::Syntax);
    }

    let (tagged, digest) = match image.split_once('@') {
        Some((tagged, digest)) => (tagged, Some(digest)),
        None => (image, None),
    };
    // A colon before a slash separates the registry's port, and not a tag.
    let (repository, tag) = match tagged.rsplit_once(':') {
        Some((repository, tag)) if !tag.contains('/') => (repository, Some(tag)),
        _ => (tagged, None),
    };
    check_repository(repository)?;
    if tag.is_some_and(|tag| !is_tag(tag)) {
        return Err(ImageError::Tag);
    }
    if let Some(digest) = digest {
        check_digest(digest)?;
    }

    if image.len() > LENGTH_MAX {
        return Err(ImageError::Length);
    }
    Ok(())
}

/// Whether the kubelet can parse an image.
pub(crate) fn is_image(image: &str) -> bool {
    check_image(image).is_ok()
}

/// Whether a text has only the characters of a reference, as a mistyped image does too.
pub(crate) fn resembles_image(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-:/@[]".contains(&byte))
}

/// Cuts the credentials off an image: `user:password@host/etcd` gives `@host/etcd`. Returns `None`
/// if there are none. The `@` of a digest doesn't count, even if the digest is incomplete.
pub(crate) fn after_login(image: &str) -> Option<&str> {
    let name = match image.rsplit_once('@') {
        Some((name, digest)) if resembles_digest(digest) => name,
        _ => image,
    };
    image.get(name.rfind('@')?..)
}

/// Checks `[REGISTRY/]NAME`.
fn check_repository(repository: &str) -> Result<(), ImageError> {
    let (registry, name) = match repository.split_once('/') {
        Some((first, rest)) if is_meant_as_registry(first) && is_registry(first) => {
            (Some(first), rest)
        }
        // A malformed registry, such as `my_host.example`, may still be a component of a name.
        _ => (None, repository),
    };
    if !name.split('/').all(is_name_component) {
        return Err(explain_name(name));
    }

    let is_on_docker_hub = registry.is_none_or(|registry| DOCKER_HUB.contains(&registry));
    let prefix = if is_on_docker_hub && !name.contains('/') { OFFICIAL_PREFIX } else { "" };
    if prefix.len() + name.len() > NAME_LENGTH_MAX {
        return Err(ImageError::Length);
    }
    Ok(())
}

/// Says what is wrong with a malformed name.
fn explain_name(name: &str) -> ImageError {
    let has_only_allowed_characters = name.split('/').all(|component| {
        !component.is_empty()
            && component.chars().all(|c| is_lower_alphanumeric(c) || "._-".contains(c))
    });
    if has_only_allowed_characters { ImageError::Separator } else { ImageError::Syntax }
}

/// Whether the first component names a registry, and not a user of Docker Hub.
fn is_meant_as_registry(first: &str) -> bool {
    first == "localhost" || first.contains(|c: char| c == '.' || c == ':' || c.is_ascii_uppercase())
}

/// Whether a text is `HOST[:PORT]`. The kubelet checks neither the port's range, nor more than the
/// characters of an IPv6 address.
fn is_registry(registry: &str) -> bool {
    let host = match registry.rsplit_once(':') {
        Some((host, port)) if consists_of(port, |c| c.is_ascii_digit()) => host,
        _ => registry,
    };
    match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        Some(address) => consists_of(address, |c| c.is_ascii_hexdigit() || c == ':'),
        None => host.split('.').all(is_host_label),
    }
}

fn is_host_label(label: &str) -> bool {
    consists_of(label, |c| c.is_ascii_alphanumeric() || c == '-')
        && !label.starts_with('-')
        && !label.ends_with('-')
}

/// Whether a text consists of letters and digits, with `.`, `_`, `__` or hyphens between them.
fn is_name_component(component: &str) -> bool {
    let is_separator =
        |text: &str| matches!(text, "." | "_" | "__") || text.chars().all(|c| c == '-');
    component.starts_with(is_lower_alphanumeric)
        && component.ends_with(is_lower_alphanumeric)
        && component.split(is_lower_alphanumeric).all(is_separator)
}

fn is_tag(tag: &str) -> bool {
    consists_of(tag, |c| c.is_ascii_alphanumeric() || "._-".contains(c))
        && !tag.starts_with(['.', '-'])
        && tag.len() <= TAG_LENGTH_MAX
}

fn check_digest(digest: &str) -> Result<(), ImageError> {
    let (name, hex) = digest.split_once(':').ok_or(ImageError::Syntax)?;
    let known = ALGORITHMS.into_iter().find(|(algorithm, _)| *algorithm == name);
    let (algorithm, digits) = known.ok_or(ImageError::Syntax)?;
    if is_lower_hex(hex, digits) { Ok(()) } else { Err(ImageError::Digest { algorithm, digits }) }
}

/// Whether a text is a digest, apart from its length and its case.
fn resembles_digest(text: &str) -> bool {
    let Some((name, hex)) = text.split_once(':') else { return false };
    ALGORITHMS.iter().any(|(algorithm, _)| *algorithm == name)
        && consists_of(hex, |c| c.is_ascii_hexdigit())
}

fn is_lower_hex(text: &str, digits: usize) -> bool {
    text.len() == digits && consists_of(text, |c| matches!(c, '0'..='9' | 'a'..='f'))
}

fn is_lower_alphanumeric(c: char) -> bool {
    c.is_ascii_lowercase() || c.is_ascii_digit()
}

/// Whether a text isn't empty, and has only allowed characters.
fn consists_of(text: &str, is_allowed: impl Fn(char) -> bool) -> bool {
    !text.is_empty() && text.chars().all(is_allowed)
}
