//! Computes `status.conditions`. The table [`CONDITIONS`] has one check for each type.
#![allow(clippy::unnecessary_wraps, reason = "the checks are rows of one table")]

mod autoscaling;
mod backup;
mod health;
mod join;
mod progress;
mod security;
mod stored_messages;

use super::unsupported::{unsupported_fields, unsupported_security, unsupported_sizes};
use super::{MESSAGE_MAX, time};
use crate::base::text::{escaped, shortened};
use crate::controller::observe::{Inputs, Observed};
use crate::controller::plan::Plan;
use crate::etcd::{ConditionStatus, ConditionType, OwnedCondition, Reason};
use backup::{backup_ready, backup_verified, verification_scheduled};
use health::{all_members_ready, cluster_id_mismatch, data_volumes_ready, ready, writable};
use join::{bootstrapped, members_agree, sources_left};
use progress::{all_members_updated, left, reconciling, scale_operation_complete, stalled};
use security::{authentication_ready, tls_ready};

pub(crate) use backup::time_to_late_backup;

/// A condition's reason and message. The reason decides the condition's status.
struct Assessment {
    reason: Reason,
    message: String,
}

fn assessment(reason: Reason, message: impl Into<String>) -> Assessment {
    Assessment { reason, message: message.into() }
}

/// The function that checks one condition. Returns `None` if the condition doesn't apply to the
/// Etcd.
type ConditionCheck = fn(&Observed, &Plan) -> Option<Assessment>;

/// Every condition that the controller writes, except for `TakenOver`, which `status::takeover`
/// adds.
const CONDITIONS: [(ConditionType, ConditionCheck); 20] = [
    (ConditionType::AllMembersReady, all_members_ready),
    (ConditionType::AllMembersUpdated, all_members_updated),
    (ConditionType::AuthenticationReady, authentication_ready),
    (ConditionType::Autoscaling, autoscaling::autoscaling),
    (ConditionType::BackupReady, backup_ready),
    (ConditionType::BackupVerified, backup_verified),
    (ConditionType::Bootstrapped, bootstrapped),
    (ConditionType::ClusterIdMismatch, cluster_id_mismatch),
    (ConditionType::DataVolumesReady, data_volumes_ready),
    (ConditionType::Left, left),
    (ConditionType::MembersAgree, members_agree),
    (ConditionType::Ready, ready),
    (ConditionType::Reconciling, reconciling),
    (ConditionType::ScaleOperationComplete, scale_operation_complete),
    (ConditionType::SourcesLeft, sources_left),
    (ConditionType::Stalled, |observed, plan| Some(stalled(observed, plan))),
    (ConditionType::Supported, supported),
    (ConditionType::TlsReady, tls_ready),
    (ConditionType::VerificationScheduled, verification_scheduled),
    (ConditionType::Writable, writable),
];

/// Lists the types of the conditions that the controller writes.
pub fn conditions_written() -> impl Iterator<Item = &'static str> {
    CONDITIONS.iter().map(|(kind, _)| *kind).chain([ConditionType::TakenOver]).map(Into::into)
}

/// Checks every condition in the table, and keeps the stored conditions of other types.
pub(super) fn conditions(observed: &Observed, plan: &Plan) -> Vec<OwnedCondition> {
    let before = &observed.inputs.etcd.status;
    let has_no_check =
        |condition: &&OwnedCondition| CONDITIONS.iter().all(|(kind, _)| condition.kind != *kind);
    let mut conditions: Vec<OwnedCondition> =
        before.conditions.iter().filter(has_no_check).cloned().collect();
    for (kind, check) in CONDITIONS {
        if let Some(assessment) = check(observed, plan) {
            conditions.push(condition(observed, kind, assessment));
        }
    }

    conditions.sort_by(|one, other| one.kind.cmp(&other.kind));
    conditions
}

/// Checks `Stalled`, the only condition that also applies during a takeover.
pub(super) fn check_stalled(observed: &Observed, plan: &Plan) -> OwnedCondition {
    condition(observed, ConditionType::Stalled, stalled(observed, plan))
}

fn condition(
    observed: &Observed,
    kind: ConditionType,
    Assessment { reason, message }: Assessment,
) -> OwnedCondition {
    #[cfg(test)]
    assert!(
        reason.explain().conditions.contains(&kind.into()),
        "{reason:?} isn't explained for {kind}"
    );
    let before = observed.inputs.etcd.status.find(kind);
    dated_condition(
        kind,
        reason.status(),
        reason.to_string(),
        &message,
        before,
        &time(observed.inputs.now),
    )
}

/// Returns a condition whose times change only if the status, the reason or the message changes.
pub(super) fn dated_condition(
    kind: ConditionType,
    status: ConditionStatus,
    reason: String,
    message: &str,
    before: Option<&OwnedCondition>,
    now: &str,
) -> OwnedCondition {
    let message = escaped(&shortened(message, MESSAGE_MAX));
    let with_same_status = before.filter(|before| before.status == status);
    if let Some(before) = with_same_status
        && before.reason == reason
        && before.message == message
    {
        return before.clone();
    }

    let since = with_same_status.map(|before| before.last_transition_time.clone());
    OwnedCondition {
        kind: kind.to_string(),
        status: status.to_string(),
        reason,
        message,
        last_transition_time: since.unwrap_or_else(|| now.to_owned()),
        last_update_time: now.to_owned(),
    }
}

/// Says why there are no pods.
fn stopped(inputs: &Inputs) -> Assessment {
    match inputs.succession() {
        Some(succession) => assessment(
            Reason::NotQuorate,
            format!("{} has stopped the members", succession.operation.title()),
        ),
        None => assessment(Reason::Hibernated, "hibernated: spec.replicas is 0"),
    }
}

fn supported(observed: &Observed, _: &Plan) -> Option<Assessment> {
    // A long message is cut at its end, so the security fields come first. Earlier releases and
    // `change::tls::stored_dormancy` read from the message that `authSecretRef` has no effect.
    let mut unsupported = unsupported_security(&observed.security);
    unsupported.extend(unsupported_fields(&observed.inputs.etcd, &observed.target));
    unsupported.extend(observed.inputs.installation.platform.blockers(&observed.inputs.etcd));
    unsupported.extend(unsupported_sizes(observed));

    Some(if unsupported.is_empty() {
        assessment(Reason::AllFieldsSupported, "every field of the spec is supported")
    } else {
        assessment(Reason::FieldsNotSupported, unsupported.join("; "))
    })
}
