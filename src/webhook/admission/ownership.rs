//! Keeps the owner of a client endpoint whose spelling `/mutate` changes.
//!
//! `clientEndpoints` is a set, so server-side apply records each entry by its text. Otherwise no
//! manager would own the stored entry, and no later apply could remove it. The other lists of URLs
//! are within atomic lists, whose entries have no owners of their own.

use std::collections::HashMap;

use json_patch::{MoveOperation, PatchOperation};
use jsonptr::PointerBuf;
use serde_json::Value;

use super::mutate::URLS_MAX;
use crate::etcd::raw::at;

/// The path of the set's entries in an item of `managedFields`.
const ENDPOINTS: [&str; 5] =
    ["fieldsV1", "f:spec", "f:etcd", "f:bootstrapWithExistingCluster", "f:clientEndpoints"];

/// Returns the operations that give each new spelling to the managers of the former one.
/// `respelled` maps the former spellings to the new ones.
pub(super) fn move_ownership(
    review: &str,
    respelled: &HashMap<String, String>,
) -> Vec<PatchOperation> {
    if respelled.is_empty() {
        return Vec::new();
    }

    let review: Value = serde_json::from_str(review).unwrap_or_default();
    let managers = at(&review, "request.object.metadata.managedFields").as_array();
    let mut operations = Vec::new();
    for (index, manager) in managers.into_iter().flatten().enumerate() {
        let set = ENDPOINTS.iter().try_fold(manager, |parent, name| parent.get(name));
        let pointer = |key: &str| {
            let index = index.to_string();
            let start = ["metadata", "managedFields", &index];
            PointerBuf::from_tokens(start.into_iter().chain(ENDPOINTS).chain([key]))
        };

        for key in set.and_then(Value::as_object).into_iter().flat_map(|set| set.keys()) {
            let Some(new) = read_entry(key).and_then(|former| respelled.get(&former)) else {
                continue;
            };
            let path = pointer(&format!("v:{}", Value::from(new.as_str())));
            operations.push(PatchOperation::Move(MoveOperation { from: pointer(key), path }));
        }
    }

    operations.truncate(URLS_MAX);
    operations
}

/// Reads the key of a set's entry, such as `v:"http://a:2379"`.
fn read_entry(key: &str) -> Option<String> {
    serde_json::from_str(key.strip_prefix("v:")?).ok()
}
