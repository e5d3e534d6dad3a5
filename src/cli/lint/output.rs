//! Prints the findings in the requested format.

use super::{Args, Format};
use crate::base::text::{counted, escaped};
use crate::cli::CommandError;
use crate::cli::format::{pretty_json, printable_yaml};
use crate::cli::output::print_as_is;
use crate::lint::batch::BatchResult;
use crate::lint::diagnostics::text::{self, Style};
use crate::lint::diagnostics::{Finding, Level, Report, Source, github, json, sarif};
use crate::lint::{Counts, Linted, entries};
use crate::rules::{Entry, Kind};
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// Version of the JSON format, which changes when a field is removed or gets another meaning.
const JSON_VERSION: u32 = 2;

/// The numbers of files, objects and findings.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
struct LintSummary {
    files: usize,
    unreadable: usize,
    validated: usize,
    not_validated: usize,
    #[serde(flatten)]
    compared: Option<ComparisonCounts>,
    errors: usize,
    warnings: usize,
    /// Violations that aren't listed, because their object has too many.
    left_out: usize,
    kustomize_patches: usize,
    kustomize_bases: usize,
    helm_templates: usize,
    /// Skipped objects of other kinds than Etcd, by kind.
    passed_over: BTreeMap<String, usize>,
}

/// Further numbers for `--old` and `--against`.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
struct ComparisonCounts {
    updates: usize,
    old_unreadable: usize,
    changed_kustomizations: usize,
}

/// The JSON document.
#[derive(Serialize)]
struct JsonDocument<'l> {
    version: u32,
    summary: LintSummary,
    findings: Vec<json::Entry<'l>>,
}

/// Counts the findings of a level.
pub(super) fn count_findings(found: &BatchResult, level: Level) -> usize {
    let findings = found.all().flat_map(|linted| &linted.report.findings);
    findings.filter(|finding| finding.level == level).count()
}

/// Prints the findings and the summary on standard output.
pub(super) fn print(args: &Args, found: &BatchResult) -> Result<(), CommandError> {
    let summary = || format_summary(&summarize(found));
    let text = match args.format {
        Format::Text => {
            let style = Style::from(args.color);
            let render = |source: &_, finding: &_| text::render(source, finding, style) + "\n";
            format_findings(found, render) + &format_explain_hint(found) + &summary()
        }
        Format::Github => format_findings(found, github::line) + &summary(),
        Format::Json => pretty_json(&json_document(found))?,
        Format::Yaml => printable_yaml(&json_document(found))?,
        Format::Sarif => pretty_json(&sarif_log(found))?,
    };
    print_as_is(text.as_bytes())
}

fn format_findings(found: &BatchResult, render: impl Fn(&Source, &Finding) -> String) -> String {
    let mut out = String::new();
    for Linted { report, .. } in found.all() {
        for finding in &report.findings {
            let _ = writeln!(out, "{}", render(&report.source, finding));
        }
    }
    out
}

/// Returns the line that suggests `explain` for the first error, or else for the first warning.
fn format_explain_hint(found: &BatchResult) -> String {
    let findings = found.all().flat_map(|linted| &linted.report.findings);
    let Some(first) = findings.min_by_key(|finding| finding.level) else { return String::new() };
    format!("For details, run: etcd-warden explain {}\n", first.rule)
}

fn json_document(found: &BatchResult) -> JsonDocument<'_> {
    let entries = found.all().flat_map(|Linted { report, .. }| {
        report.findings.iter().map(|finding| json::Entry::new(&report.source, finding))
    });
    JsonDocument { version: JSON_VERSION, summary: summarize(found), findings: entries.collect() }
}

fn sarif_log(found: &BatchResult) -> serde_json::Value {
    let rules: Vec<sarif::Rule<'_>> = entries().map(|entry| sarif_rule(&entry)).collect();
    let reports: Vec<&Report> = found.all().map(|linted| &linted.report).collect();
    let is_all_readable = found.all().all(|linted| !linted.unreadable);
    sarif::log(&reports, &rules, is_all_readable)
}

fn sarif_rule(entry: &Entry) -> sarif::Rule<'static> {
    let level = match entry.kind {
        Kind::Rule => Level::Error,
        Kind::Warning => Level::Warning,
    };
    sarif::Rule { id: entry.id, summary: entry.summary, help: entry.text(), level }
}

fn summarize(found: &BatchResult) -> LintSummary {
    let files = &found.files;
    let mut passed_over = BTreeMap::new();
    for (kind, count) in files.iter().flat_map(|linted| &linted.counts.passed_over) {
        *passed_over.entry(escaped(kind)).or_default() += count;
    }

    let sum = |count: fn(&Counts) -> usize| files.iter().map(|linted| count(&linted.counts)).sum();
    let compared = found.before.as_ref().map(|before| ComparisonCounts {
        updates: sum(|counts| counts.updates),
        old_unreadable: before.iter().filter(|linted| linted.unreadable).count(),
        changed_kustomizations: found.changed_kustomizations,
    });

    LintSummary {
        files: files.len(),
        unreadable: files.iter().filter(|linted| linted.unreadable).count(),
        validated: sum(|counts| counts.validated),
        not_validated: sum(|counts| counts.not_validated),
        compared,
        errors: count_findings(found, Level::Error),
        warnings: count_findings(found, Level::Warning),
        left_out: sum(|counts| counts.left_out),
        kustomize_patches: sum(|counts| counts.patches),
        kustomize_bases: found.bases,
        helm_templates: sum(|counts| counts.templates),
        passed_over,
    }
}

/// Returns the last lines: how many findings are in how many files, and what was not validated.
fn format_summary(summary: &LintSummary) -> String {
    let verdict = match (summary.errors, summary.warnings) {
        // "nothing wrong" would mislead if nothing was validated.
        (0, 0) if summary.validated == 0 => String::new(),
        (0, 0) => "nothing wrong: ".to_owned(),
        (errors, 0) => counted(errors, "error") + ": ",
        (0, warnings) => counted(warnings, "warning") + ": ",
        (errors, warnings) => {
            format!("{}, {}: ", counted(errors, "error"), counted(warnings, "warning"))
        }
    };

    let mut line =
        format!("{verdict}{} in {}", format_validated(summary), counted(summary.files, "file"));
    if summary.unreadable > 0 {
        let _ = write!(line, ", {} of them not readable", summary.unreadable);
    }
    if summary.compared.as_ref().is_some_and(|compared| compared.old_unreadable > 0) {
        line.push_str("; what they are compared with can't all be read");
    }
    if summary.not_validated > 0 {
        let _ = write!(line, "; {} not validated", counted(summary.not_validated, "object"));
    }
    if summary.left_out > 0 {
        let _ = write!(line, "; {} not shown", counted(summary.left_out, "more violation"));
    }

    let others: usize = summary.passed_over.values().sum();
    if others > 0 {
        let _ = write!(line, "; {} skipped", counted(others, "other object"));
    }

    line.push('\n');
    line + &advise_on_unvalidated(summary)
}

/// Returns a line for each kind of file that `lint` can only validate after kustomize or Helm has
/// built the manifests.
fn advise_on_unvalidated(summary: &LintSummary) -> String {
    let mut advice = String::new();
    // Each line begins like "2 kustomize patches not validated".
    for (count, singular, plural, command) in [
        (
            summary.kustomize_patches,
            "kustomize patch not",
            "kustomize patches not",
            "kustomize build .",
        ),
        (
            summary.kustomize_bases,
            "kustomize base partly",
            "kustomize bases partly",
            "kustomize build OVERLAY",
        ),
        (summary.helm_templates, "Helm template not", "Helm templates not", "helm template ."),
    ] {
        let what = if count == 1 { singular } else { plural };
        if count > 0 {
            let _ = writeln!(
                advice,
                "{count} {what} validated: lint the result with `{command} | etcd-warden lint -`"
            );
        }
    }

    if let Some(compared) = &summary.compared
        && compared.changed_kustomizations > 0
    {
        let changed = counted(compared.changed_kustomizations, "changed kustomization");
        let _ = writeln!(
            advice,
            "{changed} not compared: lint the build with `--old FORMER_BUILD --complete`"
        );
    }
    advice
}

fn format_validated(summary: &LintSummary) -> String {
    let validated = match summary.validated {
        0 => "no Etcd".to_owned(),
        validated => counted(validated, "Etcd"),
    };
    match &summary.compared {
        None => validated,
        Some(ComparisonCounts { updates: 0, .. }) => validated + " (no update)",
        Some(ComparisonCounts { updates, .. }) => {
            format!("{validated} ({})", counted(*updates, "update"))
        }
    }
}
