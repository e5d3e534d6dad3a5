//! The gauges that have a series for each Etcd, so that an alert can name the Etcd. The values of
//! all Etcds are replaced at once, so a scrape sees no partial update, and the series of a deleted
//! Etcd disappear.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use arc_swap::ArcSwap;
use jiff::Timestamp;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;
use serde::Deserialize;

use super::cache::{Cache, CacheKey, Name};
use crate::base::member::{BACKUP_REPORT, BackupReport};

/// The values of one Etcd.
#[derive(Debug)]
pub(super) struct EtcdSample {
    pub(super) name: Name,
    pub(super) phase: &'static str,
    /// Each problem, such as `without_quorum`, and whether the Etcd has it.
    pub(super) problems: Vec<(&'static str, bool)>,
    /// In seconds since 1970. `None` without a backup store.
    pub(super) newest_backup: Option<i64>,
}

struct Series {
    /// The label that the series has next to namespace and name.
    label: Option<(&'static str, &'static str)>,
    value: i64,
}

struct EtcdGauge {
    name: &'static str,
    help: &'static str,
    /// Returns the gauge's series for one Etcd.
    series: fn(&EtcdSample) -> Vec<Series>,
}

const GAUGES: [EtcdGauge; 3] = [
    EtcdGauge {
        name: "etcd_warden_etcd_phase",
        help: "1 for the phase that an Etcd is in, by the labels namespace, etcd and phase.",
        series: |sample| vec![Series { label: Some(("phase", sample.phase)), value: 1 }],
    },
    EtcdGauge {
        name: "etcd_warden_etcd_problem",
        help: "Whether an Etcd counts in the metric etcd_warden_etcds_PROBLEM, by the labels \
               namespace, etcd and problem.",
        series: problem_series,
    },
    EtcdGauge {
        name: "etcd_warden_etcd_backup_timestamp_seconds",
        help: "Time of the newest backup that the pods of an Etcd with a store report, or 0. They \
               report every five minutes.",
        series: |sample| {
            Vec::from_iter(sample.newest_backup.map(|value| Series { label: None, value }))
        },
    },
];

fn problem_series(sample: &EtcdSample) -> Vec<Series> {
    let mut all = Vec::new();
    for &(problem, is_present) in &sample.problems {
        all.push(Series { label: Some(("problem", problem)), value: i64::from(is_present) });
    }
    all
}

#[derive(Clone, Debug, Default)]
pub(super) struct EtcdMetrics(Arc<ArcSwap<Vec<EtcdSample>>>);

impl EtcdMetrics {
    pub(super) fn replace(&self, samples: Vec<EtcdSample>) {
        self.0.store(Arc::new(samples));
    }
}

impl Collector for EtcdMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let samples = self.0.load_full();
        for EtcdGauge { name, help, series } in GAUGES {
            let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for sample in samples.iter() {
                let (namespace, etcd) = &sample.name;
                for Series { label, value } in series(sample) {
                    let mut labels = vec![("namespace", namespace.as_str()), ("etcd", etcd)];
                    labels.extend(label);
                    metric.encode_family(&labels)?.encode_gauge(&value)?;
                }
            }
        }

        Ok(())
    }
}

/// A pod, of which only the annotations are parsed.
#[derive(Deserialize)]
struct AnnotatedPod {
    metadata: AnnotatedMetadata,
}

#[derive(Deserialize)]
struct AnnotatedMetadata {
    annotations: BTreeMap<String, String>,
}

/// Returns the time of the newest backup that a pod of an Etcd reports, or 0.
pub(super) fn newest_backup(pods: &Cache, etcd: &Name) -> i64 {
    pods.find(&CacheKey::Etcd(etcd.clone()))
        .iter()
        .filter_map(reported_backup_time)
        .max()
        .unwrap_or_default()
}

fn reported_backup_time(pod: &AnnotatedPod) -> Option<i64> {
    let report = BackupReport::read(pod.metadata.annotations.get(BACKUP_REPORT)?).ok()?;
    report.until?.parse().ok().map(Timestamp::as_second)
}
