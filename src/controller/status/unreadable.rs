//! The status of an Etcd that the controller can't reconcile, because it can't parse an object.

use jiff::Timestamp;

use super::conditions::dated_condition;
use super::time;
use crate::controller::etcd::Etcd;
use crate::controller::problem::ProblemCode;
use crate::etcd::{ConditionType, LastError, OwnedStatus, Reason};

/// Returns the status with the error. Nothing shows any more that the cluster serves.
pub(crate) fn unreadable_status(etcd: &Etcd, message: &str, now: Timestamp) -> OwnedStatus {
    let now = time(now);
    let mut status = etcd.status.clone();
    let code = ProblemCode::Unreadable.to_string();
    if !status.last_errors.iter().any(|error| error.code == code && error.description == message) {
        let description = message.to_owned();
        status.last_errors = vec![LastError { code, description, observed_at: now.clone() }];
    }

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
            dated_condition(kind, reason.status(), format!("{reason:?}"), message, before, &now);
        status.conditions.retain(|other| other.kind != kind);
        status.conditions.push(condition);
    }

    status.conditions.sort_by(|one, other| one.kind.cmp(&other.kind));
    status
}
