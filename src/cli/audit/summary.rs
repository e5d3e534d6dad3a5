//! `audit summary`: counts records.

use std::fmt::Write as _;

use clap::ValueEnum;
use textwrap::core::display_width;

use crate::admin::audit::query::{
    Follow, Reader, Recorded, Span, Summary, Tally, Timeline, span_name,
};
use crate::base::text::{counted, escaped, shortened};
use crate::cli::CommandError;
use crate::cli::format::{pretty_json, printable_yaml};
use crate::cli::output::{print_as_is, terminal_width};
use crate::webhook::audit::Decision;

use super::logs::Logs;
use super::select::RecordSelection;
use super::{OUTPUT, how_many};

/// Maximum number of lines in the chart over time.
const SPANS_MAX: usize = 24;

/// Maximum length of a name on a terminal, and of a bar, in characters.
const NAME_MAX: usize = 56;
const BAR_MAX: usize = 30;

/// The flags of `audit summary`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  etcd-warden audit summary --since 7d audit.log
  etcd-warden audit summary --output json audit.log | jq '.byRule.items[0]'")]
pub(super) struct Args {
    #[command(flatten)]
    logs: Logs,
    #[command(flatten)]
    selection: RecordSelection,
    /// Output format
    #[arg(long, short, value_name = "FORMAT", default_value = "text", help_heading = OUTPUT)]
    output: Output,
    /// Number of lines in each table
    #[arg(
        long,
        value_name = "NUMBER",
        default_value = "10",
        help_heading = OUTPUT,
        value_parser = how_many,
        allow_hyphen_values = true
    )]
    top: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Output {
    /// Tables with bars
    Text,
    /// One JSON object
    Json,
    /// One YAML document
    Yaml,
}

/// Prints the summary.
pub(super) fn run(args: &Args) -> Result<(), CommandError> {
    let mut reader = args.logs.open(args.selection.selector()?, Follow::No)?;
    let summary = summarize(&mut reader, &args.selection, drop)?;
    let document = summary.to_json(reader.finish());
    reader.check_is_log()?;
    reader.check_result(summary.records)?;
    reader.warn_if_none_selected();

    let text = match args.output {
        Output::Text => format_summary(&summary, args.top, terminal_width()),
        Output::Json => pretty_json(&document)?,
        Output::Yaml => printable_yaml(&document)?,
    };
    print_as_is(text.as_bytes())
}

/// The final decisions about requests, which are counted by default.
pub(super) const FINAL: [Decision; 2] = [Decision::Rejected, Decision::Warned];

/// Counts the selected records, and passes each counted record to `keep`.
pub(super) fn summarize(
    reader: &mut Reader,
    selection: &RecordSelection,
    mut keep: impl FnMut(Recorded),
) -> Result<Summary, CommandError> {
    let decisions = selection.decisions(&FINAL);
    reader.selector.add_crd_rejections(&decisions);
    let mut summary = Summary::for_decisions(&decisions);

    while let Some(recorded) = reader.next_record()? {
        if recorded.entry.is_crd_rejection() {
            // This is a copy of a `found` record, which `add` has already tallied by decision.
            summary.count(&recorded.entry);
        } else {
            // `add` tallies every decision, and calls `count` for the selected ones.
            let is_selected = summary.add(&recorded.entry);
            if !is_selected {
                continue;
            }
        }

        summary.count_levels(&recorded);
        keep(recorded);
    }
    Ok(summary)
}

fn format_summary(summary: &Summary, top: usize, terminal: Option<usize>) -> String {
    let mut text = format_header(summary);
    for (title, tally) in [
        ("By rule", &summary.rules),
        ("By changed level", &summary.levels),
        ("By namespace", &summary.namespaces),
        ("By user", &summary.users),
        ("By object", &summary.objects),
    ] {
        let name_max = if terminal.is_some() { NAME_MAX } else { usize::MAX };
        text += &format_chart(title, &rank_names(tally, top, name_max), terminal);
    }

    text + &format_timeline(&summary.times, terminal)
}

fn format_header(summary: &Summary) -> String {
    let mut text = match (&summary.first, &summary.last) {
        (Some(first), Some(last)) => {
            format!("{}, {} to {}", counted(summary.records, "record"), first.text, last.text)
        }
        _ => "no records".to_owned(),
    };

    if summary.dry_runs > 0 {
        let _ = write!(text, ", including {}", counted(summary.dry_runs, "dry run"));
    }

    text.push('\n');
    let decisions = summary.decisions.iter();
    let by_decision: Vec<String> =
        decisions.map(|(decision, count)| format!("{count} {}", decision.word())).collect();

    let has_only_uncounted = summary.records == 0 && !by_decision.is_empty();
    if by_decision.len() > 1 || has_only_uncounted {
        let _ = writeln!(
            text,
            "in the log: {} (--decision says which are counted)",
            by_decision.join(", ")
        );
    }
    text
}

/// Returns the `top` most frequent names with their counts, and one line for all others.
fn rank_names(tally: &Tally, top: usize, name_max: usize) -> Vec<(String, u64)> {
    let rows = tally.rows();
    // To bound its memory, a tally forgets rare names, and keeps only the sum of their counts.
    let nameless_count = tally.folded();
    // If only one name is left over, show it instead of the line "(1 other)".
    let has_one_more = nameless_count == 0 && rows.len() == top + 1;
    let top = if has_one_more { top + 1 } else { top };
    let mut lines: Vec<(String, u64)> =
        rows.iter().take(top).map(|row| (format_name(&row.name, name_max), row.count)).collect();
    let more = rows.get(top..).unwrap_or_default();

    let others = more.iter().map(|row| row.count).sum::<u64>() + nameless_count;
    if others > 0 {
        let at_least = if nameless_count > 0 { "more than " } else { "" };
        let names = if more.len() == 1 { "other" } else { "others" };
        lines.push((format!("({at_least}{} {names})", more.len()), others));
    }
    lines
}

fn format_name(name: &str, most: usize) -> String {
    if name.is_empty() { "(none)".to_owned() } else { shortened(&escaped(name), most) }
}

fn format_timeline(times: &Timeline, terminal: Option<usize>) -> String {
    let (seconds, spans) = times.at_most(SPANS_MAX);
    let title = format!("By {}", span_name(seconds));
    let start_to_the_minute = |span: &Span| span.start.to_string().replace(":00Z", "Z");
    let rows: Vec<_> = spans.iter().map(|span| (start_to_the_minute(span), span.count)).collect();
    format_chart(&title, &rows, terminal)
}

/// Formats lines of name, count and bar. Bars are shortened to fit the terminal.
fn format_chart(title: &str, rows: &[(String, u64)], terminal: Option<usize>) -> String {
    if rows.is_empty() {
        return String::new();
    }

    let name_width = rows.iter().map(|(name, _)| display_width(name)).max().unwrap_or_default();
    let most = rows.iter().map(|(_, count)| *count).max().unwrap_or_default();
    let count_width = most.to_string().len();
    let before_bar = name_width + count_width + 3 * "  ".len();
    let longest = match terminal {
        Some(columns) => columns.saturating_sub(before_bar).min(BAR_MAX),
        None => BAR_MAX,
    };

    let mut text = format!("\n{title}\n");
    for (name, count) in rows {
        let padding = " ".repeat(name_width - display_width(name));
        let bar = draw_bar(*count, most, longest);
        let line = format!("  {name}{padding}  {count:>count_width$}  {bar}");
        let _ = writeln!(text, "{}", line.trim_end());
    }
    text
}

/// Returns a bar of blocks, in steps of an eighth. `longest` is the length of the bar for `most`.
fn draw_bar(count: u64, most: u64, longest: usize) -> String {
    const EIGHTHS: [&str; 8] = ["", "▏", "▎", "▍", "▌", "▋", "▊", "▉"];
    let whole = u128::from(most.max(1));
    let eighths = (u128::from(count) * longest as u128 * 8).div_ceil(whole);
    let eighths = usize::try_from(eighths).unwrap_or_default();
    "█".repeat(eighths / 8) + EIGHTHS.get(eighths % 8).copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longest_bar_fills_the_width_and_small_ones_show() {
        for (count, most, expected) in [
            (8, 8, "█".repeat(30)),
            (4, 8, "█".repeat(15)),
            (0, 8, String::new()),
            (1, 1_000_000, "▏".into()),
        ] {
            assert_eq!(draw_bar(count, most, 30), expected, "{count}/{most}");
        }
        assert_eq!(draw_bar(u64::MAX, u64::MAX, 30).chars().count(), 30);
    }

    #[test]
    fn bars_fit_the_terminal() {
        let rows = [
            ("system:serviceaccount:flux-system:kustomize".to_owned(), 1000),
            ("bob".to_owned(), 1),
        ];
        for (terminal, widest) in
            [(None, 2 + 43 + 2 + 4 + 2 + 30), (Some(200), 83), (Some(60), 60), (Some(20), 51)]
        {
            let text = format_chart("By user", &rows, terminal);
            assert_eq!(
                text.lines().map(|line| line.chars().count()).max(),
                Some(widest),
                "{terminal:?}\n{text}"
            );
        }
    }

    #[test]
    fn wide_characters_take_two_columns() {
        let rows = [("山田".to_owned(), 1), ("bob".to_owned(), 1)];
        assert_eq!(format_chart("By user", &rows, Some(0)), "\nBy user\n  山田  1\n  bob   1\n");
    }

    #[test]
    fn rare_names_share_one_line() {
        let mut tally = Tally::default();
        for name in ["a", "a", "b", "c", ""] {
            tally.add(name);
        }

        let lines = [("a", 2), ("(none)", 1), ("(2 others)", 2)]
            .map(|(name, count)| (name.to_owned(), count));
        assert_eq!(rank_names(&tally, 2, 9), lines);

        tally.add(&"x".repeat(60));
        assert_eq!(rank_names(&tally, 9, 9)[4].0, "xxxx…xxxx");
    }

    #[test]
    fn chart_title_names_the_length_of_its_spans() {
        let mut times = Timeline::default();
        for time in ["2026-11-29T16:10:00Z", "2026-11-29T18:00:00Z"] {
            times.add(time.parse().unwrap());
        }

        let bar = "█".repeat(30);
        let expected = format!(
            "\nBy hour\n  2026-11-29T16:00Z  1  {bar}\n  2026-11-29T17:00Z  0\n  \
             2026-11-29T18:00Z  1  {bar}\n"
        );
        assert_eq!(format_timeline(&times, None), expected);

        times.add("2027-11-29T18:00:00Z".parse().unwrap());
        assert!(
            format_timeline(&times, None).starts_with("\nBy 28 days\n"),
            "{}",
            format_timeline(&times, None)
        );
        assert_eq!(format_timeline(&Timeline::default(), None), "");
    }
}
