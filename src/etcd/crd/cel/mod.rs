//! The CEL rules of the CRD, which are about several fields or about changes.
//!
//! Each rule is attached to the deepest node of the schema that contains all fields which it reads.
//! The API server's ratcheting tolerates a stored violation only while that node is unchanged. The
//! root changes with every write, even of a label, and `spec` or `spec.etcd` with many. So a rule
//! that must be attached there, to read the name or the TLS settings, ratchets by itself: it also
//! reads the old object (`optionalOldSelf`), and accepts values that haven't changed.
//!
//! CEL can't read annotations, finalizers, the namespace or the deletion timestamp.
//!
//! The rules need Kubernetes 1.31, for regular expressions, `quantity`, `isIP` and `ip`.

mod changes;
mod fragments;
mod names;
mod own;
mod status;
mod urls;
mod values;

use super::node::{self, SchemaPathError};
use super::{In, Strength};
use serde_json::{Map, Value, json};

/// One validation rule of the CRD.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Validation {
    /// The rule of the catalogue that the expression enforces, completely or partly.
    pub rule: &'static str,
    /// The path of the rule's node in the schema, such as `spec.etcd`. The root's path is empty.
    pub path: &'static str,
    /// Which variants of the CRD contain the rule: the full one, the structural one, or both.
    pub variants: In,
    /// The field below the node that the error names.
    pub field: Option<&'static str>,
    /// The reason in the error.
    pub reason: Reason,
    /// The CEL expression, which is true for a valid object.
    pub expression: String,
    /// The error message without the rule's id, as a CEL expression of type string.
    pub message: String,
    /// Whether the API server also evaluates the expression on creation, with `oldSelf` as an
    /// optional value.
    pub old_is_optional: bool,
}

/// The reasons that Kubernetes supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The value is invalid.
    Invalid,
    /// The value is missing.
    Required,
    /// The value is a duplicate.
    Duplicate,
    /// The value can't be changed.
    Forbidden,
}

impl Reason {
    const fn name(self) -> &'static str {
        match self {
            Self::Invalid => "FieldValueInvalid",
            Self::Required => "FieldValueRequired",
            Self::Duplicate => "FieldValueDuplicate",
            Self::Forbidden => "FieldValueForbidden",
        }
    }
}

impl Validation {
    /// Creates a rule about a value, for the full CRD only and with the reason [`Reason::Invalid`].
    fn new(
        rule: &'static str,
        path: &'static str,
        expression: impl Into<String>,
        message: impl Into<String>,
    ) -> Self {
        Self {
            rule,
            path,
            variants: In::Full,
            field: None,
            reason: Reason::Invalid,
            expression: expression.into(),
            message: message.into(),
            old_is_optional: false,
        }
    }

    /// Creates a rule about a change, for both CRDs and with the reason [`Reason::Forbidden`].
    fn change(
        rule: &'static str,
        path: &'static str,
        expression: impl Into<String>,
        message: impl Into<String>,
    ) -> Self {
        Self {
            variants: In::Both,
            reason: Reason::Forbidden,
            ..Self::new(rule, path, expression, message)
        }
    }

    fn with_field_path(self, field: &'static str) -> Self {
        Self { field: Some(field), ..self }
    }

    fn with_reason(self, reason: Reason) -> Self {
        Self { reason, ..self }
    }

    fn with_optional_old_self(self) -> Self {
        Self { old_is_optional: true, ..self }
    }

    fn to_json(&self) -> Value {
        let mut json = Map::new();
        let mut insert = |key: &str, value: Value| json.insert(key.to_owned(), value);
        insert("rule", self.expression.clone().into());

        // The API server uses this message if `messageExpression` can't be evaluated.
        insert("message", format!("breaks the rule [{}]", self.rule).into());
        insert("messageExpression", format!("{} + ' [{}]'", self.message, self.rule).into());
        insert("reason", self.reason.name().into());

        if let Some(field) = self.field {
            insert("fieldPath", field.into());
        }
        if self.old_is_optional {
            insert("optionalOldSelf", true.into());
        }
        Value::Object(json)
    }
}

/// Returns all validation rules.
pub fn validations() -> Vec<Validation> {
    [
        changes::validations(),
        names::validations(),
        own::validations(),
        urls::validations(),
        values::validations(),
        status::validations(),
    ]
    .concat()
}

/// Adds the rules of one variant of the CRD to its schema, each at its node.
pub(super) fn apply(schema: &mut Value, strength: Strength) -> Result<(), SchemaPathError> {
    for validation in
        validations().iter().filter(|validation| validation.variants.applies_to(strength))
    {
        let node = node::at(schema, validation.path)?;
        match node.get_mut("x-kubernetes-validations").and_then(Value::as_array_mut) {
            Some(list) => list.push(validation.to_json()),
            None => {
                node::set(
                    schema,
                    validation.path,
                    "x-kubernetes-validations",
                    json!([validation.to_json()]),
                )?;
            }
        }
    }
    Ok(())
}

/// Returns a text as a CEL string literal.
fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "\\'"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn literal_escapes_quotes_and_backslashes() {
        assert_eq!(literal(r"can't \d"), r"'can\'t \\d'");
    }
}
