//! Finds the fields of an object whose values aren't known yet, because they have a placeholder
//! such as `${CLASS}`.
//!
//! In an update, both the manifest and the stored object are searched. The *other object* is the
//! one that isn't being searched.

use serde_json::Value;

use crate::base::text::escaped;
use crate::base::text::placeholder;
use crate::etcd::raw::at;

/// The annotation with which argocd-vault-plugin replaces each `<key>`.
const VAULT_PATH: &str = "avp.kubernetes.io/path";

/// Replaces the other object's value where a list's item has no certain partner. A string
/// that is compared with it is [`Counterpart::Different`], whereas `None` would give `Absent`.
static UNMATCHED_IN_LIST: Value = Value::Null;

/// A field with a placeholder in the value or in the key.
pub(super) struct UnknownValue<'v> {
    /// The keys and indices that lead to the field, escaped as in messages.
    steps: Vec<String>,
    /// The Kubernetes field path.
    pub(super) field: String,
    pub(super) placeholder: &'v str,
    /// The value with the placeholder. `None` if the placeholder is in the key.
    pub(super) value: Option<&'v str>,
    pub(super) counterpart: Counterpart,
}

/// What the other object of an update has in the same place.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Counterpart {
    /// The other object lacks the field. An item of a list never counts as absent, since the item
    /// may have moved.
    Absent,
    Same,
    Different,
}

/// Where an unknown field is, seen from a field path.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Relation {
    /// The unknown field is the field at the path, or a parent of that field.
    Covers,
    /// The unknown field is below the field at the path.
    Within,
    /// Neither field contains the other.
    Apart,
}

impl UnknownValue<'_> {
    /// Compares the field's path with a field path, in which `*` is any key or index.
    pub(super) fn relation(&self, mut path: &str) -> Relation {
        for step in &self.steps {
            if path.is_empty() {
                return Relation::Within;
            }
            let Some(rest) = strip_step(path, step).or_else(|| strip_step(path, "*")) else {
                return Relation::Apart;
            };
            path = rest;
        }
        Relation::Covers
    }

    /// Returns the last key or index of the field's path.
    pub(super) fn key(&self) -> &str {
        self.steps.last().map_or("", String::as_str)
    }

    /// Returns the field's name, if the field is in `spec.etcd.settings`.
    pub(super) fn etcd_setting(&self) -> Option<&str> {
        let (name, parents) = self.steps.split_last()?;
        (parents == ["spec", "etcd", "settings"]).then_some(name)
    }

    /// Whether the field is in the spec, and not in a part that holds free text.
    pub(super) fn is_structured_spec_field(&self) -> bool {
        let is_text = |step: &String| matches!(step.as_str(), "labels" | "annotations" | "env");
        self.steps.first().is_some_and(|step| step == "spec") && !self.steps.iter().any(is_text)
    }
}

/// Returns the rest of a path, if it begins with `step`, `.step` or `[step]`.
fn strip_step<'p>(path: &'p str, step: &str) -> Option<&'p str> {
    if let Some(inner) = path.strip_prefix('[') {
        return inner.strip_prefix(step)?.strip_prefix(']');
    }
    let rest = path.strip_prefix('.').unwrap_or(path).strip_prefix(step)?;
    (rest.is_empty() || rest.starts_with(['.', '['])).then_some(rest)
}

/// Returns the unknown fields of an object. `other` is the other object of an update.
pub(super) fn find<'v>(object: &'v Value, other: Option<&Value>) -> Vec<UnknownValue<'v>> {
    let uses_vault_plugin = at(object, "metadata.annotations").get(VAULT_PATH).is_some();
    let mut search = PlaceholderSearch { uses_vault_plugin, steps: Vec::new(), found: Vec::new() };
    search.visit(object, other);
    search.found
}

enum PathStep<'v> {
    Key(&'v str),
    Index(usize),
}

struct PlaceholderSearch<'v> {
    /// Whether a text such as `<password>` is a placeholder, which it is only with [`VAULT_PATH`].
    uses_vault_plugin: bool,
    steps: Vec<PathStep<'v>>,
    found: Vec<UnknownValue<'v>>,
}

impl<'v> PlaceholderSearch<'v> {
    /// Searches a value. `other` is the other object's value at the same path.
    fn visit(&mut self, value: &'v Value, other: Option<&Value>) {
        match value {
            Value::String(text) => {
                if let Some(placeholder) = self.placeholder_in(text) {
                    self.add(placeholder, Some(text), compare_counterpart(value, other));
                }
            }
            Value::Array(items) => {
                // If a list of strings grows or shrinks, even an unchanged placeholder counts as
                // changed: from `[$A]` to `[$A, x]`, the added `x` may be the value of `$A`.
                let is_resized =
                    other.and_then(Value::as_array).is_some_and(|other| other.len() != items.len());
                let other = if is_resized && items.iter().all(Value::is_string) {
                    Some(&UNMATCHED_IN_LIST)
                } else {
                    other
                };

                for (index, item) in items.iter().enumerate() {
                    self.steps.push(PathStep::Index(index));
                    let other_item =
                        other.map(|other| other.get(index).unwrap_or(&UNMATCHED_IN_LIST));
                    self.visit(item, other_item);
                    self.steps.pop();
                }
            }
            Value::Object(fields) => {
                for (key, field) in fields {
                    self.steps.push(PathStep::Key(key));
                    let other = match other.map(|other| other.get(key)) {
                        Some(Some(other_field)) => Some(other_field),
                        // The enclosing item may have moved, so the field isn't certainly absent.
                        Some(None) if self.is_in_list() => Some(&UNMATCHED_IN_LIST),
                        Some(None) | None => None,
                    };

                    match placeholder::find(key) {
                        Some(placeholder) => {
                            self.add(placeholder, None, compare_counterpart(field, other));
                        }
                        None => self.visit(field, other),
                    }
                    self.steps.pop();
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    fn is_in_list(&self) -> bool {
        self.steps.iter().any(|step| matches!(step, PathStep::Index(_)))
    }

    fn placeholder_in(&self, text: &'v str) -> Option<&'v str> {
        // In these fields, `$(NAME)` is Kubernetes' own syntax, and no placeholder. Splitting at
        // `$(` hides it from the search.
        let is_expanded = matches!(
            self.steps.as_slice(),
            [.., PathStep::Key("env"), PathStep::Index(_), PathStep::Key("value")]
                | [.., PathStep::Key("subPathExpr")]
        );
        let found = if is_expanded {
            text.split("$(").find_map(placeholder::find)
        } else {
            placeholder::find(text)
        };
        if found.is_none() && self.uses_vault_plugin { placeholder::find_key(text) } else { found }
    }

    fn add(&mut self, placeholder: &'v str, value: Option<&'v str>, counterpart: Counterpart) {
        let mut steps = Vec::new();
        let mut field = String::new();
        for step in &self.steps {
            let (name, is_plain) = match step {
                PathStep::Key(key) => (escaped(key), !key.contains(['.', '['])),
                PathStep::Index(index) => (index.to_string(), false),
            };
            field.extend(if is_plain { [".", &name, ""] } else { ["[", &name, "]"] });
            steps.push(name);
        }

        let field = field.trim_start_matches('.').to_owned();
        self.found.push(UnknownValue { steps, field, placeholder, value, counterpart });
    }
}

fn compare_counterpart(value: &Value, other: Option<&Value>) -> Counterpart {
    match other {
        None => Counterpart::Absent,
        Some(other) if other == value => Counterpart::Same,
        Some(_) => Counterpart::Different,
    }
}
