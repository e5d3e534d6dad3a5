//! Generates the reference of the resource's fields from its definition.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use etcd_warden::internal::controller::why_ignored;
use etcd_warden::internal::crd::{self, BOUNDS, Cel, Strength, validations};
use serde_json::{Map, Value};

use super::generated::check_part;

/// Objects without a section: Kubernetes' own types, which its documentation explains, and
/// references to a Secret.
fn has_section(name: &str) -> bool {
    ![
        "selector",
        "labelSelector",
        "resources",
        "affinity",
        "tolerations",
        "topologySpreadConstraints",
    ]
    .contains(&name)
        && !["env", "volumes", "volumeMounts"].contains(&name)
        && !is_reference(name)
}

fn is_reference(name: &str) -> bool {
    name.to_lowercase().ends_with("secretref")
}

/// An object of the resource, and its path.
struct Section<'s> {
    path: String,
    properties: &'s Map<String, Value>,
}

/// Returns the object at a path, and those below it, in the order of the definition.
fn sections<'s>(path: &str, schema: &'s Value, found: &mut Vec<Section<'s>>) {
    let schema = schema.get("items").unwrap_or(schema);
    let Some(properties) = schema["properties"].as_object() else { return };
    found.push(Section { path: path.to_owned(), properties });
    for (name, schema) in properties {
        if has_section(name) {
            let list = if schema["type"] == "array" { "[]" } else { "" };
            sections(&format!("{path}.{name}{list}"), schema, found);
        }
    }
}

/// Returns the rules that the definition enforces for a field.
fn rules(path: &str) -> BTreeSet<&'static str> {
    let bounds = BOUNDS.iter().filter(|bound| bound.path == path).filter_map(|bound| bound.rule);
    let validations = validations();
    let of_field = validations.iter().filter(|validation| {
        let field = validation.field.map_or_default(|field| format!(".{field}"));
        format!("{}{field}", validation.path).trim_start_matches('.') == path
    });
    bounds.chain(of_field.map(|validation| validation.rule)).collect()
}

fn type_name(schema: &Value) -> String {
    match schema["type"].as_str() {
        Some("array") => format!("list of {}", type_name(&schema["items"])),
        Some("object") if schema["additionalProperties"].is_object() => "map of strings".to_owned(),
        Some(name) => name.to_owned(),
        None => "integer or string".to_owned(),
    }
}

fn note_on_support(path: &str) -> Option<String> {
    why_ignored(path).map(|why| format!("**Not supported by the controller:** {why}."))
}

fn row(section: &str, name: &str, schema: &Value, documented: &BTreeSet<String>) -> String {
    let path = format!("{section}.{name}");
    let below =
        [path.clone(), format!("{path}[]")].into_iter().find(|path| documented.contains(path));
    let field = below
        .map_or_else(|| format!("`{name}`"), |below| format!("[`{name}`](#{})", anchor(&below)));
    let description = schema["description"].as_str().unwrap_or_default();
    let description = markdown(description.split(" Default: ").next().unwrap_or_default());
    let description = match note_on_support(&path) {
        Some(note) if note_on_support(section).is_none() => format!("{description} {note}"),
        _ => description,
    };

    let kind =
        if is_reference(name) { "reference to a Secret".to_owned() } else { type_name(schema) };
    let default = schema.get("default").map_or_default(|default| format!(" Default: `{default}`."));
    let rules: Vec<String> = rules(&path)
        .union(&rules(&format!("{path}[]")))
        .map(|rule| format!("[`{rule}`](rules/{rule}.md)"))
        .collect();
    let rules =
        if rules.is_empty() { String::new() } else { format!("<br>Rules: {}", rules.join(", ")) };
    format!("| {field}<br>{kind} | {description}{default}{rules} |\n")
}

/// Returns plain text as Markdown. Values in quotes become code, so that the site doesn't curl
/// their quotes.
pub(crate) fn markdown(text: &str) -> String {
    let special = |c: char| if "\\*_<|`[".contains(c) { format!("\\{c}") } else { c.to_string() };
    let part = |(at, part): (usize, &str)| {
        if at % 2 == 1 { format!("`\"{part}\"`") } else { part.chars().map(special).collect() }
    };
    text.split('"').enumerate().map(part).collect()
}

fn anchor(path: &str) -> String {
    path.chars().filter(char::is_ascii_alphanumeric).collect::<String>().to_lowercase()
}

#[test]
fn fields_are_documented() {
    let schema = crd::schema(Strength::Full, Cel::Omitted).expect("a schema");
    let mut found = Vec::new();
    for part in ["spec", "status"] {
        sections(part, &schema["properties"][part], &mut found);
    }

    assert!(found.len() > 10, "{}", found.len());
    let documented: BTreeSet<String> = found.iter().map(|section| section.path.clone()).collect();
    let mut text = String::new();
    let mut first_with_rows = BTreeMap::new();
    for Section { path, properties } in &found {
        let _ = write!(text, "## `{path}`\n\n");
        if let Some(note) = note_on_support(path) {
            let _ = write!(text, "{note}\n\n");
        }

        let rows: String =
            properties.iter().map(|(name, schema)| row(path, name, schema, &documented)).collect();
        let first = *first_with_rows.entry(rows.clone()).or_insert(path);
        if first == path {
            let _ = writeln!(text, "| field | meaning |\n|---|---|\n{rows}");
        } else {
            let _ = write!(text, "Has the fields of [`{first}`](#{}).\n\n", anchor(first));
        }
    }

    check_part("docs/fields.md", "fields", &text);
}

#[test]
fn fields_of_a_task_are_documented() {
    let crd: Value =
        serde_saphyr::from_str(include_str!("../../../manifests/crd/etcdopstasks.yaml")).unwrap();
    let mut found = Vec::new();
    for part in ["spec", "status"] {
        sections(
            part,
            &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"][part],
            &mut found,
        );
    }

    let mut rows = BTreeSet::new();
    for Section { path, properties } in found {
        rows.extend(properties.iter().map(|(name, schema)| {
            (
                format!("{path}.{name}"),
                row("task", &format!("{path}.{name}"), schema, &BTreeSet::new()),
            )
        }));
    }

    let table = rows
        .into_iter()
        .fold(String::from("| field | meaning |\n|---|---|\n"), |table, (_, row)| table + &row);
    check_part("docs/fields.md", "task", &table);
}
