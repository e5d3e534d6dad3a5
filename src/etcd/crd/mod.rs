//! Generates the CRD of the resource from its declaration and two tables: [`BOUNDS`] (constraints
//! on single fields, apart from their types and defaults) and [`cel`] (CEL rules about several
//! fields, and about changes).

mod bounds;
pub(crate) mod cel;
mod columns;
mod defaults;
mod json_schema;
mod node;

use super::json::schema::{Schema as _, object, property};
use super::{GROUP, KIND, OwnedSpec, OwnedStatus, RESOURCE, VERSION};
use node::SchemaPathError;
use serde_json::{Value, json};

pub use bounds::BOUNDS;
pub use defaults::fill_in;
pub(crate) use defaults::spec_schema;
pub(crate) use json_schema::json_schema;

/// The fields of Kubernetes' `ObjectMeta`, which no resource's schema describes.
pub(crate) const METADATA: [&str; 15] = [
    "annotations",
    "creationTimestamp",
    "deletionGracePeriodSeconds",
    "deletionTimestamp",
    "finalizers",
    "generateName",
    "generation",
    "labels",
    "managedFields",
    "name",
    "namespace",
    "ownerReferences",
    "resourceVersion",
    "selfLink",
    "uid",
];

/// The two variants of the CRD, which differ in how many of the webhook's rules they enforce.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strength {
    /// Types, defaults and the rules about changes. For use with the webhook, which reports
    /// everything else in one response.
    Structural,
    /// Everything that the schema and CEL can check. For use without the webhook.
    Full,
}

/// Whether the CRD has CEL rules. API servers lack CEL before 1.29, and functions that these rules
/// use before 1.31.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cel {
    /// With the CEL rules.
    Included,
    /// Only the schema.
    Omitted,
}

/// Which variants of the CRD (see [`Strength`]) contain a constraint or a CEL rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum In {
    /// Both CRDs.
    Both,
    /// The full CRD only.
    Full,
    /// The structural CRD only.
    Structural,
}

impl In {
    fn applies_to(self, strength: Strength) -> bool {
        match self {
            Self::Both => true,
            Self::Full => strength == Strength::Full,
            Self::Structural => strength == Strength::Structural,
        }
    }
}

/// Returns the CRD for `apiextensions.k8s.io/v1`. Returns an error if a path in a table doesn't
/// exist in the schema.
pub fn definition(strength: Strength, cel: Cel) -> Result<Value, SchemaPathError> {
    Ok(json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{RESOURCE}.{GROUP}")},
        "spec": {
            "group": GROUP,
            "names": {
                "kind": KIND,
                "listKind": format!("{KIND}List"),
                "plural": RESOURCE,
                "singular": "etcd",
                "shortNames": ["ec"],
                // Not `all`: `kubectl delete all --all` would delete every cluster with its data.
                "categories": ["etcd-warden"],
            },
            "scope": "Namespaced",
            "versions": [{
                "name": VERSION,
                "served": true,
                "storage": true,
                "additionalPrinterColumns": columns::columns(),
                "subresources": {
                    "status": {},
                    "scale": {
                        "specReplicasPath": ".spec.replicas",
                        "statusReplicasPath": ".status.replicas",
                        "labelSelectorPath": ".status.selector",
                    },
                },
                "schema": {"openAPIV3Schema": schema(strength, cel)?},
            }],
        },
    }))
}

/// The id of the rule that the types themselves enforce.
pub const TYPE_RULE: &str = "type";

/// The parts of the CRD that enforce a rule, completely or partly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Enforcement {
    /// Whether the schema enforces the rule. The schema's messages don't contain the rule's id.
    pub schema: bool,
    /// Whether CEL enforces the rule. CEL's messages end with the rule's id.
    pub cel: bool,
    /// Whether CEL enforces the rule in the structural CRD too.
    pub structural: bool,
}

impl Enforcement {
    /// Returns the parts of the CRD that enforce a rule, by the rule's id.
    pub fn of(rule: &str) -> Self {
        let validations = cel::validations();
        let mut of_rule =
            validations.iter().filter(|validation| validation.rule == rule).peekable();

        // These rules report a wrong type, which the schema also rejects.
        let checks_types = [TYPE_RULE, "etcd-settings"].contains(&rule);
        Self {
            schema: checks_types || BOUNDS.iter().any(|bound| bound.rule == Some(rule)),
            cel: of_rule.peek().is_some(),
            structural: of_rule.any(|validation| validation.variants == In::Both),
        }
    }
}

/// Returns the schema of the object.
pub fn schema(strength: Strength, cel: Cel) -> Result<Value, SchemaPathError> {
    let mut schema = object(vec![
        property(
            "apiVersion",
            String::schema(),
            &["Group and version: druid.gardener.cloud/v1alpha1."],
            &[],
        ),
        property("kind", String::schema(), &["Kind: Etcd."], &[]),
        ("metadata", json!({"type": "object"})),
        property("spec", OwnedSpec::schema(), &["The cluster that you want."], &[]),
        property(
            "status",
            OwnedStatus::schema(),
            &["The state of the cluster. Only the controller writes it."],
            &[],
        ),
    ]);

    node::describe(&mut schema, "", "An etcd cluster.")?;
    // Helm and Flux consider an object without a status ready. With this default they wait until
    // the controller has observed the object's generation.
    node::set(&mut schema, "status", "default", json!({"observedGeneration": -1}))?;
    bounds::apply(&mut schema, strength)?;

    if cel == Cel::Included {
        cel::apply(&mut schema, strength)?;
    }
    Ok(schema)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_path_of_the_tables_exists() {
        for strength in [Strength::Full, Strength::Structural] {
            definition(strength, Cel::Included).unwrap();
        }
    }

    #[test]
    fn full_crd_checks_each_field_that_declares_a_check() {
        let mut full = schema(Strength::Full, Cel::Included).unwrap();
        for field in crate::etcd::declared().iter().filter(|field| field.check.is_some()) {
            let node = node::at(&mut full, &field.path).unwrap();
            let has = |keyword| node.get(keyword).is_some();
            assert!(
                has("x-kubernetes-validations") || has("enum"),
                "{} needs a row in BOUNDS",
                field.path
            );
        }
    }

    #[test]
    fn every_field_is_described() {
        fn undescribed(path: &str, schema: &Value, found: &mut Vec<String>) {
            for (name, property) in schema["properties"].as_object().into_iter().flatten() {
                let path = format!("{path}.{name}");
                if property["description"].as_str().is_none_or(|text| text.len() < 8)
                    && path != ".metadata"
                {
                    found.push(path.clone());
                }
                undescribed(&path, property, found);
            }
            for part in ["items", "additionalProperties"].iter().filter_map(|part| schema.get(part))
            {
                undescribed(&format!("{path}[]"), part, found);
            }
        }

        let mut found = Vec::new();
        undescribed("", &schema(Strength::Full, Cel::Included).unwrap(), &mut found);
        assert_eq!(found, Vec::<String>::new());
    }
}
