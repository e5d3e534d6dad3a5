//! Adds up what fills a database.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::ops::AddAssign;
use std::path::Path;

use foldhash::fast::RandomState;

use super::object::Object;
use super::state::{KeysError, Pair};
use crate::data_dir::database::{Revisions, visit_changes};

/// What some keys take. Bytes are those of keys and values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    pub(crate) keys: u64,
    pub(crate) live_bytes: u64,
    /// Earlier versions and deletions, which a compaction removes.
    pub(crate) history_bytes: u64,
    pub(crate) writes: u64,
}

impl AddAssign for Usage {
    fn add_assign(&mut self, other: Self) {
        self.keys += other.keys;
        self.live_bytes += other.live_bytes;
        self.history_bytes += other.history_bytes;
        self.writes += other.writes;
    }
}

/// How keys are grouped.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Grouping {
    pub(crate) by_kind: bool,
    pub(crate) by_namespace: bool,
    /// Number of segments after the prefix, for keys that are grouped by neither.
    pub(crate) depth: usize,
}

/// A group of keys. It has a prefix, or else consists of Kubernetes objects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Group<'t> {
    pub(crate) prefix: Option<&'t [u8]>,
    pub(crate) kind: Option<&'t str>,
    /// Empty for cluster-scoped objects.
    pub(crate) namespace: Option<&'t str>,
}

/// The usage of each key with a prefix.
#[derive(Debug)]
pub(crate) struct Tally {
    prefix: Vec<u8>,
    keys: HashMap<Box<[u8]>, Usage, RandomState>,
    /// For each directory of Kubernetes objects, one of them. All have its kind and its namespace.
    objects: HashMap<Box<[u8]>, Option<Box<Object>>, RandomState>,
}

impl Tally {
    pub(crate) fn read(database: &Path, prefix: &[u8]) -> Result<(Self, Revisions), KeysError> {
        let mut tally =
            Self { prefix: prefix.to_vec(), keys: HashMap::default(), objects: HashMap::default() };
        let revisions = visit_changes(database, 0, |change| {
            let pair = Pair::decode(change)?;
            if pair.key.starts_with(prefix) {
                tally.add(pair, change.is_deletion);
            }
            Ok(())
        });
        Ok((tally, revisions?.ok_or(KeysError::Busy)?))
    }

    /// Adds a change that is older than all before.
    fn add(&mut self, Pair { key, value, .. }: Pair<'_>, is_deletion: bool) {
        let bytes = (key.len() + value.len()) as u64;
        let usage = self.keys.entry(key.into()).or_default();
        if is_deletion || *usage != Usage::default() {
            usage.history_bytes += bytes;
        } else {
            (usage.keys, usage.live_bytes) = (1, bytes);
        }
        if !is_deletion && !self.objects.contains_key(directory(key)) {
            self.objects.insert(directory(key).into(), Object::read(key, value).map(Box::new));
        }
    }

    pub(crate) fn add_write(&mut self, key: &[u8]) {
        if key.starts_with(&self.prefix) {
            self.keys.entry(key.into()).or_default().writes += 1;
        }
    }

    /// Returns the groups, the largest first.
    pub(crate) fn groups(&self, grouping: Grouping) -> Vec<(Group<'_>, Usage)> {
        let mut groups: HashMap<Group<'_>, Usage, RandomState> = HashMap::default();
        for (key, usage) in &self.keys {
            let group = match self.objects.get(directory(key)) {
                Some(Some(object)) if grouping.by_kind || grouping.by_namespace => Group {
                    prefix: None,
                    kind: grouping.by_kind.then_some(&object.kind),
                    namespace: grouping.by_namespace.then_some(&object.namespace),
                },
                _ => {
                    // A slash right after the prefix ends no segment.
                    let mut slashes = memchr::memchr_iter(b'/', key).filter(|at| *at > self.prefix.len());
                    let end = slashes.nth(grouping.depth.saturating_sub(1)).map_or(key.len(), |at| at + 1);
                    Group { prefix: key.get(..end), ..Group::default() }
                }
            };
            *groups.entry(group).or_default() += *usage;
        }
        let mut groups: Vec<_> = groups.into_iter().collect();
        groups
            .sort_unstable_by_key(|(group, usage)| (Reverse(usage.live_bytes + usage.history_bytes), *group));
        groups
    }
}

fn directory(key: &[u8]) -> &[u8] {
    memchr::memrchr(b'/', key).and_then(|at| key.get(..at)).unwrap_or_default()
}
