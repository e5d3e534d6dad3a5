//! Reads `cases.yaml`, and builds the requests that it describes.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;
use serde_json::{Value, json};

use super::facts::Fact;
use crate::support::reviews;

/// Values by the paths of their fields. `null` removes a field.
type Edits = BTreeMap<String, Value>;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    excused: BTreeMap<String, String>,
    parents: Edits,
    keywords: BTreeMap<String, Vec<Fact>>,
    rejected: Vec<RejectedEntry>,
    accepted: Vec<AcceptedEntry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RejectedEntry {
    breaks: Fact,
    rule: String,
    stored: Option<Edits>,
    set: Edits,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AcceptedEntry {
    #[serde(default)]
    since: u8,
    stored: Option<Edits>,
    set: Edits,
}

static FILE: LazyLock<File> =
    LazyLock::new(|| serde_saphyr::from_str(include_str!("cases.yaml")).unwrap());

/// The creation of an Etcd, or its update.
#[derive(Debug)]
pub struct Request {
    pub old: Option<Value>,
    pub new: Value,
}

impl Request {
    fn from_edits(stored: Option<&Edits>, set: &Edits) -> Self {
        let old = stored.map(|stored| edit(&small_etcd(), stored));
        let new = edit(&old.clone().unwrap_or_else(small_etcd), set);
        Self { old, new }
    }

    pub fn to_review(&self) -> Value {
        match &self.old {
            Some(old) => reviews::update(old, &self.new),
            None => reviews::create(&self.new),
        }
    }
}

/// A request that breaks a limit or a CEL rule of etcd-druid.
pub struct Rejected {
    pub breaks: &'static Fact,
    /// The id of our rule.
    pub rule: &'static str,
    pub request: Request,
}

impl Rejected {
    /// Whether a cause of a rejection names the field of a limit. Any field fits a CEL rule.
    pub fn is_at_field(&self, cause: &Value) -> bool {
        let field = cause["field"].as_str().unwrap_or_default();
        let path = self.breaks.path.replace("[]", "[0]").replace("{}", "");
        match self.breaks.keyword.as_str() {
            "rule" => true,
            // The entries of the long list are equal, which is another mistake.
            "maxItems" => field == path,
            _ => field.starts_with(&path),
        }
    }
}

/// A request at the border of a limit or a rule.
pub struct Accepted {
    /// The minor version of the first release that accepts it.
    pub since: u8,
    pub request: Request,
}

/// Lists the fields within which the keywords of the schema need no case.
pub fn list_excused() -> impl Iterator<Item = &'static str> {
    FILE.excused.keys().map(String::as_str)
}

pub fn list_rejected() -> Vec<Rejected> {
    let mut all = Vec::new();
    for (rule, limits) in &FILE.keywords {
        for breaks in limits {
            all.push(Rejected { breaks, rule, request: break_limit(breaks) });
        }
    }

    for RejectedEntry { breaks, rule, stored, set } in &FILE.rejected {
        all.push(Rejected { breaks, rule, request: Request::from_edits(stored.as_ref(), set) });
    }
    all
}

pub fn list_accepted() -> Vec<Accepted> {
    let read = |AcceptedEntry { since, stored, set }: &AcceptedEntry| Accepted {
        since: *since,
        request: Request::from_edits(stored.as_ref(), set),
    };
    let parents = Accepted { since: 0, request: Request::from_edits(None, &FILE.parents) };
    FILE.accepted.iter().map(read).chain([parents]).collect()
}

/// Returns the creation of an Etcd that has a wrong value in one field.
fn break_limit(limit: &Fact) -> Request {
    let mut etcd = edit(&small_etcd(), &FILE.parents);
    let value = find_field(&mut etcd, &limit.path);
    let one_more = || limit.value.parse::<usize>().unwrap() + 1;

    *value = match limit.keyword.as_str() {
        "required" => Value::Null,
        "enum" | "pattern" => json!("not valid"),
        "minLength" => json!(""),
        "maxLength" => json!("a".repeat(one_more())),
        "minItems" => json!([]),
        "maxItems" => json!(vec![&value[0]; one_more()]),
        "unique" => json!([value[0], value[0]]),
        _ => panic!("{limit} needs an entry in `rejected`"),
    };
    Request { old: None, new: etcd }
}

fn small_etcd() -> Value {
    let mut etcd = reviews::etcd();
    etcd["spec"]["replicas"] = json!(3);
    etcd
}

fn edit(etcd: &Value, edits: &Edits) -> Value {
    let mut edited = etcd.clone();
    for (path, value) in edits {
        find_field(&mut edited, path).clone_from(value);
    }

    let mut without_nulls = json!({});
    json_patch::merge(&mut without_nulls, &edited);
    without_nulls
}

/// Returns a field, and creates it if necessary. `[]` is the first entry, and `{}` the key `cpu`.
fn find_field<'v>(etcd: &'v mut Value, path: &str) -> &'v mut Value {
    let path = path.replace("[]", ".0").replace("{}", ".cpu");
    path.split('.').fold(etcd, |parent, step| match step {
        "0" => &mut parent[0],
        name => &mut parent[name],
    })
}
