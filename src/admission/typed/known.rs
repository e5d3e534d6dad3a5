//! The names of all fields that a review of an Etcd can have.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde_json::Value;

use crate::admission::review::{GroupVersionKind, GroupVersionResource, Request, Review, UserInfo};
use crate::etcd::crd::{self, METADATA, Strength};

/// A value of a review.
#[derive(Clone, Default)]
pub(super) struct Known {
    /// The fields of an object, or of each object in a list. Empty if any field is allowed.
    pub(super) fields: BTreeMap<String, Self>,
    pub(super) is_list: bool,
}

/// The fields of an AdmissionReview: those that the server reads, and the others of `admission.k8s.io/v1`.
pub(super) static REVIEW: LazyLock<Known> = LazyLock::new(|| {
    let schema = crd::schema(Strength::Structural, false).unwrap_or_default();
    let etcd = Known::of_schema(&schema).with("metadata", Known::of_names(METADATA));
    let request = Known::of_struct(Request::FIELDS, &["options", "requestSubResource"])
        .with("kind", Known::of_struct(GroupVersionKind::FIELDS, &[]))
        .with("resource", Known::of_struct(GroupVersionResource::FIELDS, &[]))
        .with("userInfo", Known::of_struct(UserInfo::FIELDS, &["uid"]))
        .with("object", etcd.clone())
        .with("oldObject", etcd);
    Known::of_struct(Review::FIELDS, &["response"]).with("request", request)
});

impl Known {
    fn of_names<'n>(names: impl IntoIterator<Item = &'n str>) -> Self {
        Self {
            fields: names.into_iter().map(|name| (name.to_owned(), Self::default())).collect(),
            is_list: false,
        }
    }

    fn of_struct(read: &[(&str, &str)], unread: &[&str]) -> Self {
        Self::of_names(read.iter().map(|(_, name)| name).chain(unread).copied())
    }

    fn of_schema(schema: &Value) -> Self {
        if let Some(items) = schema.get("items") {
            return Self { is_list: true, ..Self::of_schema(items) };
        }
        if schema.get("x-kubernetes-preserve-unknown-fields").is_some() {
            return Self::default();
        }

        let properties = schema.get("properties").and_then(Value::as_object).into_iter().flatten();
        Self {
            fields: properties.map(|(name, field)| (name.clone(), Self::of_schema(field))).collect(),
            is_list: false,
        }
    }

    fn with(mut self, name: &str, field: Self) -> Self {
        self.fields.insert(name.to_owned(), field);
        self
    }

    /// Returns the path of each field with this name, in any letter case.
    pub(super) fn places_of(&self, name: &str) -> Vec<Vec<&str>> {
        let mut places = Vec::new();
        for (known, field) in &self.fields {
            if known.eq_ignore_ascii_case(name) {
                places.push(vec![known.as_str()]);
            }
            for mut place in field.places_of(name) {
                place.insert(0, known);
                places.push(place);
            }
        }

        places
    }
}
