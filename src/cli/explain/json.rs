//! Writes explanations as JSON. `docs/json.md` documents the format.
//!
//! An *entry* is a rule or a warning of the catalogue, and has a Markdown page. A *reason* is that
//! of a condition in an Etcd's status.

use serde::Serialize;
use serde_json::{Value, json};

use super::text::unwrapped;
use crate::etcd::conditions::explanation::Explanation;
use crate::etcd::crd::Enforcement;
use crate::rules::{Entry, Kind, Page, Section};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ListedEntry<'a> {
    id: &'a str,
    kind: &'static str,
    group: &'static str,
    runs: Vec<&'a str>,
    summary: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ExplainedEntry<'a> {
    #[serde(flatten)]
    listed: ListedEntry<'a>,
    crd: CrdEnforcement<'a>,
    why: String,
    without: String,
    since: String,
    example: Option<Example<'a>>,
    fixed: Option<Example<'a>>,
    related: Vec<String>,
}

/// What the CRD enforces by itself.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct CrdEnforcement<'a> {
    schema: bool,
    cel: bool,
    structural: bool,
    /// The part of the rule that the CRD can't check.
    not_seen: Option<&'a str>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Example<'a> {
    text: String,
    stored: Option<&'a str>,
    operation: &'static str,
    object: &'a str,
    answer: Option<String>,
}

/// The tags of the code blocks that hold an example's object in a rule's page, each with the
/// operation that the tag stands for.
const OPERATIONS: [(&str, &str); 5] = [
    ("create", "CREATE"),
    ("update", "UPDATE"),
    ("status", "UPDATE status"),
    ("delete", "DELETE"),
    ("lint", "lint"),
];

/// Returns reasons and entries as one array. A reason has the fields of an entry, and more.
pub(super) fn list(reasons: &[Explanation], entries: &[Entry]) -> Vec<Value> {
    let reasons = reasons.iter().map(|reason| {
        let mut fields = json!(reason);
        json_patch::merge(&mut fields, &json!({"kind": "reason", "group": "Status", "runs": []}));
        fields
    });
    reasons.chain(entries.iter().map(|entry| json!(ListedEntry::from(entry)))).collect()
}

/// Returns one explained entry as a JSON object.
pub(super) fn explain_entry(entry: &Entry) -> Value {
    let page = entry.page();
    let markdown = |title: &str| page.section(title).map_or_default(Section::markdown);
    let enforced = Enforcement::of(entry.id);

    json!(ExplainedEntry {
        listed: entry.into(),
        crd: CrdEnforcement {
            schema: enforced.schema,
            cel: enforced.cel,
            structural: enforced.structural,
            not_seen: entry.beyond_crd
        },
        why: markdown("Why"),
        without: markdown(match entry.kind {
            Kind::Rule => "What happens without it",
            Kind::Warning => "If you ignore it",
        }),
        since: page
            .section("Applies to")
            .map_or_else(|| "Every supported version.".to_owned(), Section::markdown),
        example: read_example(&page, "Example"),
        fixed: read_example(&page, "Fix"),
        related: page.section("Related").map_or_default(Section::named),
    })
}

impl<'a> From<&'a Entry> for ListedEntry<'a> {
    fn from(entry: &'a Entry) -> Self {
        let kind = match entry.kind {
            Kind::Rule => "rule",
            Kind::Warning => "warning",
        };
        let runs = entry.runs.split(", ").collect();
        Self { id: entry.id, kind, group: entry.group.title(), runs, summary: entry.summary }
    }
}

fn read_example<'a>(page: &'a Page<'_>, title: &str) -> Option<Example<'a>> {
    let section = page.section(title)?;
    let code = |kind: &str| section.code(kind).map(|(_, text)| text);
    let (kind, operation, object) = OPERATIONS
        .into_iter()
        .find_map(|(kind, operation)| Some((kind, operation, code(kind)?)))?;

    // The section `Fix` doesn't repeat the stored object of `Example`.
    let mut stored = code("stored");
    if stored.is_none() && matches!(kind, "update" | "status") {
        stored = page
            .section("Example")
            .and_then(|example| example.code("stored"))
            .map(|(_, text)| text);
    }

    Some(Example {
        text: section.prose(),
        stored,
        operation,
        object,
        answer: code("text").map(|text| unwrapped(text).trim_end().to_owned()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lint::entries;
    use std::collections::BTreeSet;

    fn keys(value: &Value) -> BTreeSet<&str> {
        value.as_object().unwrap().keys().map(String::as_str).collect()
    }

    #[test]
    fn the_list_holds_every_id_in_order() {
        let all: Vec<Entry> = entries().collect();
        let value: Vec<Value> = list(&[], &all);
        let listed: Vec<&str> = value.iter().map(|entry| entry["id"].as_str().unwrap()).collect();
        assert_eq!(listed, all.iter().map(|entry| entry.id).collect::<Vec<_>>());
    }

    /// Checks every explanation against the fields that the documentation lists.
    #[test]
    fn every_explanation_has_the_documented_fields() {
        let documentation = include_str!("../../../docs/json.md");
        let table = documentation.split_once("| field | type |").unwrap().1;
        let named: BTreeSet<&str> = table
            .lines()
            .filter_map(|line| line.strip_prefix("| `")?.split(" |").next())
            .flat_map(|names| names.split(", ").map(|name| name.trim_matches('`')))
            .collect();

        for entry in entries() {
            let value: Value = explain_entry(&entry);
            assert_eq!(keys(&value), named);
            for field in ["why", "since"] {
                assert!(!value[field].as_str().unwrap().is_empty(), "{}: {field}", entry.id);
            }

            let page = entry.page();
            let has_effect = ["What happens without it", "If you ignore it"]
                .iter()
                .any(|it| page.section(it).is_some());
            assert_eq!(value["without"] != "", has_effect, "{}", entry.id);

            if let Some(answer) = value["example"]["answer"].as_str() {
                assert!(answer.lines().all(|line| line.ends_with(']')), "{answer}");
            }
        }
    }

    #[test]
    fn update_example_has_the_stored_and_the_new_object() {
        let entry = entries().find(|entry| entry.id == "image-minor-jump").unwrap();
        let value: Value = explain_entry(&entry);
        for (part, image) in [("example", "3.7.3"), ("fixed", "3.6.16")] {
            assert_eq!(value[part]["operation"], "UPDATE");
            assert!(value[part]["stored"].as_str().unwrap().contains("etcd:3.5.30"), "{part}");
            assert!(value[part]["object"].as_str().unwrap().contains(image), "{part}");
        }
        assert!(
            value["without"].as_str().unwrap().contains("```text\npanic: not implemented\n```")
        );
    }
}
