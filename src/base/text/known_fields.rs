//! The field names that a schema allows, as a tree in which unknown and misplaced fields are looked
//! up.

use std::collections::BTreeMap;

use serde_json::Value;

/// The known fields of an object, or of each object in a list.
#[derive(Clone, Default)]
pub(crate) struct KnownFields {
    /// Empty if any field is allowed.
    pub(crate) fields: BTreeMap<String, Self>,
    pub(crate) is_list: bool,
}

impl KnownFields {
    /// Returns an object with these fields, each of which may have any content.
    pub(crate) fn from_names<'n>(names: impl IntoIterator<Item = &'n str>) -> Self {
        Self {
            fields: names.into_iter().map(|name| (name.to_owned(), Self::default())).collect(),
            is_list: false,
        }
    }

    /// Reads the fields from the structural schema of a CRD.
    pub(crate) fn from_schema(schema: &Value) -> Self {
        if let Some(items) = schema.get("items") {
            return Self { is_list: true, ..Self::from_schema(items) };
        }
        if schema.get("x-kubernetes-preserve-unknown-fields").is_some() {
            return Self::default();
        }

        let properties = schema.get("properties").and_then(Value::as_object).into_iter().flatten();
        Self {
            fields: properties
                .map(|(name, field)| (name.clone(), Self::from_schema(field)))
                .collect(),
            is_list: false,
        }
    }

    /// Adds or replaces a field.
    pub(crate) fn with_field(mut self, name: &str, field: Self) -> Self {
        self.fields.insert(name.to_owned(), field);
        self
    }

    /// Lists the names of the object's own fields.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.fields.keys().map(String::as_str)
    }

    /// Returns the path of each field with this name, at any depth and in any letter case.
    pub(crate) fn find_paths(&self, name: &str) -> Vec<Vec<&str>> {
        let mut paths = Vec::new();
        for (known, field) in &self.fields {
            if known.eq_ignore_ascii_case(name) {
                paths.push(vec![known.as_str()]);
            }
            for mut path in field.find_paths(name) {
                path.insert(0, known);
                paths.push(path);
            }
        }

        paths
    }
}
