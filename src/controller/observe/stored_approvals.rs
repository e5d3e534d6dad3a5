//! Reads what a status of 0.6.0 or earlier has only in a message.

use crate::controller::render::{Approval, ApprovalReason, Approvals};
use crate::etcd::{ConditionType, OwnedStatus};

/// Follows the name of a dead source member in the message of `MembersAgree`.
pub(crate) const UNCOMPARED: &str = " was down for five minutes, and wasn't compared";
/// Separates the dead source members from the result of the comparison in the message of
/// `MembersAgree`.
pub(crate) const OF_THE_OTHERS: &str = ". The others: ";

/// Returns the source members that `MembersAgree` names as not compared.
pub(super) fn read_approvals(status: &OwnedStatus) -> Approvals {
    let message =
        status.find(ConditionType::MembersAgree).map_or("", |condition| &condition.message);
    let sentences = message.split(OF_THE_OTHERS).next().unwrap_or_default();
    let names = sentences.split("; ").filter_map(|sentence| sentence.strip_suffix(UNCOMPARED));
    let dead = |name: &str| (name.to_owned(), Approval { id: None, why: ApprovalReason::Dead });
    Approvals { members: names.map(dead).collect() }
}
