//! `audit list`: prints records as a table, JSON or YAML.

use std::io::{self, BufWriter, StdoutLock, Write};

use clap::ValueEnum;

use crate::admin::audit::parallel::print_in_parallel;
use crate::admin::audit::query::{Entry, Follow, LogError, Newest, Reader, Recorded};
use crate::base::text::printable_json;
use crate::base::util::tree::Tree;
use crate::cli::CommandError;
use crate::cli::format::printable_yaml;
use crate::cli::output::{reader_is_gone, terminal_width, written};
use crate::webhook::audit::Stage;

use super::columns::{OBJECT, OPERATION, REVIEW, RULES, TIME, USER, short_uid};
use super::logs::Logs;
use super::select::RecordSelection;
use super::table::{AuditRow, Column, Table};
use super::{OUTPUT, how_many};

/// The flags of `audit list`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  etcd-warden audit list --since 2h -n shop audit.log
  etcd-warden audit list --rule 'bootstrap-*' --output wide audit.log
  etcd-warden audit list --output json audit.log | etcd-warden audit summary -
  etcd-warden audit list --follow --limit 10 audit.log")]
pub(super) struct Args {
    #[command(flatten)]
    logs: Logs,
    #[command(flatten)]
    selection: RecordSelection,
    /// Output format
    #[arg(long, short, value_name = "FORMAT", default_value = "table", help_heading = OUTPUT)]
    output: Output,
    /// Prints only the newest NUMBER records
    #[arg(
        long,
        value_name = "NUMBER",
        help_heading = OUTPUT,
        value_parser = how_many,
        allow_hyphen_values = true
    )]
    limit: Option<usize>,
    /// Continues with new records. Checks the log every half second, and also reads rotated files
    #[arg(long, short, help_heading = OUTPUT)]
    follow: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Output {
    /// One row for each record, which continues on the next line in a narrow terminal
    Table,
    /// One row for each record, with everything but the manifest
    Wide,
    /// One JSON object per line, as in the log
    Json,
    /// One YAML document for each record
    Yaml,
}

/// Lists the records.
pub(super) fn run(args: &Args) -> Result<(), CommandError> {
    let mut selector = args.selection.selector()?;
    // Without `--decision`, the list is empty, which selects every decision.
    selector.filter.decisions = args.selection.decisions(&[]);
    let follow = if args.follow { Follow::Yes } else { Follow::No };
    let mut reader = args.logs.open(selector, follow)?;
    reader.selector.add_crd_rejections(&args.selection.decisions(&[]));

    let mut printer = Printer::new(args.output);
    match args.limit {
        Some(limit) => print_newest(&mut reader, &mut printer, limit)?,
        // In the order of reading, like the records that will arrive later.
        None if args.follow => printer.print_all(|| reader.next_record())?,
        None => printer.print_all(|| reader.next_by_time())?,
    }

    while args.follow && !reader.is_over() {
        reader.wait()?;
        if reader_is_gone() {
            return Err(CommandError::ReaderGone);
        }
        printer.print_all(|| reader.next_record())?;
    }

    reader.finish();
    reader.check_is_log()?;
    reader.warn_if_none_selected();
    Ok(())
}

/// Prints the newest `limit` records of those that the logs have now.
fn print_newest(
    reader: &mut Reader,
    printer: &mut Printer,
    limit: usize,
) -> Result<(), CommandError> {
    let mut newest = Newest::new(limit);
    reader.read_present(|recorded| newest.add(recorded))?;
    let mut kept = newest.kept().cloned();
    printer.print_all(|| Ok(kept.next()))
}

type Out = BufWriter<StdoutLock<'static>>;

enum Printer {
    Rows { table: Table<Out>, to_row: fn(&Entry) -> AuditRow },
    Records { out: Out, format: fn(&Recorded) -> Result<Vec<u8>, CommandError> },
}

const TABLE_COLUMNS: &[Column] =
    &[TIME, REVIEW, Column::new("DECISION"), OPERATION, OBJECT, USER, RULES];

const WIDE_COLUMNS: &[Column] = &[
    TIME,
    REVIEW,
    Column::new("STAGE"),
    Column::new("DECISION"),
    Column::new("CODE"),
    OPERATION,
    Column::new("DRY-RUN"),
    OBJECT,
    Column::new("USER"),
    Column::new("DURATION"),
    RULES,
];

impl Printer {
    fn new(output: Output) -> Self {
        let out = BufWriter::new(io::stdout().lock());
        let table = |out, columns| Table::new(out, columns, terminal_width());
        match output {
            Output::Table => Self::Rows { table: table(out, TABLE_COLUMNS), to_row: short_row },
            Output::Wide => Self::Rows { table: table(out, WIDE_COLUMNS), to_row: wide_row },
            Output::Json => Self::Records { out, format: |recorded| Ok(format_json(recorded)) },
            Output::Yaml => Self::Records { out, format: format_yaml },
        }
    }

    /// Prints the records that `next` returns, until none is left.
    fn print_all(
        &mut self,
        mut next: impl FnMut() -> Result<Option<Recorded>, LogError>,
    ) -> Result<(), CommandError> {
        match self {
            Self::Rows { table, to_row } => {
                while let Some(recorded) = next()? {
                    written(table.row(to_row(&recorded.entry)))?;
                }
                written(table.settle())
            }
            Self::Records { out, format } => {
                print_in_parallel(next, *format, |_, text| written(out.write_all(&text?)))?;
                written(out.flush())
            }
        }
    }
}

fn format_json(recorded: &Recorded) -> Vec<u8> {
    [&*printable_json(recorded.without_credentials().line()), b"\n"].concat()
}

fn format_yaml(recorded: &Recorded) -> Result<Vec<u8>, CommandError> {
    document(&recorded.without_credentials()).map(String::into_bytes)
}

/// Returns the whole record as a YAML document, with its separator.
pub(super) fn document(recorded: &Recorded) -> Result<String, CommandError> {
    let line = String::from_utf8_lossy(recorded.line());
    let record: Option<Tree<'_>> = serde_json::from_str(&line).ok();
    Ok(format!("---\n{}", printable_yaml(&record)?))
}

fn short_row(entry: &Entry) -> AuditRow {
    let time = entry.time.to_the_second();
    let user = entry.user.name.clone();
    let decision = entry.decision.word().to_owned();
    let mut operation = entry.operation();
    if entry.dry_run {
        operation += " (dry run)";
    }

    let rules = broken_rules(entry);
    vec![time, short_uid(entry), decision, operation, entry.object(), user, rules]
}

fn wide_row(entry: &Entry) -> AuditRow {
    let violations =
        entry.violations.iter().map(|found| format!("{} ({})", found.rule, found.field));
    let reasons: Vec<String> =
        violations.chain(entry.message.clone()).chain(entry.describe_overrides()).collect();

    vec![
        entry.time.text.clone(),
        entry.uid.clone(),
        stage(entry.stage).to_owned(),
        entry.decision.word().to_owned(),
        entry.code.map_or_else(|| "-".to_owned(), |code| code.to_string()),
        entry.operation(),
        entry.dry_run.to_string(),
        entry.object(),
        entry.user.name.clone(),
        format!("{} µs", entry.duration_micros),
        reasons.join(", "),
    ]
}

/// Returns the rules that were broken or overridden, or the status code of a rejection without a
/// rule.
fn broken_rules(entry: &Entry) -> String {
    let mut rules: Vec<String> = entry.rules().into_iter().map(str::to_owned).collect();
    if let Some(code) = entry.code
        && rules.is_empty()
    {
        return format!("none (code {code})");
    }

    rules.extend(entry.describe_overrides());
    rules.join(", ")
}

/// Returns the name of a stage in records.
pub(super) fn stage(stage: Stage) -> &'static str {
    match stage {
        Stage::Validate => "validate",
        Stage::Mutate => "mutate",
    }
}
