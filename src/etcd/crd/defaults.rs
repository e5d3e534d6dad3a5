//! Sets the defaults of the CRD, as an API server does.

use crate::etcd::json::schema::Schema;
use crate::etcd::resource::object::OwnedSpec;
use serde_json::{Map, Value};
use std::sync::LazyLock;

static SPEC_SCHEMA: LazyLock<Value> = LazyLock::new(OwnedSpec::schema);

/// Returns the types and defaults of a field such as `spec.etcd.resources`.
pub(crate) fn spec_schema(path: &str) -> &'static Value {
    path.split('.').skip(1).fold(&SPEC_SCHEMA, |schema, name| {
        schema.get("properties").and_then(|all| all.get(name)).unwrap_or(&Value::Null)
    })
}

/// Sets the defaults of an object, as the API server does before calling webhooks. A default
/// replaces an absent value or `null`, but only if the parent object exists.
pub fn fill_in(object: &mut Value) {
    if let Some(spec) = object.get_mut("spec") {
        fill_in_fields(spec, &SPEC_SCHEMA);
    }
}

/// The blocks that etcd-druid's CRD requires. In etcd-warden's CRD, these blocks are empty by
/// default.
pub(super) const DEFAULTED_BLOCKS: [&str; 3] = ["labels", "etcd", "backup"];

fn fill_in_fields(value: &mut Value, schema: &Value) {
    let (Value::Object(fields), Some(Value::Object(properties))) =
        (value, schema.get("properties"))
    else {
        return;
    };
    for (name, schema) in properties {
        fill_in_field(fields, name, schema);
    }
}

fn fill_in_field(fields: &mut Map<String, Value>, name: &str, schema: &Value) {
    match fields.get_mut(name) {
        Some(value) if !value.is_null() => fill_in_fields(value, schema),
        _ => {
            if let Some(default) = schema.get("default") {
                fields.insert(name.to_owned(), default.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::Deserialize;
    use serde_json::json;

    #[test]
    fn defaults_are_set_only_in_existing_parents() {
        let mut object = json!({
            "spec": {"etcd": {"quota": "1Gi", "metrics": null}, "backup": {"compression": {}}}
        });
        fill_in(&mut object);
        assert_eq!(object["spec"]["etcd"]["quota"], "1Gi");
        assert_eq!(object["spec"]["etcd"]["metrics"], "basic");
        assert_eq!(
            object["spec"]["backup"]["compression"],
            json!({"enabled": true, "policy": "gzip"})
        );
        assert_eq!(object["spec"]["backup"].get("leaderElection"), None);

        let mut nothing = json!({"spec": "x"});
        fill_in(&mut nothing);
        assert_eq!(nothing, json!({"spec": "x"}));
    }

    #[test]
    fn the_owned_struct_has_the_defaults_of_the_crd() {
        let mut filled =
            json!({"spec": {"etcd": {}, "backup": {"compression": {}, "leaderElection": {}}}});
        let read = |object: &Value| OwnedSpec::deserialize(&object["spec"]).unwrap();
        let absent = read(&filled);
        fill_in(&mut filled);

        assert_eq!(read(&filled), absent);
        assert_eq!((absent.run_as_root, absent.etcd.snapshot_count), (false, 10_000));
        assert_eq!(absent.backup.compression.unwrap().policy, "gzip");
    }

    /// `fill_in` doesn't support defaults in lists and maps.
    #[test]
    fn no_default_is_in_a_list_or_a_map() {
        fn has_default(schema: &Value) -> bool {
            schema.get("default").is_some()
                || schema["properties"]
                    .as_object()
                    .into_iter()
                    .flatten()
                    .any(|(_, schema)| has_default(schema))
                || inner(schema).any(has_default)
        }
        fn inner(schema: &Value) -> impl Iterator<Item = &Value> {
            ["items", "additionalProperties"].into_iter().filter_map(|part| schema.get(part))
        }
        fn visit(schema: &Value) {
            assert!(!inner(schema).any(has_default), "{schema}");
            schema["properties"]
                .as_object()
                .into_iter()
                .flatten()
                .for_each(|(_, schema)| visit(schema));
        }

        visit(&OwnedSpec::schema());
    }
}
