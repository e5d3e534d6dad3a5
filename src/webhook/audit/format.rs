//! How a record is written: as JSON in a log, and as text for a person at a terminal.

use std::borrow::Cow;
use std::fmt::Write;

use anstyle::{AnsiColor, Style};

use super::{Decision, Finding, Record};
use crate::base::text::{escaped, printable_json};

/// Room for a record with a few violations and warnings, apart from its manifest, in bytes.
const USUAL_BYTES: usize = 3072;

/// Stands for the user of a review without `userInfo`.
pub(crate) const UNKNOWN_USER: &str = "an unknown user";

/// How records are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// One JSON object per line.
    Json,
    /// For a terminal: the decision, and a line for each mistake and warning. Without the manifest.
    Text {
        /// Whether decisions have colours.
        coloured: bool,
    },
}

impl Format {
    /// Returns the record, with a line break at the end.
    pub(crate) fn line(self, record: &Record) -> serde_json::Result<Vec<u8>> {
        let manifest_bytes = record.manifest.as_ref().map_or(0, |manifest| manifest.json().len());
        let mut line = Vec::with_capacity(USUAL_BYTES + manifest_bytes);
        match self {
            Self::Json => {
                serde_json::to_writer(&mut line, record)?;
                if let Cow::Owned(printable) = printable_json(&line) {
                    line = printable;
                }
            }
            Self::Text { coloured } => line = to_text(record, coloured).into_bytes(),
        }

        line.push(b'\n');
        Ok(line)
    }
}

fn to_text(record: &Record, coloured: bool) -> String {
    let style = if coloured { decision_style(record.decision) } else { Style::new() };
    // The time of day, out of a complete time.
    let time = record.time.get(11..19).unwrap_or(&record.time);
    let resource = record
        .subresource
        .as_ref()
        .map_or_else(|| "Etcd".to_owned(), |part| format!("{part} of Etcd"));
    let mut text = format!(
        "{time} {style}{}{style:#}: {} {resource} {}/{} by {}",
        record.decision.word(),
        escaped(&record.operation),
        escaped(&record.object.namespace),
        escaped(&record.object.name),
        escaped(if record.user.name.is_empty() { UNKNOWN_USER } else { &record.user.name }),
    );

    for Finding { rule, field, message, .. } in &record.violations {
        // The violation of a rule with the level `warn` is printed below, among the warnings.
        if record.levels.get(*rule).is_some_and(|level| level == "warn") {
            continue;
        }
        let _ = write!(text, "\n  {}: {}", escaped(field), escaped(message));
    }
    for lifted in &record.overrides {
        let _ = write!(text, "\n  override: {lifted}");
    }
    for other in record.message.iter().chain(&record.warnings) {
        let _ = write!(text, "\n  {}", escaped(other));
    }

    text
}

fn decision_style(decision: Decision) -> Style {
    match decision {
        Decision::Rejected | Decision::Found => AnsiColor::Red.on_default().bold(),
        Decision::Warned => AnsiColor::Yellow.on_default().bold(),
        Decision::Allowed => AnsiColor::Green.on_default().bold(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::webhook::audit::record::tests::record;

    #[test]
    fn text_names_the_decision_and_each_mistake() {
        let record = record();
        let line = Format::Text { coloured: false }.line(&record).unwrap();
        let text = String::from_utf8(line).unwrap();
        let (first, rest) = text.split_once('\n').unwrap();
        let object = format!("{}/{}", record.object.namespace, record.object.name);

        assert!(first.contains(": "), "{first}");
        assert!(first.contains(&object), "{first}");
        assert!(first.contains(&record.user.name), "{first}");

        for Finding { field, message, .. } in &record.violations {
            assert!(rest.contains(&format!("  {field}: {message}\n")), "{rest}");
        }

        assert!(!text.contains('\u{1b}'));
        assert!(text.ends_with('\n'));
        let coloured = Format::Text { coloured: true }.line(&record).unwrap();
        assert!(String::from_utf8(coloured).unwrap().contains('\u{1b}'));
    }
}
