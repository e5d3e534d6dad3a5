//! Converts the borrowed structs of the resource, which the rules read, to the owned structs, which
//! the controller reads: `Spec<'a>` to `OwnedSpec`, for example.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::field::Field;
use super::raw::Raw;
use super::scalar::{Int, IntOrText, StringMap, Text};

/// A value that has an owned form.
pub(crate) trait Own<T> {
    /// Returns the owned form, or `None` if that can't hold the value, as with a wrong type.
    ///
    /// A caller that only wants to compare two versions passes the other version as
    /// `omit_if_equal`. Each list, map and [`Raw`] value that is equal in both is then omitted,
    /// which saves most of the cost. Scalars are always converted.
    fn own(&self, omit_if_equal: Option<&Self>) -> Option<T>;
}

impl<T, V: Own<T>> Own<T> for Field<V> {
    fn own(&self, omit_if_equal: Option<&Self>) -> Option<T> {
        self.get()?.own(omit_if_equal.and_then(Self::get))
    }
}

impl Own<String> for Text<'_> {
    fn own(&self, _: Option<&Self>) -> Option<String> {
        Some(self.to_string())
    }
}

impl Own<Self> for bool {
    fn own(&self, _: Option<&Self>) -> Option<Self> {
        Some(*self)
    }
}

impl<N: TryFrom<i64>, const BITS: u32> Own<N> for Int<BITS> {
    fn own(&self, _: Option<&Self>) -> Option<N> {
        self.0.try_into().ok()
    }
}

impl Own<IntOrText<'static>> for IntOrText<'_> {
    fn own(&self, _: Option<&Self>) -> Option<IntOrText<'static>> {
        Some(self.to_static())
    }
}

impl Own<BTreeMap<String, String>> for StringMap<'_> {
    fn own(&self, omit_if_equal: Option<&Self>) -> Option<BTreeMap<String, String>> {
        let entries =
            self.0.iter().filter_map(|(key, value)| Some((key.to_string(), value.own(None)?)));
        (omit_if_equal != Some(self)).then(|| entries.collect())
    }
}

impl<T, V: Own<T> + PartialEq> Own<Vec<T>> for Vec<V> {
    fn own(&self, omit_if_equal: Option<&Self>) -> Option<Vec<T>> {
        (omit_if_equal != Some(self))
            .then(|| self.iter().filter_map(|item| item.own(None)).collect())
    }
}

impl<T: DeserializeOwned> Own<T> for Raw {
    fn own(&self, omit_if_equal: Option<&Self>) -> Option<T> {
        if omit_if_equal == Some(self) { None } else { read_owned(self.value()).ok() }
    }
}

/// Reads an owned struct, or one of Kubernetes' own types, from JSON that the API server has
/// accepted.
pub(crate) fn read_owned<T: DeserializeOwned>(value: Value) -> Result<T, serde_json::Error> {
    // A field that is `null` is the same as absent.
    let mut value = without_nulls(value);
    write_quantities_as_text(&mut value);
    serde_json::from_value(value)
}

/// Removes every `null`: the API server rejects `null` in a field that isn't nullable.
pub(crate) fn without_nulls(value: Value) -> Value {
    match value {
        Value::Array(items) => items.into_iter().map(without_nulls).collect(),
        Value::Object(fields) => fields
            .into_iter()
            .filter(|(_, value)| !value.is_null())
            .map(|(key, value)| (key, without_nulls(value)))
            .collect(),
        other => other,
    }
}

/// Turns the numbers in `requests` and `limits` into strings. The CRD accepts both, Kubernetes' own
/// type only strings.
fn write_quantities_as_text(value: &mut Value) {
    for (key, value) in value.as_object_mut().into_iter().flatten() {
        match value {
            Value::Object(quantities) if key == "requests" || key == "limits" => {
                for quantity in quantities.values_mut().filter(|quantity| quantity.is_number()) {
                    *quantity = quantity.to_string().into();
                }
            }
            value => write_quantities_as_text(value),
        }
    }
}
