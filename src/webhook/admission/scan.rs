//! Checks a stored Etcd outside of any request, for `scan` and the metrics. The findings are those
//! that a request to create the same Etcd would get.

use std::borrow::Borrow;
use std::hash::Hash;

use serde::Serialize;

use super::policy::Policy;
use super::review::DEPTH_MAX;
use super::shape::shape;
use super::validate::validate_write;
use crate::etcd::Operator;
use crate::etcd::{BackupPlace, BackupPlaces, Etcd};
use crate::rules::{self, BACKUP_STORE_SHARED, DRUID_PREFIX, Finding, RuleLevel, View};

/// The other Etcds whose backups collide with those of the scanned Etcd, as `namespace/name`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Neighbours {
    /// An Etcd with backups at the same place: the same store and prefix.
    pub(crate) same: Option<String>,
    /// An Etcd whose backup prefix overlaps, if the operator is etcd-druid.
    pub(crate) near: Option<String>,
}

/// A violation or a warning. The field names are part of the output of `scan`.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Scanned {
    pub(crate) rule: &'static str,
    pub(crate) level: RuleLevel,
    pub(crate) field: String,
    pub(crate) message: String,
}

impl Scanned {
    fn from_finding(finding: Finding) -> Self {
        let message = if finding.is_violation() { finding.message() } else { finding.warning("") };
        Self { rule: finding.id, level: finding.level, field: finding.field, message }
    }
}

impl Policy {
    /// Finds the neighbours of the Etcd whose backups are at `place`. `key` is its
    /// `namespace/name`.
    pub(crate) fn neighbours<P: Borrow<BackupPlace> + Clone + Eq + Hash>(
        &self,
        place: &BackupPlace,
        key: &str,
        all: &BackupPlaces<P>,
    ) -> Neighbours {
        let near = if self.rules.operator() == Operator::Druid { all.near(place) } else { None };
        Neighbours { same: all.names_at(place).find(|other| *other != key).cloned(), near }
    }

    /// Returns the findings in an Etcd. Returns `None` if the Etcd can't be parsed, or has more
    /// than `values_max` values.
    pub(crate) fn scan(
        &self,
        json: &str,
        namespace: &str,
        neighbours: Neighbours,
        values_max: usize,
    ) -> Option<Vec<Scanned>> {
        let shape = shape(json.as_bytes());
        if shape.depth > DEPTH_MAX || shape.values > values_max {
            return None;
        }

        let etcd = Etcd::parse(json)?;
        let mut view = View::new(&etcd, namespace);
        view.backup_place_of = neighbours.same;
        let overlap_warnings =
            neighbours.near.iter().map(|other| rules::overlapping_prefix(other)).collect();
        let old = None;
        let user = "";
        let found = validate_write(&view, old, user, self, overlap_warnings);
        Some(found.all.into_iter().map(Scanned::from_finding).collect())
    }

    /// Lists the findings that [`Self::scan`] would add because of these neighbours. Runs no rule,
    /// since a metrics scrape calls this for every Etcd while the cache is locked.
    pub(crate) fn scan_neighbours(
        &self,
        namespace: &str,
        name: &str,
        neighbours: &Neighbours,
    ) -> impl Iterator<Item = (&'static str, RuleLevel)> {
        let levels = self.levels.of_etcd(namespace, name);
        let shares_place = neighbours.same.is_some();
        let has_overlap = neighbours.near.is_some();
        let same = shares_place.then(|| (BACKUP_STORE_SHARED, levels.of_rule(BACKUP_STORE_SHARED)));
        let near = has_overlap.then(|| (DRUID_PREFIX, levels.of_warning(DRUID_PREFIX)));
        same.into_iter().chain(near).filter(|(_, level)| *level != RuleLevel::Off)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn neighbours_add_what_the_rules_find_at_each_level() {
        let neighbours = Neighbours { same: Some("a/same".into()), near: Some("a/near".into()) };
        for (level, count) in [("reject", 2), ("warn", 2), ("off", 0)] {
            let levels = format!("a/{BACKUP_STORE_SHARED}={level},a/{DRUID_PREFIX}={level}");
            let levels = levels.parse().unwrap();
            let policy = Policy { levels, ..Policy::default() };
            let check = |neighbours| -> BTreeSet<_> {
                let found = policy.scan("{}", "a", neighbours, usize::MAX).unwrap();
                found.iter().map(|found| (found.rule, found.level)).collect()
            };

            let added = &check(neighbours.clone()) - &check(Neighbours::default());
            assert_eq!(added.len(), count, "{level}");
            assert_eq!(
                policy.scan_neighbours("a", "", &neighbours).collect::<BTreeSet<_>>(),
                added,
                "{level}"
            );
        }
    }
}
