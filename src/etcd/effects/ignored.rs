//! The fields of a spec that etcd-warden's controller doesn't act on.

use std::sync::LazyLock;

use serde_json::Value;

use super::{Effect, declared};
use crate::etcd::StoreType;
use crate::etcd::crd::spec_schema;
use crate::etcd::json::fields::is_within;
use crate::etcd::json::raw::at;

const PROVIDER: &str = "spec.backup.store.provider";

/// The fields that the controller doesn't act on, and what that means.
static NOT_ACTED_ON: LazyLock<Vec<(&str, &str)>> = LazyLock::new(|| {
    let ignored = declared().iter().filter_map(|field| match field.effects {
        [Effect::Ignored(why)] => Some((field.path.as_str(), *why)),
        _ => None,
    });
    let mut ignored: Vec<_> = ignored.collect();
    ignored.sort_unstable();
    ignored
});

/// Returns why the controller ignores a field, or the one that contains it.
pub(crate) fn why_ignored(path: &str) -> Option<&'static str> {
    NOT_ACTED_ON.iter().find(|(field, _)| is_within(path, field)).map(|(_, why)| *why)
}

/// Lists the fields that an Etcd sets and the controller ignores, each with the reason. The CRD's defaults don't count.
/// `written` returns the value at a path.
pub(crate) fn ignored_fields(written: impl Fn(&str) -> Value) -> Vec<(&'static str, String)> {
    let set = NOT_ACTED_ON.iter().filter(|(field, _)| {
        let value = written(field);
        !value.is_null() && !is_default(&value, spec_schema(field))
    });
    let provider = written(PROVIDER);
    let provider = provider.as_str().filter(|provider| !provider.is_empty());
    let provider = provider.filter(|provider| !StoreType::of(provider).is_some_and(StoreType::is_supported));
    let provider = provider.map(|provider| (PROVIDER, format!("no backups are taken to {provider}")));
    set.map(|(field, why)| (*field, (*why).to_owned())).chain(provider).collect()
}

fn is_default(value: &Value, schema: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) if schema.get("properties").is_some() => {
            fields.iter().all(|(name, value)| is_default(value, at(at(schema, "properties"), name)))
        }
        value => schema.get("default") == Some(value),
    }
}
