//! Finds fields that the resource doesn't have. The API server rejects or drops them before it calls a webhook, so no
//! webhook can report them.

use super::own::{self, UNKNOWN_FIELD};
use super::placeholder;
use crate::diagnostics::{Finding, Level};
use crate::etcd::crd::{self, METADATA, Strength};
use crate::etcd::switches;
use crate::manifest::Part;
use crate::text::{nearest, quoted};
use serde_json::{Map, Value};
use std::sync::OnceLock;

/// Fields of earlier releases of etcd-druid, which older charts still write: their parent, their name, and the fix.
const FORMER: [(&str, &str, &str); 2] = [
    ("spec.etcd", "tls", "write clientUrlTls"),
    ("spec.backup", "compactionResources", "write it as resources below snapshotCompaction"),
];

/// The finding about a field that the resource doesn't have.
pub(super) struct UnknownField {
    pub(super) finding: Finding,
    pub(super) typo: Option<Typo>,
}

/// A name that is probably that of another field of the same object.
pub(super) struct Typo {
    pub(super) name: String,
    /// The path of that other field.
    pub(super) meant: String,
}

impl From<Finding> for UnknownField {
    fn from(finding: Finding) -> Self {
        Self { finding, typo: None }
    }
}

/// Returns the schema of the resource, as the CRD has it.
fn schema() -> &'static Value {
    static SCHEMA: OnceLock<Value> = OnceLock::new();
    // Tests find a table with a wrong path. Here it means only that no field is unknown.
    SCHEMA.get_or_init(|| crd::schema(Strength::Structural, false).unwrap_or_default())
}

/// Reports the fields of an Etcd that the resource doesn't have.
pub(super) fn unknown(etcd: Part<'_>) -> Vec<UnknownField> {
    let mut found = Vec::new();
    let Some(properties) = properties(schema()) else { return found };
    for (name, part) in etcd.fields() {
        match (name, properties.get(name)) {
            ("metadata", _) => metadata(part, &mut found),
            // SOPS needs it to decrypt the file, and removes it then.
            ("sops", _) => found.push(own::variable(part.location().at_key().span, &own::encrypted()).into()),
            (_, Some(schema)) => below(part, schema, name, &mut found),
            (_, None) => found.push(finding(part, name, "", &names(properties))),
        }
    }

    found
}

fn below(part: Part<'_>, schema: &Value, path: &str, found: &mut Vec<UnknownField>) {
    if let Some(items) = schema.get("items") {
        for (index, item) in part.items().enumerate() {
            below(item, items, &format!("{path}[{index}]"), found);
        }
    }

    let is_closed = schema.get("x-kubernetes-preserve-unknown-fields").is_none();
    let Some(properties) = properties(schema).filter(|_| is_closed) else { return };
    for (name, field) in part.fields() {
        match properties.get(name) {
            Some(schema) => below(field, schema, &format!("{path}.{name}"), found),
            None => found.push(finding(field, name, path, &names(properties))),
        }
    }
}

fn finding(part: Part<'_>, name: &str, path: &str, known: &[&str]) -> UnknownField {
    if let Some((.., help)) = FORMER.iter().find(|former| (former.0, former.1) == (path, name)) {
        return unknown_field(part, name, path, Some((*help).to_owned())).into();
    }
    if matches!(name, "enabled" | "enable" | "disabled") && switches().contains(&path) {
        let block = path.rsplit('.').next().unwrap_or_default();
        let help = match block {
            "tls" | "authentication" => {
                format!("write {block}: {{}} to switch it on, or remove {block} to switch it off")
            }
            "security" => "write tls: {} and authentication: {}".to_owned(),
            _ => format!("remove it: {block} is on if it is there"),
        };
        return unknown_field(part, name, path, Some(help)).into();
    }

    let is_miscased = known.iter().any(|known| known.eq_ignore_ascii_case(name));
    match elsewhere(name).filter(|_| !is_miscased) {
        Some(other) => {
            unknown_field(part, name, path, Some(format!("there is {other}, if that is meant"))).into()
        }
        None => mistyped(part, name, path, known),
    }
}

/// Reports a field with the known name that is nearest to it, if there is one.
fn mistyped(part: Part<'_>, name: &str, path: &str, known: &[&str]) -> UnknownField {
    let meant = nearest(name, known.iter().copied());
    let finding = unknown_field(part, name, path, meant.map(|known| format!("write \"{known}\"")));

    // A name with a dot stands for nested fields, and is no typo.
    let meant = meant.filter(|_| finding.rule == UNKNOWN_FIELD && !name.contains('.'));
    UnknownField {
        finding,
        typo: meant.map(|known| Typo { name: name.to_owned(), meant: join(path, known) }),
    }
}

/// Returns the path of the field with this name, if the resource has exactly one.
fn elsewhere(name: &str) -> Option<String> {
    let mut places = Vec::new();
    collect(properties(schema())?.get("spec")?, "spec", name, &mut places);
    match places.as_slice() {
        [only] => Some(only.clone()),
        _ => None,
    }
}

fn metadata(part: Part<'_>, found: &mut Vec<UnknownField>) {
    let unknown = part.fields().filter(|(name, _)| !METADATA.contains(name));
    found.extend(unknown.map(|(name, field)| mistyped(field, name, "metadata", &METADATA)));
}

fn unknown_field(part: Part<'_>, name: &str, path: &str, help: Option<String>) -> Finding {
    let span = part.location().at_key().span;
    if let Some(placeholder) = placeholder::find(name) {
        return own::variable(span, &own::not_replaced(placeholder));
    }

    let parent = if path.is_empty() { "an Etcd" } else { path };
    let message = format!("{} is no field of {parent}: kubectl rejects it", quoted(name));
    let help = help.unwrap_or_else(|| "remove it, or look for its name with kubectl explain etcd".to_owned());
    Finding {
        field: Some(join(path, name)),
        ..own::at(Level::Error, UNKNOWN_FIELD, span, message, Some(help))
    }
}

/// Returns the path of a field of the object at `path`.
fn join(path: &str, name: &str) -> String {
    if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") }
}

/// Returns the properties of an object with a known set of fields.
fn properties(schema: &Value) -> Option<&Map<String, Value>> {
    schema.get("properties").and_then(Value::as_object)
}

fn names(properties: &Map<String, Value>) -> Vec<&str> {
    properties.keys().map(String::as_str).collect()
}

/// Collects the paths of all fields with this name in a schema, also in lists of objects.
fn collect(schema: &Value, path: &str, name: &str, places: &mut Vec<String>) {
    if let Some(items) = schema.get("items") {
        collect(items, &format!("{path}[]"), name, places);
    }
    for (property, schema) in properties(schema).into_iter().flatten() {
        let path = format!("{path}.{property}");
        if property == name {
            places.push(path.clone());
        }
        collect(schema, &path, name, places);
    }
}
