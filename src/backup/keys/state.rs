//! The keys of one moment. Needed values are kept in a file, so that memory doesn't grow with the
//! size of the values.

use std::collections::BTreeMap;
use std::fs::File;
use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, LazyLock};

use super::details::Details;
use super::edit::intent;
use super::object::Object;
use crate::backup::data_dir::database::{Change, DatabaseError, Pair, Revisions};
use crate::backup::data_dir::salvage::Loss;
use crate::backup::data_dir::snapshot::{Changes, FileError};
use crate::etcd_client::EtcdError;
use crate::etcd_client::kv::KeyValue;

/// Hashes values with a random key, so that no client can choose two values with one hash.
static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// The keys of one moment.
pub(crate) type Keys = BTreeMap<Vec<u8>, Version>;

/// Returns the Kubernetes objects among some keys.
pub(super) fn objects(keys: &Keys) -> impl Iterator<Item = (&[u8], &Object)> {
    keys.iter().filter_map(|(key, version)| Some((key.as_slice(), version.object.as_deref()?)))
}

/// The keys at a revision.
#[derive(Clone, Debug, Default)]
pub(crate) struct State {
    pub(crate) keys: Keys,
    pub(crate) revision: i64,
    /// What is missing, if the keys were read from a damaged file.
    pub(crate) loss: Arc<Loss>,
}

impl State {
    pub(crate) fn may_be_outdated(&self, version: &Version) -> bool {
        self.loss.may_be_outdated(version.mod_revision, self.revision)
    }
}

/// One version of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Version {
    pub(crate) create_revision: i64,
    pub(crate) mod_revision: i64,
    pub(crate) lease: i64,
    /// Length of the value, in bytes.
    pub(crate) size: usize,
    hash: u64,
    /// The hash of what a user has asked for. For a readable object with a known control plane,
    /// that leaves out the status, the generation and the managed fields. Otherwise it is `hash`.
    intent: u64,
    /// The position of the value in [`Values`]. `None` if the value wasn't kept.
    offset: Option<u64>,
    pub(crate) object: Option<Box<Object>>,
    /// Set if this version was written while its object was being deleted, as with a
    /// `deletionTimestamp`. Has the last version before the deletion began, and the revision at
    /// which it began.
    pub(crate) intact: Option<Box<(Self, i64)>>,
}

impl Version {
    pub(super) fn from_pair(pair: Pair<'_>) -> Self {
        let hash = HASHER.hash_one(pair.value);
        let object = Object::read(pair.key, pair.value).map(Box::new);
        let readable =
            object.as_deref().filter(|object| !object.is_opaque() && object.plane.is_some());
        Self {
            create_revision: pair.create_revision,
            mod_revision: pair.mod_revision,
            lease: pair.lease,
            size: pair.value.len(),
            hash,
            intent: readable.map_or(hash, |object| HASHER.hash_one(intent(object, pair.value))),
            offset: None,
            object,
            intact: None,
        }
    }

    pub(super) fn has_value_of(&self, other: &Self) -> bool {
        (self.size, self.hash) == (other.size, other.hash)
    }

    /// Whether two versions differ at most in what a controller records.
    pub(super) const fn has_intent_of(&self, other: &Self) -> bool {
        self.intent == other.intent
    }

    /// Whether the key has had no write since an earlier version, except to an object's status.
    pub(super) fn is_still(&self, earlier: &Self) -> bool {
        let is_readable_object = self.uid().is_some();
        self.has_intent_of(earlier)
            && (self.mod_revision == earlier.mod_revision || is_readable_object)
    }

    pub(super) fn details(&self) -> &Details {
        self.object.as_ref().map_or(&Details::None, |object| &object.details)
    }

    /// Whether Kubernetes would delete the object, or the object's disk, on seeing this version.
    pub(super) fn is_ending(&self) -> bool {
        self.is_terminating()
            || matches!(
                self.details(),
                Details::Volume { is_released: true, is_retained: false, .. }
            )
    }

    pub(super) fn is_terminating(&self) -> bool {
        self.object.as_ref().is_some_and(|object| object.is_terminating)
    }

    pub(super) fn uid(&self) -> Option<&str> {
        self.object.as_ref()?.uid.as_deref()
    }

    /// Returns the version that an undo writes: the last one before a deletion began, if known, and
    /// otherwise this one.
    pub(super) fn restorable(&self) -> &Self {
        self.intact.as_ref().map_or(self, |intact| &intact.0)
    }
}

/// A file with values.
#[derive(Debug)]
pub(crate) struct Values {
    file: File,
    length: AtomicU64,
}

impl Values {
    /// Creates the file. It gets Secrets, so other users must not be able to read its directory.
    pub(crate) fn create(path: &Path) -> io::Result<Self> {
        Ok(Self { file: File::create_new(path)?, length: AtomicU64::new(0) })
    }

    fn add(&self, value: &[u8]) -> io::Result<u64> {
        let offset = self.length.fetch_add(value.len() as u64, Relaxed);
        self.file.write_all_at(value, offset).map(|()| offset)
    }

    pub(crate) fn get(&self, version: &Version) -> io::Result<Vec<u8>> {
        let offset = version.offset.ok_or_else(|| io::Error::other("the value wasn't kept"))?;
        let mut value = vec![0; version.size];
        self.file.read_exact_at(&mut value, offset).map(|()| value)
    }
}

/// Why keys can't be read, or written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum KeysError {
    #[error(transparent)]
    Database(#[from] DatabaseError),
    #[error(transparent)]
    Snapshot(#[from] FileError),
    #[error("{}", .0.to_person())]
    Etcd(#[from] EtcdError),
    #[error(transparent)]
    File(#[from] io::Error),
    #[error("can't keep the values: {0}; give another --scratch-dir")]
    Scratch(io::Error),
    #[error("the snapshot doesn't have revision {wanted}: choose one from {} to {}", .has.compacted.max(1), .has.last)]
    Revision { wanted: i64, has: Revisions },
    #[error(
        "can't watch the cluster's history: {0}. The last values need a user who may read all \
         keys. For the values of the backup, add --earlier-values"
    )]
    NoWatch(String),
    #[error(
        "the last values are too many revisions back for a watch, and only etcd's root may take a \
         snapshot: connect as root. For the values of the backup, add --earlier-values"
    )]
    NoSnapshot,
    #[error(
        "etcd has raised the alarm CORRUPT, so the cluster's values may be wrong: replace the \
         member whose data differs, and run this again"
    )]
    Corrupt,
    #[error(
        "{0}: undo writes only to the cluster that was backed up. Check --endpoints; backup get \
         --values reads any backup"
    )]
    OtherHistory(String),
    #[error(
        "nothing shows that this is the cluster that was backed up: no key of the backup was found \
         in it or in its history. Check --endpoints and --from, and then add --unchecked"
    )]
    Unproven,
    #[error("etcd doesn't stop writing to the database")]
    Busy,
}

impl<'a> From<&'a KeyValue> for Pair<'a> {
    fn from(pair: &'a KeyValue) -> Self {
        let KeyValue { ref key, ref value, create_revision, mod_revision, lease } = *pair;
        Self { key, value, create_revision, mod_revision, lease, version: 0 }
    }
}

/// Reads versions of keys.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'a> {
    pub(crate) values: &'a Values,
    /// Selects the keys that are read from a database.
    pub(crate) reads: &'a (dyn Fn(&[u8]) -> bool + Sync),
    /// Selects the versions whose values are kept.
    pub(crate) keeps: &'a (dyn Fn(&[u8], &Version) -> bool + Sync),
}

impl Reader<'_> {
    pub(super) fn version(self, pair: Pair<'_>) -> Result<Version, KeysError> {
        let version = Version::from_pair(pair);
        let offset = (self.keeps)(pair.key, &version).then(|| self.values.add(pair.value));
        Ok(Version { offset: offset.transpose().map_err(KeysError::Scratch)?, ..version })
    }

    /// Reads the keys in a database, at a given revision or at the last revision.
    pub(crate) fn state(
        self,
        database: &(impl Changes + ?Sized),
        revision: Option<i64>,
    ) -> Result<State, KeysError> {
        // The changes arrive newest first, so the first one for a key decides. `None` in the map
        // stands for a deleted key.
        let add = |found: &mut BTreeMap<_, Option<Version>>, change: Change<'_>, pair: Pair<'_>| {
            if revision.is_some_and(|wanted| change.revision > wanted) {
                return Ok(());
            }

            match found.get_mut(pair.key) {
                None => {
                    let version = (!change.is_deletion).then(|| self.version(pair)).transpose()?;
                    found.insert(pair.key.to_vec(), version);
                }
                // The object is being deleted, so step back to its version from before that began.
                Some(Some(last))
                    if last.restorable().is_ending()
                        && last.create_revision == pair.create_revision =>
                {
                    let began = last.restorable().mod_revision;
                    last.intact = Some(Box::new((self.version(pair)?, began)));
                }
                Some(_) => {}
            }

            Ok(())
        };
        let (found, has) = self.collect(database, 0, add)?;

        let wanted = revision.unwrap_or(has.last);
        if !(has.compacted.max(1)..=has.last).contains(&wanted) {
            return Err(KeysError::Revision { wanted, has });
        }

        let keys = found.into_iter().filter_map(|(key, version)| Some((key, version?))).collect();
        Ok(State { keys, revision: wanted, loss: database.loss() })
    }

    /// Calls `add` with each change after a revision, the newest first. Returns what `add` has
    /// collected, and the revisions that the database has. Starts over if etcd writes meanwhile.
    pub(super) fn collect<T: Default>(
        self,
        database: &(impl Changes + ?Sized),
        after: i64,
        add: impl Fn(&mut T, Change<'_>, Pair<'_>) -> Result<(), KeysError>,
    ) -> Result<(T, Revisions), KeysError> {
        /// How often a read is tried. Only a compaction that is still running writes to the
        /// database meanwhile.
        const ATTEMPTS: usize = 100;

        let start = self.values.length.load(Relaxed);
        for _ in 0..ATTEMPTS {
            // Discards the values that an interrupted attempt has kept.
            self.values.length.store(start, Relaxed);
            let mut found = T::default();
            let mut added = Ok(());
            let visited = database.visit(after, |change| {
                let pair = change.decode()?;
                if added.is_ok() && (self.reads)(pair.key) {
                    database.inspect(change);
                    added = add(&mut found, change, pair);
                }
                Ok(())
            });

            if let Some(revisions) = visited? {
                return added.map(|()| (found, revisions));
            }
            std::thread::sleep(std::time::Duration::from_secs(1));
        }

        Err(KeysError::Busy)
    }
}
