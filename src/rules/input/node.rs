//! A JSON value within a field of the spec that has one of Kubernetes' own types, such as a volume.
//!
//! No accessor fails: an absent field is `null`, and a value of another type reads as empty.

use serde_json::Value;

use crate::etcd::Path;
use crate::etcd::raw::items_of;

/// A value and its path, which becomes text only for a finding.
#[derive(Clone, Copy)]
pub(crate) struct JsonNode<'p, 'v> {
    pub(crate) path: Path<'p>,
    pub(crate) value: &'v Value,
}

impl<'v> JsonNode<'_, 'v> {
    pub(crate) const fn new(path: &'static str, value: &'v Value) -> Self {
        Self { path: Path::Field(&Path::Root, path), value }
    }

    pub(crate) fn field(&self, name: &'static str) -> JsonNode<'_, 'v> {
        JsonNode { path: Path::Field(&self.path, name), value: &self.value[name] }
    }

    /// Returns a field, or `null` for an empty string, which Kubernetes treats as absent.
    pub(crate) fn non_empty_field(&self, name: &'static str) -> JsonNode<'_, 'v> {
        let field = self.field(name);
        if field.value == "" { JsonNode { value: &Value::Null, ..field } } else { field }
    }

    pub(crate) fn items(&self) -> impl Iterator<Item = JsonNode<'_, 'v>> {
        let items = items_of(self.value).iter().enumerate();
        items.map(|(index, value)| JsonNode { path: Path::Index(&self.path, index), value })
    }

    /// Returns the items that have a name. The rules `type` and `required` report the other items.
    pub(crate) fn named_items(&self) -> impl Iterator<Item = JsonNode<'_, 'v>> {
        self.items().filter(|item| item.value["name"].is_string())
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = (&'v str, JsonNode<'_, 'v>)> {
        let entries = self.value.as_object().into_iter().flatten();
        entries.map(|(key, value)| {
            (key.as_str(), JsonNode { path: Path::Entry(&self.path, key), value })
        })
    }

    /// Returns the names of the fields that have a value.
    pub(crate) fn set_fields(&self) -> impl Iterator<Item = &'v str> {
        self.entries().filter(|(_, field)| field.is_set()).map(|(name, _)| name)
    }

    pub(crate) fn text(&self) -> &'v str {
        self.value.as_str().unwrap_or_default()
    }

    /// Returns the number of items.
    pub(crate) fn len(&self) -> usize {
        items_of(self.value).len()
    }

    pub(crate) fn is_set(&self) -> bool {
        !self.value.is_null()
    }

    pub(crate) fn is_empty_list(&self) -> bool {
        self.value.as_array().is_some_and(Vec::is_empty)
    }
}
