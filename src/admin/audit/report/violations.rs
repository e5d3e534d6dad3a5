//! Writes a record's violations and warnings. Each rule is named once, and each fix has its own
//! line. A page shows a record *collapsed* to a summary, until the reader expands it.

use std::borrow::Cow;

use crate::admin::audit::query::{Entry, ExplainedViolation};
use crate::base::text::shortened;
use crate::lint::diagnostics::Sentence;

use super::html::Html;
use super::tables::write_sentence;

/// Maximum number of rules that a record names: more than the catalogue has.
const RULES_MAX: usize = 128;

/// Maximum length of a rule's id, in characters.
const ID_MAX: usize = 64;

/// Maximum length of a violation's problem in a collapsed record, in characters.
const PROBLEM_MAX: usize = 400;

/// Maximum length of the value in that text, in characters, with its quotation marks.
const VALUE_MAX: usize = 50;

/// Returns the ids of the violated rules.
pub(super) fn rule_ids(entry: &Entry) -> Vec<String> {
    entry.rules().into_iter().take(RULES_MAX).map(|id| shortened(id, ID_MAX)).collect()
}

/// Writes the two columns that only a collapsed record shows: the rules, and the first violation.
pub(super) fn write_brief(html: &mut Html, entry: &Entry, explained: &[ExplainedViolation<'_>]) {
    html.markup("<span class=\"rules\">");
    let mut ids = rule_ids(entry);

    // The rule of the shown violation comes first, since `false` sorts before `true`.
    ids.sort_by_key(|id| explained.first().is_none_or(|first| first.found.rule != *id));
    for id in ids {
        html.markup("<code class=\"rule\">").text(&id).markup("</code> ");
    }

    html.markup("</span><span class=\"brief\">");
    if let Some(first) = explained.first() {
        let what = shortened(&shorten_value(first), PROBLEM_MAX);
        write_violation(
            html,
            &first.found.field,
            &Sentence { what, help: first.sentence.help.clone() },
        );
        let more = (entry.violations.len() - 1).saturating_add(entry.violations_left_out);
        if more > 0 {
            html.markup("<span class=\"note\">and ").count(more as u64).markup(" more</span>");
        }
    } else if let Some(message) = &entry.message {
        html.markup("<span class=\"problem\">")
            .text(&shortened(message, PROBLEM_MAX))
            .markup("</span>");
    }

    html.markup("</span> ");
}

/// Returns a violation's problem with a shortened value, and the whole explanation after it.
fn shorten_value(violation: &ExplainedViolation<'_>) -> String {
    let ExplainedViolation { sentence, value, .. } = violation;
    sentence.what.replacen(value, &shortened(value, VALUE_MAX), 1)
}

/// Writes the violations by rule, each rule with its requirement.
pub(super) fn write_violations(
    html: &mut Html,
    entry: &Entry,
    mut explained: Vec<ExplainedViolation<'_>>,
    about_rule: &dyn Fn(&str) -> Option<&'static str>,
) {
    explained.sort_by_key(|violation| violation.found.rule.as_str());
    let mut previous_rule = None;
    html.list(
        "violations",
        &explained,
        |html, ExplainedViolation { found, sentence: parts, .. }| {
            let rule = found.rule.as_str();
            let is_first_of_rule = previous_rule.replace(rule) != Some(rule);
            if is_first_of_rule {
                html.markup("<p class=\"about\"><code class=\"rule\">")
                    .text(&shortened(&found.rule, ID_MAX));
                html.markup("</code> <span>");
                write_sentence(html, about_rule(&found.rule).unwrap_or_default());
                html.markup("</span></p>");
            }

            html.markup("<p>");
            write_violation(html, &found.field, parts);
            html.markup("</p>");
        },
    );

    if entry.violations_left_out > 0 {
        html.markup("<p class=\"note\">and ").count(entry.violations_left_out as u64);
        html.markup(" more, which the record leaves out</p>");
    }
}

/// Writes the warnings, except the warnings that repeat a violation.
pub(super) fn write_warnings(html: &mut Html, entry: &Entry) {
    let mut warnings = Vec::new();
    for (warning, details) in entry.warnings.iter().zip(&entry.warning_details) {
        if !details.repeats_violation {
            warnings.push(warning);
        }
    }

    html.list("warnings", &warnings, |html, warning| {
        html.short_text(warning);
    });
}

fn write_violation(html: &mut Html, field: &str, Sentence { what, help }: &Sentence) {
    html.markup("<code class=\"path\">").short_text(field).markup(":</code> ");
    html.markup("<span class=\"problem\">").short_text(what).markup("</span> ");
    if let Some(help) = help {
        html.markup("<span class=\"fix\"><b>Fix:</b> ")
            .short_text(&without_redacted_value(help))
            .markup("</span> ");
    }
}

/// Returns a fix that doesn't quote a value which the server has redacted, as `(removed)` or
/// `(removed-old)`. If that value is only an example, the fix is cut before it. Otherwise a note
/// replaces the fix.
fn without_redacted_value(fix: &str) -> Cow<'_, str> {
    let Some((before, _)) = fix.split_once("(removed") else { return fix.into() };
    match before.rsplit_once(", such as ") {
        Some((instruction, _)) => instruction.into(),
        None => {
            "it quotes a removed value: the sender's answer has it, and so does the rule's page"
                .into()
        }
    }
}
