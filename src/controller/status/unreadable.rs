//! The status of an Etcd that the controller can't reconcile, because it can't parse an object.

use jiff::Timestamp;

use super::conditions::dated_condition;
use super::last_operation::dated_error;
use super::time;
use crate::controller::etcd::Etcd;
use crate::controller::sync_error::SyncErrorCode;
use crate::etcd::{ConditionType, OwnedStatus, Reason};

/// Returns the status with the error. Nothing shows any more that the cluster serves.
pub(crate) fn unreadable_status(etcd: &Etcd, message: &str, now: Timestamp) -> OwnedStatus {
    let mut status = etcd.status.clone();
    status.last_errors = vec![dated_error(etcd, SyncErrorCode::Unreadable, message, now)];

    // Another controller may write the conditions.
    if !etcd.has_finalizer() {
        return status;
    }

    status.ready = Some(false);
    status.health = Some("Unknown".to_owned());
    for (kind, reason) in
        [(ConditionType::Ready, Reason::NotReported), (ConditionType::Stalled, Reason::NoProgress)]
    {
        let before = etcd.status.find(kind);
        let condition =
            dated_condition(kind, reason.status(), reason.to_string(), message, before, &time(now));
        status.conditions.retain(|other| other.kind != kind);
        status.conditions.push(condition);
    }

    status.conditions.sort_by(|one, other| one.kind.cmp(&other.kind));
    status
}
