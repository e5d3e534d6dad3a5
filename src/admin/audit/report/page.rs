//! The whole page.

use std::io::{self, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::admin::audit::query::{Recorded, Summary, Time};

use super::chart::write_chart;
use super::html::Html;
use super::records::{PageOptions, RecordHtml};
use super::repeats::Groups;
use super::tables::{HtmlTable, write_sentence, write_table};

pub(crate) const STYLE: &str = include_str!("page.css");
pub(crate) const LIST_SCRIPT: &str = include_str!("list.js");
const SCRIPT: &str = concat!(include_str!("list.js"), include_str!("page.js"));

/// The content of a page.
pub(crate) struct Report<'r> {
    /// When the page is made, as text.
    pub made: &'r str,
    /// The release that makes the page.
    pub version: &'r str,
    /// Which records are selected, as text: the command's flags.
    pub selection: &'r str,
    /// Statistics about the records.
    pub summary: &'r Summary,
    /// The newest records, in one group for each request that may have been sent repeatedly.
    pub newest: &'r Groups<Recorded>,
    /// Number of lines that weren't records.
    pub skipped: u64,
    /// Which period the log in the cluster covers, if that was read.
    pub coverage: Option<String>,
    /// The command that lists all records.
    pub command: &'r str,
    /// Returns what a rule requires, if the rule is known.
    pub about_rule: &'r dyn Fn(&str) -> Option<&'static str>,
}

/// Writes the page.
pub(crate) fn page(report: &Report<'_>, out: &mut dyn Write) -> io::Result<()> {
    let mut html = Html::default();
    write_head(&mut html);
    write_header(&mut html, report);
    write_most_broken_rule(&mut html, report);

    if report.summary.records > 0 {
        let groups = report.newest;
        let options = PageOptions { about_rule: report.about_rule };
        write_list_heading(&mut html, report, groups.newest_first().len());
        out.write_all(html.markup("<div class=\"records\">\n").take().as_bytes())?;

        for (_, group) in groups.newest_first() {
            out.write_all(
                RecordHtml::new(&group.newest, &options).to_html(group.times).as_bytes(),
            )?;
        }

        html.markup("</div>\n");
        write_left_out(&mut html, report);
        write_statistics(&mut html, report);
    }

    html.markup("</main><script type=\"module\">")
        .markup(SCRIPT)
        .markup("</script></body></html>\n");
    out.write_all(html.take().as_bytes())
}

fn write_head(html: &mut Html) {
    html.markup("<!DOCTYPE html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\n");
    html.markup(
        "<meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; base-uri \
         'none'; ",
    );
    html.markup("form-action 'none'; style-src 'sha256-").text(&digest(STYLE));
    html.markup("'; script-src 'sha256-").text(&digest(SCRIPT)).markup("'\">\n");
    html.markup(
        "<meta name=\"viewport\" content=\"width=device-width\"><meta name=\"color-scheme\" \
         content=\"light dark\">\n",
    );
    html.markup("<title>etcd-warden: audit report</title><style>")
        .markup(STYLE)
        .markup("</style></head><body><main>\n");
}

fn format_day(time: &Time) -> String {
    time.at.strftime("%-d %B %Y").to_string()
}

/// Writes which rule was broken most, and what the rule requires, if several requests broke the
/// rule.
fn write_most_broken_rule(html: &mut Html, Report { summary, about_rule, .. }: &Report<'_>) {
    let rows = summary.rules.rows();
    let Some(row) = rows.first() else { return };
    let Some(about) = about_rule(&row.name) else { return };
    if row.count < 2 {
        return;
    }

    html.markup("<p class=\"insight\"><b>").count(row.count).markup(" of ").count(summary.records);
    html.markup(" requests break the same rule:</b> ");
    write_sentence(html, about);
    html.markup(" <code>etcd-warden explain ")
        .text(&row.name)
        .markup("</code> shows how to fix it.</p>\n");
}

/// Returns the digest of a text for a content security policy.
fn digest(text: &str) -> String {
    let digest = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, text.as_bytes());
    STANDARD.encode(digest.as_ref())
}

fn write_header(
    html: &mut Html,
    Report { made, version, selection, summary, skipped, coverage, .. }: &Report<'_>,
) {
    html.markup("<header><h1>etcd-warden: audit report</h1><p>");
    if let (Some(first), Some(last)) = (&summary.first, &summary.last) {
        html.markup("<b>").counted(summary.records, " request", " requests");
        html.markup("</b>, ").text(&format_day(first));
        if format_day(first) != format_day(last) {
            html.markup(" to ").text(&format_day(last));
        }
    } else {
        html.markup("<b>No record fits</b>");
    }

    if summary.dry_runs > 0 {
        html.markup(", including ").counted(summary.dry_runs, " dry run", " dry runs");
    }
    if summary.records > 0 {
        html.markup(". <a href=\"#statistics\">Statistics by rule, namespace, user and object</a>");
    }

    html.markup("</p><p class=\"note\">Selected: ").text(selection).markup(". Times are UTC. ");
    if let Some(coverage) = coverage {
        html.markup("Note: ").text(coverage).markup(". ");
    }
    if *skipped > 0 {
        html.counted(
            *skipped,
            " line of the log was no record and is not in here. ",
            " lines of the log were no records and are not in here. ",
        );
    }

    html.markup("Made ")
        .text(made)
        .markup(" by etcd-warden ")
        .text(version)
        .markup(".</p></header>\n");
}

fn write_statistics(html: &mut Html, Report { summary, about_rule, .. }: &Report<'_>) {
    html.markup("<h2 id=\"statistics\">Statistics</h2>\n");
    write_chart(html, &summary.times);
    let no_explanation = |_: &str| None;
    html.markup("<div class=\"tables\">\n");

    for table in [
        HtmlTable {
            title: "By rule",
            tally: &summary.rules,
            filter: Some("rule"),
            about: about_rule,
        },
        HtmlTable {
            title: "By namespace",
            tally: &summary.namespaces,
            filter: Some("namespace"),
            about: &no_explanation,
        },
        HtmlTable {
            title: "By user",
            tally: &summary.users,
            filter: Some("user"),
            about: &no_explanation,
        },
        HtmlTable {
            title: "By object",
            tally: &summary.objects,
            filter: Some("object"),
            about: &no_explanation,
        },
    ] {
        write_table(html, &table);
    }

    html.markup("</div>\n");
}

fn write_list_heading(
    html: &mut Html,
    Report { newest, summary, .. }: &Report<'_>,
    group_count: usize,
) {
    html.markup("<h2 id=\"records\" tabindex=\"-1\">Records, newest first</h2>\n");
    let shown = summary.records - newest.left_out();
    if newest.left_out() > 0 {
        html.markup("<p class=\"note\">The newest ")
            .count(shown)
            .markup(" of ")
            .count(summary.records);
        html.markup(if shown == 1 { " is" } else { " are" });
        html.markup(" on this page; the rest is counted in the statistics.</p>\n");
    }

    if (group_count as u64) < shown {
        html.markup(
            "<p class=\"note\">Requests with the same recorded manifest share one entry.</p>\n",
        );
    }
}

fn write_left_out(html: &mut Html, Report { newest, command, .. }: &Report<'_>) {
    if newest.left_out() > 0 {
        html.markup("<p class=\"note\">");
        html.counted(newest.left_out(), " older record is", " older records are");
        html.markup(" not on this page: ");
        html.markup("make it with a higher <code>--limit</code>, or list them with <code>")
            .text(command);
        html.markup("</code></p>\n");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::audit::query::item::tests::recorded;
    use crate::webhook::audit::Decision;

    fn page_of(records: usize, most: usize) -> String {
        let mut summary = Summary::for_decisions(&[Decision::Rejected]);
        let mut newest = Groups::new(most, usize::MAX);
        for number in 0..records {
            let recorded = recorded(|record| {
                record.uid = format!("uid-{number}.");
                record.object.hash = number.to_string();
            });
            summary.add(&recorded.entry);
            newest.add(recorded, std::convert::identity);
        }

        let report = Report {
            made: "2026-11-29T16:00:00Z",
            version: "0",
            selection: "rejected",
            summary: &summary,
            newest: &newest,
            skipped: 2,
            coverage: None,
            command: "etcd-warden audit list '<log>'",
            about_rule: &|_| None,
        };

        let mut out = Vec::new();
        page(&report, &mut out).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn page_shows_newest_records_and_counts_the_rest() {
        let page = page_of(5, 3);
        let place = |uid: &str| page.find(uid);
        assert!(place("uid-4.") < place("uid-3."));
        assert!(place("uid-3.") < place("uid-2."));
        assert_eq!((place("uid-1."), page.matches("class=\"record\"").count()), (None, 3));
        assert!(page.contains("The newest 3 of 5 are on this page"), "{page}");
        assert!(page.contains("2 older records are not on this page"));
        assert!(page.contains("list &apos;&lt;log&gt;&apos;"));
        assert!(page.contains("2 lines of the log were no records"));
        assert!(!page_of(3, 3).contains("are on this page"));
        assert!(!page_of(3, 3).contains("not on this page"));
    }

    #[test]
    fn records_precede_the_statistics() {
        let page = page_of(3, 3);
        assert!(page.rfind("class=\"record\"").unwrap() < page.find("class=\"tables\"").unwrap());
    }

    #[test]
    fn page_without_records_has_no_list_or_chart() {
        let page = page_of(0, 3);
        assert!(page.contains("<b>No record fits</b>"), "{page}");
        assert!(!page.contains("class=\"records\""), "{page}");
        assert!(!page.contains("<svg"), "{page}");
    }

    /// A page could leak its data to any server that it loads something from.
    #[test]
    fn page_loads_nothing_from_elsewhere() {
        let page = page_of(3, 3);
        for forbidden in [
            "http:",
            "https:",
            "//cdn",
            " src=",
            "@import",
            "url(",
            "<link",
            "<img",
            "<iframe",
            "javascript:",
        ] {
            assert!(!page.contains(forbidden), "{forbidden} is in the page");
        }

        let inline = [" style=", " onclick", " onload"]
            .iter()
            .filter(|markup| page.contains(**markup))
            .count();
        assert_eq!(inline, 0);
    }

    #[test]
    fn policy_allows_only_own_script_and_style() {
        let page = page_of(0, 0);
        for (element, attributes, text) in
            [("style", "", STYLE), ("script", " type=\"module\"", SCRIPT)]
        {
            assert!(page.contains(&format!("{element}-src 'sha256-{}'", digest(text))));
            assert!(page.contains(&format!("<{element}{attributes}>{text}</{element}>")));
            assert!(!text.contains("</"), "{element}");
        }

        assert!(page.contains("default-src 'none'"));
        assert!(!page.contains("unsafe-"));
    }
}
