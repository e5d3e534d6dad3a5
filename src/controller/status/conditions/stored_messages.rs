//! Keeps a message from repeating what a stored message says already.

use crate::controller::observe::stored_approvals::OF_THE_OTHERS;

/// Returns a stored message of `MembersAgree` without the members that weren't compared.
pub(super) fn without_uncompared_members(message: &str) -> &str {
    message.rsplit(OF_THE_OTHERS).next().unwrap_or_default()
}
