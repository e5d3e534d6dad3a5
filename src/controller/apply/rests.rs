//! Skips the reconciliations of a settled Etcd that only its members' renewed reports would cause.
//!
//! After a reconciliation that leaves nothing to do, the Etcd rests: a report that differs from the
//! last one only in its time triggers no reconciliation. The rest ends with any other change, when
//! a report expires, or at the time that the decision has set.

use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hasher as _};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use kube::core::{DynamicObject, ObjectMeta};

use super::cache::Name;
use crate::base::member::stamp::{REPORT_LIFETIME, REPORT_RENEW_INTERVAL};
use crate::base::member::{MEMBER_REPORT, Report};

/// The rest of each Etcd that has a pod with a report. Clones share the state.
#[derive(Clone, Default)]
pub(super) struct Rests(Arc<Mutex<HashMap<Name, EtcdRest>>>);

#[derive(Default)]
struct EtcdRest {
    state: RestState,
    /// By the pod's name.
    pods: BTreeMap<String, ReportingPod>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum RestState {
    /// Something has changed that no reconciliation has seen.
    #[default]
    Changed,
    /// Nothing has changed since the running reconciliation began.
    Reconciling,
    /// The Etcd rests, at most until this time.
    Until(Timestamp),
}

/// A version of a pod that has a report.
#[derive(Clone, Copy)]
pub(super) struct ReportingPod {
    /// A hash of all but the resource version and the report's time.
    content: u64,
    /// When the report stops counting, unless the agent renews it.
    expires: Timestamp,
}

impl ReportingPod {
    pub(super) fn read(pod: &DynamicObject) -> Option<Self> {
        let mut metadata = ObjectMeta { resource_version: None, ..pod.metadata.clone() };
        let mut report =
            Report::read(&metadata.annotations.as_mut()?.remove(MEMBER_REPORT)?).ok()?;
        let expires = report.stamp.time()?.checked_add(REPORT_LIFETIME).ok()?;
        report.stamp.written = None;

        let mut hasher = DefaultHasher::new();
        hasher.write(&serde_json::to_vec(&(metadata, report, &pod.data)).ok()?);
        Some(Self { content: hasher.finish(), expires })
    }
}

impl EtcdRest {
    fn remaining(&self, now: Timestamp) -> Option<Duration> {
        let RestState::Until(until) = self.state else { return None };
        let end = self.pods.values().map(|pod| pod.expires).fold(until, Timestamp::min);
        let left = end.duration_since(now);
        // No rest is longer than `REPORT_RENEW_INTERVAL`, the interval of the agents' reports. If
        // more is left, the clock was set back, and the rest ends.
        (left.is_positive() && left <= REPORT_RENEW_INTERVAL).then(|| left.unsigned_abs())
    }
}

impl Rests {
    /// Notes a pod's new version, which is `None` if the pod is gone or has no report. Returns
    /// `true` if the change needs no reconciliation: the Etcd rests, and the pod has only renewed
    /// its report.
    pub(super) fn note_pod(
        &self,
        etcd: &Name,
        pod: &str,
        version: Option<ReportingPod>,
        now: Timestamp,
    ) -> bool {
        let mut all = self.all();
        let Some(new) = version else {
            if let Some(rest) = all.get_mut(etcd) {
                rest.pods.remove(pod);
                if rest.pods.is_empty() {
                    all.remove(etcd);
                }
            }
            return false;
        };

        let rest = all.entry(etcd.clone()).or_default();
        let is_resting = rest.remaining(now).is_some();
        let old = rest.pods.insert(pod.to_owned(), new);
        let is_only_renewed =
            old.is_some_and(|old| old.content == new.content && old.expires <= new.expires);
        is_resting && is_only_renewed
    }

    /// Ends the rest, since something has changed.
    pub(super) fn wake(&self, etcd: &Name) {
        if let Some(rest) = self.all().get_mut(etcd) {
            rest.state = RestState::Changed;
        }
    }

    /// Notes that a reconciliation begins. If the Etcd still rests, returns the remaining time
    /// instead.
    pub(super) fn begin_unless_resting(&self, etcd: &Name, now: Timestamp) -> Option<Duration> {
        let mut all = self.all();
        let rest = all.get_mut(etcd)?;
        let remaining = rest.remaining(now);
        if remaining.is_none() {
            rest.state = RestState::Reconciling;
        }
        remaining
    }

    /// Lets an Etcd rest, unless something has changed during its reconciliation.
    pub(super) fn rest(&self, etcd: &Name, until: Timestamp) {
        if let Some(rest) = self.all().get_mut(etcd)
            && rest.state == RestState::Reconciling
        {
            rest.state = RestState::Until(until);
        }
    }

    fn all(&self) -> MutexGuard<'_, HashMap<Name, EtcdRest>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + second).unwrap()
    }

    fn main() -> Name {
        ("shop".to_owned(), "main".to_owned())
    }

    /// Sends a pod whose report was written at this second, with a change of the report and the pod.
    fn send(rests: &Rests, second: i64, [in_report, in_pod]: [Value; 2]) -> bool {
        let mut report = json!({
            "etcd": "u", "started": at(0), "name": "main-0", "volume": "empty",
            "stamp": {"written": at(second)},
        });
        json_patch::merge(&mut report, &in_report);
        let annotations = json!({MEMBER_REPORT: report.to_string()});
        let mut pod = json!({"metadata": {"resourceVersion": second.to_string(), "annotations": annotations}});
        json_patch::merge(&mut pod, &in_pod);

        let version = ReportingPod::read(&serde_json::from_value(pod).unwrap());
        rests.note_pod(&main(), "main-0", Some(version.unwrap()), at(second))
    }

    fn renew(rests: &Rests, second: i64) -> bool {
        send(rests, second, [json!({}), json!({})])
    }

    /// Returns an Etcd that has reported at second 0, and rests from second 200 to 500.
    fn resting() -> Rests {
        let rests = Rests::default();
        assert!(!renew(&rests, 0));
        assert_eq!(rests.begin_unless_resting(&main(), at(200)), None);
        rests.rest(&main(), at(500));
        rests
    }

    #[test]
    fn renewed_report_lets_the_rest_last() {
        let rests = resting();
        assert!(renew(&rests, 300));
        assert_eq!(rests.begin_unless_resting(&main(), at(391)), Some(Duration::from_secs(109)));
        assert_eq!(rests.begin_unless_resting(&main(), at(500)), None);
    }

    #[test]
    fn rest_ends_when_a_report_expires() {
        assert_eq!(resting().begin_unless_resting(&main(), at(380)), Some(Duration::from_secs(10)));
        assert_eq!(resting().begin_unless_resting(&main(), at(391)), None);
        assert!(!renew(&resting(), 391));
    }

    #[test]
    fn rest_ends_if_the_clock_is_set_back() {
        assert_eq!(resting().begin_unless_resting(&main(), at(-3600)), None);
    }

    #[test]
    fn any_other_change_of_a_pod_is_news() {
        for change in [
            [json!({"stamp": {"diskFails": true}}), json!({})],
            [json!({"stamp": {"written": at(-100)}}), json!({})],
            [json!({}), json!({"status": {"phase": "Failed"}})],
            [json!({}), json!({"metadata": {"deletionTimestamp": at(330)}})],
        ] {
            assert!(!send(&resting(), 300, change.clone()), "{change:?}");
        }
        assert!(!resting().note_pod(&main(), "main-0", None, at(300)));
    }

    #[test]
    fn change_during_a_reconciliation_prevents_the_rest() {
        let rests = resting();
        rests.wake(&main());
        assert_eq!(rests.begin_unless_resting(&main(), at(210)), None);

        assert!(!renew(&rests, 211));
        rests.wake(&main());
        rests.rest(&main(), at(510));
        assert_eq!(rests.begin_unless_resting(&main(), at(212)), None);
    }
}
