//! Finds fields that the resource doesn't have. The API server rejects or prunes such fields before
//! calling a webhook, so no webhook can report an unknown field.

use super::own::{self, UNKNOWN_FIELD};
use crate::base::text::known_fields::KnownFields;
use crate::base::text::placeholder;
use crate::base::text::quoted;
use crate::base::text::typos::nearest;
use crate::etcd::audited::filter_key;
use crate::etcd::crd::{self, Cel, METADATA, Strength};
use crate::etcd::switches;
use crate::lint::diagnostics::{Finding, Level};
use crate::lint::manifest::Part;
use std::sync::LazyLock;

/// Fields of earlier releases of etcd-druid, which older charts still write: the parent's path, the
/// name, and the fix.
const FORMER_FIELDS: [(&str, &str, &str); 2] = [
    ("spec.etcd", "tls", "write clientUrlTls"),
    ("spec.backup", "compactionResources", "write it as resources below snapshotCompaction"),
];

/// The finding about a field that the resource doesn't have.
pub(super) struct UnknownField {
    pub(super) finding: Finding,
    pub(super) typo: Option<Typo>,
}

/// A name that is probably a typo of another field of the same object.
pub(super) struct Typo {
    pub(super) name: String,
    /// The path of the field that was meant.
    pub(super) meant: String,
}

impl From<Finding> for UnknownField {
    fn from(finding: Finding) -> Self {
        Self { finding, typo: None }
    }
}

/// The fields of the resource, as the CRD has them.
static ETCD_FIELDS: LazyLock<KnownFields> = LazyLock::new(|| {
    // Only a bug keeps the schema from being built, which tests catch. The schema is then empty,
    // and `find_unknown` reports nothing.
    KnownFields::from_schema(&crd::schema(Strength::Structural, Cel::Omitted).unwrap_or_default())
});

/// Reports the fields of an Etcd that the resource doesn't have.
pub(super) fn find_unknown(etcd: Part<'_>) -> Vec<UnknownField> {
    let mut found = Vec::new();
    if ETCD_FIELDS.fields.is_empty() {
        return found;
    }

    for (name, part) in etcd.fields() {
        match (name, ETCD_FIELDS.fields.get(name)) {
            ("metadata", _) => check_metadata(part, &mut found),
            // SOPS needs this field to decrypt the file, and then removes the field.
            ("sops", _) => {
                found.push(own::variable(part.location().at_key().span, &own::encrypted()).into());
            }
            (_, Some(known)) => check_value(part, known, name, &mut found),
            (_, None) => found.push(explain_unknown(part, name, "", &ETCD_FIELDS)),
        }
    }

    found
}

fn check_metadata(part: Part<'_>, found: &mut Vec<UnknownField>) {
    let unknown = part.fields().filter(|(name, _)| !METADATA.contains(name));
    found.extend(unknown.map(|(name, field)| suggest_nearest(field, name, "metadata", METADATA)));
}

fn check_value(part: Part<'_>, known: &KnownFields, path: &str, found: &mut Vec<UnknownField>) {
    // The schema lists no fields for a scalar, or for a map with free keys.
    if known.fields.is_empty() {
        return;
    }

    if known.is_list {
        for (index, item) in part.items().enumerate() {
            check_object(item, known, &format!("{path}[{index}]"), found);
        }
    } else {
        check_object(part, known, path, found);
    }
}

fn check_object(object: Part<'_>, known: &KnownFields, path: &str, found: &mut Vec<UnknownField>) {
    for (name, field) in object.fields() {
        match known.fields.get(name) {
            Some(nested) => check_value(field, nested, &format!("{path}.{name}"), found),
            None => found.push(explain_unknown(field, name, path, known)),
        }
    }
}

/// Reports an unknown field of the object at `path`, with the most specific help.
fn explain_unknown(part: Part<'_>, name: &str, path: &str, siblings: &KnownFields) -> UnknownField {
    if let Some((.., help)) =
        FORMER_FIELDS.iter().find(|(parent, former, _)| *parent == path && *former == name)
    {
        return unknown_field(part, name, path, Some((*help).to_owned())).into();
    }
    // `switches` are the blocks that are on if they are present, such as `tls: {}`.
    if matches!(name, "enabled" | "enable" | "disabled") && switches().contains(&path) {
        return unknown_field(part, name, path, Some(explain_switch(path))).into();
    }

    // The field may be misplaced, unless a sibling differs from its name only in case.
    let is_miscased = siblings.names().any(|known| known.eq_ignore_ascii_case(name));
    if !is_miscased && let Some(other) = find_only_path(name) {
        return unknown_field(
            part,
            name,
            path,
            Some(format!("there is {other}, if that is meant")),
        )
        .into();
    }

    suggest_nearest(part, name, path, siblings.names())
}

/// Explains how to enable a block that has no field `enabled`.
fn explain_switch(path: &str) -> String {
    let block = path.rsplit('.').next().unwrap_or_default();
    match block {
        "tls" | "authentication" => {
            format!("write {block}: {{}} to switch it on, or remove {block} to switch it off")
        }
        "security" => "write tls: {} and authentication: {}".to_owned(),
        _ => format!("remove it: {block} is on if it is there"),
    }
}

/// Reports an unknown field, and suggests the nearest known name if there is one.
fn suggest_nearest<'k>(
    part: Part<'_>,
    name: &str,
    path: &str,
    known: impl IntoIterator<Item = &'k str>,
) -> UnknownField {
    let meant = nearest(name, known);
    let finding = unknown_field(part, name, path, meant.map(|known| format!("write \"{known}\"")));

    // Neither a placeholder is a typo, nor a name such as `etcd.image`, which means nested fields.
    let has_placeholder = finding.rule != UNKNOWN_FIELD;
    if has_placeholder || name.contains('.') {
        return finding.into();
    }

    let typo = meant.map(|known| Typo {
        name: filter_key(name).unwrap_or_else(|| name.to_owned()),
        meant: join_path(path, known),
    });
    UnknownField { finding, typo }
}

/// Returns the path of the field with this name, if the spec has exactly one. `[]` marks each list
/// on the path.
fn find_only_path(name: &str) -> Option<String> {
    let spec = ETCD_FIELDS.fields.get("spec")?;
    let mut paths = spec.find_paths(name);
    paths.retain(|path| path.last() == Some(&name));
    let [only] = paths.as_slice() else { return None };
    let (_, parents) = only.split_last()?;

    let mut path = "spec".to_owned();
    let mut known = spec;
    for parent in parents {
        known = known.fields.get(*parent)?;
        path = join_path(&path, parent);
        if known.is_list {
            path.push_str("[]");
        }
    }

    Some(join_path(&path, name))
}

/// Reports an unknown field. A name with a placeholder only gets the warning `variable`.
fn unknown_field(part: Part<'_>, name: &str, path: &str, help: Option<String>) -> Finding {
    let span = part.location().at_key().span;
    if let Some(placeholder) = placeholder::find(name) {
        return own::variable(span, &own::not_replaced(placeholder));
    }

    let clean = filter_key(name);
    let name = clean.as_deref().unwrap_or(name);
    let parent = if path.is_empty() { "an Etcd" } else { path };
    let message = format!("{} is no field of {parent}: kubectl rejects it", quoted(name));
    let help = help
        .unwrap_or_else(|| "remove it, or look for its name with kubectl explain etcd".to_owned());
    Finding {
        field: Some(join_path(path, name)),
        ..own::at(Level::Error, UNKNOWN_FIELD, span, message, Some(help))
    }
}

/// Returns the path of a field of the object at `path`.
fn join_path(path: &str, name: &str) -> String {
    if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") }
}
