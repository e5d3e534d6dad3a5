//! The fields of a spec that etcd-warden's controller doesn't act on.

use std::sync::LazyLock;

use serde_json::Value;

use crate::base::text::phrase::{Phrase, bare, phrase};
use crate::etcd::crd::spec_schema;
use crate::etcd::json::declaration::{Declared, Effect};
use crate::etcd::json::path::is_within;
use crate::etcd::json::raw::at;
use crate::etcd::resource::declared::declared;
use crate::etcd::store_type::StoreType;

/// The fields that the controller doesn't act on, each with the reason.
static IGNORED_FIELDS: LazyLock<Vec<(&Declared, &str)>> = LazyLock::new(|| {
    let ignored = declared().iter().filter_map(|field| match field.effects {
        [Effect::Ignored(why)] => Some((field, *why)),
        _ => None,
    });
    let mut ignored: Vec<_> = ignored.collect();
    ignored.sort_unstable_by_key(|(field, _)| &field.path);
    ignored
});

/// Returns why the controller ignores a field or one of its parents.
pub(crate) fn why_ignored(path: &str) -> Option<&'static str> {
    IGNORED_FIELDS.iter().find(|(field, _)| is_within(path, &field.path)).map(|(_, why)| *why)
}

/// Lists the fields that an Etcd sets and the controller ignores, each with the reason. The CRD's
/// defaults don't count. The backup store's `provider` is listed too, if it isn't supported.
///
/// `value_at` returns the Etcd's value at a path such as `["spec", "backup", "port"]`, or `null`.
pub(crate) fn ignored_fields(
    value_at: impl Fn(&[&str]) -> Value,
    provider: Option<&str>,
) -> Vec<(&'static str, Phrase)> {
    let set = IGNORED_FIELDS.iter().filter(|(field, _)| {
        let value = value_at(&field.names);
        !value.is_null() && !is_default(&value, spec_schema(&field.path))
    });

    let unsupported = provider.filter(|provider| is_unsupported(provider)).map(|provider| {
        ("spec.backup.store.provider", phrase!("no backups are taken to {}", bare(provider)))
    });
    set.map(|(field, why)| (field.path.as_str(), Phrase::from(*why))).chain(unsupported).collect()
}

fn is_unsupported(provider: &str) -> bool {
    !provider.is_empty() && !StoreType::of(provider).is_some_and(StoreType::is_supported)
}

/// Whether a value has nothing but the defaults of its schema, at any depth. `null` and an empty
/// list count as defaults.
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
