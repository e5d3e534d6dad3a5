//! Takes apart the messages in audit records, where the stored format has no field for a part.

use crate::diagnostics::Sentence;

/// Splits the message of a violation into the problem and the fix. Records of 0.3.0 and earlier
/// have no fields for these parts.
pub(super) fn split_message(message: &str, rule: &str) -> Sentence {
    Sentence::read(message, rule)
}

/// Returns the id in brackets at the end of a warning.
pub(super) fn warning_id(warning: &str) -> Option<&str> {
    warning.strip_suffix(']')?.rsplit_once('[').map(|(_, id)| id)
}
