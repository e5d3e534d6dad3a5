//! `audit replay`: validates recorded reviews again, by the present rules.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{self, BufWriter, StdoutLock, Write};

use clap::ValueEnum;
use serde::Serialize;

use crate::admission::{Missing, Replayed, ValueRemoved, decide_again, recorded_decision};
use crate::audit::Decision;
use crate::audit::query::{Entry, Recorded};
use crate::cli::cluster::AllowanceArgs;
use crate::cli::format::{yaml, yaml_item};
use crate::cli::output::{terminal_width, written};
use crate::cli::rules::RulesArgs;
use crate::cli::{Failure, usage};
use crate::text::counted;
use crate::util::renamed::WithFormerKeys;

use super::OUTPUT;
use super::columns::{OBJECT, OPERATION, REVIEW, RULES, TIME, USER, short_uid};
use super::reader::Logs;
use super::select::Selection;
use super::table::{Column, Row, Table};

/// Decisions of `/validate`, which are final. What `/mutate` found is in the log before them.
const VALIDATED: [Decision; 3] = [Decision::Rejected, Decision::Warned, Decision::Allowed];

/// The flags of `audit replay`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Give the flags of the server whose verdicts are wanted. Of a server that logs all
decisions (--audit all) it also tells what the present rules would reject.

Exit status: 0 where every verdict is what it was, 1 where a rejection is an acceptance now or the
other way round, 2 where a log can't be read or has no record.

Examples:
  etcd-warden audit replay audit.log
  etcd-warden audit replay --rule-levels ports=warn,prod/require-tls=reject audit.log
  etcd-warden audit replay --allowed-images quay.io/coreos/ --since 30d --output json audit.log")]
pub(super) struct Args {
    #[command(flatten)]
    logs: Logs,
    #[command(flatten)]
    selection: Selection,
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

/// How a verdict changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
enum Change {
    /// It was rejected, and would be accepted now.
    NowAccepted,
    /// It was accepted, and would be rejected now.
    NowRejected,
    /// It would still be rejected, but by other rules.
    OtherRules,
}

/// Numbers of records, by the change of their verdict.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Counts {
    records: u64,
    same: u64,
    now_accepted: u64,
    now_rejected: u64,
    other_rules: u64,
    not_validated: BTreeMap<&'static str, u64>,
    #[serde(skip)]
    missing: BTreeMap<Missing, u64>,
}

/// Key in `notValidated` of the records whose decision may depend on a value that was removed from them.
const VALUE_REMOVED: &str = "valueRemoved";

/// A record whose verdict changed.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Difference<'e> {
    #[serde(skip)]
    entry: &'e Entry,
    time: &'e str,
    uid: &'e str,
    operation: String,
    namespace: &'e str,
    name: &'e str,
    user: &'e str,
    change: Change,
    /// Rules that it broke then, and doesn't break now.
    gone: Vec<String>,
    /// Rules that it breaks now, and didn't break then.
    new: Vec<String>,
}

/// Validates the records again, and prints the verdicts that changed.
pub(super) fn run(args: &Args) -> Result<(), Failure> {
    args.rules.check().map_err(usage)?;
    let mut settings = args.rules.levels.review_settings(&args.allowed)?;
    settings.rules = args.rules.settings(None);
    let mut filter = args.selection.filter()?;
    filter.decisions = args.selection.decisions(&VALIDATED);
    let mut reader = args.logs.open(filter, false)?;
    let (mut counts, mut printer) = (Counts::default(), Printer::new(args.output));
    written(printer.begin())?;
    while let Some(recorded) = reader.next_by_time()? {
        let now = decide_again(&recorded.entry, recorded.evidence(), &settings);
        if let Some(difference) = counts.add(&recorded, now) {
            written(printer.print(&difference))?;
        }
    }
    reader.finish();
    written(printer.end(&counts))?;
    reader.check_has_records()?;
    reader.warn_of_nothing();
    if counts.now_accepted + counts.now_rejected > 0 { Err(Failure::Reported(1)) } else { Ok(()) }
}

impl Counts {
    /// Counts a record. Returns the difference if its verdict changed.
    fn add<'r>(
        &mut self,
        recorded: &'r Recorded,
        now: Result<Replayed, ValueRemoved>,
    ) -> Option<Difference<'r>> {
        self.records += 1;
        let Ok(now) = now else {
            *self.not_validated.entry(VALUE_REMOVED).or_default() += 1;
            return None;
        };
        let (count, change, then, now) = match (recorded_decision(&recorded.entry, &recorded.levels()), now) {
            (Replayed::NotValidated(missing), _) | (_, Replayed::NotValidated(missing)) => {
                *self.not_validated.entry(missing.id()).or_default() += 1;
                *self.missing.entry(missing).or_default() += 1;
                return None;
            }
            (then, now) if then == now => {
                self.same += 1;
                return None;
            }
            (Replayed::Rejected(then), Replayed::Rejected(now)) => {
                (&mut self.other_rules, Change::OtherRules, then, now)
            }
            (Replayed::Rejected(then), Replayed::Accepted) => {
                (&mut self.now_accepted, Change::NowAccepted, then, Vec::new())
            }
            (Replayed::Accepted, Replayed::Rejected(now)) => {
                (&mut self.now_rejected, Change::NowRejected, Vec::new(), now)
            }
            (Replayed::Accepted, Replayed::Accepted) => return None,
        };
        *count += 1;
        Some(Difference::of(&recorded.entry, change, &then, &now))
    }

    fn text(&self) -> String {
        let mut text = format!(
            "{} validated again: {} as before, {} would be accepted now, {} would be rejected now, {} rejected by \
             other rules\n",
            counted(self.records - self.not_validated.values().sum::<u64>(), "record"),
            self.same,
            self.now_accepted,
            self.now_rejected,
            self.other_rules
        );
        for (missing, count) in &self.missing {
            let _ = writeln!(text, "not validated: {count} {}", missing.words(*count));
        }
        if let Some(count) = self.not_validated.get(VALUE_REMOVED) {
            let _ = writeln!(
                text,
                "not validated: {count} whose decision depends on a value that the log doesn't keep"
            );
        }
        text
    }
}

impl<'e> Difference<'e> {
    fn of(entry: &'e Entry, change: Change, then: &[String], now: &[String]) -> Self {
        let without = |some: &[String], others: &[String]| {
            some.iter().filter(|rule| !others.contains(rule)).cloned().collect()
        };
        Self {
            entry,
            time: &entry.time.text,
            uid: &entry.uid,
            operation: entry.operation(),
            namespace: &entry.object.namespace,
            name: &entry.object.name,
            user: &entry.user.name,
            change,
            gone: without(then, now),
            new: without(now, then),
        }
    }

    fn row(&self) -> Row {
        let change = match self.change {
            Change::NowAccepted => "accepted",
            Change::NowRejected => "rejected",
            Change::OtherRules => "other rules",
        };
        let entry = self.entry;
        let (time, user) = (entry.time.to_the_second(), entry.user.name.clone());
        let cells = vec![time, short_uid(entry), entry.operation(), entry.object(), user, change.to_owned()];
        let gone = self.gone.iter().map(|rule| format!("-{rule}"));
        let new = self.new.iter().map(|rule| format!("+{rule}"));
        Row { cells, words: gone.chain(new).collect() }
    }
}

type Out = BufWriter<StdoutLock<'static>>;

enum Printer {
    Table(Table<Out>),
    Json { out: Out, is_first: bool },
    Yaml { out: Out, is_first: bool },
}

const COLUMNS: &[Column] = &[TIME, REVIEW, OPERATION, OBJECT, USER, Column::new("NOW", 11), RULES];

impl Printer {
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

    fn print(&mut self, difference: &Difference<'_>) -> io::Result<()> {
        match self {
            Self::Table(table) => table.row(difference.row()),
            Self::Yaml { out, is_first } => {
                let separator = if std::mem::take(is_first) { "\n" } else { "" };
                write!(out, "{separator}{}", yaml_item(difference).map_err(io::Error::other)?)
            }
            Self::Json { out, is_first } => {
                let separator = if std::mem::take(is_first) { "\n" } else { ",\n" };
                write!(out, "{separator}{}", serde_json::to_string(difference)?)
            }
        }
    }

    fn end(&mut self, counts: &Counts) -> io::Result<()> {
        match self {
            Self::Table(table) => {
                table.settle()?;
                table.below(&counts.text())
            }
            Self::Yaml { out, is_first } => {
                let summary = yaml(&serde_json::json!({"summary": WithFormerKeys::of(counts)}))
                    .map_err(io::Error::other)?;
                write!(out, "{}{summary}", if *is_first { " []\n" } else { "" })?;
                out.flush()
            }
            Self::Json { out, .. } => {
                writeln!(out, "],\n\"summary\":{}}}", serde_json::to_string(&WithFormerKeys::of(counts))?)?;
                out.flush()
            }
        }
    }
}
