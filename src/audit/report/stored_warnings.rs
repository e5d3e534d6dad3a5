//! Takes apart the messages in audit records, where the stored format has no field for a part: a
//! warning is only text, and a violation's value is only within the text of the problem.

use crate::audit::query::{Entry, Found};
use crate::text::{ONLY_A_WARNING, WOULD_BE_REJECTED, shortened};

/// Number of violations whose fields are compared with the warnings: as many as the server records.
const COMPARED_VIOLATIONS_MAX: usize = 1000;

/// Returns a record's warnings, except the warning that repeats each violation of a request that
/// wasn't rejected.
pub(super) fn warnings_without_violations(entry: &Entry) -> Vec<&String> {
    let violations = entry.violations.iter().take(COMPARED_VIOLATIONS_MAX);
    let patterns: Vec<_> = violations.map(WarningPattern::from_violation).collect();

    let mut warnings = Vec::new();
    for warning in &entry.warnings {
        let mut prefixes = [WOULD_BE_REJECTED, ONLY_A_WARNING].into_iter();
        let text = prefixes.find_map(|prefix| warning.strip_prefix(prefix)).unwrap_or(warning);
        if !patterns.iter().any(|pattern| pattern.matches(text)) {
            warnings.push(warning);
        }
    }
    warnings
}

/// How the warning that repeats a violation begins and ends.
struct WarningPattern {
    start: String,
    end: String,
}

impl WarningPattern {
    fn from_violation(violation: &Found) -> Self {
        Self { start: format!("{}: ", violation.field), end: format!(" [{}]", violation.rule) }
    }

    fn matches(&self, warning: &str) -> bool {
        warning.starts_with(&self.start) && warning.ends_with(&self.end)
    }
}

/// Shortens the quoted value in a problem to `length_max` characters, and keeps the whole
/// explanation after the value.
pub(super) fn shorten_quoted_value(problem: &str, length_max: usize) -> String {
    let Some((cause, rest)) = problem.split_once(": \"") else { return problem.to_owned() };
    let Some((value, why)) = rest.split_once("\": ") else { return problem.to_owned() };
    format!("{cause}: \"{}\": {why}", shortened(value, length_max))
}
