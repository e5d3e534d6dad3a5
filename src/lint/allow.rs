//! Applies comments that allow a warning: `# etcd-warden: allow(rule-id, …) reason`, after or above
//! the value.

use super::entries::{find, without_brackets};
use super::own::{self, ALLOW, ALWAYS, FOREIGN_ETCD, UNKNOWN_FIELD};
use crate::base::text::quoted;
use crate::etcd::json::audit::content::ANY;
use crate::lint::diagnostics::{Finding, Level, Source};
use crate::lint::manifest::{Comment, Span};
use crate::rules::{self, Entry, Kind, Levels};
use std::collections::HashSet;

const PROGRAM_NAME: &str = "etcd-warden";
const KEYWORD: &str = "allow";
/// Errors that a comment can allow like warnings, since the cluster may have a newer CRD.
const ALLOWED_ERRORS: [&str; 2] = [UNKNOWN_FIELD, FOREIGN_ETCD];

/// A comment that allows warnings.
struct AllowComment<'c> {
    span: Span,
    ids: Vec<&'c str>,
    /// The number of the line that the comment applies to: the comment's own line or, for a comment
    /// that stands alone, the next line with content.
    line: usize,
}

/// Removes the warnings that comments allow, and adds findings about comments that have no effect.
pub(super) fn apply(
    found: Vec<Finding>,
    comments: &[Comment],
    source: &Source,
    levels: &Levels,
) -> Vec<Finding> {
    let mut allows = Vec::new();
    let mut ineffective = Vec::new();
    for comment in comments.iter().filter(|comment| is_directive(&comment.text)) {
        match AllowComment::read(comment, source) {
            Some(allow) => allows.push(allow),
            None => ineffective.push(report_malformed(comment)),
        }
    }

    ineffective.extend(allows.iter().flat_map(|allow| allow.report_ineffective(levels)));
    let allowed: HashSet<(usize, &str)> =
        allows.iter().flat_map(|allow| allow.ids.iter().map(|id| (allow.line, *id))).collect();
    found
        .into_iter()
        .filter(|finding| !is_allowed(finding, &allowed, source, levels))
        .chain(ineffective)
        .collect()
}

/// Whether a comment allows a finding. `allowed` has the line and the id that each comment applies
/// to.
fn is_allowed(
    finding: &Finding,
    allowed: &HashSet<(usize, &str)>,
    source: &Source,
    levels: &Levels,
) -> bool {
    let rule = finding.rule.as_str();
    let counts_as_warning = finding.level == Level::Warning || ALLOWED_ERRORS.contains(&rule);
    if allowed.is_empty() || !counts_as_warning {
        return false;
    }

    let has_comment = |span: Span| allowed.contains(&(source.position(span.start).line, rule));
    finding.place.is_some_and(|place| has_comment(place.span) || place.key.is_some_and(has_comment))
        && find(rule).is_ok_and(|entry| !is_always_error(&entry, levels))
}

/// Whether a comment, even a malformed one, is meant for this program: `etcd-warden: …` or
/// `etcd-warden allow…`. Prose such as `etcd-warden needs this` isn't, nor is a bare
/// `etcd-warden:`, which may be a key that is commented out.
fn is_directive(comment: &str) -> bool {
    let Some((name, rest)) = comment.trim_start().split_at_checked(PROGRAM_NAME.len()) else {
        return false;
    };
    let rest = rest.trim_start_matches([' ', '\t', '-', '_']);
    let word =
        rest.split(|character: char| !character.is_alphanumeric()).next().unwrap_or_default();
    let has_value = rest.strip_prefix(':').is_some_and(|value| !value.trim().is_empty());
    name.eq_ignore_ascii_case(PROGRAM_NAME) && (has_value || word.eq_ignore_ascii_case(KEYWORD))
}

fn report_malformed(comment: &Comment) -> Finding {
    let written = ANY.show(comment.text.trim());
    let message =
        format!("{} allows nothing: it isn't written as such a comment is", quoted(&written));
    let help = format!(
        "write \"# {PROGRAM_NAME}: {KEYWORD}(id) reason\", the id in the warning's brackets"
    );
    own::at(Level::Warning, ALLOW, comment.span, message, Some(help))
}

impl<'c> AllowComment<'c> {
    fn read(comment: &'c Comment, source: &Source) -> Option<Self> {
        let command =
            comment.text.trim_start().strip_prefix(PROGRAM_NAME)?.strip_prefix(':')?.trim_start();
        let (ids, _reason) = command.strip_prefix(KEYWORD)?.strip_prefix('(')?.split_once(')')?;
        let ids: Vec<&str> =
            ids.split(',').map(without_brackets).filter(|id| !id.is_empty()).collect();
        if ids.is_empty() {
            return None;
        }

        let text = source.text();
        // `position` counts lines from 1, and `line` from 0.
        let comment_line = source.position(comment.span.start).line;
        let before_comment = Span::new(source.line(comment_line - 1).start, comment.span.start);
        let stands_alone = before_comment.of(text).trim().is_empty();
        let line = if stands_alone {
            source.position(next_content(text, comment.span.end)).line
        } else {
            comment_line
        };
        Some(Self { span: comment.span, ids, line })
    }

    /// Returns findings about unknown ids, and about ids of errors, which nothing allows.
    fn report_ineffective(&self, levels: &Levels) -> Vec<Finding> {
        let findings =
            self.ids.iter().filter_map(|id| match find(id) {
                Err(unknown) => Some(
                    self.warning(unknown.to_string(), "write the id in the warning's brackets"),
                ),
                Ok(entry) if is_always_error(&entry, levels) => {
                    let message = format!("{id} is an error, and only warnings can be allowed");
                    Some(self.warning(
                        message,
                        "remove it from the comment, and fix what the error says",
                    ))
                }
                Ok(_) => None,
            });
        findings.collect()
    }

    fn warning(&self, message: String, help: &str) -> Finding {
        own::at(Level::Warning, ALLOW, self.span, message, Some(help.to_owned()))
    }
}

/// Whether the findings with an id are errors everywhere, so that no comment can allow them. That
/// isn't so for a rule that is lowered to a warning, even in only one namespace.
fn is_always_error(entry: &Entry, levels: &Levels) -> bool {
    // This comes first, since `ALWAYS` includes `not-judged`: a warning in the server's catalogue,
    // but an error in `lint`.
    if ALWAYS.contains(&entry.id) {
        return true;
    }
    if entry.kind != Kind::Rule || ALLOWED_ERRORS.contains(&entry.id) {
        return false;
    }

    !levels.in_use().any(|level| level == (entry.id, rules::RuleLevel::Warn))
}

/// Returns where the next line begins that contains more than a comment.
fn next_content(text: &str, from: usize) -> usize {
    let mut at = from;
    for line in text.get(from..).unwrap_or_default().split_inclusive('\n') {
        let content = line.trim_start();
        let is_later_line = at != from;
        if is_later_line && !content.is_empty() && !content.starts_with('#') {
            return at;
        }
        at += line.len();
    }

    at
}
