//! Kubernetes' own types in the spec: which of their fields have values, and the slips that people
//! make in them.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::spec_values::{Sample, kubernetes_type};

/// Fails unless the samples set each field of each type that they can contain, by the API server's
/// `OpenAPI` schemas.
pub fn assert_each_field_has_values(schemas: &Value, samples: &[Sample]) {
    let (mut types, mut set) = (BTreeSet::new(), BTreeSet::new());
    let mut open: Vec<(&str, &Value)> = samples
        .iter()
        .filter_map(|sample| Some((kubernetes_type(sample.field)?, &sample.value)))
        .collect();
    while let Some((name, value)) = open.pop() {
        types.insert(name);
        open.extend(value.as_array().into_iter().flatten().map(|item| (name, item)));
        for (field, value) in value.as_object().into_iter().flatten() {
            set.insert((name, field));
            let schema = &schemas[name]["properties"][field];
            let schema = schema.get("items").unwrap_or(schema);
            let reference = schema["$ref"].as_str().or_else(|| schema["allOf"][0]["$ref"].as_str());
            open.extend(reference.map(|reference| (reference.rsplit('/').next().unwrap(), value)));
        }
    }

    assert!(types.len() > 50, "{types:?}");
    // The template of a PVC may have labels and annotations only.
    types.remove("io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta");
    let fields = |name| {
        schemas[name]["properties"]
            .as_object()
            .into_iter()
            .flatten()
            .map(move |(field, _)| (name, field))
    };
    let missing: Vec<_> =
        types.into_iter().flat_map(fields).filter(|field| !set.contains(field)).collect();
    assert!(missing.is_empty(), "tests/support/spec-values.yaml has no values for {missing:?}");
}

/// Lists the values that differ from this one in one place.
pub fn slips(value: &Value) -> Vec<Value> {
    match value {
        Value::Null => Vec::new(),
        Value::Bool(switch) => vec![json!(!switch)],
        Value::Number(_) => [-1, 0, 644].map(Value::from).into(),
        Value::String(_) => ["", "Not valid!", "/a", "../a"].map(Value::from).into(),
        Value::Array(items) => {
            let within = items.iter().enumerate().flat_map(|(at, item)| {
                slips(item)
                    .into_iter()
                    .map(move |slip| [&items[..at], &[slip], &items[at + 1..]].concat())
            });
            within.chain([Vec::new(), [&items[..], items].concat()]).map(Value::from).collect()
        }
        Value::Object(fields) => {
            let mut all = Vec::new();
            for (name, field) in fields {
                for slip in slips(field).into_iter().map(Some).chain([None]) {
                    let mut changed = fields.clone();
                    changed.remove(name);
                    changed.extend(slip.map(|slip| (name.clone(), slip)));
                    all.push(changed.into());
                }
            }

            all
        }
    }
}
