//! Changes an annotation of a parsed object, and returns the patch operation that does the same.

use json_patch::{AddOperation, PatchOperation, RemoveOperation};
use jsonptr::PointerBuf;
use serde_json::json;

use crate::etcd::{Etcd, Field, StringMap, Text};

/// Writes an annotation, or removes it if `wanted` is `None`.
pub(super) fn annotate(
    etcd: &mut Etcd<'_>,
    name: &'static str,
    wanted: Option<String>,
) -> Option<PatchOperation> {
    let annotations = &mut etcd.metadata.get_mut()?.annotations;
    let map_path = PointerBuf::from_tokens(["metadata", "annotations"]);
    let key_path = map_path.with_trailing_token(name);

    let had_others = annotations.is_set();
    if annotations.is_absent() && wanted.is_some() {
        *annotations = Field::Set(StringMap::default());
    }

    let entries = &mut annotations.get_mut()?.0;
    let former = entries.iter().position(|(key, _)| key == name).map(|at| entries.remove(at));
    let Some(text) = wanted else {
        return former.map(|_| PatchOperation::Remove(RemoveOperation { path: key_path }));
    };

    entries.push((name.into(), Field::Set(Text(text.clone().into()))));
    let add = if had_others {
        AddOperation { path: key_path, value: json!(text) }
    } else {
        AddOperation { path: map_path, value: json!({name: text}) }
    };
    Some(PatchOperation::Add(add))
}
