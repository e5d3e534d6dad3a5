//! Writes findings as SARIF 2.1.0 (OASIS), which code scanning services read.

use super::{Finding, Level, Region, Report, Source};
use crate::lint::manifest::Span;
use serde::Serialize;
use serde_json::{Value, json};
use std::fmt::Write;

const VERSION: &str = "2.1.0";
const SCHEMA: &str =
    "https://docs.oasis-open.org/sarif/sarif/v2.1.0/errata01/os/schemas/sarif-schema-2.1.0.json";

/// The description of a rule in a log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rule<'r> {
    /// The rule's id.
    pub id: &'r str,
    /// What the rule demands, or when the rule is reported.
    pub summary: &'r str,
    /// The rule's explanation in Markdown.
    pub help: &'r str,
    /// The level of the rule's findings.
    pub level: Level,
}

/// Returns the log of one run. `rules` are all rules that could have findings; `successful` is
/// whether every input was read.
pub(crate) fn log(reports: &[&Report], rules: &[Rule<'_>], successful: bool) -> Value {
    let results: Vec<SarifResult<'_>> = reports
        .iter()
        .flat_map(|report| {
            report.findings.iter().map(|finding| sarif_result(&report.source, finding, rules))
        })
        .collect();
    json!({
        "$schema": SCHEMA,
        "version": VERSION,
        "runs": [{
            "tool": {"driver": {
                "name": env!("CARGO_PKG_NAME"),
                "version": env!("CARGO_PKG_VERSION"),
                "rules": rules.iter().map(describe_rule).collect::<Vec<_>>(),
            }},
            "invocations": [{"executionSuccessful": successful}],
            "columnKind": "unicodeCodePoints",
            "results": results,
        }],
    })
}

fn describe_rule(rule: &Rule<'_>) -> Value {
    json!({
        "id": rule.id,
        "shortDescription": text_message(&rule.summary.replace('`', "\"")),
        "fullDescription": text_message(&rule.summary.replace('`', "\"")),
        "help": {"text": rule.help, "markdown": rule.help},
        "defaultConfiguration": {"level": rule.level.name()},
    })
}

fn text_message(text: &str) -> Value {
    json!({"text": text})
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct SarifResult<'f> {
    rule_id: &'f str,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule_index: Option<usize>,
    level: &'static str,
    message: Value,
    locations: [SarifLocation; 1],
    #[serde(skip_serializing_if = "Vec::is_empty")]
    related_locations: Vec<SarifLocation>,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct SarifLocation {
    physical_location: Value,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    logical_locations: Vec<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<Value>,
}

fn sarif_result<'f>(source: &Source, finding: &'f Finding, rules: &[Rule<'_>]) -> SarifResult<'f> {
    let field = finding.field.as_deref().filter(|field| !field.is_empty());
    let place = SarifLocation {
        physical_location: physical_location(source, finding.place.map(|place| place.span)),
        logical_locations: field
            .map(|field| json!({"fullyQualifiedName": field}))
            .into_iter()
            .collect(),
        ..SarifLocation::default()
    };

    let alias = finding.place.and_then(|place| place.alias).map(|alias| SarifLocation {
        physical_location: physical_location(source, Some(alias)),
        message: Some(text_message("comes here by this alias")),
        ..SarifLocation::default()
    });
    SarifResult {
        rule_id: &finding.rule,
        rule_index: rules.iter().position(|rule| rule.id == finding.rule),
        level: finding.level.name(),
        message: text_message(&without_links(format_message(finding))),
        locations: [place],
        related_locations: alias.into_iter().collect(),
    }
}

fn format_message(finding: &Finding) -> String {
    match &finding.help {
        Some(help) => format!("{}. Help: {help}", finding.message),
        None => finding.message.clone(),
    }
}

/// Escapes the brackets of a message that would otherwise contain a link, as in `[text](url)`.
fn without_links(message: String) -> String {
    if !message.contains("](") {
        return message;
    }
    message.replace('\\', "\\\\").replace('[', "\\[").replace(']', "\\]")
}

fn physical_location(source: &Source, span: Option<Span>) -> Value {
    let region = match span.map(|span| source.region(span)) {
        Some(Region { start, end }) => json!({
            "startLine": start.line,
            "startColumn": start.column,
            "endLine": end.line,
            "endColumn": end.column,
        }),
        // GitHub shows only results with a region. A finding about a whole file is shown at line 1.
        None => json!({"startLine": 1}),
    };
    json!({"artifactLocation": {"uri": path_to_uri(&source.name)}, "region": region})
}

/// Converts a path to a URI reference: a relative path as given, an absolute path with the scheme
/// `file`.
fn path_to_uri(path: &str) -> String {
    let mut uri = String::from(if path.starts_with('/') { "file://" } else { "" });
    for byte in path.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~/".contains(&byte) {
            uri.push(char::from(byte));
        } else {
            let _ = write!(uri, "%{byte:02X}");
        }
    }

    uri
}
