//! Adds up what fills a database, for `backup top`.
//!
//! To group keys by kind, namespace or control plane, only one object is parsed for each
//! *directory*, which is a key up to its last slash.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::ops::AddAssign;

use foldhash::fast::RandomState;

use super::layout::{Layout, shows_prefix};
use super::names::API_SERVICES;
use super::object::Object;
use super::place::{self, ControlPlane};
use super::state::KeysError;
use crate::backup::data_dir::database::{Pair, Revisions};
use crate::backup::data_dir::snapshot::Changes;

/// The space that some keys take. Bytes count both keys and values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    pub(crate) keys: u64,
    pub(crate) live_bytes: u64,
    /// Earlier versions and deletions, which a compaction removes.
    pub(crate) history_bytes: u64,
    /// Number of writes in the WAL, which the caller counts with [`Tally::add_write`].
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
    pub(crate) by_plane: bool,
    /// Number of segments after the selected prefix, for keys that are not grouped by kind,
    /// namespace or control plane.
    pub(crate) depth: usize,
}

/// A group of keys, which either share their first segments or are Kubernetes objects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Group<'t> {
    /// The shared segments: the selected prefix, and up to [`Grouping::depth`] more.
    pub(crate) prefix: Option<&'t [u8]>,
    pub(crate) plane: Option<&'t ControlPlane>,
    pub(crate) kind: Option<&'t str>,
    /// Empty for cluster-scoped objects.
    pub(crate) namespace: Option<&'t str>,
}

/// The usage of each selected key.
#[derive(Debug)]
pub(crate) struct Tally {
    /// Only keys that begin with this are counted.
    selected_prefix: Vec<u8>,
    keys: HashMap<Box<[u8]>, Usage, RandomState>,
    /// One sample for each directory, or `None` if it has no Kubernetes objects. All objects in a
    /// directory have the same kind and namespace.
    objects: HashMap<Box<[u8]>, Option<Box<Sample>>, RandomState>,
}

/// An object, and its key.
#[derive(Debug)]
struct Sample {
    key: Vec<u8>,
    object: Object,
}

impl Tally {
    pub(crate) fn read(
        database: &(impl Changes + ?Sized),
        selected_prefix: &[u8],
    ) -> Result<(Self, Revisions), KeysError> {
        let mut tally = Self {
            selected_prefix: selected_prefix.to_vec(),
            keys: HashMap::default(),
            objects: HashMap::default(),
        };
        let revisions = database.visit(0, |change| {
            let pair = change.decode()?;
            let is_selected = pair.key.starts_with(selected_prefix);
            if is_selected {
                tally.add(pair, change.is_deletion);
            }
            // Some unselected keys are sampled too. They show where each API server keeps its
            // keys, such as below `/registry`.
            if !change.is_deletion && (is_selected || shows_prefix(pair.key)) {
                tally.sample(pair);
            }

            Ok(())
        });
        tally.place();
        Ok((tally, revisions?.ok_or(KeysError::Busy)?))
    }

    /// Adds a change. Changes must be added from the newest to the oldest.
    fn add(&mut self, Pair { key, value, .. }: Pair<'_>, is_deletion: bool) {
        let bytes = (key.len() + value.len()) as u64;
        let usage = self.keys.entry(key.into()).or_default();
        let has_newer_change = *usage != Usage::default();
        if is_deletion || has_newer_change {
            usage.history_bytes += bytes;
        } else {
            usage.keys = 1;
            usage.live_bytes = bytes;
        }
    }

    fn sample(&mut self, Pair { key, value, .. }: Pair<'_>) {
        // `Layout::learn` needs every `APIService`, so all but the first get a slot of their own.
        let is_further_api_service = directory(key).ends_with(API_SERVICES.as_bytes())
            && self.objects.contains_key(directory(key));
        let slot = if is_further_api_service { key } else { directory(key) };
        if !self.objects.contains_key(slot) {
            // An object whose key doesn't end with its name says nothing about its neighbours.
            let object = Object::read(key, value).filter(|object| {
                str::from_utf8(key).is_ok_and(|key| {
                    place::strip_object_name(key, &object.namespace, &object.name).is_some()
                })
            });
            let sample = object.map(|object| Box::new(Sample { key: key.to_vec(), object }));
            self.objects.insert(slot.into(), sample);
        }
    }

    /// Finds the control plane of each sample, and the kind and namespace of an encrypted one.
    fn place(&mut self) {
        let layout = Layout::learn(
            self.objects.values().flatten().map(|sample| (sample.key.as_slice(), &sample.object)),
        );
        for sample in self.objects.values_mut().flatten() {
            layout.place(&sample.key, &mut sample.object);
        }
    }

    pub(crate) fn has_several_planes(&self) -> bool {
        let mut planes =
            self.objects.values().flatten().filter_map(|sample| sample.object.plane.as_ref());
        planes.next().is_some_and(|first| planes.any(|plane| plane != first))
    }

    pub(crate) fn add_write(&mut self, key: &[u8]) {
        if key.starts_with(&self.selected_prefix) {
            self.keys.entry(key.into()).or_default().writes += 1;
        }
    }

    /// Returns the groups, the largest first.
    pub(crate) fn groups(&self, grouping: Grouping) -> Vec<(Group<'_>, Usage)> {
        let mut groups: HashMap<Group<'_>, Usage, RandomState> = HashMap::default();
        for (key, usage) in &self.keys {
            let object =
                self.objects.get(directory(key)).and_then(|sample| Some(&sample.as_ref()?.object));
            let group = match object.filter(|object| !object.kind.is_empty()) {
                Some(object) if grouping.by_kind || grouping.by_namespace || grouping.by_plane => {
                    Group {
                        prefix: None,
                        plane: if grouping.by_plane { object.plane.as_ref() } else { None },
                        kind: grouping.by_kind.then_some(&object.kind),
                        namespace: grouping.by_namespace.then_some(&object.namespace),
                    }
                }
                _ => {
                    // A slash right after the selected prefix ends no segment.
                    let mut slashes = memchr::memchr_iter(b'/', key)
                        .filter(|at| *at > self.selected_prefix.len());
                    let end = slashes
                        .nth(grouping.depth.saturating_sub(1))
                        .map_or(key.len(), |at| at + 1);
                    Group { prefix: key.get(..end), ..Group::default() }
                }
            };
            *groups.entry(group).or_default() += *usage;
        }

        let mut groups: Vec<_> = groups.into_iter().collect();
        groups.sort_unstable_by_key(|(group, usage)| {
            (Reverse(usage.live_bytes + usage.history_bytes), *group)
        });
        groups
    }
}

/// Returns a key up to its last slash.
fn directory(key: &[u8]) -> &[u8] {
    memchr::memrchr(b'/', key).and_then(|at| key.get(..at)).unwrap_or_default()
}
