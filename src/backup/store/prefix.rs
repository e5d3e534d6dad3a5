//! Finds an object below a prefix.
//!
//! A prefix means what is written, as for etcd-backup-restore. Releases up to 0.7.0 percent-encoded
//! it. Their objects are still listed, read and deleted there, as if both places were one.

use std::collections::HashSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use object_store::path::Path as ObjectPath;

use crate::etcd::backup_place::clean_prefix;

/// The places of a store's objects.
#[derive(Debug)]
pub(super) struct Prefix {
    /// The place that is written to.
    pub written: ObjectPath,
    /// The place of earlier releases, if it differs.
    pub encoded: Option<ObjectPath>,
    /// The names that listings have found in the encoded place.
    encoded_names: Mutex<HashSet<String>>,
}

impl Prefix {
    pub(super) fn new(prefix: &str) -> Self {
        let encoded = ObjectPath::from(prefix);
        let written = as_written(&clean_prefix(prefix));
        let encoded = (encoded != written).then_some(encoded);
        Self { written, encoded, encoded_names: Mutex::default() }
    }

    pub(super) fn encoded_names(&self) -> MutexGuard<'_, HashSet<String>> {
        self.encoded_names.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the path at which an object is created.
    pub(super) fn path(&self, name: &str) -> ObjectPath {
        join(&self.written, name)
    }

    /// Returns an object's path in the encoded place, if a listing has found the object there.
    pub(super) fn encoded_path(&self, name: &str) -> Option<ObjectPath> {
        let encoded = self.encoded.as_ref()?;
        self.encoded_names().contains(name).then(|| join(encoded, name))
    }

    /// Returns the path from which an object is read.
    pub(super) fn find(&self, name: &str) -> ObjectPath {
        self.encoded_path(name).unwrap_or_else(|| self.path(name))
    }
}

pub(super) fn join(place: &ObjectPath, name: &str) -> ObjectPath {
    place.parts().chain(as_written(name).parts()).collect()
}

/// The client can send a control character only in its encoded form.
fn as_written(path: &str) -> ObjectPath {
    ObjectPath::parse(path).unwrap_or_else(|_| ObjectPath::from(path))
}
