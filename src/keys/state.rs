//! The keys of one moment. Values are in a file if they are needed at all, so that memory doesn't grow with them.

use std::collections::BTreeMap;
use std::fs::File;
use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::LazyLock;

use prost::Message as _;

use super::object::Object;
use crate::data_dir::database;
use crate::etcd_client::kv::KeyValue;

/// Its key is random, so that no client can choose two values with one hash.
static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// The keys of one moment.
pub(crate) type Keys = BTreeMap<Vec<u8>, Version>;

/// One version of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Version {
    pub(crate) create_revision: i64,
    pub(crate) mod_revision: i64,
    pub(crate) lease: i64,
    /// Length of the value, in bytes.
    pub(crate) size: usize,
    hash: u64,
    /// Where [`Values`] has the value, if it was kept.
    offset: Option<u64>,
    pub(crate) object: Option<Box<Object>>,
    /// For a terminating object, the last version before its deletion began, and the revision at which that began.
    pub(crate) intact: Option<Box<(Self, i64)>>,
}

impl Version {
    pub(super) fn of(pair: &KeyValue) -> Self {
        Self {
            create_revision: pair.create_revision,
            mod_revision: pair.mod_revision,
            lease: pair.lease,
            size: pair.value.len(),
            hash: HASHER.hash_one(&pair.value),
            offset: None,
            object: Object::read(&pair.key, &pair.value).map(Box::new),
            intact: None,
        }
    }

    pub(super) fn has_value_of(&self, other: &Self) -> bool {
        (self.size, self.hash) == (other.size, other.hash)
    }

    pub(super) fn is_terminating(&self) -> bool {
        self.object.as_ref().is_some_and(|object| object.is_terminating)
    }

    pub(super) fn uid(&self) -> Option<&str> {
        self.object.as_ref()?.uid.as_deref()
    }

    /// Returns the version that an undo writes.
    pub(super) fn restorable(&self) -> &Self {
        self.intact.as_ref().map_or(self, |intact| &intact.0)
    }
}

/// A file with values.
#[derive(Debug)]
pub(crate) struct Values {
    file: File,
    length: u64,
}

impl Values {
    /// Creates the file. Its directory must be private.
    pub(crate) fn create(path: &Path) -> io::Result<Self> {
        Ok(Self { file: File::create_new(path)?, length: 0 })
    }

    fn add(&mut self, value: &[u8]) -> io::Result<u64> {
        self.file.write_all_at(value, self.length)?;
        let offset = self.length;
        self.length += value.len() as u64;
        Ok(offset)
    }

    pub(crate) fn get(&self, version: &Version) -> io::Result<Vec<u8>> {
        let offset = version.offset.ok_or_else(|| io::Error::other("the value wasn't kept"))?;
        let mut value = vec![0; version.size];
        self.file.read_exact_at(&mut value, offset).map(|()| value)
    }
}

/// Reads the keys in a database. `values` gets those that `keeps` selects.
pub(crate) fn read(
    path: &Path,
    values: &mut Values,
    keeps: &dyn Fn(&[u8], &Version) -> bool,
) -> io::Result<Keys> {
    /// Only a compaction that etcd is still doing writes meanwhile.
    const ATTEMPTS: usize = 100;
    let start = values.length;
    for _ in 0..ATTEMPTS {
        let mut found: BTreeMap<Vec<u8>, Option<Version>> = BTreeMap::new();
        values.length = start;
        let is_consistent = database::visit_changes(path, |is_deletion, bytes| {
            let pair = KeyValue::decode(bytes).map_err(io::Error::other)?;
            let mut version = || {
                let mut version = Version::of(&pair);
                version.offset = keeps(&pair.key, &version).then(|| values.add(&pair.value)).transpose()?;
                io::Result::Ok(version)
            };
            match found.get_mut(&pair.key) {
                None => {
                    let version = (!is_deletion).then(version).transpose()?;
                    found.insert(pair.key, version);
                }
                Some(Some(last))
                    if last.restorable().is_terminating() && last.create_revision == pair.create_revision =>
                {
                    last.intact = Some(Box::new((version()?, last.restorable().mod_revision)));
                }
                Some(_) => {}
            }
            Ok(())
        });
        if is_consistent.map_err(io::Error::other)? {
            return Ok(found.into_iter().filter_map(|(key, version)| Some((key, version?))).collect());
        }
        std::thread::sleep(std::time::Duration::from_secs(1));
    }
    Err(io::Error::other("etcd doesn't stop writing to the recovered database"))
}
