//! Writes tables of records by rule, namespace, user and object.

use crate::admin::audit::query::{Row, Tally};

use super::html::Html;

/// Maximum number of rows before the rest is summed up in one row.
const ROWS_MAX: usize = 10;

/// One table.
pub(super) struct HtmlTable<'t> {
    /// The table's heading.
    pub(super) title: &'static str,
    /// What the table counts.
    pub(super) tally: &'t Tally,
    /// The filter that a click on a row sets, if any.
    pub(super) filter: Option<&'static str>,
    /// Returns an explanation of a name, if there is one.
    pub(super) about: &'t dyn Fn(&str) -> Option<&'static str>,
}

/// Writes a table, or nothing if there are no rows.
pub(super) fn write_table(
    html: &mut Html,
    HtmlTable { title, tally, filter, about }: &HtmlTable<'_>,
) {
    let rows = tally.rows();
    let Some(full_bar) = rows.first().map(|row| row.count) else { return };
    html.markup("<section class=\"table\"><h3>").markup(title).markup("</h3><table><tbody>\n");

    // `folded` counts the records whose names were too rare for the tally to keep.
    let has_folded_names = tally.folded() > 0;
    // A single further name takes no more space than the row for the others.
    let shown =
        if !has_folded_names && rows.len() == ROWS_MAX + 1 { ROWS_MAX + 1 } else { ROWS_MAX };
    for row in rows.iter().take(shown) {
        html.markup("<tr><th scope=\"row\">");
        write_name(html, row, *filter);
        if let Some(about) = about(&row.name) {
            html.markup("<small>");
            write_sentence(html, about);
            html.markup("</small>");
        }

        html.markup("</th>");
        write_amount(html, row.count, full_bar);
    }

    let more = rows.get(shown..).unwrap_or_default();
    let others = more.iter().map(|row| row.count).sum::<u64>() + tally.folded();
    if others > 0 {
        html.markup("<tr class=\"others\"><th scope=\"row\">");
        let at_least = if has_folded_names { "more than " } else { "" };
        html.markup(at_least).counted(more.len() as u64, " other", " others").markup("</th>");
        write_amount(html, others, full_bar.max(others));
    }

    html.markup("</tbody></table></section>\n");
}

/// Writes a sentence. Text between backticks becomes code.
pub(super) fn write_sentence(html: &mut Html, text: &str) {
    for (index, piece) in text.split('`').enumerate() {
        if index % 2 == 0 {
            html.text(piece);
        } else {
            html.markup("<code>").text(piece).markup("</code>");
        }
    }
}

/// Writes a name. The script turns the name into a button if `filter` is set.
fn write_name(html: &mut Html, row: &Row, filter: Option<&'static str>) {
    let shown = if row.name.is_empty() { "(none)" } else { &row.name };
    html.markup("<span");
    if let Some(filter) = filter {
        html.markup(" data-filter=\"")
            .markup(filter)
            .markup("\" data-value=\"")
            .text(&row.name)
            .markup("\"");
    }
    html.markup(">").text(shown).markup("</span>");
}

/// Writes a count and its bar. A count of `full_bar` fills the whole width.
fn write_amount(html: &mut Html, count: u64, full_bar: u64) {
    #[allow(clippy::cast_precision_loss, reason = "for pixels")]
    let percent = (count as f64 * 1000.0 / full_bar.max(1) as f64).round() / 10.0;
    html.markup("<td class=\"count\">")
        .count(count)
        .markup("</td><td class=\"bar\"><svg viewBox=\"0 0 100 10\" ");
    html.markup("preserveAspectRatio=\"none\" aria-hidden=\"true\"><rect width=\"")
        .number(percent.max(0.5));
    html.markup("\" height=\"10\"/></svg></td></tr>\n");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table_of(tally: &Tally) -> String {
        let about = |name: &str| (name == "ports").then_some("`ports` differ.");
        let mut html = Html::default();
        write_table(
            &mut html,
            &HtmlTable { title: "By rule", tally, filter: Some("rule"), about: &about },
        );
        html.take()
    }

    #[test]
    fn table_escapes_names_and_scales_bars() {
        let mut tally = Tally::default();
        for name in ["ports", "ports", "<b>", ""] {
            tally.add(name);
        }

        let table = table_of(&tally);
        assert!(
            table.contains(
                "data-value=\"ports\">ports</span><small><code>ports</code> differ.</small>"
            ),
            "{table}"
        );
        assert!(table.contains("width=\"100\""), "{table}");
        assert!(table.contains("width=\"50\""), "{table}");
        assert!(table.contains("&lt;b&gt;"), "{table}");
        assert!(table.contains("(none)"), "{table}");
        assert!(!table.contains("others"), "{table}");
        assert_eq!(table_of(&Tally::default()), "");
    }

    #[test]
    fn rows_beyond_the_limit_are_summed_up() {
        let mut tally = Tally::default();
        for number in 0..50 {
            tally.add(&number.to_string());
        }
        let table = table_of(&tally);
        assert!(table.contains("40 others</th><td class=\"count\">40</td>"), "{table}");
    }
}
