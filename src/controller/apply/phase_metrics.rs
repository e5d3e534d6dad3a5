//! Counts the Etcds in each phase, by their status: for alerts about clusters, not only about the
//! controller.
//!
//! The cache of Etcds does the counting: `keys` puts each Etcd into a named set for its phase and
//! for each of its problems, and a gauge is the size of one set.

use std::time::Duration;

use kube::core::DynamicObject;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use serde_json::Value;
use strum::VariantNames as _;

use super::cache::{Cache, CacheKey};
use super::etcd_metrics::{EtcdMetrics, EtcdSample, newest_backup};
use crate::controller::observe::condition::RawCondition;
use crate::controller::status::Phase;
use crate::etcd::{ConditionStatus, ConditionType, Reason};

/// Time between two counts, shorter than the usual scrape interval.
const COUNT_INTERVAL: Duration = Duration::from_secs(5);

/// The label of an Etcd without a phase.
const NO_PHASE: &str = "none";

/// The set of the Etcds whose pods report backups.
const HAS_STORE: &str = "has a backup store";

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct PhaseLabels {
    phase: &'static str,
}

/// A metric that counts the Etcds with one problem.
struct EtcdCountMetric {
    name: &'static str,
    help: &'static str,
    includes: fn(&DynamicObject) -> bool,
}

const COUNT_METRICS: [EtcdCountMetric; 8] = [
    EtcdCountMetric {
        name: "etcd_warden_etcds_without_quorum",
        help: "Etcds that have lost their quorum, or none of whose members reports",
        includes: is_without_quorum,
    },
    EtcdCountMetric {
        name: "etcd_warden_etcds_not_writable",
        help: "Etcds whose condition Writable is False: an etcd alarm is raised",
        includes: |etcd| has_condition(etcd, ConditionType::Writable, ConditionStatus::False),
    },
    EtcdCountMetric {
        name: "etcd_warden_etcds_incomplete",
        help: "Etcds whose condition AllMembersReady is False: a member doesn't answer",
        includes: |etcd| {
            has_condition(etcd, ConditionType::AllMembersReady, ConditionStatus::False)
        },
    },
    EtcdCountMetric {
        name: "etcd_warden_etcds_not_backed_up",
        help: "Etcds whose condition BackupReady is False: their newest moments can't be recovered",
        includes: |etcd| has_condition(etcd, ConditionType::BackupReady, ConditionStatus::False),
    },
    EtcdCountMetric {
        name: "etcd_warden_etcds_backup_not_verified",
        help: "Etcds whose condition BackupVerified is False: their last verification has failed, \
               or is over eight days old",
        includes: |etcd| has_condition(etcd, ConditionType::BackupVerified, ConditionStatus::False),
    },
    EtcdCountMetric {
        name: "etcd_warden_etcds_autoscaling_limited",
        help: "Etcds whose condition Autoscaling is False: they need more than autoscaling can \
               give them",
        includes: |etcd| has_condition(etcd, ConditionType::Autoscaling, ConditionStatus::False),
    },
    EtcdCountMetric {
        name: "etcd_warden_etcds_upgrade_stalled",
        help: "Etcds with a member that hasn't returned from an upgrade of etcd-warden, for which \
               all others wait",
        includes: super::upgrades::is_stalled,
    },
    EtcdCountMetric {
        name: "etcd_warden_etcds_with_deleted_pvc",
        help: "Etcds with a PVC that is deleted under a running member: its data is lost when the \
               pod ends",
        includes: has_deleted_claim,
    },
];

/// Returns the sets that an Etcd is counted in.
pub(super) fn keys(etcd: &DynamicObject) -> Vec<CacheKey> {
    let counts =
        COUNT_METRICS.iter().filter(|count| (count.includes)(etcd)).map(|count| count.name);
    let has_store = etcd.data.pointer("/spec/backup/store").map(|_| HAS_STORE);
    counts.chain(has_store).chain([phase(etcd)]).map(CacheKey::Set).collect()
}

/// The numbers of Etcds. All are 0 while another replica leads.
#[derive(Clone, Debug)]
pub(super) struct PhaseMetrics {
    etcds: Family<PhaseLabels, Gauge>,
    /// In the order of `COUNT_METRICS`.
    counts: [Gauge; COUNT_METRICS.len()],
    per_etcd: EtcdMetrics,
}

impl Default for PhaseMetrics {
    fn default() -> Self {
        let metrics = Self {
            etcds: Family::default(),
            counts: Default::default(),
            per_etcd: EtcdMetrics::default(),
        };
        // Creates the series of every phase, at 0.
        metrics.forget();
        metrics
    }
}

impl PhaseMetrics {
    pub(super) fn register(&self, registry: &mut Registry) {
        registry.register(
            "etcd_warden_etcds",
            "Etcds in each phase of their status",
            self.etcds.clone(),
        );
        for (EtcdCountMetric { name, help, .. }, count) in COUNT_METRICS.iter().zip(&self.counts) {
            registry.register(*name, *help, count.clone());
        }
        registry.register_collector(Box::new(self.per_etcd.clone()));
    }

    /// Counts the Etcds until the future is dropped.
    pub(super) async fn keep(&self, etcds: &Cache, pods: &Cache) {
        loop {
            self.set_gauges(|key| etcds.count(key));
            self.per_etcd.replace(sample_etcds(etcds, pods));
            tokio::time::sleep(COUNT_INTERVAL).await;
        }
    }

    /// Sets all numbers to 0: another replica leads.
    pub(super) fn forget(&self) {
        self.set_gauges(|_| 0);
        self.per_etcd.replace(Vec::new());
    }

    fn set_gauges(&self, size_of: impl Fn(&CacheKey) -> usize) {
        for name in Phase::VARIANTS.iter().copied().chain([NO_PHASE]) {
            self.etcds
                .get_or_create(&PhaseLabels { phase: name })
                .set(gauge_value(size_of(&CacheKey::Set(name))));
        }
        for (EtcdCountMetric { name, .. }, count) in COUNT_METRICS.iter().zip(&self.counts) {
            count.set(gauge_value(size_of(&CacheKey::Set(name))));
        }
    }
}

/// Describes each Etcd by the sets that contain the Etcd.
fn sample_etcds(etcds: &Cache, pods: &Cache) -> Vec<EtcdSample> {
    let problems = COUNT_METRICS.map(|EtcdCountMetric { name, .. }| {
        (name.trim_start_matches("etcd_warden_etcds_"), etcds.names(&CacheKey::Set(name)))
    });
    let with_store = etcds.names(&CacheKey::Set(HAS_STORE));

    let mut samples = Vec::new();
    for phase in Phase::VARIANTS.iter().copied().chain([NO_PHASE]) {
        samples.extend(etcds.names(&CacheKey::Set(phase)).into_iter().map(|name| EtcdSample {
            phase,
            problems:
                problems.iter().map(|(problem, etcds)| (*problem, etcds.contains(&name))).collect(),
            newest_backup: with_store.get(&name).map(|name| newest_backup(pods, name)),
            name,
        }));
    }

    samples
}

fn gauge_value(number: usize) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

fn phase(etcd: &DynamicObject) -> &'static str {
    let phase = etcd.data.pointer("/status/phase").and_then(Value::as_str);
    Phase::VARIANTS.iter().copied().find(|name| Some(*name) == phase).unwrap_or(NO_PHASE)
}

fn has_deleted_claim(etcd: &DynamicObject) -> bool {
    RawCondition::find(&etcd.data, ConditionType::DataVolumesReady.into())
        .is_some_and(|volumes| volumes.reason == Some(Reason::ClaimDeleted.into()))
}

/// Whether `Ready` is `False`, or is `Unknown` because no member reports, as when all pods are
/// gone. `Unknown` doesn't count while the cluster is being created, hibernated or deleted.
fn is_without_quorum(etcd: &DynamicObject) -> bool {
    let should_be_running = matches!(
        phase(etcd).parse(),
        Ok(Phase::Running | Phase::Scaling | Phase::Updating | Phase::Maintaining)
    );
    let is_silent =
        should_be_running && has_condition(etcd, ConditionType::Ready, ConditionStatus::Unknown);
    has_condition(etcd, ConditionType::Ready, ConditionStatus::False) || is_silent
}

fn has_condition(etcd: &DynamicObject, kind: ConditionType, status: ConditionStatus) -> bool {
    RawCondition::find(&etcd.data, kind.into())
        .is_some_and(|found| found.status == status.into_str())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::controller::apply::etcds;
    use crate::etcd::namespaces::WatchScope;

    fn etcd(name: &str, status: &Value) -> DynamicObject {
        DynamicObject::new(name, &etcds()).data(json!({"status": status}))
    }

    #[test]
    fn each_etcd_has_gauges_until_it_is_deleted() {
        use kube::runtime::watcher::Event;

        let metrics = PhaseMetrics::default();
        let mut registry = Registry::default();
        metrics.register(&mut registry);
        let etcds = Cache::new(keys);
        let pods = Cache::new(|_| vec![CacheKey::Etcd(("shop".to_owned(), "main".to_owned()))]);
        let status =
            json!({"phase": "Maintaining", "conditions": [{"type": "Ready", "status": "Unknown"}]});
        let mut main = etcd("main", &status).within("shop");
        main.data["spec"] = json!({"backup": {"store": {}}});
        etcds.apply(&WatchScope::All, &mut Event::Apply(main.clone()));
        for second in [7, 9, 8] {
            let report =
                json!({"format": 1, "until": format!("1970-01-01T00:00:0{second}Z")}).to_string();
            let pod = json!({
                "metadata": {
                    "name": format!("main-{second}"),
                    "annotations": {crate::base::member::BACKUP_REPORT: report}
                }
            });
            pods.apply(&WatchScope::All, &mut Event::Apply(serde_json::from_value(pod).unwrap()));
        }
        let scrape = || {
            metrics.per_etcd.replace(sample_etcds(&etcds, &pods));
            let mut text = String::new();
            prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
            text
        };
        for line in [
            r#"etcd_warden_etcd_phase{namespace="shop",etcd="main",phase="Maintaining"} 1"#,
            r#"etcd_warden_etcd_problem{namespace="shop",etcd="main",problem="without_quorum"} 1"#,
            r#"etcd_warden_etcd_problem{namespace="shop",etcd="main",problem="not_writable"} 0"#,
            r#"etcd_warden_etcd_backup_timestamp_seconds{namespace="shop",etcd="main"} 9"#,
        ] {
            assert!(scrape().lines().any(|found| found == line), "{line}: {}", scrape());
        }
        etcds.apply(&WatchScope::All, &mut Event::Delete(main));
        assert!(!scrape().contains("shop"));
    }

    #[test]
    fn each_etcd_is_counted_in_its_phase_and_forgotten_with_the_term() {
        let metrics = PhaseMetrics::default();
        let ready = |status: &str| {
            json!([
                {"type": "Other", "status": "False"}, {"type": "Ready", "status": status}
            ])
        };
        let full = json!([
            {"type": "Ready", "status": "True"},
            {"type": "Writable", "status": "False"},
            {"type": "BackupReady", "status": "False"}
        ]);
        let etcds = [
            etcd("a", &json!({"phase": "Running", "conditions": full})),
            etcd("b", &json!({"phase": "Running", "conditions": ready("False")})),
            etcd("c", &json!({"phase": "Joining", "conditions": ready("Unknown")})),
            etcd(
                "all pods are gone",
                &json!({"phase": "Updating", "conditions": ready("Unknown")}),
            ),
            etcd("d", &Value::Null),
            etcd("e", &json!({"phase": "another's phase"})),
        ];

        let number = |phase| metrics.etcds.get_or_create(&PhaseLabels { phase }).get();
        let numbers = || {
            let phases = ["Running", "Joining", "Deleting", NO_PHASE].map(number);
            (phases, metrics.counts[0].get(), metrics.counts[1].get(), metrics.counts[3].get())
        };
        metrics.set_gauges(|key| etcds.iter().filter(|etcd| keys(etcd).contains(key)).count());

        assert_eq!(numbers(), ([2, 1, 0, 2], 2, 1, 1));
        metrics.forget();
        assert_eq!(numbers(), ([0; 4], 0, 0, 0));

        let mut registry = Registry::default();
        metrics.register(&mut registry);
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();

        assert_eq!(
            text.matches("etcd_warden_etcds{phase=").count(),
            Phase::VARIANTS.iter().copied().count() + 1,
            "{text}"
        );
    }
}
