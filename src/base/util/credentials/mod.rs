//! Finds credentials in URLs and other values, and defines the marks that replace removed values.

mod malformed;
mod urls;
mod words;

use std::borrow::Cow;

use crate::base::text::replace_ranges;
use malformed::{find_suspect_tail_start, has_only_addresses, resembles_address};
pub(crate) use malformed::{is_mistyped_address, is_plain_url};
pub(crate) use urls::without_credentials;
pub(crate) use words::{find_labelled_value, has_only_words, is_ordinary_mistake, is_size};

/// Replaces a value.
pub(crate) const REMOVED: &str = "(removed)";
/// Replaces a stored value that an update changes, so that the two still differ.
pub(crate) const REMOVED_OLD: &str = "(removed-old)";

/// What the field of a value takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FieldKind {
    /// Only a URL, so anything else in the value is suspect.
    Url,
    /// Any text, which may contain URLs.
    Text,
}

/// Whether a text is [`REMOVED`] or [`REMOVED_OLD`].
pub(crate) fn is_removal_marker(text: &str) -> bool {
    [REMOVED, REMOVED_OLD].contains(&text)
}

/// Replaces the credentials of the URLs in a manifest's value by `mark`. Returns `None` if there
/// are none. A URL keeps its form, so that rules still find a user or a query in it.
pub(crate) fn without_url_credentials(value: &str, field: FieldKind, mark: &str) -> Option<String> {
    if field == FieldKind::Url && (is_mistyped_address(value) || has_only_addresses(value)) {
        return None;
    }
    if field == FieldKind::Url && !is_removal_marker(value) && !resembles_address(value) {
        return Some(mark.to_owned());
    }

    let mut clean = replace_ranges(value, &urls::find_in_value(value), mark);
    if let Some(start) = find_suspect_tail_start(&clean, field) {
        clean.to_mut().replace_range(start.., mark);
    }

    match clean {
        Cow::Borrowed(_) => None,
        Cow::Owned(clean) => Some(clean),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_keeps_its_form_and_is_cleaned_once() {
        for (url, clean) in [
            ("https://me:x@host:1/path?sig=x", "https://(removed)@host:1/path?(removed)"),
            ("me:x@host:1", "(removed)@host:1"),
        ] {
            assert_eq!(
                without_url_credentials(url, FieldKind::Url, REMOVED).as_deref(),
                Some(clean)
            );
            assert_eq!(without_url_credentials(clean, FieldKind::Url, REMOVED), None);
        }
    }
}
