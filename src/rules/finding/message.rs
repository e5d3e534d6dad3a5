//! Prints a finding. Responses, the audit log and `lint` all get their words from here.
//!
//! A message has the cause, the value, the problem, the fix and the id:
//! `Invalid value: "x": must be z; write z [some-rule]`. A warning has no cause, unless the
//! administrator has *raised* it to the level `reject`.

use super::sentences::{split_fix, split_problem};
use super::{Cause, Finding, FindingOrigin, RuleLevel};
use crate::base::text::{escaped, has_unsafe, is_plain, shortened};

/// Maximum length of a violation's message without its id, in characters.
pub(super) const MESSAGE_MAX: usize = 700;
/// Maximum length of a warning in a response, in characters. The API server may truncate longer
/// warnings.
pub(crate) const WARNING_MAX: usize = 256;
/// Least length to which a problem is shortened so that its fix stays whole, in characters.
const PROBLEM_MIN: usize = 16;
/// Length of a problem if its fix must be shortened anyway.
const PROBLEM_FALLBACK_LENGTH: usize = 48;
/// Precedes a violation that ratcheting tolerates, if the stored Etcd has the value that it shows.
const STORED_PREFIX: &str = "already stored: ";
/// Precedes any other violation that ratcheting tolerates.
const NO_WORSE_PREFIX: &str = "no worse than the stored Etcd: ";
/// Precedes a fix that is a warning of its own.
const FIX_PREFIX: &str = "what to do: ";
/// Follows the problem of a warning with the level `reject`.
const RAISED_SUFFIX: &str = " (the administrator has made this warning an error)";

impl Finding {
    /// Returns what is wrong, without the fix and the id.
    pub(crate) fn describe_problem(&self) -> String {
        printable(self.append_problem(String::with_capacity(WARNING_MAX)))
    }

    /// Returns what to do, or `None` for a warning that only announces an effect.
    pub(crate) fn describe_fix(&self) -> Option<String> {
        (!self.fix.is_empty()).then(|| printable(self.fix.as_str().to_owned()))
    }

    /// Returns the value as the problem of a violation shows it. Empty if the problem shows none.
    pub(crate) fn describe_value(&self) -> String {
        if self.origin == FindingOrigin::Warning {
            return String::new();
        }
        printable(self.value.as_str().to_owned())
    }

    /// Returns the message of a violation. Kubernetes shows the message after the field.
    pub(crate) fn message(&self) -> String {
        self.print(String::with_capacity(WARNING_MAX))
    }

    /// Prints the finding as one warning that begins with `prefix`.
    pub(crate) fn warning(&self, prefix: &str) -> String {
        self.print(self.begin_warning(prefix))
    }

    /// Prints the finding as warnings of at most [`WARNING_MAX`] characters: first the problem, and
    /// then the fix.
    pub(crate) fn split_warning(&self, prefix: &str) -> Vec<String> {
        let room = WARNING_MAX.saturating_sub(self.id.len() + " []".len());
        let start = escaped(&self.begin_warning(prefix));
        let problem_with_value = self.describe_problem();
        let problem = printable(self.problem.as_str().to_owned());

        let mut parts = if start.chars().count() + problem_with_value.chars().count() <= room {
            vec![start + &problem_with_value]
        } else if self.is_unraised_warning() || problem.is_empty() {
            // The head is all that precedes the problem itself, and is never split off.
            let head_bytes = start.len() + problem_with_value.rfind(&problem).unwrap_or_default();
            split_problem(&(start + &problem_with_value), head_bytes, room)
        } else {
            // Omits the cause and the value to make room. The field in `start` shows what is meant.
            let head = escaped(&self.append_origin(start));
            split_problem(&format!("{head}{problem}"), head.len(), room)
        };

        if let Some(fix) = self.describe_fix() {
            parts.extend(split_fix(&format!("{FIX_PREFIX}{fix}"), room));
        }
        parts.into_iter().map(|part| format!("{part} [{}]", self.id)).collect()
    }

    fn begin_warning(&self, prefix: &str) -> String {
        let mut start = String::with_capacity(WARNING_MAX);
        start.push_str(prefix);
        if !self.is_unraised_warning() {
            start.extend([&self.field, ": "]);
        }
        start
    }

    fn is_unraised_warning(&self) -> bool {
        self.origin == FindingOrigin::Warning && self.level == RuleLevel::Warn
    }

    /// Prints problem and fix after `start`, within [`MESSAGE_MAX`] characters, and then the id in
    /// brackets.
    fn print(&self, start: String) -> String {
        let start_bytes = start.len();
        let mut text = self.append_problem(start);
        let problem_bytes = text.len();
        if !self.fix.is_empty() {
            let separator = if self.problem.is_empty() { ": " } else { "; " };
            text.extend([separator, self.fix.as_str()]);
        }

        if text.len() > MESSAGE_MAX || !is_plain(&text) {
            let (start_and_problem, fix) = text.split_at(problem_bytes);
            let (start, problem) = start_and_problem.split_at(start_bytes);
            text = fit_message(&escaped(start), &escaped(problem), &escaped(fix));
        }

        text.extend([" [", self.id, "]"]);
        text
    }

    /// Appends a note if ratcheting tolerates the violation, and its original field if it was
    /// moved.
    fn append_origin(&self, mut text: String) -> String {
        if self.origin == FindingOrigin::Ratcheted {
            // If the stored violation may be at another field, its value may be another one too.
            let shows_stored_value = !self.value.is_empty() && !self.identity.may_move();
            text.push_str(if shows_stored_value { STORED_PREFIX } else { NO_WORSE_PREFIX });
        }
        if let Some(field) = &self.found_at {
            text.extend(["the Etcd's ", field, ": "]);
        }
        text
    }

    fn append_problem(&self, mut text: String) -> String {
        if self.is_unraised_warning() {
            if self.names_field {
                text.extend([&self.field, " "]);
            }
            if !self.value.is_empty() {
                text.extend([self.value.as_str(), ": "]);
            }
            return text + self.problem.as_str();
        }

        text = self.append_origin(text);
        // Omits the cause "Forbidden", since a ratcheted violation is accepted.
        if self.origin == FindingOrigin::Ratcheted
            && self.cause == Cause::Forbidden
            && !self.problem.is_empty()
        {
            return text + self.problem.as_str();
        }

        text.push_str(self.cause.prefix());
        // The message of a raised warning has Kubernetes' form of `Forbidden`, which shows no
        // value.
        if self.origin != FindingOrigin::Warning && !self.value.is_empty() {
            text.extend([": ", self.value.as_str()]);
        }
        if !self.problem.is_empty() {
            text.extend([": ", self.problem.as_str()]);
        }
        if self.origin == FindingOrigin::Warning {
            text.push_str(RAISED_SUFFIX);
        }

        text
    }
}

/// Joins the parts of a message within [`MESSAGE_MAX`] characters. Field and fix matter most, so
/// the problem is shortened first.
fn fit_message(start: &str, problem: &str, fix: &str) -> String {
    let length = |text: &str| text.chars().count();
    let start = shortened(start, MESSAGE_MAX / 2);
    let room = MESSAGE_MAX - length(&start);

    let room_for_problem = room.saturating_sub(length(fix));
    let problem = shortened(
        problem,
        if room_for_problem < PROBLEM_MIN { PROBLEM_FALLBACK_LENGTH } else { room_for_problem },
    );
    let fix = shortened(fix, room.saturating_sub(length(&problem)));

    start + &problem + &fix
}

/// Returns a text escaped, and shortened to the length of a message.
pub(super) fn printable(text: String) -> String {
    if text.len() <= MESSAGE_MAX && !has_unsafe(&text) {
        return text;
    }
    shortened(&escaped(&text), MESSAGE_MAX)
}

#[cfg(test)]
mod tests {
    use super::super::{field_warning, warning};
    use super::super::{invalid, invalid_number, required};
    use crate::base::text::phrase::plain;

    #[test]
    fn message_has_kubernetes_prefix_and_the_rule_id() {
        let findings = [
            invalid("spec.a", "x\ny").because("must be z").fix("write z"),
            required("spec.b").fix("write it"),
            invalid_number("spec.c", -1).fix("write 1\u{1b}[31m"),
        ];
        assert_eq!(
            findings.map(|finding| finding.with_id("some-rule").message()),
            [
                "Invalid value: \"x\\ny\": must be z; write z [some-rule]",
                "Required value: write it [some-rule]",
                "Invalid value: -1: write 1\\u{1b}[31m [some-rule]",
            ]
        );
    }

    #[test]
    fn long_warning_keeps_its_whole_fix() {
        let fix = "write something else ".repeat(10);
        let finding = warning("spec.a", plain("ä".repeat(1000))).fix(plain(&fix)).with_id("id");
        assert!(finding.warning("").ends_with(&format!("ä; {fix} [id]")));

        let parts = finding.split_warning("");
        assert_eq!(parts[0].chars().count(), 256);
        assert_eq!(parts[1..], [format!("what to do: {fix} [id]")]);
    }

    #[test]
    fn raised_warning_keeps_its_fix_and_names_its_field_once() {
        let mut finding =
            field_warning("spec.a", "is odd").showing(4_i64).fix("write 5").with_id("id");
        assert_eq!(finding.warning(""), "spec.a 4: is odd; write 5 [id]");
        finding.raise("undo it");
        assert_eq!(
            finding.message(),
            "Forbidden: is odd (the administrator has made this warning an error); write 5 [id]"
        );
    }
}
