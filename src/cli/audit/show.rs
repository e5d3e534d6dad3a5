//! `audit show`: prints all of a record.

use std::io::{self, Write};
use std::path::Path;

use anstyle::{AnsiColor, Style};
use clap::ValueEnum;

use crate::admin::audit::query::{
    Entry, Evidence, ExplainedViolation, Filter, Follow, Newest, Recorded, RecordedViolation,
    Selector,
};
use crate::base::telemetry;
use crate::base::text::{counted, escaped, in_shell, quoted, wrapped};
use crate::cli::format::{json_line, yaml};
use crate::cli::output::{ColorArgs, terminal_width, written};
use crate::cli::{CommandError, usage};
use crate::lint::diagnostics::text::annotated;
use crate::lint::diagnostics::{Finding, Level, Source};
use crate::lint::manifest;
use crate::webhook::audit::Before;
use crate::webhook::audit::Decision;

use super::list::{document, stage};
use super::logs::Logs;
use super::numbered;

/// Maximum number of records that are shown for one uid. The API server's uids are unique, but
/// people who write test requests by hand often reuse one.
const SHOWN_MAX: usize = 10;

/// The flags of `audit show`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  etcd-warden audit show 705ab4f5 audit.log
  etcd-warden audit show 705ab4f5 --output json audit.log | jq .manifest > rejected.json")]
pub(super) struct Args {
    /// UID of the review, or a unique beginning of it
    #[arg(value_name = "UID")]
    uid: String,
    #[command(flatten)]
    logs: Logs,
    /// Output format
    #[arg(long, short, value_name = "FORMAT", default_value = "text")]
    output: Output,
    #[command(flatten)]
    color: ColorArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Output {
    /// Text for people
    Text,
    /// JSON, as in the log
    Json,
    /// YAML
    Yaml,
}

/// Shows the record.
pub(super) fn run(args: &Args) -> Result<(), CommandError> {
    if args.uid.is_empty() {
        return Err(usage(
            "UID is empty: write the beginning of a review's uid, as audit list shows it",
        ));
    }
    if args.logs.is_empty() && (args.uid == "-" || Path::new(&args.uid).exists()) {
        let log = in_shell(&args.uid);
        return Err(usage(format!(
            "the uid is missing: write audit show UID {log}. audit list {log} shows the uids"
        )));
    }

    let filter = Filter { uids: vec![args.uid.clone()], ..Filter::default() };
    let mut reader = args.logs.open(Selector::new(filter, Vec::new()), Follow::No)?;
    let mut exact_matches = Newest::new(SHOWN_MAX);
    let mut prefix_matches = Newest::new(SHOWN_MAX);
    let mut longer_uids = Vec::new();
    // If the CRD rejected a request after `/mutate` had recorded it as `found`, the reader returns
    // that record a second time, as a rejection. Its time identifies the original.
    let mut crd_rejection_times = std::collections::BTreeSet::new();
    reader.selector.add_crd_rejections(&[Decision::Rejected]);

    while let Some(recorded) = reader.next_record()? {
        if recorded.entry.is_crd_rejection() {
            crd_rejection_times.insert(recorded.entry.time.at);
            continue;
        }
        if recorded.entry.uid == args.uid {
            exact_matches.add(recorded);
            continue;
        }

        if !longer_uids.contains(&recorded.entry.uid) && longer_uids.len() <= SHOWN_MAX {
            longer_uids.push(recorded.entry.uid.clone());
        }
        prefix_matches.add(recorded);
    }

    reader.finish();
    reader.check_is_log()?;

    // An exact match wins, or the uid 1 couldn't be shown if there is also a uid 10.
    let found = if exact_matches.kept().next().is_some() {
        exact_matches
    } else {
        check_unique(&args.uid, &longer_uids)?;
        prefix_matches
    };

    let mut out = io::stdout().lock();
    for recorded in found.kept() {
        let shown = recorded.without_credentials();
        if shown.line() != recorded.line() {
            telemetry::warn(
                "this record has a credential, and the log has values that are hidden here",
            );
        }

        let recorded = &*shown;
        let is_rejected_by_crd = recorded.entry.decision == Decision::Found
            && crd_rejection_times.contains(&recorded.entry.time.at);
        let text = match args.output {
            Output::Text => format_record(recorded, is_rejected_by_crd, args.color)?,
            Output::Json => json_line(recorded.line()),
            Output::Yaml => document(recorded)?,
        };
        written(out.write_all(text.as_bytes()))?;
    }

    written(out.flush())?;
    if found.left_out() > 0 {
        let records = counted(found.left_out(), "older record");
        let list = format!("audit list --uid={} {}", in_shell(&args.uid), args.logs.in_shell());
        telemetry::write(
            format!("warning: {records} with this uid left out: see `{list}`\n").as_bytes(),
        );
    }
    Ok(())
}

/// Checks that the given beginning of a uid matches exactly one review.
fn check_unique(asked: &str, uids: &[String]) -> Result<(), CommandError> {
    match uids {
        [] => Err(CommandError::Failed(format!(
            "no record's review begins with {}: audit list shows which there are",
            quoted(asked)
        ))),
        [_] => Ok(()),
        several => Err(CommandError::Failed(format!(
            "{} reviews begin with {}: write more of it, such as {}",
            if several.len() > SHOWN_MAX { "many" } else { "several" },
            quoted(asked),
            several.iter().take(SHOWN_MAX).map(|uid| escaped(uid)).collect::<Vec<_>>().join(", ")
        ))),
    }
}

/// Formats a record for people. On a terminal, long lines are wrapped.
fn format_record(
    recorded: &Recorded,
    is_rejected_by_crd: bool,
    color: ColorArgs,
) -> Result<String, CommandError> {
    let entry = &recorded.entry;
    let Evidence { manifest, manifest_bytes, before } = recorded.evidence();

    let mut text = format_facts(entry, is_rejected_by_crd, recorded.describe_levels());
    text += &format_block("Warnings", entry.warnings.iter().map(|warning| escaped(warning)));
    text += &format_block("Stored before", before.iter().flatten().map(format_stored_value));

    match manifest {
        Some(manifest) => {
            text = text + "Manifest:\n" + &underline_violations(&yaml(&manifest)?, recorded, color);
        }
        None => text += &format_block("Violations", entry.violations.iter().map(sentence)),
    }

    if let Some(bytes) = manifest_bytes {
        let note = format!(
            "The manifest has {bytes} bytes, too many for the record, which only has its hash"
        );
        text += &format_line(&note, "");
    }

    if entry.violations_left_out > 0 {
        let violations = counted(entry.violations_left_out, "violation");
        text += &format_line(&format!("and {violations} more, which the record leaves out"), "");
    }
    Ok(text)
}

/// Returns the manifest with its violations underlined. A terminal has no room for a message next
/// to its value, so there the messages follow the manifest. If the manifest can't be parsed, lists
/// the violations before the manifest.
fn underline_violations(yaml: &str, recorded: &Recorded, color: ColorArgs) -> String {
    let sentences = recorded.entry.violations.iter().map(sentence);
    let source = Source::new("manifest", yaml);
    let file = manifest::read(source.text());
    let Some(root) = file.documents.first().map(|document| document.root(source.text())) else {
        return format_block("Violations", sentences) + yaml + "\n";
    };

    let findings: Vec<Finding> = recorded
        .explain_violations()
        .into_iter()
        .map(|explained| locate_violation(root, explained))
        .collect();
    let Some(columns) = terminal_width() else {
        return annotated(&source, &findings, color.into()) + "\n";
    };

    let spans = findings.iter().filter_map(|finding| Some(finding.place?.span));
    let places: Vec<_> = spans.map(|span| span.start..span.end).collect();
    let marks = if color.on_stdout() { AnsiColor::Red.on_default().bold() } else { Style::new() };
    let sentences = (1..).zip(sentences).map(|(number, text)| format!("({number}) {text}"));
    numbered::format(source.text(), &places, columns, marks)
        + &format_block("Violations", sentences)
}

fn locate_violation(
    root: manifest::Part<'_>,
    ExplainedViolation { found, sentence, is_at_key, .. }: ExplainedViolation<'_>,
) -> Finding {
    let place = root.at_field(&found.field);
    let place = if is_at_key { place.at_key() } else { place };
    Finding::at_field(Level::Error, &found.rule, &found.field, sentence, place)
}

/// Formats a violation as kubectl does: the message ends with the rule's id.
fn sentence(RecordedViolation { field, message, .. }: &RecordedViolation) -> String {
    format!("{}: {}", escaped(field), escaped(message))
}

fn format_facts(entry: &Entry, is_rejected_by_crd: bool, levels: String) -> String {
    let code = entry.code.map_or_default(|code| format!(" (code {code})"));
    let generation = entry.object.generation.map_or_default(|number| number.to_string());
    let facts = [
        ("Review", entry.uid.clone()),
        ("Time", entry.time.text.clone()),
        ("Webhook", format!("/{}", stage(entry.stage))),
        ("Decision", format!("{}{code}", entry.decision.word())),
        ("Rejected by", if is_rejected_by_crd { "the CRD".to_owned() } else { String::new() }),
        ("Levels", levels),
        ("Overrides", entry.describe_overrides().join(", ")),
        ("Answer", entry.message.clone().unwrap_or_default()),
        ("Operation", entry.operation()),
        ("Dry run", if entry.dry_run { "yes".to_owned() } else { String::new() }),
        ("Object", entry.object()),
        ("Object uid", entry.object.uid.clone().unwrap_or_default()),
        ("Generation", generation),
        ("User", entry.user.name.clone()),
        ("User uid", entry.user.uid.clone().unwrap_or_default()),
        ("Groups", entry.user.groups.join(", ")),
        ("Pod", entry.user.pod.as_ref().map_or_default(|pod| pod.name.clone())),
        ("Manager", entry.field_manager.clone().unwrap_or_default()),
        ("Duration", format!("{} µs", entry.duration_micros)),
    ];
    let given = facts.into_iter().filter(|(_, value)| !value.is_empty());
    let lines =
        given.map(|(name, value)| format!("{:<12} {}", format!("{name}:"), escaped(&value)));
    lines.map(|line| format_line(&line, &" ".repeat(13))).collect()
}

fn format_block(name: &str, lines: impl Iterator<Item = String>) -> String {
    let text: String = lines.map(|line| format_line(&format!("  {line}"), "      ")).collect();
    if text.is_empty() { text } else { format!("{name}:\n{text}") }
}

fn format_line(line: &str, indent: &str) -> String {
    wrapped(line, terminal_width(), indent) + "\n"
}

/// Formats the value that a field had in the stored object, before the request.
fn format_stored_value(Before { path, value }: &Before) -> String {
    let value = value.as_ref().map_or_else(|| "nothing".to_owned(), ToString::to_string);
    format!("{} {}", escaped(path.as_str()), escaped(&value))
}
