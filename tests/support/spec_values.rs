//! Reads `spec-values.yaml`, and checks that it has a value for each field of the CRD.
#![allow(dead_code, reason = "each test uses its part")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use serde::Deserialize;
use serde_json::Value;

#[derive(Deserialize)]
pub(crate) struct File {
    pub(crate) base: Value,
    pub(crate) groups: Vec<Group>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Group {
    with: BTreeMap<String, Value>,
    pub(crate) values: BTreeMap<String, Vec<Value>>,
    pub(crate) edges: BTreeMap<String, Vec<Value>>,
}

pub(crate) static FILE: LazyLock<File> = LazyLock::new(|| {
    serde_saphyr::from_str(
        &std::fs::read_to_string(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/tests/support/spec-values.yaml"
        ))
        .unwrap(),
    )
    .unwrap()
});

/// One value of a field below `spec`.
#[derive(Clone, Debug)]
pub(crate) struct Sample {
    with: &'static BTreeMap<String, Value>,
    pub(crate) field: &'static str,
    pub(crate) value: Value,
}

impl Sample {
    /// Returns the sample that leaves the field as the base has it.
    pub(crate) fn unchanged(&self) -> Self {
        self.with_value(
            self.field.split('.').fold(&FILE.base, |parent, name| &parent[name]).clone(),
        )
    }

    pub(crate) fn with_value(&self, value: Value) -> Self {
        Self { value, ..*self }
    }

    /// Sets the field in a spec, and those that its group needs.
    pub(crate) fn write_into(&self, spec: &mut Value) {
        for (field, value) in self.with {
            set(spec, field, value);
        }
        set(spec, self.field, &self.value);
    }
}

impl Group {
    pub(crate) fn sample(&'static self, field: &'static str, value: Value) -> Sample {
        Sample { with: &self.with, field, value }
    }
}

/// Lists the `values` or the `edges` of all groups, a list for each field of a group.
pub(crate) fn samples(kind: fn(&Group) -> &BTreeMap<String, Vec<Value>>) -> Vec<Vec<Sample>> {
    let fields =
        FILE.groups.iter().flat_map(|group| kind(group).iter().map(move |field| (group, field)));
    fields
        .map(|(group, (field, values))| {
            values.iter().map(|value| group.sample(field, value.clone())).collect()
        })
        .collect()
}

/// Returns the base with these samples.
pub(crate) fn spec_with<'s>(samples: impl IntoIterator<Item = &'s Sample>) -> Value {
    let mut spec = FILE.base.clone();
    for sample in samples {
        sample.write_into(&mut spec);
    }
    spec
}

fn set(parent: &mut Value, field: &str, value: &Value) {
    match field.split_once('.') {
        Some((name, _)) if value.is_null() && parent[name].is_null() => {}
        Some((name, rest)) => set(&mut parent[name], rest, value),
        None if value.is_null() => drop(parent.as_object_mut().unwrap().remove(field)),
        None => parent[field] = value.clone(),
    }
}

/// Returns the type of Kubernetes that a field of the spec has, or that its items have.
pub(crate) fn kubernetes_type(field: &str) -> Option<&'static str> {
    Some(match field.rsplit('.').next()? {
        "affinity" => "io.k8s.api.core.v1.Affinity",
        "env" => "io.k8s.api.core.v1.EnvVar",
        "resources" => "io.k8s.api.core.v1.ResourceRequirements",
        "selector" => "io.k8s.apimachinery.pkg.apis.meta.v1.LabelSelector",
        "tolerations" => "io.k8s.api.core.v1.Toleration",
        "topologySpreadConstraints" => "io.k8s.api.core.v1.TopologySpreadConstraint",
        "volumeMounts" => "io.k8s.api.core.v1.VolumeMount",
        "volumes" => "io.k8s.api.core.v1.Volume",
        _ => return None,
    })
}

/// Lists the fields in a schema, without those within Kubernetes' own types.
pub(crate) fn fields_of_schema(schema: &Value, path: &str) -> BTreeSet<String> {
    let properties = schema.get("items").unwrap_or(schema)["properties"]
        .as_object()
        .filter(|_| kubernetes_type(path).is_none());
    let within = properties
        .into_iter()
        .flatten()
        .flat_map(|(name, schema)| fields_of_schema(schema, &format!("{path}.{name}")));
    within.chain([path.to_owned()]).collect()
}

fn has_field(value: &Value, names: &[&str]) -> bool {
    match (value, names) {
        (_, []) => !value.is_null(),
        (Value::Array(items), _) => items.iter().any(|item| has_field(item, names)),
        (_, [name, rest @ ..]) => has_field(&value[name], rest),
    }
}

/// Fails unless each field in the schema of the spec has one of the `values`.
pub(crate) fn assert_each_field_has_values(schema: &Value) {
    let specs: Vec<Value> =
        samples(|group| &group.values).iter().flatten().map(|sample| spec_with([sample])).collect();
    let mut missing = fields_of_schema(schema, "spec");
    assert!(missing.len() > 100, "{missing:?}");

    missing.retain(|field| {
        !specs.iter().any(|spec| has_field(spec, &field.split('.').skip(1).collect::<Vec<_>>()))
    });
    assert!(missing.is_empty(), "tests/support/spec-values.yaml has no values for {missing:?}");
}
