//! Finds the Etcds that have moved from one file to another.
//!
//! An Etcd has moved if one file has lost the Etcd, and another file has a new Etcd with the same
//! name. Environments such as `prod` and `test` often use the same names, so the file paths decide
//! which former Etcd belongs to which new one. Content decides only if none of them has changed.
//!
//! Paths are paired by their ending, such as `prod/etcd.yaml`, then by folder, then by file name.

use std::collections::{BTreeMap, HashMap};
use std::ffi::OsStr;
use std::hash::Hash;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::removed::Removed;
use super::stored::{EtcdKey, Stored};

/// Most parts at the end of two paths that are compared.
const PATH_DEPTH_MAX: usize = 8;
/// Most files that a message names.
const NAMED_FILES_MAX: usize = 5;

/// An Etcd in a file.
struct EtcdInFile {
    file: PathBuf,
    key: EtcdKey,
    object: Value,
}

/// The Etcds with one name that files have lost or gained.
#[derive(Default)]
struct SameName {
    gone: Vec<EtcdInFile>,
    new: Vec<EtcdInFile>,
    /// The moves found so far: an Etcd taken from `gone`, and its present version from `new`.
    pairs: Vec<(EtcdInFile, EtcdInFile)>,
}

/// Collects the changes of files.
#[derive(Default)]
pub(crate) struct Moves(HashMap<String, SameName>);

/// What has become of the Etcds that files have lost.
pub(crate) struct Moved {
    /// For each file, the former versions of the Etcds that have moved into the file.
    pub(crate) origins: HashMap<PathBuf, Stored>,
    /// The files with Etcds that are nowhere any more.
    pub(crate) removed: BTreeMap<PathBuf, Removed>,
    pub(crate) moves: Vec<Move>,
}

/// An Etcd that has moved from one file to another.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Move {
    pub(crate) key: EtcdKey,
    pub(crate) from: PathBuf,
    pub(crate) to: PathBuf,
}

/// Whether two keys may mean the same object. A manifest can omit the namespace.
fn may_be_same((namespace, name): &EtcdKey, (other_namespace, other_name): &EtcdKey) -> bool {
    name == other_name
        && (namespace == other_namespace || namespace.is_empty() || other_namespace.is_empty())
}

/// Returns the objects of a file that the file's other version doesn't have.
fn only_in(file: &Path, stored: &Stored, other: &Stored) -> Vec<EtcdInFile> {
    let missing =
        stored.objects.iter().filter(|(key, _)| other.namespaces_that_fit(key).is_empty());
    missing
        .map(|(key, object)| EtcdInFile {
            file: file.to_owned(),
            key: key.clone(),
            object: object.clone(),
        })
        .collect()
}

impl Moves {
    /// Adds a file with the file's former and present Etcds.
    pub(crate) fn add(&mut self, file: &Path, former: &Stored, present: &Stored) {
        for etcd in only_in(file, former, present) {
            self.with_name_of(&etcd.key).gone.push(etcd);
        }
        for etcd in only_in(file, present, former) {
            self.with_name_of(&etcd.key).new.push(etcd);
        }
    }

    fn with_name_of(&mut self, (_, name): &EtcdKey) -> &mut SameName {
        self.0.entry(name.clone()).or_default()
    }

    /// Works out which Etcds have moved, and which are gone.
    pub(crate) fn finish(self) -> Moved {
        let mut origins: HashMap<PathBuf, Stored> = HashMap::new();
        let mut removed: BTreeMap<PathBuf, Removed> = BTreeMap::new();
        let mut moves = Vec::new();
        for mut same_name in self.0.into_values() {
            same_name.pair();
            let SameName { mut gone, new, pairs } = same_name;
            for (former, present) in pairs {
                moves.push(Move { key: former.key, from: former.file, to: present.file.clone() });
                origins.entry(present.file).or_default().objects.insert(present.key, former.object);
            }

            // An unpaired former Etcd counts as removed only if no new one may be its successor.
            gone.sort_by(|one, other| one.file.cmp(&other.file));
            for former in gone
                .iter()
                .filter(|former| !new.iter().any(|present| may_be_same(&former.key, &present.key)))
            {
                removed.entry(former.file.clone()).or_default().gone.insert(former.key.clone());
            }

            // An unpaired new Etcd was added, or else it is unclear which file it is from.
            for EtcdInFile { file, key, .. } in new {
                let candidates = gone
                    .iter()
                    .filter(|former| may_be_same(&former.key, &key))
                    .take(NAMED_FILES_MAX);
                let candidates: Vec<String> =
                    candidates.map(|former| former.file.display().to_string()).collect();
                if candidates.is_empty() {
                    removed.entry(file).or_default().added.push(key);
                } else {
                    origins.entry(file).or_default().unclear.insert(key, candidates);
                }
            }
        }

        // An added Etcd matters only as the possible new name of one that its file has lost.
        removed.retain(|_, removed| !removed.gone.is_empty());
        moves.sort();
        Moved { origins, removed, moves }
    }
}

impl SameName {
    /// Forms pairs, by the strongest evidence first.
    fn pair(&mut self) {
        for depth in (2..=PATH_DEPTH_MAX).rev() {
            self.pair_by(|etcd| etcd.file.iter().rev().take(depth).collect::<PathBuf>());
        }

        self.pair_by(|etcd| etcd.file.parent().map(Path::to_owned));
        self.pair_by(|etcd| etcd.file.parent().and_then(Path::file_name).map(OsStr::to_owned));

        // If there are more new Etcds than former ones, a file with the same name may be a copy.
        if self.gone.len() == self.new.len() {
            self.pair_by(|etcd| etcd.file.file_name().map(OsStr::to_owned));
        }

        // If only one former and one new Etcd remain, they are a pair whatever their paths.
        self.pair_by(|_| ());

        // Pair by content only if all remaining Etcds are unchanged. A single match proves nothing:
        // an edit may have made one Etcd equal to the former version of another.
        for etcds in [&mut self.gone, &mut self.new] {
            etcds.sort_by_cached_key(|etcd| etcd.object.to_string());
        }
        if self.gone.iter().map(|etcd| &etcd.object).eq(self.new.iter().map(|etcd| &etcd.object)) {
            self.pairs.extend(self.gone.drain(..).zip(self.new.drain(..)));
        }
    }

    /// Groups the unpaired Etcds by `feature`, and pairs each group of exactly one former and one
    /// new Etcd. The first round also groups by namespace. The second doesn't, since a manifest can
    /// omit its namespace.
    fn pair_by<M: Eq + Hash>(&mut self, feature: impl Fn(&EtcdInFile) -> M) {
        for by_namespace in [true, false] {
            let mut groups: HashMap<(M, Option<String>), Self> = HashMap::new();
            let group =
                |etcd: &EtcdInFile| (feature(etcd), by_namespace.then(|| etcd.key.0.clone()));
            for etcd in self.gone.drain(..) {
                groups.entry(group(&etcd)).or_default().gone.push(etcd);
            }
            for etcd in self.new.drain(..) {
                groups.entry(group(&etcd)).or_default().new.push(etcd);
            }

            for Self { gone, new, .. } in groups.into_values() {
                let is_pair = match (gone.as_slice(), new.as_slice()) {
                    ([former], [present]) => may_be_same(&former.key, &present.key),
                    _ => false,
                };
                if is_pair {
                    self.pairs.extend(gone.into_iter().zip(new));
                } else {
                    self.gone.extend(gone);
                    self.new.extend(new);
                }
            }
        }
    }
}
