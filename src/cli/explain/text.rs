//! Formats the list of rules, and a rule's page, for a terminal.

use std::fmt::Write;

use anstyle::{AnsiColor, Style};
use textwrap::{Options, WordSplitter};

use crate::etcd::conditions::explanation::Explanation;
use crate::rules::{Block, Entry, Group, Kind, Page};

pub(super) const HEADING: Style = Style::new().bold();
const CODE: Style = AnsiColor::Cyan.on_default();
pub(super) const INDENT: &str = "    ";
/// Minimum width of the summaries in the list. In a narrower terminal, each summary is printed
/// below the id.
const SUMMARY_WIDTH_MIN: usize = 42;

/// Lists id and summary of the entries, by group.
pub(super) fn format_list(entries: &[Entry], width: usize) -> String {
    let id_width = entries.iter().map(|entry| entry.id.len()).max().unwrap_or_default() + 4;
    let mut text = String::new();
    for group in Group::ALL {
        let of_group =
            |kind| entries.iter().filter(move |entry| entry.group == group && entry.kind == kind);
        for (kind, what) in [(Kind::Rule, "what is rejected"), (Kind::Warning, "what is warned of")]
        {
            if of_group(kind).next().is_none() {
                continue;
            }

            let _ = writeln!(text, "{HEADING}{}: {what}{HEADING:#}", group.title());
            for entry in of_group(kind) {
                push_entry(&mut text, entry, id_width, width);
            }
            text.push('\n');
        }
    }

    text + "etcd-warden explain RULE says why, with an example.\n"
}

/// Formats reasons, each with the conditions that show the reason, a summary, and the page with the
/// steps.
pub(super) fn format_reasons(reasons: &[Explanation], width: usize) -> String {
    reasons.iter().map(|reason| format_reason(reason, width)).collect::<Vec<_>>().join("\n")
}

fn format_reason(reason: &Explanation, width: usize) -> String {
    let mut text = String::new();
    let place = match reason.status {
        Some(status) => format!("{}: {status}", reason.conditions.join(", ")),
        None => "why a member waits".to_owned(),
    };
    push_wrapped(
        &mut text,
        &format!("{HEADING}{}{HEADING:#} ({place})", reason.id),
        width,
        "",
        INDENT,
    );
    push_wrapped(&mut text, &inline(reason.summary), width, "  ", "  ");

    if let Some(steps) = &reason.steps {
        let _ = writeln!(text, "  Steps: etcd-warden explain {steps}");
    }
    text
}

fn push_entry(text: &mut String, entry: &Entry, id_width: usize, width: usize) {
    let Entry { id, summary, .. } = entry;
    if width < id_width + SUMMARY_WIDTH_MIN {
        push_wrapped(text, &format!("{CODE}{id}{CODE:#}"), width, "  ", "");
        push_wrapped(text, summary, width, INDENT, INDENT);
    } else {
        let line = format!("{CODE}{id:id_width$}{CODE:#}{summary}");
        push_wrapped(text, &line, width, "  ", &" ".repeat(id_width + 2));
    }
}

/// Formats a whole page.
pub(super) fn format_page(page: &Page<'_>, width: usize) -> String {
    let mut text = String::new();
    for section in &page.sections {
        if !text.is_empty() {
            text.push('\n');
        }

        let _ = writeln!(text, "{HEADING}{}{HEADING:#}", section.title);
        let mut previous = None;
        for block in &section.blocks {
            // A blank line separates blocks, except the items of one list.
            if previous.is_some_and(|previous| !(is_item(previous) && is_item(block))) {
                text.push('\n');
            }
            push_block(&mut text, block, width);
            previous = Some(block);
        }
    }

    text
}

fn is_item(block: &Block<'_>) -> bool {
    matches!(block, Block::Item(_))
}

fn push_block(text: &mut String, block: &Block<'_>, width: usize) {
    match block {
        Block::Paragraph(paragraph) => push_wrapped(text, &inline(paragraph), width, "", ""),
        Block::Item(item) => push_wrapped(text, &inline(item), width, "- ", "  "),
        // A block fenced as `text` holds messages, which can be wrapped, unlike other code.
        Block::Code { info: "text", text: code } => {
            for line in unwrapped(code).lines() {
                push_wrapped(text, line, width, INDENT, &INDENT.repeat(2));
            }
        }
        Block::Code { text: code, .. } => {
            for line in code.lines() {
                let indented = format!("{INDENT}{line}");
                text.push_str(indented.trim_end());
                text.push('\n');
            }
        }
    }
}

/// Joins the lines of messages that were wrapped to fit a page: an indented line continues the
/// previous one.
pub(super) fn unwrapped(text: &str) -> String {
    text.replace(&format!("\n{INDENT}"), " ")
}

/// Appends `line`, wrapped at `width`. `first` prefixes the first line, and `then` each later line.
pub(super) fn push_wrapped(text: &mut String, line: &str, width: usize, first: &str, then: &str) {
    let options = Options::new(width)
        .initial_indent(first)
        .subsequent_indent(then)
        .word_splitter(WordSplitter::NoHyphenation)
        .break_words(false);
    for line in textwrap::wrap(line, options) {
        text.push_str(line.trim_end());
        text.push('\n');
    }
}

/// Colours code, and replaces each link by the link's text.
pub(super) fn inline(paragraph: &str) -> String {
    let mut text = String::new();
    for (index, piece) in strip_links(paragraph).split('`').enumerate() {
        let is_between_backticks = index % 2 == 1;
        if is_between_backticks {
            let _ = write!(text, "{CODE}`{piece}`{CODE:#}");
        } else {
            text.push_str(piece);
        }
    }

    text
}

/// Replaces `[text](target)` by `text`.
fn strip_links(paragraph: &str) -> String {
    let mut text = String::new();
    let mut rest = paragraph;
    while let Some((before, after)) = rest.split_once("](") {
        let Some((_, after)) = after.split_once(')') else { break };
        let (lead, label) = before.rsplit_once('[').unwrap_or((before, ""));
        text.push_str(lead);
        text.push_str(label);
        rest = after;
    }

    text + rest
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lint::entries;

    fn plain(text: &str) -> String {
        anstream::adapter::strip_str(text).to_string()
    }

    #[test]
    fn every_page_fits_its_width() {
        for entry in entries() {
            for width in [80, 98] {
                let text = plain(&format_page(&entry.page(), width));
                assert!(text.starts_with(&format!("{}\n", entry.id)), "{text}");
                for line in text.lines() {
                    assert!(line.chars().count() <= width, "{}: {line}", entry.id);
                    assert!(!line.ends_with(' '), "{}: {line}", entry.id);
                }

                assert!(!text.contains("<!--"), "{text}");
                assert!(!text.contains("]("), "{text}");
            }
        }
    }

    /// Each id begins a line, for people and for programs, and no line is too long.
    #[test]
    fn a_list_has_every_entry_and_fits_its_width() {
        let all: Vec<Entry> = entries().collect();
        for width in [60, 80, 98] {
            let text = plain(&format_list(&all, width));
            let long = text.lines().find(|line| line.chars().count() > width);
            assert!(long.is_none(), "{width}: {long:?}");

            let words: Vec<&str> = text.split_whitespace().collect();
            for entry in &all {
                let begins = |line: &&str| line.split_whitespace().next() == Some(entry.id);
                assert!(text.lines().any(|line| begins(&line)), "{}", entry.id);
                let whole: Vec<&str> =
                    [entry.id].into_iter().chain(entry.summary.split_whitespace()).collect();
                assert!(
                    words.windows(whole.len()).any(|found| found == whole.as_slice()),
                    "{}",
                    entry.id
                );
            }
        }
    }

    #[test]
    fn links_become_their_text() {
        assert_eq!(plain(&inline("see [`a`](a.md), [b](b.md)!")), "see `a`, b!");
        assert_eq!(plain(&inline("a](b")), "a](b");
    }
}
