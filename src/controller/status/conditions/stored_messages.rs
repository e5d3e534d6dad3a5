//! Keeps a message from repeating what a stored message or a report says already.

use crate::controller::observe::stored_clearances::OF_THE_OTHERS;
use crate::member::comparison::SEE_PAGE;

/// Returns a stored message of `MembersAgree` without the members that weren't compared.
pub(super) fn without_uncompared_members(message: &str) -> &str {
    message.rsplit(OF_THE_OTHERS).next().unwrap_or_default()
}

/// Whether a message quotes a learner that waits because the members differ. The agent's reason for
/// that, `SourceMismatch`, has other causes too.
pub(super) fn quotes_learner_with_difference(message: &str) -> bool {
    message.contains(SEE_PAGE)
}
