//! Keeps credentials out of a finding, so that every output can print it as it is.
//!
//! A *quote* is a part of a message that comes from the manifest. Each field declares its kind of
//! [`Content`], such as a URL, which decides what stays of the field's own value. A quote in the
//! problem or the fix may be derived from that value. So it stays only if nothing was removed from
//! the value, and if the quote is a part of the value or harmless in any field.

use super::message::{MESSAGE_MAX, printable};
use super::{Finding, Findings};
use crate::base::text::phrase::Quote;
use crate::base::util::credentials::{REMOVED, is_size};
use crate::etcd::audited::{content_at, filter_anywhere, filter_key, filter_path, is_plain_path};
use crate::etcd::json::audit::content::{Content, OBJECT_NAME};

/// The result of a filter that keeps a quote as it is. Any other result replaces the quote.
const KEEP: Option<String> = None;

/// Returns a field path as messages show it. If a map's key in the path may be a credential, and so
/// was filtered, also returns the original path.
pub(super) fn filter_field(field: String) -> (String, Option<String>) {
    if field.len() <= MESSAGE_MAX && is_plain_path(&field) {
        return (field, None);
    }
    match filter_path(&field) {
        Some(clean) => (printable(clean), Some(printable(field))),
        None => (printable(field), None),
    }
}

impl Findings {
    /// Filters the quotes of all findings. This must follow the comparison with the old object's
    /// warnings, since different values can give the same text.
    pub(crate) fn filter_quotes(&mut self) {
        self.all.iter_mut().for_each(Finding::filter_quotes);
    }
}

impl Finding {
    /// Removes from the message what may be a credential.
    pub(crate) fn filter_quotes(&mut self) {
        let field = self.unfiltered_field.as_deref().unwrap_or(&self.field);
        let is_at_key = self.is_at_key;
        self.hides_value |= self.value.replace_quotes(|quote| match quote.text {
            Some(key) if is_at_key => filter_key(key).map(|clean| quote.show(&clean)),
            Some(text) => filter_value(content_at(field), text, quote),
            // The quote was too long to keep, so it can't be checked.
            None => Some(quote.show(REMOVED)),
        });

        let shown = self.value.as_str();
        let hides_value = self.hides_value;
        // A shortened quote has `…` in the place of its middle.
        let is_part_of_value = |text: &str| text.split('…').all(|piece| shown.contains(piece));
        let replacement = |quote: Quote<'_>| match quote.text {
            Some(text) if !hides_value && is_part_of_value(text) => KEEP,
            Some(text) if !hides_value => filter_anywhere(text.trim_matches('"')),
            _ => Some(REMOVED.to_owned()),
        };
        self.problem.replace_quotes(|quote| replacement(quote).map(|clean| quote.show(&clean)));
        self.fix.replace_quotes(|quote| replacement(quote).map(|_| describe_neutrally(quote)));
    }
}

/// Returns the replacement for a field's own value, or [`KEEP`]. `content` is `None` if the field
/// is an object. If the message adds no quotation marks, `text` may be JSON: a number, or a string
/// with quotation marks of its own.
fn filter_value(content: Option<Content>, text: &str, quote: Quote<'_>) -> Option<String> {
    if ["true", "false", "null"].contains(&text) || is_size(text) {
        return KEEP;
    }

    // A finding about a whole object shows the object's name in place of a value. Messages put a
    // name in quotation marks, so a quote without them is something unknown.
    let content = match content {
        Some(content) => content,
        None if quote.has_quotation_marks => OBJECT_NAME,
        None => Content::Unknown,
    };
    if !quote.has_quotation_marks {
        if let Some(string) = text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
            let clean = content.filter(string, REMOVED)?;
            return Some(quote.show(&format!("\"{clean}\"")));
        }
        if text.parse::<f64>().is_ok() {
            return if content.keeps_number(&text) { KEEP } else { Some(REMOVED.to_owned()) };
        }
    }
    content.filter(text, REMOVED).map(|clean| quote.show(&clean))
}

/// Returns the words that replace a removed quote in a fix, where `(removed)` would read as the
/// value to write.
fn describe_neutrally(quote: Quote<'_>) -> String {
    if let Some(words) = quote.substitute {
        return words.to_owned();
    }

    let text = quote.text.unwrap_or_default();
    let Some(scheme) = ["https://", "http://"].into_iter().find(|it| text.starts_with(it)) else {
        return if quote.has_quotation_marks { "a valid value" } else { "NAME" }.to_owned();
    };
    // Any other port than etcd's usual ones may be a part of the removed value.
    let port = [":2379", ":2380"].into_iter().find(|port| text.ends_with(port));
    format!("{scheme}HOST{}", port.unwrap_or(":PORT"))
}

#[cfg(test)]
mod tests {
    use super::super::{Report, forbidden, invalid};
    use super::*;
    use crate::base::text::phrase::{phrase, quote};

    const ENDPOINT: &str = "spec.etcd.bootstrapWithExistingCluster.clientEndpoints[0]";

    fn print(mut finding: Finding) -> String {
        finding.filter_quotes();
        finding.with_id("id").message()
    }

    #[test]
    fn quotes_of_a_removed_value_go_with_it() {
        let finding = invalid(ENDPOINT, "hunter")
            .because(phrase!("has the host {}", quote("hunter")))
            .fix(phrase!("write {}", quote("http://hunter:2379")));
        assert_eq!(
            print(finding),
            "Invalid value: \"(removed)\": has the host \"(removed)\"; write http://HOST:2379 [id]"
        );
    }

    #[test]
    fn quote_of_another_value_stays_if_it_is_harmless() {
        for (old, advised) in [("fast", "\"fast\""), ("Pw!hunter", "the stored value")] {
            let fix = phrase!("write {} again", quote(old).if_removed("the stored value"));
            let message = print(forbidden("spec.storageClass").fix(fix));
            assert_eq!(message, format!("Forbidden: write {advised} again [id]"));
        }
    }

    #[test]
    fn login_is_found_in_the_part_that_a_message_omits() {
        let url = format!("http://{}@{}.example:2379", "hunter".repeat(20), "a".repeat(200));
        assert!(!print(invalid(ENDPOINT, &url).fix("correct it")).contains("hunter"));
    }

    #[test]
    fn keys_with_the_same_filtered_text_differ_for_ratcheting() {
        let add = |report: &mut Report, key: &str| {
            report.add(forbidden(format_args!("spec.labels[{key}]")).fix("remove it"));
        };
        let mut old = Report::default();
        add(&mut old, "password=one");
        for (key, rejects) in [("password=one", false), ("password=two", true)] {
            let mut new = Report::ratcheting(&old);
            add(&mut new, key);
            assert_eq!(new.found.rejects(), rejects, "{key}");
            assert_eq!(new.found.all[0].field, "spec.labels[password=(removed)]");
        }
    }
}
