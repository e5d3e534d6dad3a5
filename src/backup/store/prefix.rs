//! Finds an object below a prefix.
//!
//! A prefix is taken literally, as etcd-backup-restore takes it. Releases up to 0.7.0
//! percent-encoded it, and so wrote below `team%7Ea` for the prefix `team~a`. Objects below the
//! encoded prefix are still listed, read and deleted, as if they were below the literal prefix.

use std::collections::HashSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use object_store::path::Path as ObjectPath;

use crate::etcd::backup_place::clean_prefix;

/// Both forms of a store's prefix.
#[derive(Debug)]
pub(super) struct Prefix {
    /// The literal prefix, below which new objects are created.
    pub literal: ObjectPath,
    /// The percent-encoded prefix of earlier releases, if it differs.
    pub encoded: Option<ObjectPath>,
    /// The names that listings have found below the encoded prefix.
    encoded_names: Mutex<HashSet<String>>,
}

impl Prefix {
    pub(super) fn new(prefix: &str) -> Self {
        let encoded = ObjectPath::from(prefix);
        let literal = literal_path(&clean_prefix(prefix));
        let encoded = (encoded != literal).then_some(encoded);
        Self { literal, encoded, encoded_names: Mutex::default() }
    }

    pub(super) fn encoded_names(&self) -> MutexGuard<'_, HashSet<String>> {
        self.encoded_names.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the path at which an object is created.
    pub(super) fn path(&self, name: &str) -> ObjectPath {
        join(&self.literal, name)
    }

    /// Returns an object's path below the encoded prefix, if a listing has found the object there.
    pub(super) fn encoded_path(&self, name: &str) -> Option<ObjectPath> {
        let encoded = self.encoded.as_ref()?;
        self.encoded_names().contains(name).then(|| join(encoded, name))
    }

    /// Returns the path from which an object is read.
    pub(super) fn read_path(&self, name: &str) -> ObjectPath {
        self.encoded_path(name).unwrap_or_else(|| self.path(name))
    }
}

pub(super) fn join(prefix: &ObjectPath, name: &str) -> ObjectPath {
    prefix.parts().chain(literal_path(name).parts()).collect()
}

/// Converts a path without encoding it. A path that `object_store` can't send that way, such as one
/// with a control character, is percent-encoded.
fn literal_path(path: &str) -> ObjectPath {
    ObjectPath::parse(path).unwrap_or_else(|_| ObjectPath::from(path))
}
