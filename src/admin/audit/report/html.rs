//! Writes HTML, and escapes all text from a log in one place.

use indicatif::HumanCount;
use quick_xml::escape::escape;

use crate::base::text;

/// Maximum length of a name or a message, in characters. The server records no longer ones.
const TEXT_MAX: usize = 1024;

/// Length of a list's HTML after which further items are only counted, in bytes.
const LIST_MAX: usize = 32 * 1024;

/// HTML that is being written. Markup is fixed text of this program. Text from a log goes through
/// [`Html::text`], which escapes the text; no other method accepts such text.
#[derive(Debug, Default)]
pub(super) struct Html(String);

impl Html {
    /// Appends markup.
    pub(super) fn markup(&mut self, markup: &'static str) -> &mut Self {
        self.0.push_str(markup);
        self
    }

    /// Appends a number.
    pub(super) fn number(&mut self, number: f64) -> &mut Self {
        self.0.push_str(&number.to_string());
        self
    }

    /// Appends a count with thousands separators.
    pub(super) fn count(&mut self, count: u64) -> &mut Self {
        self.0.push_str(&HumanCount(count).to_string());
        self
    }

    /// Appends a count, followed by `one` if the count is 1, and otherwise by `several`.
    pub(super) fn counted(
        &mut self,
        count: u64,
        one: &'static str,
        several: &'static str,
    ) -> &mut Self {
        self.count(count).markup(if count == 1 { one } else { several })
    }

    /// Appends text of any origin, escaped for an element or for an attribute's quotes.
    pub(super) fn text(&mut self, text: &str) -> &mut Self {
        self.0.push_str(&escape(text::escaped(text)));
        self
    }

    /// Appends text like [`Html::text`], but leaves out the middle of a long text.
    pub(super) fn short_text(&mut self, text: &str) -> &mut Self {
        self.text(&text::shortened(text, TEXT_MAX))
    }

    /// Appends a list of bounded length, or nothing if there are no items.
    pub(super) fn list<'i, T>(
        &mut self,
        class: &'static str,
        items: &'i [T],
        mut write: impl FnMut(&mut Self, &'i T),
    ) {
        if items.is_empty() {
            return;
        }

        let end = self.0.len() + LIST_MAX;
        self.markup("<ul class=\"").markup(class).markup("\">");
        for (written, item) in items.iter().enumerate() {
            if self.0.len() > end {
                self.markup("<li>and ").count((items.len() - written) as u64);
                self.markup(" more, which <code>etcd-warden audit show</code> prints</li>");
                break;
            }

            write(self.markup("<li>"), item);
            self.markup("</li>");
        }

        self.markup("</ul>");
    }

    /// Returns the HTML written so far, and continues with an empty text.
    pub(super) fn take(&mut self) -> String {
        std::mem::take(&mut self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(text: &str) -> String {
        Html::default().text(text).take()
    }

    #[test]
    fn text_is_escaped() {
        for (given, expected) in [
            ("<script>alert(1)</script>", "&lt;script&gt;alert(1)&lt;/script&gt;"),
            ("\" onload='x'", "&quot; onload=&apos;x&apos;"),
            ("&lt;", "&amp;lt;"),
            ("a\u{2028}b\u{202e}c\u{7}d\ne", "a\\u{2028}b\\u{202e}c\\u{7}d\\ne"),
            ("ü 漢 🦀", "ü 漢 🦀"),
        ] {
            assert_eq!(text(given), expected);
        }
    }

    #[test]
    fn thousands_are_separated() {
        for (number, expected) in
            [(0, "0"), (999, "999"), (1000, "1,000"), (1_234_567, "1,234,567")]
        {
            assert_eq!(Html::default().count(number).take(), expected);
        }
    }
}
