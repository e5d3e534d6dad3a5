//! `audit replay`: validates recorded reviews again, by the present rules.

use std::fmt::Write as _;
use std::io::{self, BufWriter, StdoutLock, Write};

use clap::ValueEnum;

use crate::admin::audit::parallel::print_in_parallel;
use crate::admin::audit::query::{Follow, Recorded};
use crate::admin::audit::replay::decide_again;
use crate::admin::audit::replay_diff::{ChangeCounts, ChangedRecord, VALUE_REMOVED, VerdictChange};
use crate::base::telemetry::warn;
use crate::base::text::counted;
use crate::cli::cluster::AllowanceArgs;
use crate::cli::format::{json_line, yaml, yaml_item};
use crate::cli::output::{terminal_width, written};
use crate::cli::rules::RulesArgs;
use crate::cli::{CommandError, usage};
use crate::webhook::audit::Decision;

use super::OUTPUT;
use super::columns::{OBJECT, OPERATION, REVIEW, RULES, TIME, USER, short_uid};
use super::logs::Logs;
use super::select::RecordSelection;
use super::table::{AuditRow, Column, Table};

/// The final decisions. A record with the decision `found` precedes one of these.
const VALIDATED: [Decision; 3] = [Decision::Rejected, Decision::Warned, Decision::Allowed];

/// The flags of `audit replay`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Give the flags of the server whose verdicts are wanted. Of a server that logs all
decisions (--audit all) it also tells what the present rules would reject.

Exit status: 0 where every verdict is what it was, 1 where a rejection is an acceptance now or the
other way round, 2 where a log can't be read or has no record.

Examples:
  etcd-warden audit replay audit.log
  etcd-warden audit replay --rule-levels ports=warn,prod/require-tls=reject audit.log
  etcd-warden audit replay --allowed-images quay.io/coreos/ --since 30d --output json audit.log"
)]
pub(super) struct Args {
    #[command(flatten)]
    logs: Logs,
    #[command(flatten)]
    selection: RecordSelection,
    #[command(flatten)]
    rules: RulesArgs,
    #[command(flatten)]
    allowed: AllowanceArgs,
    /// Output format
    #[arg(long, short, value_name = "FORMAT", default_value = "table", help_heading = OUTPUT)]
    output: Output,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Output {
    /// One line for each difference, then their number
    Table,
    /// One JSON object with all differences and their number
    Json,
    /// The same object in YAML
    Yaml,
}

/// Validates the records again, and prints the verdicts that changed.
pub(super) fn run(args: &Args) -> Result<(), CommandError> {
    args.rules.check().map_err(usage)?;

    let mut settings = args.rules.levels.policy(&args.allowed)?;
    settings.rules = args.rules.settings(None);

    // The user may have forgotten `--with-controller`. To tell, each record whose verdict differs
    // is validated once more as with that flag, which sets an empty `controller_user`.
    let mut for_controller = settings.clone();
    for_controller.rules.controller_user.get_or_insert_default();
    let mut counts_for_controller = ChangeCounts::default();

    let mut selector = args.selection.selector()?;
    selector.filter.decisions = args.selection.decisions(&VALIDATED);
    let mut reader = args.logs.open(selector, Follow::No)?;
    let reads_from_cluster = reader.coverage().is_some();
    if reads_from_cluster {
        warn(
            "the cluster keeps no ordinary accepted requests: to see whether these would be \
             rejected now, replay the complete log of a server with --audit all",
        );
    }

    let mut counts = ChangeCounts::default();
    let mut printer = ReplayPrinter::new(args.output);
    written(printer.begin())?;

    let decide = |recorded: &Recorded| decide_again(recorded, &settings);
    let print = |recorded: &Recorded, new_verdict| {
        let Some(difference) = counts.add(recorded, new_verdict) else { return Ok(()) };
        if settings.rules.controller_user.is_none() {
            counts_for_controller.add(recorded, decide_again(recorded, &for_controller));
        }
        written(printer.print(&difference))
    };
    print_in_parallel(|| reader.next_by_time(), decide, print)?;

    reader.finish();
    written(printer.end(&counts))?;
    if counts_for_controller.same > 0 {
        let records = counted(counts_for_controller.same, "more record");
        warn(&format!(
            "with --with-controller, {records} would be as before: give the server's flags"
        ));
    }

    reader.check_has_records()?;
    reader.warn_if_none_selected();
    if counts.now_accepted + counts.now_rejected > 0 {
        Err(CommandError::Reported(1))
    } else {
        Ok(())
    }
}

fn describe_counts(counts: &ChangeCounts) -> String {
    let mut text = format!(
        "{} validated again: {} as before, {} would be accepted now, {} would be rejected now, {} \
         rejected by other rules\n",
        counted(counts.records - counts.not_validated.values().sum::<u64>(), "record"),
        counts.same,
        counts.now_accepted,
        counts.now_rejected,
        counts.other_rules
    );

    for (missing, count) in &counts.missing {
        let _ = writeln!(text, "not validated: {count} {}", missing.words(*count));
    }

    if let Some(count) = counts.not_validated.get(VALUE_REMOVED) {
        let _ = writeln!(
            text,
            "not validated: {count} whose decision depends on a value that the log doesn't keep"
        );
    }
    text
}

fn difference_row(difference: &ChangedRecord<'_>) -> AuditRow {
    let change = match difference.change {
        VerdictChange::NowAccepted => "accepted",
        VerdictChange::NowRejected => "rejected",
        VerdictChange::OtherRules => "other rules",
    };

    let entry = difference.entry;
    let time = entry.time.to_the_second();
    let user = entry.user.name.clone();

    let gone = difference.gone.iter().map(|rule| format!("-{rule}"));
    let new = difference.new.iter().map(|rule| format!("+{rule}"));
    let rules = gone.chain(new).collect::<Vec<_>>().join(", ");
    vec![time, short_uid(entry), entry.operation(), entry.object(), user, change.to_owned(), rules]
}

type ReplayOut = BufWriter<StdoutLock<'static>>;

enum ReplayPrinter {
    Table(Table<ReplayOut>),
    Json { out: ReplayOut, is_first: bool },
    Yaml { out: ReplayOut, is_first: bool },
}

const COLUMNS: &[Column] = &[TIME, REVIEW, OPERATION, OBJECT, USER, Column::new("NOW"), RULES];

impl ReplayPrinter {
    fn new(output: Output) -> Self {
        let out = BufWriter::new(io::stdout().lock());
        match output {
            Output::Table => Self::Table(Table::new(out, COLUMNS, terminal_width())),
            Output::Json => Self::Json { out, is_first: true },
            Output::Yaml => Self::Yaml { out, is_first: true },
        }
    }

    fn begin(&mut self) -> io::Result<()> {
        match self {
            Self::Table(_) => Ok(()),
            Self::Yaml { out, .. } => write!(out, "differences:"),
            Self::Json { out, .. } => write!(out, "{{\"differences\":["),
        }
    }

    fn print(&mut self, difference: &ChangedRecord<'_>) -> io::Result<()> {
        match self {
            Self::Table(table) => table.row(difference_row(difference)),
            Self::Yaml { out, is_first } => {
                let separator = if std::mem::take(is_first) { "\n" } else { "" };
                write!(out, "{separator}{}", yaml_item(difference).map_err(io::Error::other)?)
            }
            Self::Json { out, is_first } => {
                let separator = if std::mem::take(is_first) { "\n" } else { ",\n" };
                write!(out, "{separator}{}", json_line(&serde_json::to_vec(difference)?).trim_end())
            }
        }
    }

    fn end(&mut self, counts: &ChangeCounts) -> io::Result<()> {
        match self {
            Self::Table(table) => {
                table.settle()?;
                table.below(&describe_counts(counts))
            }
            Self::Yaml { out, is_first } => {
                let summary =
                    yaml(&serde_json::json!({"summary": counts})).map_err(io::Error::other)?;
                write!(out, "{}{summary}", if *is_first { " []\n" } else { "" })?;
                out.flush()
            }
            Self::Json { out, .. } => {
                writeln!(out, "],\n\"summary\":{}}}", serde_json::to_string(counts)?)?;
                out.flush()
            }
        }
    }
}
