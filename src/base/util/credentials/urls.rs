//! Finds the parts of URLs that may be credentials: user, password, query and fragment.

use std::borrow::Cow;
use std::ops::Range;

use super::{REMOVED, is_removal_marker};
use crate::base::text::replace_ranges;

/// Removes the credentials from each URL in a text.
pub(crate) fn without_credentials(text: &str) -> Cow<'_, str> {
    if !may_have_credentials(text) {
        return Cow::Borrowed(text);
    }
    replace_ranges(text, &find_in_text(text), REMOVED)
}

/// Finds the credentials in a value of a manifest. A value that is one URL may be malformed:
/// without a scheme, with spaces and quotation marks in the password, or with quotation marks in
/// the query.
pub(super) fn find_in_value(text: &str) -> Vec<Range<usize>> {
    if !may_have_credentials(text) {
        return Vec::new();
    }

    let start = text.find("://").map_or(0, |at| at + "://".len());
    let (scheme, rest) = text.split_at(start);
    let has_password = rest.split(char::is_whitespace).next().is_some_and(|first| {
        first.split_once(':').is_some_and(|(user, after)| !user.contains('@') && !after.is_empty())
    });
    let is_url_with_login =
        !scheme.trim_start().contains(char::is_whitespace) && has_password && rest.contains('@');
    let is_json = text.starts_with(['{', '[']);
    let is_one_word = !text.contains(char::is_whitespace) && !is_json;
    let has_query =
        rest.split_once('?').is_some_and(|(_, query)| query.contains('=') || !scheme.is_empty());
    if is_url_with_login || (is_one_word && has_query) {
        // The whole value is one URL, so neither a space nor a quotation mark ends it.
        find_after_scheme(rest, start)
    } else {
        find_in_text(text)
    }
}

fn may_have_credentials(text: &str) -> bool {
    memchr::memchr3(b'@', b'?', b'#', text.as_bytes()).is_some()
}

/// Finds the credentials in running text or JSON, where a URL ends at a space or a quotation mark.
fn find_in_text(text: &str) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    let mut previous_url_end = 0;
    for (at, separator) in text.match_indices("://") {
        let start = at + separator.len();
        let is_within_previous_url = start <= previous_url_end;
        if is_within_previous_url {
            continue;
        }

        let Some(rest) = text.get(start..) else { continue };
        let url = rest
            .split(|character: char| character.is_whitespace() || "\"\\".contains(character))
            .next();
        let url = url.unwrap_or_default();
        found.extend(find_after_scheme(url, start));
        previous_url_end = start + url.len();
    }

    found
}

/// Finds the credentials in the part of a URL after the scheme. That part begins at `start` in the
/// whole text. A password may contain any character.
fn find_after_scheme(url: &str, start: usize) -> Vec<Range<usize>> {
    let login_end = url
        .rmatch_indices('@')
        .map(|(at, _)| at)
        .find(|at| !url.get(at + 1..).is_some_and(is_digest));
    let parts = match (login_end, url.find(['?', '#'])) {
        // Either the password has a `?` or `#`, or the query has an `@`. So remove everything.
        (Some(end), Some(query)) if query < end => [Some(0..url.len()), None],
        (end, query) => [end.map(|end| 0..end), query.map(|query| query + 1..url.len())],
    };

    let secrets =
        parts.into_iter().flatten().filter(|part| url.get(part.clone()).is_some_and(is_secret));
    secrets.map(|part| start + part.start..start + part.end).collect()
}

/// Whether a login or a query has content that hasn't been replaced by a mark such as [`REMOVED`].
fn is_secret(part: &str) -> bool {
    !part.is_empty() && !is_removal_marker(part)
}

/// Whether what follows an `@` is an image's digest, and not a host.
fn is_digest(rest: &str) -> bool {
    rest.starts_with("sha256:") || rest.starts_with("sha512:")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn query_of_a_malformed_url_is_removed() {
        for value in [
            "KEPT:2379?token=PLANTED",
            "https://KEPT:1?a=\"PLANTED\"",
            r#"{"a":"s3://h?PLANTED","b":"KEPT"}"#,
        ] {
            let text = replace_ranges(value, &find_in_value(value), REMOVED).into_owned();
            assert!(!text.contains("PLANTED"), "{text}");
            assert!(text.contains("KEPT"), "{text}");
        }
        for value in ["0 0 ? * MON", "^a?b$", "why?"] {
            assert!(find_in_value(value).is_empty(), "{value}");
        }
    }

    #[test]
    fn credentials_in_urls_are_removed() {
        let text = without_credentials(
            "at http://me:PLANTED/@PLANTED@KEPT:80/KEPT?sig=PLANTED \"s3://KEPT\" KEPT@example \
             http://h/?a@b&PLANTED",
        );
        assert!(!text.contains("PLANTED"), "{text}");
        assert_eq!(text.matches("KEPT").count(), 4, "{text}");
    }
}
