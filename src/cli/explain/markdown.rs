//! Formats a part of the manual for a terminal. Code is never wrapped, so that commands can be
//! pasted.

use std::fmt::Write;

use super::manual::{Excerpt, resolve};
use super::text::{HEADING, INDENT, inline, push_wrapped};

/// What begins each line of a warning.
const WARNING_PREFIX: &str = "| ";

/// Formats an excerpt. Each link to the manual becomes an `explain` command, which is printed below
/// the link's table row, or else under "See also" at the end.
pub(super) fn format_excerpt(excerpt: &Excerpt, width: usize) -> String {
    let mut text = String::new();
    let mut lines =
        excerpt.text.trim_end().lines().filter(|line| !line.starts_with("<!--")).peekable();
    while let Some(line) = lines.next() {
        let content = line.trim_start();
        let margin = line.strip_suffix(content).unwrap_or_default();
        if content.starts_with("```") {
            // Not indented, since the end of a here-document must begin a line.
            for code in lines.by_ref().take_while(|line| line.trim_start() != "```") {
                let _ = writeln!(text, "{}", code.strip_prefix(margin).unwrap_or(code));
            }
        } else if content.is_empty() || line.starts_with(INDENT) {
            let _ = writeln!(text, "{line}");
        } else if line.starts_with('#') {
            let _ = writeln!(text, "{HEADING}{}{HEADING:#}", line.trim_start_matches(['#', ' ']));
        } else if content == "> [!WARNING]" {
            let _ = writeln!(text, "{WARNING_PREFIX}{HEADING}Warning{HEADING:#}");
        } else if content == ">" {
            let _ = writeln!(text, "{}", WARNING_PREFIX.trim_end());
        } else if let Some(quoted) = content.strip_prefix('>') {
            push_wrapped(
                &mut text,
                &format_prose(quoted.trim_start()),
                width,
                WARNING_PREFIX,
                WARNING_PREFIX,
            );
        } else if let Some(picture) = content.strip_prefix("![") {
            let description = picture.split("](").next().unwrap_or_default();
            push_wrapped(&mut text, &format_prose(description), width, "Picture: ", "");
        } else if content.starts_with('|') {
            let rows =
                std::iter::from_fn(|| lines.next_if(|row| row.trim_start().starts_with('|')));
            // `content` is the header. The next row is the separator `|---|`.
            for row in rows.skip(1) {
                push_row(&mut text, content, row, width);
                text += &format_links(excerpt, row);
            }
        } else {
            let mut paragraph = content.to_owned();
            while let Some(next) = lines.next_if(|next| continues_paragraph(next)) {
                let _ = write!(paragraph, " {}", next.trim());
            }
            let hanging = " ".repeat(margin.len() + marker_width(content));
            push_wrapped(&mut text, &format_prose(&paragraph), width, margin, &hanging);
        }
    }

    let prose = excerpt.text.lines().filter(|line| !line.trim_start().starts_with('|'));
    let see_also = format_links(excerpt, &prose.collect::<String>());
    if see_also.is_empty() {
        text
    } else {
        format!("{text}\n{HEADING}See also{HEADING:#}\n{see_also}")
    }
}

fn continues_paragraph(line: &str) -> bool {
    let content = line.trim_start();
    !content.is_empty() && !content.starts_with("```") && marker_width(content) == 0
}

/// Returns the width of the `- ` or `1. ` that begins a list item, or 0.
fn marker_width(content: &str) -> usize {
    let is_number =
        |word: &str| word.strip_suffix('.').is_some_and(|digits| digits.parse::<u8>().is_ok());
    match content.split_once(' ') {
        Some((word, _)) if word == "-" || is_number(word) => word.len() + 1,
        _ => 0,
    }
}

/// Formats a table's row as a list item with a line for each cell, since few tables fit a terminal.
fn push_row(text: &mut String, titles: &str, row: &str, width: usize) {
    let filled = cells(titles).zip(cells(row)).filter(|(_, cell)| !cell.is_empty());
    for (index, (title, cell)) in filled.enumerate() {
        let line = if title.is_empty() { cell.to_owned() } else { format!("{title}: {cell}") };
        push_wrapped(
            text,
            &format_prose(&line),
            width,
            if index == 0 { "- " } else { "  " },
            INDENT,
        );
    }
}

fn cells(row: &str) -> impl Iterator<Item = &str> {
    row.trim().trim_start_matches('|').split(" |").map(str::trim)
}

/// Formats running text. Emphasis keeps the asterisks, which also show without colours.
fn format_prose(markdown: &str) -> String {
    inline(&markdown.replace("\\|", "|").replace("<br>", " "))
}

/// Returns an `explain` command for each page or section that `part` links to, without duplicates
/// and without links to the excerpt itself.
fn format_links(excerpt: &Excerpt, part: &str) -> String {
    let mut targets = Vec::new();
    for link in part.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
        let Some(target) = resolve(excerpt.page, link) else { continue };
        if target != excerpt.id && !targets.contains(&target) {
            targets.push(target);
        }
    }
    targets.iter().map(|target| [INDENT, "etcd-warden explain ", target, "\n"].concat()).collect()
}

#[cfg(test)]
mod tests {
    use super::super::manual::pages;
    use super::*;

    fn plain(part: &Excerpt, width: usize) -> String {
        anstream::adapter::strip_str(&format_excerpt(part, width)).to_string()
    }

    #[test]
    fn text_is_wrapped_and_code_is_not() {
        let text = "## Title\n\n<!-- x -->\n1. Do [this](operate.md#scale) and\n   then that, \
                    [too](operate.md#scale):\n\n   ```sh\n   # a comment that is longer than a \
                    line\n   ```\n2. End\n\n| if | then |\n|---|---|\n| a | [b](tls.md)<br>\\| \
                    c |\n| | d |\n";
        let expected = "Title\n\n1. Do this and then\n   that, too:\n\n# a comment that is longer \
                        than a line\n2. End\n\n\
                        - if: a\n  then: b | c\n    etcd-warden explain docs/tls.md\n\
                        - then: d\n\nSee also\n    etcd-warden explain \
                        docs/operate.md#scale\n";
        assert_eq!(plain(&Excerpt { id: String::new(), text, page: "tls.md" }, 20), expected);
    }

    #[test]
    fn warning_is_marked_and_picture_is_described() {
        let text = "![A pod](images/pod.svg)\n\n> [!WARNING]\n> Keep the key and the certificate.\n\
                    >\n> Really.\n";
        let expected =
            "Picture: A pod\n\n| Warning\n| Keep the key and the\n| certificate.\n|\n| Really.\n";
        assert_eq!(plain(&Excerpt { id: String::new(), text, page: "tls.md" }, 22), expected);
    }

    #[test]
    fn every_command_of_the_manual_stays_whole() {
        let mut commands = 0;
        for page in pages() {
            let printed = plain(&page, 60);
            let is_command =
                |line: &&str| line.starts_with(INDENT) && line.trim().starts_with("kubectl ");
            let fenced =
                page.text.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
            for line in fenced.flat_map(str::lines).chain(page.text.lines().filter(is_command)) {
                assert!(printed.lines().any(|it| it.trim() == line.trim()), "{}: {line}", page.id);
                commands += 1;
            }
        }

        assert!(commands > 100, "{commands}");
    }
}
