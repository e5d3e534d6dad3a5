//! `status.lastOperation` and `status.lastErrors`: what the controller did last, and what failed.

use jiff::Timestamp;

use super::{MESSAGE_MAX, time};
use crate::base::text::{escaped, shortened};
use crate::controller::etcd::Etcd;
use crate::controller::observe::Observed;
use crate::controller::plan::Plan;
use crate::controller::sync_error::SyncErrorCode;
use crate::etcd::{LastError, LastOperation};

/// Describes whether every object matches the spec. The conditions describe the members.
pub(super) fn last_operation(observed: &Observed, plan: &Plan) -> LastOperation {
    let etcd = &observed.inputs.etcd;
    let (kind, what) =
        if etcd.is_terminating { ("Delete", "deletion") } else { ("Reconcile", "reconciliation") };
    let (state, description) = if !plan.errors.is_empty() {
        ("Error", format!("{what} failed, and is tried again: see status.lastErrors"))
    } else if plan.is_applied {
        ("Succeeded", "every object is as the spec wants it".to_owned())
    } else {
        ("Processing", format!("{what} is in progress"))
    };

    let before = etcd.status.last_operation.as_ref();
    let mut operation = LastOperation {
        kind: kind.to_owned(),
        state: state.to_owned(),
        description,
        run_id: format!("generation-{}", etcd.generation),
        last_update_time: before.map_or_default(|before| before.last_update_time.clone()),
    };

    // A new time alone is no reason to write the status.
    if before != Some(&operation) {
        operation.last_update_time = time(observed.inputs.now);
    }
    operation
}

/// Lists each error once, with the time of its first observation.
pub(super) fn last_errors(observed: &Observed, plan: &Plan) -> Vec<LastError> {
    let mut errors = Vec::new();
    for error in &plan.errors {
        let dated =
            dated_error(&observed.inputs.etcd, error.code, &error.message, observed.inputs.now);
        if !errors.contains(&dated) {
            errors.push(dated);
        }
    }

    errors
}

/// Returns an entry of `status.lastErrors`. An error that lasts keeps its first time.
pub(super) fn dated_error(
    etcd: &Etcd,
    code: SyncErrorCode,
    message: &str,
    now: Timestamp,
) -> LastError {
    let code = code.to_string();
    let description = escaped(&shortened(message, MESSAGE_MAX));
    let mut before = etcd.status.last_errors.iter();
    let known = before.find(|error| error.code == code && error.description == description);
    known.cloned().unwrap_or_else(|| LastError { code, description, observed_at: time(now) })
}
