//! Writes a record's violations and warnings. Each rule is named once, and each fix has its own line.

use crate::audit::query::{Entry, Explained};
use crate::diagnostics::Sentence;
use crate::text::{ONLY_A_WARNING, WOULD_BE_REJECTED, shortened};

use super::html::Html;
use super::tables::sentence;

/// Maximum number of rules that a record names: more than the catalogue has.
const RULES_MAX: usize = 128;

/// Maximum length of a rule's id, in characters.
const ID_MAX: usize = 64;

/// Maximum length of what is wrong in a closed record, in characters.
const PROBLEM_MAX: usize = 400;

/// Maximum length of the value in that text, in characters.
const VALUE_MAX: usize = 48;

/// Number of violations whose fields are compared with the warnings: as many as the server records.
const COMPARED_MAX: usize = 1000;

/// Returns the ids of the violated rules.
pub(super) fn rule_ids(entry: &Entry) -> Vec<String> {
    entry.rules().into_iter().take(RULES_MAX).map(|id| shortened(id, ID_MAX)).collect()
}

/// Writes the two columns that only a closed record shows: the rules, and the first violation.
pub(super) fn brief(html: &mut Html, entry: &Entry, explained: &[Explained<'_>]) {
    html.markup("<span class=\"rules\">");
    let mut ids = rule_ids(entry);

    // The rule of the violation next to them comes first.
    ids.sort_by_key(|id| explained.first().is_none_or(|first| first.found.rule != *id));
    for id in ids {
        html.markup("<code class=\"rule\">").text(&id).markup("</code> ");
    }

    html.markup("</span><span class=\"brief\">");
    if let Some(first) = explained.first() {
        let what = shortened(&with_short_value(&first.sentence.what), PROBLEM_MAX);
        violation(html, &first.found.field, &Sentence { what, help: first.sentence.help.clone() });
        let more = (entry.violations.len() - 1).saturating_add(entry.violations_left_out);
        if more > 0 {
            html.markup("<span class=\"note\">and ").count(more as u64).markup(" more</span>");
        }
    } else if let Some(message) = &entry.message {
        html.markup("<span class=\"problem\">").text(&shortened(message, PROBLEM_MAX)).markup("</span>");
    }

    html.markup("</span> ");
}

/// Writes the violations by rule, each rule with what it requires.
pub(super) fn violations(
    html: &mut Html,
    entry: &Entry,
    mut explained: Vec<Explained<'_>>,
    about_rule: &dyn Fn(&str) -> Option<&'static str>,
) {
    explained.sort_by_key(|violation| violation.found.rule.as_str());
    let mut rule = None;
    html.list("violations", &explained, |html, Explained { found, sentence: parts, .. }| {
        if rule.replace(found.rule.as_str()) != Some(found.rule.as_str()) {
            html.markup("<p class=\"about\"><code class=\"rule\">").text(&shortened(&found.rule, ID_MAX));
            html.markup("</code> <span>");
            sentence(html, about_rule(&found.rule).unwrap_or_default());
            html.markup("</span></p>");
        }

        html.markup("<p>");
        violation(html, &found.field, parts);
        html.markup("</p>");
    });

    if entry.violations_left_out > 0 {
        html.markup("<p class=\"note\">and ").count(entry.violations_left_out as u64);
        html.markup(" more, which the record leaves out</p>");
    }
}

/// Writes the warnings, except those that repeat a violation: a request that isn't rejected gets one for each.
pub(super) fn warnings(html: &mut Html, entry: &Entry) {
    let violations = entry.violations.iter().take(COMPARED_MAX);
    let marks: Vec<_> = violations.map(|it| (format!("{}: ", it.field), format!(" [{}]", it.rule))).collect();
    let is_repeat = |warning: &str| {
        let mut prefixes = [WOULD_BE_REJECTED, ONLY_A_WARNING].into_iter();
        let text = prefixes.find_map(|prefix| warning.strip_prefix(prefix)).unwrap_or(warning);
        marks.iter().any(|(field, rule)| text.starts_with(field) && text.ends_with(rule))
    };

    let warnings: Vec<_> = entry.warnings.iter().filter(|warning| !is_repeat(warning)).collect();
    html.list("warnings", &warnings, |html, warning| {
        html.short_text(warning);
    });
}

fn violation(html: &mut Html, field: &str, Sentence { what, help }: &Sentence) {
    html.markup("<code class=\"path\">").short_text(field).markup(":</code> ");
    html.markup("<span class=\"problem\">").short_text(what).markup("</span> ");
    if let Some(help) = help {
        html.markup("<span class=\"fix\"><b>Fix:</b> ").short_text(help).markup("</span> ");
    }
}

/// Shortens the quoted value of a message, and leaves the explanation after it whole.
fn with_short_value(message: &str) -> String {
    let parts = message.split_once(": \"").and_then(|(cause, rest)| Some((cause, rest.split_once("\": ")?)));
    parts.map_or_else(
        || message.to_owned(),
        |(cause, (value, why))| format!("{cause}: \"{}\": {why}", shortened(value, VALUE_MAX)),
    )
}
