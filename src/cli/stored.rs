//! Reads the file of `serve --stored-etcds`.

use std::path::Path;

use serde_json::Value;

use super::CommandError;
use crate::etcd::KIND;
use crate::etcd::raw::{at, items_of};
use crate::lint::discovery::files::Input;
use crate::lint::manifest;
use crate::webhook::stored_etcds::WatchedEtcd;

/// Reads Etcds that are YAML documents, items of a `List`, or items of an array.
pub(super) fn read(file: &Path) -> Result<Vec<WatchedEtcd>, CommandError> {
    let unreadable =
        |why: &str| CommandError::Unreadable(format!("--stored-etcds {}: {why}", file.display()));
    let text = Input::from_path(file).read_text().map_err(|why| unreadable(&why.to_string()))?;
    let read = manifest::read(&text);
    if let Some(error) = read.errors.first() {
        return Err(unreadable(&error.message));
    }

    let documents: Vec<Value> =
        read.documents.iter().map(|document| document.root(&text).value()).collect();
    let objects = documents.iter().flat_map(|root| {
        [root].into_iter().chain(items_of(root)).chain(items_of(at(root, "items")))
    });
    let etcds: Vec<WatchedEtcd> = objects
        .filter(|object| at(object, "kind") == KIND)
        .map(|etcd| WatchedEtcd::from_json(&etcd.to_string()))
        .collect();

    if etcds.is_empty() || etcds.iter().any(|etcd| etcd.key().is_none()) {
        return Err(unreadable(
            "give Etcds with name and namespace, as `kubectl get etcds -A -o yaml` prints them",
        ));
    }
    Ok(etcds)
}
