//! Reports how far a backup is, in an annotation on the backup's own pod.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, Patch, PatchParams};
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::ship::{ERROR_MAX, State};
use crate::base::kubernetes::{Cluster, Target};
use crate::base::member::{BACKUP_REPORT, BackupReport, StoreListing, format};
use crate::base::text::{escaped, shortened};

/// How much newer a backup must be for another report. A report makes the controller write the
/// Etcd's status.
const REPORT_INTERVAL: SignedDuration = SignedDuration::from_mins(5);
/// Time between two attempts to write a report.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// How long an error must last to be reported. The backup starts before its member does.
const ERROR_DELAY: Duration = Duration::from_secs(15);

/// The pod that a backup runs in.
#[derive(Clone, Debug)]
pub(crate) struct OwnPod {
    pub namespace: String,
    pub name: String,
    /// The pod's UID. A later pod can have the same name.
    pub uid: String,
}

/// Reports every change that matters, for ever. A failed report is only logged: a backup continues
/// without its report.
pub(crate) async fn report_changes(pod: OwnPod, mut states: watch::Receiver<State>) {
    // When the present error has lasted long enough to be reported. An error that is there from the
    // start comes from the previous process, and is due at once.
    let mut error_due_at = states.borrow().error.is_some().then(Instant::now);
    let mut reported = State::default();

    loop {
        let mut state = states.borrow_and_update().clone();

        if state.error.is_none() {
            error_due_at = None;
        } else if error_due_at.is_none() {
            error_due_at = Some(Instant::now() + ERROR_DELAY);
        }
        let hidden_until = error_due_at.filter(|at| Instant::now() < *at);
        if hidden_until.is_some() {
            state.error = None;
        }

        if matters(&reported, &state) {
            match write(&pod, &state).await {
                Ok(()) => reported = state,
                Err(error) => {
                    tracing::warn!(fault = %error, "the state of the backup can't be reported");
                    sleep(RETRY_DELAY).await;
                    continue;
                }
            }
        }

        let wake_at = hidden_until.unwrap_or_else(Instant::now);
        tokio::select! {
            Ok(()) = states.changed() => {}
            () = sleep_until(wake_at), if hidden_until.is_some() => {}
            // The sender is gone, so the process is about to exit.
            else => std::future::pending().await,
        }
    }
}

/// Whether a state differs enough from the reported state for another report.
fn matters(reported: &State, state: &State) -> bool {
    let is_newer = match (reported.until, state.until) {
        (Some(before), Some(now)) => now.duration_since(before) >= REPORT_INTERVAL,
        (before, now) => before != now,
    };
    let differs = |before: Option<&str>, now: Option<&str>| {
        before.map(without_digits) != now.map(without_digits)
    };
    let expiry =
        |state: &State| state.expiry_error.as_ref().map(|error| without_digits(&error.message));

    is_newer
        || reported.from != state.from
        || reported.verified != state.verified
        || differs(reported.error.as_deref(), state.error.as_deref())
        || differs(reported.notice.as_deref(), state.notice.as_deref())
        || differs(reported.key_error.as_deref(), state.key_error.as_deref())
        || expiry(reported) != expiry(state)
        || reported.requested != state.requested
        || match (&reported.listing, &state.listing) {
            (Some(StoreListing::Failed(before)), Some(StoreListing::Failed(now))) => {
                without_digits(before) != without_digits(now)
            }
            (before, now) => before != now,
        }
}

/// Removes the digits from an error, whose times and object names differ at each attempt.
fn without_digits(text: &str) -> String {
    text.replace(|character: char| character.is_ascii_digit(), "")
}

/// Writes a report once.
pub(crate) async fn write(pod: &OwnPod, state: &State) -> Result<(), String> {
    let cluster = Cluster::connect(None).await.map_err(|error| error.to_string())?;
    let client = cluster.ok_or("the pod has no service account token")?.client;

    let text = |time: Option<Timestamp>| time.map(|time| format!("{time:.0}"));
    let shown = |error: &str| escaped(&shortened(error, ERROR_MAX));
    let report = BackupReport {
        from: text(state.from),
        until: text(state.until),
        verified: text(state.verified),
        error: state.error.as_deref().or(state.notice.as_deref()).map(shown),
        error_is_notice: state.error.is_none() && state.notice.is_some(),
        key_error: state.key_error.as_deref().map(shown),
        expiry_error: state.expiry_error.as_ref().map(|error| shown(&error.message)),
        requested: state.requested.clone(),
        listing: state.listing.clone(),
    };
    let annotations = json!({ BACKUP_REPORT: format::encode(&report) });
    let patch = Patch::Merge(json!({"metadata": {"uid": pod.uid, "annotations": annotations}}));

    let pods = Api::<Pod>::namespaced(client, &pod.namespace);
    let params = PatchParams::default();
    let request = pods.patch_metadata(&pod.name, &params, &patch);
    let target = Target::in_namespace("patch", "pods", &pod.namespace, &pod.name);
    let written =
        timeout(RETRY_DELAY, target.call(request)).await.map_err(|_| "no answer in time")?;
    written.map(drop).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::ship::LastExpiryError;

    #[test]
    fn only_changes_that_matter_are_reported() {
        let at = |minute: i64| Timestamp::from_second(minute * 60).ok();
        let state = State { from: at(0), until: at(10), ..State::default() };
        assert!(matters(&State::default(), &state));
        assert!(!matters(&state, &state));
        assert!(!matters(&state, &State { until: at(14), ..state.clone() }));
        assert!(matters(&state, &State { until: at(15), ..state.clone() }));
        assert!(matters(&state, &State { from: at(1), ..state.clone() }));
        assert!(matters(&state, &State { verified: at(9), ..state.clone() }));
        assert!(matters(&state, &State { error: Some("x".to_owned()), ..state.clone() }));

        let error = LastExpiryError { after: Timestamp::UNIX_EPOCH, message: "locked".to_owned() };
        assert!(matters(&state, &State { expiry_error: Some(error), ..state.clone() }));
        let listed = |listing| State { listing: Some(listing), ..State::default() };
        let failed = |why: &str| listed(StoreListing::Failed(why.to_owned()));
        assert!(matters(&State::default(), &listed(StoreListing::Empty)));
        assert!(matters(&listed(StoreListing::Empty), &State::default()));
        assert!(matters(&failed("no answer in 3 s"), &failed("access denied")));
        assert!(!matters(&failed("no answer in 3 s"), &failed("no answer in 4 s")));
    }
}
