//! Recognizes placeholders: parts of a text that another tool replaces before a manifest is
//! applied.

use std::ops::Range;

/// How the values that SOPS has encrypted begin.
const SOPS_PREFIX: &str = "ENC[";

/// The beginning and the end of placeholders. If two pairs match at the same place, the one that is
/// listed first wins, so `${{` must precede `${`.
const DELIMITERS: [(&str, &str); 7] = [
    ("${{", "}}"),   // OpenShift's templates
    ("${", "}"),     // envsubst, Flux
    ("$(", ")"),     // kustomize's vars, make, Azure Pipelines
    ("<path:", ">"), // argocd-vault-plugin
    ("<secret:", ">"),
    ("<vault:", ">"),
    (SOPS_PREFIX, "]"),
];

/// Returns the first placeholder in a text.
pub(crate) fn find(text: &str) -> Option<&str> {
    text.get(locate(text)?)
}

/// Returns the first `<key>` in a text. Such a key is a placeholder only for argocd-vault-plugin,
/// and only if an annotation names the secret. Elsewhere, someone has forgotten to fill in an
/// example.
pub(crate) fn find_key(text: &str) -> Option<&str> {
    text.get(find_delimited(text, "<", ">")?)
}

/// Returns the first part of a text that was to be filled in, by a tool or by hand.
pub(crate) fn find_unfilled(text: &str) -> Option<&str> {
    let in_braces = || text.get(find_delimited(text, "{{", "}}")?);
    find(text).or_else(in_braces).or_else(|| find_key(text))
}

/// Whether a match is surely meant as a placeholder. Only a `$name` with lower case isn't: it may
/// be the end of a password, as in `pa$word`.
pub(crate) fn is_evident(placeholder: &str) -> bool {
    let Some(name) = placeholder.strip_prefix('$') else { return true };
    name.starts_with(['{', '(']) || !name.contains(char::is_lowercase)
}

/// Whether a placeholder is a value that SOPS has encrypted.
pub(crate) fn is_encrypted(placeholder: &str) -> bool {
    placeholder.starts_with(SOPS_PREFIX)
}

/// Whether two texts may be equal once the placeholders are replaced.
pub(crate) fn may_equal(one: &str, other: &str) -> bool {
    match (known_ends(one), known_ends(other)) {
        (None, None) => one == other,
        (Some((start, end)), None) => other.starts_with(start) && other.ends_with(end),
        (None, Some((start, end))) => one.starts_with(start) && one.ends_with(end),
        (Some((start, end)), Some((other_start, other_end))) => {
            (start.starts_with(other_start) || other_start.starts_with(start))
                && (end.ends_with(other_end) || other_end.ends_with(end))
        }
    }
}

/// Returns the prefix and the suffix that a text keeps whatever replaces its placeholders, or
/// `None` if it has no placeholder. With several placeholders, the suffix is empty.
fn known_ends(text: &str) -> Option<(&str, &str)> {
    let first = locate(text)?;
    let rest = text.get(first.end..).filter(|rest| locate(rest).is_none());
    Some((text.get(..first.start)?, rest.unwrap_or_default()))
}

fn locate(text: &str) -> Option<Range<usize>> {
    if is_secret_reference(text) {
        return Some(0..text.len());
    }
    let all = DELIMITERS.iter().filter_map(|(open, close)| find_delimited(text, open, close));
    all.chain(find_shell_variable(text)).min_by_key(|found| found.start)
}

fn find_delimited(text: &str, open: &str, close: &str) -> Option<Range<usize>> {
    // A search for one byte is much quicker, and nearly always fails.
    memchr::memchr(open.bytes().next()?, text.as_bytes())?;
    let start = text.find(open)?;
    let length = text.get(start + open.len()..)?.find(close).filter(|length| *length > 0)?;
    Some(start..start + open.len() + length + close.len())
}

/// Finds `$NAME`.
fn find_shell_variable(text: &str) -> Option<Range<usize>> {
    text.match_indices('$').find_map(|(start, _)| {
        let rest = text.get(start + 1..)?;
        let length =
            rest.bytes().take_while(|byte| byte.is_ascii_alphanumeric() || *byte == b'_').count();
        (length > 0 && !rest.starts_with(|first: char| first.is_ascii_digit()))
            .then(|| start..start + 1 + length)
    })
}

/// Whether a whole text refers to a secret, as for vals (`ref+vault://…`), 1Password (`op://…`) and
/// Bank-Vaults (`vault:PATH#KEY`, also after `>>`). The `#` rules out the image `vault:1.20`.
fn is_secret_reference(text: &str) -> bool {
    (text.starts_with("ref+") && text.contains("://"))
        || text.starts_with("op://")
        || (text.trim_start_matches('>').starts_with("vault:") && text.contains('#'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_placeholder_is_found() {
        for (text, found) in [
            ("http://${H}:${P}", Some("${H}")),
            ("$A_1-${B}", Some("$A_1")),
            ("${{A}}", Some("${{A}}")),
            ("a$ $(B)", Some("$(B)")),
            ("vault:kv/data/x#key", Some("vault:kv/data/x#key")),
            ("vault:1.20", None),
            ("${A", None),
            ("${}", None),
            ("5$", None),
            ("$5", None),
            ("<bucket>", None),
        ] {
            assert_eq!(find(text), found, "{text}");
        }
    }

    #[test]
    fn texts_may_be_equal_if_their_known_ends_fit() {
        for (one, other, expected) in [
            ("main", "other", false),
            ("${A}", "main", true),
            ("db-${A}", "db-prod", true),
            ("db-${A}", "main", false),
            ("${A}-db", "${B}-events", false),
            ("db-${A}", "${B}-events", true),
        ] {
            assert_eq!(
                (may_equal(one, other), may_equal(other, one)),
                (expected, expected),
                "{one} {other}"
            );
        }
    }
}
