//! Finds the Etcds that have moved from one file to another.
//!
//! An Etcd has moved if it is gone from its file, and another file has a new one with its name. Environments often use the
//! same names, so their paths decide which is which, unless none of them has changed.

use std::collections::{BTreeMap, HashMap};
use std::ffi::OsStr;
use std::hash::Hash;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::removed::Removed;
use super::stored::{Key, Stored};

/// Most parts at the end of two paths that are compared.
const DEPTH_MAX: usize = 8;
/// Most files that a message names.
const NAMED_MAX: usize = 5;

/// An Etcd in a file.
struct Placed {
    file: PathBuf,
    key: Key,
    object: Value,
}

/// The Etcds with one name that are gone from their files, and those that are new in theirs.
#[derive(Default)]
struct Namesakes {
    gone: Vec<Placed>,
    new: Vec<Placed>,
    /// Each former Etcd with the one that it has become.
    pairs: Vec<(Placed, Placed)>,
}

/// Collects the changes of files.
#[derive(Default)]
pub(crate) struct Moves(HashMap<String, Namesakes>);

/// What has become of the Etcds that aren't in their former files.
pub(crate) struct Moved {
    /// For each file, what its new Etcds were in other files.
    pub(crate) origins: HashMap<PathBuf, Stored>,
    /// The files with Etcds that are nowhere any more.
    pub(crate) removed: BTreeMap<PathBuf, Removed>,
    /// Each Etcd that has moved, with its former file and its present one.
    pub(crate) ways: Vec<(Key, PathBuf, PathBuf)>,
}

/// Whether two keys may mean the same object. A manifest can leave out its namespace.
fn fit(one: &Key, other: &Key) -> bool {
    one.1 == other.1 && (one.0 == other.0 || one.0.is_empty() || other.0.is_empty())
}

/// Returns the objects of a file that its other version doesn't have.
fn only_in(file: &Path, stored: &Stored, other: &Stored) -> Vec<Placed> {
    let missing = stored.objects.iter().filter(|(key, _)| other.namespaces_that_fit(key).is_empty());
    missing
        .map(|(key, object)| Placed { file: file.to_owned(), key: key.clone(), object: object.clone() })
        .collect()
}

impl Moves {
    /// Adds a file with its former and its present Etcds.
    pub(crate) fn add(&mut self, file: &Path, former: &Stored, present: &Stored) {
        for placed in only_in(file, former, present) {
            self.0.entry(placed.key.1.clone()).or_default().gone.push(placed);
        }
        for placed in only_in(file, present, former) {
            self.0.entry(placed.key.1.clone()).or_default().new.push(placed);
        }
    }

    /// Works out which Etcds have moved, and which are gone.
    pub(crate) fn finish(self) -> Moved {
        let mut found: HashMap<PathBuf, Stored> = HashMap::new();
        let mut removed: BTreeMap<PathBuf, Removed> = BTreeMap::new();
        let mut ways = Vec::new();
        for mut namesakes in self.0.into_values() {
            namesakes.pair();
            let Namesakes { mut gone, new, pairs } = namesakes;
            for (former, present) in pairs {
                ways.push((former.key, former.file, present.file.clone()));
                found.entry(present.file).or_default().objects.insert(present.key, former.object);
            }

            gone.sort_by(|one, other| one.file.cmp(&other.file));
            for former in
                gone.iter().filter(|former| !new.iter().any(|present| fit(&former.key, &present.key)))
            {
                removed.entry(former.file.clone()).or_default().gone.insert(former.key.clone());
            }

            for Placed { file, key, .. } in new {
                let origins = gone.iter().filter(|former| fit(&former.key, &key)).take(NAMED_MAX);
                let origins: Vec<String> = origins.map(|former| former.file.display().to_string()).collect();
                if origins.is_empty() {
                    removed.entry(file).or_default().added.push(key);
                } else {
                    found.entry(file).or_default().unclear.insert(key, origins);
                }
            }
        }

        removed.retain(|_, removed| !removed.gone.is_empty());
        ways.sort();
        Moved { origins: found, removed, ways }
    }
}

impl Namesakes {
    /// Forms pairs, by the strongest evidence first.
    fn pair(&mut self) {
        for depth in (2..=DEPTH_MAX).rev() {
            self.pair_by(|placed| placed.file.iter().rev().take(depth).collect::<PathBuf>());
        }

        self.pair_by(|placed| placed.file.parent().map(Path::to_owned));
        self.pair_by(|placed| placed.file.parent().and_then(Path::file_name).map(OsStr::to_owned));

        // If there are more new ones than former ones, a file's name may be that of a copy.
        if self.gone.len() == self.new.len() {
            self.pair_by(|placed| placed.file.file_name().map(OsStr::to_owned));
        }

        self.pair_by(|_| ());
        // One equal content proves nothing: a cluster may have shrunk to the size of another.
        for etcds in [&mut self.gone, &mut self.new] {
            etcds.sort_by_cached_key(|placed| placed.object.to_string());
        }
        if self.gone.iter().map(|placed| &placed.object).eq(self.new.iter().map(|placed| &placed.object)) {
            self.pairs.extend(self.gone.drain(..).zip(self.new.drain(..)));
        }
    }

    /// Pairs a former and a new Etcd if no other has the same mark: first within namespaces, then across them.
    fn pair_by<M: Eq + Hash>(&mut self, mark: impl Fn(&Placed) -> M) {
        for by_namespace in [true, false] {
            let mut groups: HashMap<(M, Option<String>), Self> = HashMap::new();
            let group = |placed: &Placed| (mark(placed), by_namespace.then(|| placed.key.0.clone()));
            for placed in self.gone.drain(..) {
                groups.entry(group(&placed)).or_default().gone.push(placed);
            }
            for placed in self.new.drain(..) {
                groups.entry(group(&placed)).or_default().new.push(placed);
            }

            for Self { gone, new, .. } in groups.into_values() {
                if matches!((&*gone, &*new), ([former], [present]) if fit(&former.key, &present.key)) {
                    self.pairs.extend(gone.into_iter().zip(new));
                } else {
                    self.gone.extend(gone);
                    self.new.extend(new);
                }
            }
        }
    }
}
