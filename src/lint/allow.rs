//! Applies comments that allow a warning: `# etcd-warden: allow(rule-id, …) reason`, after the value or above it.

use super::entries::{find, without_brackets};
use super::own::{self, ALLOW, ALWAYS, FOREIGN_ETCD, UNKNOWN_FIELD};
use crate::diagnostics::{Finding, Level, Source};
use crate::manifest::{Comment, Span};
use crate::rules::{self, Entry, Kind, Levels};
use crate::text::quoted;
use std::collections::HashSet;

const NAME: &str = "etcd-warden";
const WORD: &str = "allow";
/// Errors that a comment can allow, since the cluster may have a newer CRD.
const ALLOWED_ERRORS: [&str; 2] = [UNKNOWN_FIELD, FOREIGN_ETCD];
/// A rule that was a warning up to 0.2.0. The comments that allow it stay valid.
const FORMER_WARNING: &str = "long-name";

/// A comment that allows warnings.
struct Allow<'c> {
    span: Span,
    ids: Vec<&'c str>,
    /// The number of the line that it applies to: its own line or, if that contains only the comment, the next one with
    /// content.
    line: usize,
}

/// Removes the warnings that comments allow, and adds findings about comments that have no effect.
pub(super) fn apply(
    found: Vec<Finding>,
    comments: &[Comment],
    source: &Source,
    levels: &Levels,
) -> Vec<Finding> {
    let (mut allows, mut ineffective) = (Vec::new(), Vec::new());
    for comment in comments.iter().filter(|comment| is_meant(&comment.text)) {
        match Allow::read(comment, source) {
            Some(allow) => allows.push(allow),
            None => ineffective.push(malformed(comment)),
        }
    }

    ineffective.extend(allows.iter().flat_map(|allow| allow.ineffective(levels)));
    let allowed: HashSet<(usize, &str)> =
        allows.iter().flat_map(|allow| allow.ids.iter().map(|id| (allow.line, *id))).collect();
    let is_allowed = |finding: &Finding| {
        let here = |span: Span| allowed.contains(&(source.position(span.start).line, finding.rule.as_str()));
        !allowed.is_empty()
            && (finding.level == Level::Warning || ALLOWED_ERRORS.contains(&finding.rule.as_str()))
            && finding.place.is_some_and(|place| here(place.span) || place.key.is_some_and(here))
            && find(&finding.rule).is_ok_and(|entry| !is_error(&entry, levels))
    };
    found.into_iter().filter(|finding| !is_allowed(finding)).chain(ineffective).collect()
}

/// Whether a comment is meant for this program, even if it is malformed. Prose that begins with the program's name is
/// not, nor is a key of that name without a value.
fn is_meant(comment: &str) -> bool {
    let Some((name, rest)) = comment.trim_start().split_at_checked(NAME.len()) else { return false };
    let rest = rest.trim_start_matches([' ', '\t', '-', '_']);
    let word = rest.split(|character: char| !character.is_alphanumeric()).next().unwrap_or_default();
    let has_value = rest.strip_prefix(':').is_some_and(|value| !value.trim().is_empty());
    name.eq_ignore_ascii_case(NAME) && (has_value || word.eq_ignore_ascii_case(WORD))
}

fn malformed(comment: &Comment) -> Finding {
    let written = comment.text.trim();
    let message = format!("{} allows nothing: it isn't written as such a comment is", quoted(written));
    let help = format!("write \"# {NAME}: {WORD}(id) reason\", the id in the warning's brackets");
    own::at(Level::Warning, ALLOW, comment.span, message, Some(help))
}

impl<'c> Allow<'c> {
    fn read(comment: &'c Comment, source: &Source) -> Option<Self> {
        let command = comment.text.trim_start().strip_prefix(NAME)?.strip_prefix(':')?.trim_start();
        let (ids, _reason) = command.strip_prefix(WORD)?.strip_prefix('(')?.split_once(')')?;
        let ids: Vec<&str> = ids.split(',').map(without_brackets).filter(|id| !id.is_empty()).collect();
        let (text, own) = (source.text(), source.position(comment.span.start).line);
        let is_alone = Span::new(source.line(own - 1).start, comment.span.start).of(text).trim().is_empty();
        let line = if is_alone { source.position(next_content(text, comment.span.end)).line } else { own };
        (!ids.is_empty()).then_some(Self { span: comment.span, ids, line })
    }

    /// Returns findings about unknown ids, and about ids of errors, which nothing allows.
    fn ineffective(&self, levels: &Levels) -> Vec<Finding> {
        let finding = |message: String, help: &str| {
            own::at(Level::Warning, ALLOW, self.span, message, Some(help.to_owned()))
        };
        let findings = self.ids.iter().filter_map(|id| match find(id) {
            Err(unknown) => Some(finding(unknown.to_string(), "write the id in the warning's brackets")),
            Ok(entry) if is_error(&entry, levels) => {
                let message = format!("{id} is an error, and only warnings can be allowed");
                Some(finding(message, "remove it from the comment, and fix what the error says"))
            }
            Ok(_) => None,
        });
        findings.collect()
    }
}

/// Whether an id is an error for `lint`. Only the server warns that an object isn't validated; here that is an error.
fn is_error(entry: &Entry, levels: &Levels) -> bool {
    let may_warn =
        || entry.id == FORMER_WARNING || levels.in_use().any(|it| it == (entry.id, rules::Level::Warn));
    (entry.kind == Kind::Rule && !ALLOWED_ERRORS.contains(&entry.id) && !may_warn())
        || ALWAYS.contains(&entry.id)
}

/// Returns where the next line begins that contains more than a comment.
fn next_content(text: &str, from: usize) -> usize {
    let mut at = from;
    for line in text.get(from..).unwrap_or_default().split_inclusive('\n') {
        let content = line.trim_start();
        if at != from && !content.is_empty() && !content.starts_with('#') {
            return at;
        }
        at += line.len();
    }

    at
}
