//! Checks listed Etcds against the rules.

use serde::Serialize;

use super::watched::WatchedEtcd;
use crate::etcd::BackupPlaces;
use crate::rules::RuleLevel;
use crate::webhook::admission::{Policy, Scanned, VALUES_MAX};

/// The result of a scan. The field names are the format of `scan --output json`.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Scan {
    /// Who runs the clusters: `etcd-warden` or `etcd-druid`.
    pub(crate) operator: &'static str,
    pub(crate) etcds: usize,
    /// Number of Etcds with a finding that rejects, and of Etcds that only get warnings.
    pub(crate) rejected: usize,
    pub(crate) warned: usize,
    /// The Etcds that can't be read, as `namespace/name`.
    pub(crate) unchecked: Vec<String>,
    pub(crate) findings: Vec<ScanFinding>,
}

#[derive(Serialize)]
pub(crate) struct ScanFinding {
    pub(crate) namespace: String,
    pub(crate) name: String,
    #[serde(flatten)]
    pub(crate) found: Scanned,
}

impl Scan {
    pub(crate) fn new(etcds: &[WatchedEtcd], policy: &Policy) -> Self {
        let operator = policy.rules.operator().name();
        let mut scan = Self { operator, etcds: etcds.len(), ..Self::default() };

        // An Etcd's findings depend on the others whose backups are at the same place, or under an
        // overlapping prefix. So all places are collected and compared first.
        let places_and_keys: Vec<_> =
            etcds.iter().map(|etcd| (etcd.backup_place(), qualified_name(etcd))).collect();
        let mut places = BackupPlaces::default();
        places.extend(
            places_and_keys.iter().filter_map(|(place, key)| Some((place.as_ref()?, key.clone()?))),
        );
        places.find_overlaps();

        for (etcd, (place, key)) in etcds.iter().zip(&places_and_keys) {
            let (namespace, name) = etcd.key().unwrap_or_default();
            let key = key.clone().unwrap_or_default();
            let neighbours =
                place.as_ref().map_or_default(|place| policy.neighbours(place, &key, &places));
            let Some(found) = policy.scan(etcd.json(), namespace, neighbours, VALUES_MAX) else {
                scan.unchecked.push(key);
                continue;
            };

            let worst_level = found.iter().map(|finding| finding.level).max();
            match worst_level {
                Some(RuleLevel::Reject) => scan.rejected += 1,
                Some(RuleLevel::Warn) => scan.warned += 1,
                Some(RuleLevel::Off) | None => {}
            }

            let with_name = |found| ScanFinding {
                namespace: namespace.to_owned(),
                name: name.to_owned(),
                found,
            };
            scan.findings.extend(found.into_iter().map(with_name));
        }

        scan
    }
}

/// Returns `namespace/name`.
fn qualified_name(etcd: &WatchedEtcd) -> Option<String> {
    let (namespace, name) = etcd.key()?;
    Some(format!("{namespace}/{name}"))
}
