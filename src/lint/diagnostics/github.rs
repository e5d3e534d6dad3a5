//! Writes findings as GitHub's workflow commands, which become annotations of a pull request.

use super::{Finding, Source};
use crate::base::text::escaped;

/// Returns a finding as one line, without a line break.
pub(crate) fn line(source: &Source, finding: &Finding) -> String {
    let mut properties = vec![("file", escaped(&source.name))];
    if let Some(place) = finding.place {
        let region = source.region(place.span);
        properties.push(("line", region.start.line.to_string()));
        properties.push(("endLine", region.end.line.to_string()));

        // GitHub shows columns only within one line, and counts the end column as part of the
        // range.
        if region.start.line == region.end.line {
            properties.push(("col", region.start.column.to_string()));
            let last = region.end.column.saturating_sub(1).max(region.start.column);
            properties.push(("endColumn", last.to_string()));
        }
    }

    properties.push(("title", finding.rule.clone()));
    let properties: Vec<String> = properties
        .into_iter()
        .map(|(name, value)| format!("{name}={}", escape_property(&value)))
        .collect();
    format!(
        "::{} {}::{}",
        finding.level.name(),
        properties.join(","),
        escape_data(&format_message(finding))
    )
}

/// Returns what is wrong, where, and the help.
fn format_message(finding: &Finding) -> String {
    let field = finding
        .field
        .iter()
        .filter(|field| !field.is_empty())
        .map(|field| format!("{}: ", escaped(field)));
    let help = finding.help.iter().map(|help| format!("\nhelp: {help}"));
    field.chain([finding.message.clone()]).chain(help).collect()
}

/// Escapes the message of a command.
fn escape_data(text: &str) -> String {
    text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A")
}

/// Escapes a property of a command.
fn escape_property(text: &str) -> String {
    escape_data(text).replace(':', "%3A").replace(',', "%2C")
}
