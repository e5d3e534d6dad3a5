//! What the web page keeps of one audit record. The size is bounded, whatever the record contains.

use serde_json::{Value, json};

use crate::admin::audit::query::Recorded;
use crate::admin::audit::report::{PageOptions, RecordHtml};
use crate::base::text::shortened;
use crate::rules::RULES;

/// Length in bytes up to which a record is kept whole.
const WHOLE_BYTES_MAX: usize = 32 * 1024;
/// Number of violations in the JSON of a record.
const VIOLATIONS_MAX: usize = 20;
/// Maximum length of a text in that JSON, in characters. The names and messages that the webhook
/// records are within this limit.
const TEXT_MAX: usize = 1024;

pub(super) enum UiRejection {
    /// Rendered only when a page asks: most records of a long log are displaced before any page
    /// asks.
    Whole(Box<Recorded>),
    /// A record that is too long to keep. Only its HTML and its JSON summary are kept.
    Shortened { rendered: RecordHtml, json: Value },
}

impl UiRejection {
    pub(super) fn new(recorded: Recorded) -> Self {
        if recorded.line().len() <= WHOLE_BYTES_MAX {
            Self::Whole(Box::new(recorded))
        } else {
            Self::Shortened { rendered: render(&recorded), json: summarize_as_json(&recorded) }
        }
    }

    /// Returns the HTML for a request that was sent `times` times.
    pub(super) fn to_html(&self, times: u64) -> String {
        match self {
            Self::Whole(recorded) => render(recorded).to_html(times),
            Self::Shortened { rendered, .. } => rendered.to_html(times),
        }
    }

    /// Returns the record without its manifest.
    pub(super) fn to_json(&self, times: u64) -> Value {
        let mut json = match self {
            Self::Whole(recorded) => summarize_as_json(recorded),
            Self::Shortened { json, .. } => json.clone(),
        };

        if let Some(fields) = json.as_object_mut() {
            fields.insert("times".to_owned(), times.into());
        }
        json
    }
}

fn about_rule(id: &str) -> Option<&'static str> {
    RULES.iter().find(|rule| rule.id == id).map(|rule| rule.summary)
}

fn render(recorded: &Recorded) -> RecordHtml {
    RecordHtml::new(recorded, &PageOptions { about_rule: &about_rule })
}

fn summarize_as_json(recorded: &Recorded) -> Value {
    let entry = &recorded.redacted().entry;
    let short = |text: &str| shortened(text, TEXT_MAX);
    let violations = entry.violations.iter().take(VIOLATIONS_MAX).map(|violation| {
        json!({
            "rule": short(&violation.rule),
            "field": short(&violation.field),
            "message": short(&violation.message),
            "about": about_rule(&violation.rule)
        })
    });

    let message =
        if entry.violations.is_empty() { entry.message.as_deref().map(short) } else { None };
    let left_out_here = entry.violations.len().saturating_sub(VIOLATIONS_MAX);

    json!({
        "time": entry.time.at.as_millisecond(),
        "decision": entry.decision.word(),
        "operation": short(&entry.operation()),
        "object": short(&entry.object()),
        "user": short(&entry.user.name),
        "dryRun": entry.dry_run,
        "message": message,
        "violations": violations.collect::<Vec<_>>(),
        "more": left_out_here.saturating_add(entry.violations_left_out),
    })
}
