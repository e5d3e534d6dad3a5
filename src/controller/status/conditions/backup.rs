//! The conditions about backups: whether backups are taken, and whether they are verified.

use jiff::{SignedDuration, Timestamp};

use super::{Assessment, assessment, stopped};
use crate::base::member::BackupReport;
use crate::controller::change::verification::{failed_verification, is_verifying};
use crate::controller::observe::{Inputs, Observed, Pod};
use crate::controller::plan::{Mechanism, Plan};
use crate::controller::render::{Destination, verification_name};
use crate::controller::safeguard::Safeguard;
use crate::etcd::checks::{Duration, Schedule};
use crate::etcd::{ConditionType, OwnedBackup, Reason};

/// How late the newest recoverable moment may be. A backup process reports that moment every five
/// minutes.
const BACKUP_LATE: SignedDuration = SignedDuration::from_mins(15);
/// The backup process of a new cluster may report for this long that etcd doesn't answer.
const FIRST_BACKUP_WITHIN: SignedDuration = SignedDuration::from_mins(1);
/// After this time without another verification, the backup counts as unverified. People verify
/// backups every night, or every week.
const VERIFIED_LONG_AGO: SignedDuration = SignedDuration::from_hours(8 * 24);

/// Checks the backups of an Etcd that names a store. The backups have failed if no member's backup
/// works, or if the newest recoverable moment is too old.
pub(super) fn backup_ready(observed: &Observed, _: &Plan) -> Option<Assessment> {
    match Destination::from_etcd(&observed.inputs.etcd) {
        Destination::None => return None,
        Destination::Unsupported(provider) => {
            let message = format!(
                "no backups are taken to {provider}: use a store of aws, azure, gcp or Local"
            );
            return Some(assessment(Reason::NotSupported, message));
        }
        Destination::Store(..) if let Some(why) = &observed.target.refused_store => {
            return Some(assessment(Reason::NotSupported, format!("no backups are taken: {why}")));
        }
        Destination::Store(..) if observed.target.pods == 0 => {
            return Some(stopped(&observed.inputs));
        }
        Destination::Store(..) => {}
    }
    Some(check_reports(observed))
}

/// The time that a backup covers. `until` comes first, so that `max` finds the span that ends last.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct CoveredSpan<'a> {
    until: Timestamp,
    from: &'a str,
}

fn covered_span(report: &BackupReport) -> Option<CoveredSpan<'_>> {
    Some(CoveredSpan { until: report.until.as_ref()?.parse().ok()?, from: report.from.as_deref()? })
}

fn check_reports(observed: &Observed) -> Assessment {
    let inputs = &observed.inputs;
    let reports = || inputs.pods.iter().filter_map(|pod| pod.backup.as_ref());
    // A notice is an error despite which the backup goes on: the prefix has another head.
    if let Some(notice) = reports().find_map(|report| report.notice()) {
        return assessment(Reason::OtherBackupsFound, notice);
    }
    if let Some(error) = reports().find_map(|report| report.key_error.as_ref()) {
        return assessment(Reason::EncryptionKeyMissing, error);
    }

    if let Some(why) = explain_pending_backup(observed) {
        return assessment(Reason::NotReported, why);
    }

    let error = reports().find_map(|report| report.failure());
    let because = error.map_or_default(|error| format!(": {error}"));
    let Some(CoveredSpan { from, until }) = reports().filter_map(covered_span).max() else {
        return match error {
            Some(_) => assessment(Reason::BackupFailed, format!("no member is backed up{because}")),
            None => assessment(Reason::NotReported, "no member has reported a backup yet"),
        };
    };

    let due = next_backup_due(&inputs.etcd.spec.backup, until);
    let is_any_working = inputs.pods.iter().any(has_working_backup);
    if inputs.now.duration_since(due) > BACKUP_LATE {
        let message = format!("nothing after {until:.0} can be recovered{because}");
        assessment(Reason::BackupFailed, message)
    } else if !is_any_working && error.is_some() {
        let message = format!(
            "no member is backed up, and the last reported backup is of {until:.0}{because}"
        );
        assessment(Reason::BackupFailed, message)
    } else if !is_any_working && Safeguard::PresentEvidence.is_on() {
        assessment(
            Reason::NotReported,
            format!("no member that is ready reports a backup, and the last one is of {until:.0}"),
        )
    } else {
        let message = format!("every second from {from} to {until:.0} can be recovered, at least");
        match reports().find_map(|report| report.expiry_error.as_ref()) {
            Some(error) => {
                let message = format!("{message}, but old backups can't expire: {error}");
                assessment(Reason::ExpiryFailed, message)
            }
            None => assessment(Reason::BackupSucceeded, message),
        }
    }
}

/// Says why a cluster that is being created or replaced can't have a backup yet. The backup process
/// next to an etcd that doesn't serve reports a failure, which says nothing about the store.
fn explain_pending_backup(observed: &Observed) -> Option<&'static str> {
    let inputs = &observed.inputs;
    let has_recorded_cluster = observed.cluster_record.is_some();
    let serving = || inputs.pods.iter().filter(|pod| pod.is_ready);
    if serving().next().is_none() {
        let is_new = !has_recorded_cluster || inputs.succession().is_some();
        return is_new.then_some("backups begin when the new cluster runs");
    }

    let reports = || inputs.pods.iter().filter_map(|pod| pod.backup.as_ref());
    if reports().any(|report| covered_span(report).is_some()) {
        return None;
    }

    let has_failure =
        serving().any(|pod| pod.backup.as_ref().and_then(BackupReport::failure).is_some());
    let is_starting = match inputs.succession() {
        Some(succession) => succession.is_between_clusters(),
        None => !has_recorded_cluster && inputs.etcd.status.bootstrap_attempt.is_some(),
    };
    let is_early = is_starting || time_to_first_backup(inputs).is_some();
    (is_early || !has_failure).then_some("no member has reported a backup yet")
}

/// Returns what remains of [`FIRST_BACKUP_WITHIN`] since a new cluster became ready. Returns `None`
/// if that time is over, or if the cluster isn't new.
fn time_to_first_backup(inputs: &Inputs) -> Option<std::time::Duration> {
    let status = &inputs.etcd.status;
    let ready = status.find(ConditionType::Ready)?;
    let serves_since = if status.holds(ConditionType::Ready) {
        ready.last_transition_time.parse().ok()?
    } else {
        inputs.now
    };

    // `Ready` also turns `True` after an outage, so compare with the time at which the data was
    // created. The margin is wide, since a restore may end long before its cluster serves.
    let created: Timestamp = status.data_origin.as_ref()?.since.parse().ok()?;
    let is_old_cluster = serves_since.duration_since(created) > BACKUP_LATE;
    if is_old_cluster {
        return None;
    }
    FIRST_BACKUP_WITHIN.checked_sub(inputs.now.duration_since(serves_since))?.try_into().ok()
}

/// Returns the time until `BackupReady` changes if no further backup is reported: until the newest
/// backup is too old, or until the first backup is overdue.
pub(crate) fn time_to_late_backup(inputs: &Inputs) -> Option<std::time::Duration> {
    let newest = inputs.pods.iter().filter_map(|pod| covered_span(pod.backup.as_ref()?)).max();
    let Some(newest) = newest else {
        let has_report = inputs.pods.iter().any(|pod| pod.backup.is_some());
        return if has_report { time_to_first_backup(inputs) } else { None };
    };
    let due = next_backup_due(&inputs.etcd.spec.backup, newest.until);
    BACKUP_LATE.checked_sub(inputs.now.duration_since(due))?.try_into().ok()
}

/// Whether a pod reports a backup without a failure. It must be ready, or its report may be old.
fn has_working_backup(pod: &Pod) -> bool {
    pod.is_ready && pod.backup.as_ref().is_some_and(|report| report.failure().is_none())
}

pub(super) fn verification_scheduled(observed: &Observed, plan: &Plan) -> Option<Assessment> {
    // The mechanism has a message only while it isn't done with the `CronJob`.
    if let Some(why) = plan.progress(Mechanism::Verification).message() {
        return Some(assessment(Reason::NotScheduled, why));
    }

    let etcd = &observed.inputs.etcd;
    if etcd.spec.backup.verification_schedule.is_none() || etcd.is_terminating {
        return None;
    }

    let name = verification_name(&etcd.name);
    Some(assessment(Reason::Scheduled, format!("the CronJob {name} verifies the backups")))
}

/// Checks the result and the age of the last verification. Returns `None` if no verification has
/// succeeded or failed yet.
pub(super) fn backup_verified(observed: &Observed, _: &Plan) -> Option<Assessment> {
    let inputs = &observed.inputs;
    let reports = inputs.pods.iter().filter_map(|pod| pod.backup.as_ref());
    let times = reports.filter_map(|report| report.verified.as_ref()?.parse::<Timestamp>().ok());
    let verified = times.max();
    let etcd = &inputs.etcd;

    if let Some(began) = failed_verification(inputs)
        && verified.is_none_or(|last_success| last_success < began)
    {
        let message = format!(
            "the verification of {began:.0} has failed: \
             kubectl logs -n {} -l app.kubernetes.io/name={},\
             app.kubernetes.io/component=backup-verification",
            etcd.namespace,
            verification_name(&etcd.name)
        );
        return Some(assessment(Reason::VerificationFailed, message));
    }

    // Keep showing the previous failure while the next verification runs.
    if let Some(before) = etcd.status.find(ConditionType::BackupVerified)
        && before.reason == Reason::VerificationFailed
        && is_verifying(inputs)
    {
        return Some(assessment(Reason::VerificationFailed, &before.message));
    }

    let verified = verified?;
    Some(if inputs.now.duration_since(verified) > VERIFIED_LONG_AGO {
        let message = format!(
            "the backup was last recovered and compared at {verified:.0}: check the job that \
             runs etcd-warden backup verify"
        );
        assessment(Reason::BackupVerifiedLongAgo, message)
    } else {
        let message = format!(
            "the backup was recovered at {verified:.0}, and contained what the cluster did"
        );
        assessment(Reason::BackupVerified, message)
    })
}

/// Returns when the next backup is due, if the newest backup ends at `until`.
fn next_backup_due(backup: &OwnedBackup, until: Timestamp) -> Timestamp {
    let period = backup.delta_snapshot_period.as_deref().and_then(Duration::read);
    let next = match period {
        // A period of 0 leaves only full snapshots. Without a schedule, they are taken once a day.
        Some(period) if period.is_zero() => {
            match backup.full_snapshot_schedule.as_deref().and_then(Schedule::read) {
                Some(schedule) => schedule.next(until),
                None => until.checked_add(SignedDuration::from_hours(24)).ok(),
            }
        }
        Some(period) => {
            let seconds = i64::try_from(period.nanoseconds / 1_000_000_000).unwrap_or(i64::MAX);
            until.checked_add(SignedDuration::from_secs(seconds)).ok()
        }
        // The default period, 20 s, is negligible next to `BACKUP_LATE`.
        None => Some(until),
    };
    next.unwrap_or(Timestamp::MAX)
}
