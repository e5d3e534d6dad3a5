//! Reads the facts that the stored status and the agents' reports have only in their messages.

use crate::member::comparison::SEE_PAGE;

/// Follows the name of a dead source member in the message of `MembersAgree`.
pub(super) const UNCOMPARED: &str = " was down for five minutes, and wasn't compared";
/// Separates the dead source members from the result of the comparison in the message of
/// `MembersAgree`.
pub(super) const OF_THE_OTHERS: &str = ". The others: ";

/// Lists the source members that a stored message of `MembersAgree` names as not compared. No field
/// records a member that has left.
pub(super) fn uncompared_members(message: &str) -> impl Iterator<Item = &str> {
    let sentences = message.split(OF_THE_OTHERS).next().unwrap_or_default();
    sentences.split("; ").filter_map(|sentence| sentence.strip_suffix(UNCOMPARED))
}

/// Returns a stored message of `MembersAgree` without the members that weren't compared.
pub(super) fn without_uncompared_members(message: &str) -> &str {
    message.rsplit(OF_THE_OTHERS).next().unwrap_or_default()
}

/// Whether a message quotes a learner that waits because the members differ. The agent's reason for
/// that, `SourceMismatch`, has other causes too.
pub(super) fn quotes_learner_with_difference(message: &str) -> bool {
    message.contains(SEE_PAGE)
}
