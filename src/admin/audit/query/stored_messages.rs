//! Takes apart the messages in the records of 0.7.0 and earlier, which have no fields for some
//! parts. The words that are matched here belong to those stored records.

use crate::webhook::audit::WarningDetails;

/// Number of violations that are compared with a warning: as many as the server records.
const COMPARED_VIOLATIONS_MAX: usize = 1000;

/// The words before a violation that doesn't reject its request.
const VIOLATION_PREFIXES: [&str; 2] = ["would be rejected: ", "only a warning here: "];

/// Derives the details of a warning from its text, which ends with the id in brackets.
/// `violations` has the rule and the field of each of the record's violations.
pub(super) fn parse_warning<'v>(
    warning: &str,
    violations: impl Iterator<Item = (&'v str, &'v str)>,
) -> WarningDetails {
    let Some((text, id)) = warning.strip_suffix(']').and_then(|text| text.rsplit_once('[')) else {
        return WarningDetails::default();
    };

    let unprefixed = VIOLATION_PREFIXES.into_iter().find_map(|prefix| text.strip_prefix(prefix));
    let text = unprefixed.unwrap_or(text);
    let repeats_violation = violations.take(COMPARED_VIOLATIONS_MAX).any(|(rule, field)| {
        rule == id && text.strip_prefix(field).is_some_and(|rest| rest.starts_with(": "))
    });
    WarningDetails { rule: id.to_owned().into(), repeats_violation }
}

/// Returns the value in a problem such as `Invalid value: "x": is reserved`, with its quotation
/// marks. The result is empty if the problem quotes no value.
pub(super) fn parse_value(problem: &str) -> String {
    let value = problem.split_once(": \"").and_then(|(_, rest)| rest.split_once("\": "));
    value.map_or_default(|(value, _)| format!("\"{value}\""))
}
