//! Groups the records of a request that was sent again and again, as Flux and Argo CD do.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher, RandomState};

use jiff::Timestamp;
use serde_json::Value;

use crate::admin::audit::query::Recorded;

/// The fields of `metadata` that the API server fills in, which differ between two attempts with
/// one manifest.
const SERVER_SET_FIELDS: [&str; 4] = ["uid", "creationTimestamp", "resourceVersion", "generation"];

/// The time of a record and its number, which orders records with the same time.
pub(crate) type Rank = (Timestamp, u64);

/// The records of one request.
#[derive(Debug)]
pub(crate) struct RequestRecords<T> {
    /// The number of the record that was added first, which identifies the group.
    pub(crate) first: u64,
    /// The number of the record that was added last.
    pub(crate) last: u64,
    /// Number of records.
    pub(crate) times: u64,
    /// What is kept of the newest record.
    pub(crate) newest: T,
    /// The hash that all records of the group share.
    request: u64,
    /// The length of the newest record.
    bytes: usize,
}

/// Keeps the groups with the newest records, in whatever order the records arrive.
#[derive(Debug)]
pub(crate) struct Groups<T> {
    count_max: usize,
    bytes_max: usize,
    bytes: usize,
    hasher: RandomState,
    /// The groups, by the rank of their newest record.
    by_rank: BTreeMap<Rank, RequestRecords<T>>,
    /// For each request's hash, the key of its group in `by_rank`.
    ranks: HashMap<u64, Rank>,
    added: u64,
}

impl<T> Groups<T> {
    /// Keeps at most `count_max` groups, with `bytes_max` for their newest records.
    pub(crate) fn new(count_max: usize, bytes_max: usize) -> Self {
        Self {
            count_max,
            bytes_max,
            bytes: 0,
            hasher: RandomState::new(),
            by_rank: BTreeMap::new(),
            ranks: HashMap::new(),
            added: 0,
        }
    }

    /// Counts a record. If it is the newest of its group, keeps what `keep` makes of it.
    pub(crate) fn add(&mut self, recorded: Recorded, keep: impl FnOnce(Recorded) -> T) {
        self.added += 1;
        let number = self.added;
        let request = self.hash_request(&recorded);
        let rank = (recorded.entry.time.at, number);

        // Take the request's group out, if there is one, and insert it again under its new rank.
        let known = self.ranks.get(&request).and_then(|rank| self.by_rank.remove_entry(rank));
        self.bytes -= known.as_ref().map_or(0, |(_, known)| known.bytes);
        let first = known.as_ref().map_or(number, |(_, known)| known.first);
        let times = known.as_ref().map_or(1, |(_, known)| known.times + 1);
        let (rank, bytes, newest) = match known {
            // The group has a newer record than this one already.
            Some((known_rank, known)) if known_rank > rank => {
                (known_rank, known.bytes, known.newest)
            }
            _ => (rank, recorded.line().len(), keep(recorded)),
        };

        self.bytes += bytes;
        self.ranks.insert(request, rank);
        self.by_rank
            .insert(rank, RequestRecords { first, last: number, times, newest, request, bytes });
        while (self.by_rank.len() > self.count_max || self.bytes > self.bytes_max)
            && let Some((_, oldest)) = self.by_rank.pop_first()
        {
            self.bytes -= oldest.bytes;
            self.ranks.remove(&oldest.request);
        }
    }

    /// Returns the groups, the newest first.
    pub(crate) fn newest_first(
        &self,
    ) -> impl ExactSizeIterator<Item = (&Rank, &RequestRecords<T>)> {
        self.by_rank.iter().rev()
    }

    /// Returns the number of all records, including the records of dropped groups.
    pub(crate) fn added(&self) -> u64 {
        self.added
    }

    /// Returns the number of records that no kept group counts.
    pub(crate) fn left_out(&self) -> u64 {
        self.added - self.by_rank.values().map(|group| group.times).sum::<u64>()
    }

    /// Returns a hash that is equal if the same user has sent the same manifest, and got the same
    /// answer.
    fn hash_request(&self, recorded: &Recorded) -> u64 {
        let entry = &recorded.entry;
        let manifest = manifest_as_sent(recorded);
        // A record may lack its manifest. The object's hash is then used instead.
        let manifest_or_hash = manifest.as_ref().ok_or(&entry.object.hash);
        let what = (&entry.object.namespace, &entry.object.name, manifest_or_hash);
        let how = (&entry.operation, &entry.subresource, entry.dry_run, &entry.user.name);
        let violations: Vec<_> = entry
            .violations
            .iter()
            .map(|found| (&found.rule, &found.field, &found.message))
            .collect();
        self.hasher.hash_one((what, how, entry.decision, &entry.message, violations))
    }
}

/// Returns a record's manifest without what the API server has added to the request.
fn manifest_as_sent(recorded: &Recorded) -> Option<Value> {
    let mut manifest = recorded.evidence().manifest?;
    if let Some(metadata) = manifest.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.retain(|name, _| !SERVER_SET_FIELDS.contains(&name.as_str()));
    }

    // Only a request for the subresource sets the status. The API server ignores it in any other.
    if recorded.entry.subresource.as_deref() != Some("status")
        && let Some(fields) = manifest.as_object_mut()
    {
        fields.remove("status");
    }
    Some(manifest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::audit::query::item::tests::recorded;
    use crate::webhook::audit::Manifest;
    use serde_json::json;

    /// Adds records, given by their minute and replicas. Returns the newest minute and the size of
    /// each group.
    fn groups_of(count_max: usize, records: &[(u8, u8)]) -> Vec<(u8, u64)> {
        let mut groups = Groups::new(count_max, usize::MAX);
        for (minute, replicas) in records {
            let recorded = recorded(|record| {
                record.time = format!("2026-11-29T16:{minute:02}:00.000Z");
                record.object.hash = record.time.clone();
                record.manifest = Manifest::from_serializable(&json!({
                    "metadata": {
                        "uid": minute,
                        "creationTimestamp": record.time,
                        "resourceVersion": minute
                    },
                    "spec": {"replicas": replicas},
                    "status": {"observedGeneration": minute},
                }));
            });
            groups.add(recorded, |_| *minute);
        }

        assert_eq!(groups.ranks.len(), groups.by_rank.len());
        groups.newest_first().map(|(_, group)| (group.newest, group.times)).collect()
    }

    #[test]
    fn retries_share_a_group_and_displace_nothing() {
        assert_eq!(groups_of(2, &[(1, 3), (2, 5), (3, 5), (4, 5)]), [(4, 3), (1, 1)]);
    }

    #[test]
    fn groups_stay_within_their_bytes() {
        let of = |name: &str| recorded(|record| name.clone_into(&mut record.object.name));
        let mut groups = Groups::new(9, 2 * of("a").line().len());
        for name in ["a", "b", "c", "c", "c"] {
            groups.add(of(name), drop);
        }
        assert_eq!((groups.newest_first().len(), groups.left_out()), (2, 1));
    }

    #[test]
    fn late_record_is_counted_but_not_shown() {
        assert_eq!(groups_of(2, &[(3, 5), (2, 3), (1, 5)]), [(3, 2), (2, 1)]);
    }

    #[test]
    fn group_with_the_oldest_record_is_dropped() {
        assert_eq!(groups_of(2, &[(1, 1), (2, 3), (3, 1), (4, 5)]), [(4, 1), (3, 2)]);
    }
}
