//! Turns the schema of a CRD into a flat list of facts, which can be compared and named.
//!
//! A CEL rule and a pattern are named by a hash of their text, which belongs to etcd-druid.

use std::collections::BTreeMap;
use std::fmt;

use aws_lc_rs::digest::{SHA256, digest};
use data_encoding::HEXLOWER;
use etcd_warden::internal::crd::{self, Cel, Strength};
use serde::Deserialize;
use serde_json::Value;

/// The path of the whole object.
const ROOT: &str = "(root)";

/// One statement of a schema. It is written as in `spec.volumes maxItems 5`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(from = "String")]
pub struct Fact {
    /// The field. `[]` is a list's entry, and `{}` a map's value.
    pub path: String,
    /// A keyword of the schema, or one of `field`, `rule` and `unique`.
    pub keyword: String,
    pub value: String,
}

impl Fact {
    pub fn new(path: &str, keyword: &str, value: &str) -> Self {
        Self { path: path.to_owned(), keyword: keyword.to_owned(), value: value.to_owned() }
    }

    /// Whether the fact is a CEL rule.
    pub fn is_rule(&self) -> bool {
        self.keyword == "rule"
    }

    /// Whether the fact is about a field, or about something within that field.
    pub fn is_within(&self, path: &str) -> bool {
        let rest = self.path.strip_prefix(path);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[', '{']))
    }
}

impl From<String> for Fact {
    fn from(text: String) -> Self {
        let (path, rest) = text.split_once(' ').expect(&text);
        let (keyword, value) = rest.split_once(' ').unwrap_or((rest, ""));
        Self::new(path, keyword, value)
    }
}

impl fmt::Display for Fact {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { path, keyword, value } = self;
        formatter.write_str(format!("{path} {keyword} {value}").trim_end())
    }
}

/// All facts of a CRD.
#[derive(Default)]
pub struct Facts {
    /// The message of each CEL rule. It is empty for other facts.
    messages: BTreeMap<Fact, String>,
}

impl Facts {
    pub fn from_crd(crd: &Value) -> Self {
        let mut facts = Self::default();
        for version in crd["spec"]["versions"].as_array().unwrap() {
            facts.add(ROOT, "version", &show(&version["name"]));
            facts.add(ROOT, "subresources", &show(&version["subresources"]));
            facts.add_schema(ROOT, &version["schema"]["openAPIV3Schema"]);
        }
        facts
    }

    pub fn from_own_crd(strength: Strength) -> Self {
        Self::from_crd(&crd::definition(strength, Cel::Included).unwrap())
    }

    pub fn all(&self) -> impl Iterator<Item = &Fact> {
        self.messages.keys()
    }

    pub fn contains(&self, fact: &Fact) -> bool {
        self.messages.contains_key(fact)
    }

    pub fn has_field(&self, path: &str) -> bool {
        self.contains(&Fact::new(path, "field", ""))
    }

    pub fn message_of(&self, fact: &Fact) -> &str {
        &self.messages[fact]
    }

    fn add(&mut self, path: &str, keyword: &str, value: &str) {
        self.messages.insert(Fact::new(path, keyword, value), String::new());
    }

    fn add_schema(&mut self, path: &str, schema: &Value) {
        let below = |name: &str| match path {
            ROOT => name.to_owned(),
            _ => format!("{path}.{name}"),
        };

        for (keyword, value) in schema.as_object().unwrap() {
            match keyword.as_str() {
                "description" | "x-kubernetes-list-map-keys" => {}
                "properties" => {
                    for (name, field) in value.as_object().unwrap() {
                        self.add(&below(name), "field", "");
                        self.add_schema(&below(name), field);
                    }
                }
                "items" => self.add_schema(&format!("{path}[]"), value),
                "additionalProperties" if value.is_object() => {
                    self.add_schema(&format!("{path}{{}}"), value);
                }
                "required" => {
                    for name in sort_words(value) {
                        self.add(&below(&name), keyword, "");
                    }
                }
                "enum" => self.add(path, keyword, &sort_words(value).join(" ")),
                "pattern" => self.add(path, keyword, &hash(value)),
                // A list without a type is atomic too.
                "x-kubernetes-list-type" if value == "atomic" => {}
                "x-kubernetes-list-type" => {
                    let keys = sort_words(&schema["x-kubernetes-list-map-keys"]);
                    self.add(path, "unique", &keys.join(" "));
                }
                "x-kubernetes-validations" => {
                    for rule in value.as_array().unwrap() {
                        let fact = Fact::new(path, "rule", &hash(&rule["rule"]));
                        self.messages.insert(fact, show(&rule["message"]));
                    }
                }
                _ => self.add(path, keyword, &show(value)),
            }
        }
    }
}

fn show(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn sort_words(list: &Value) -> Vec<String> {
    let mut words: Vec<String> = list.as_array().into_iter().flatten().map(show).collect();
    words.sort();
    words
}

/// Returns eight hexadecimal digits, which don't depend on how the text is wrapped.
fn hash(text: &Value) -> String {
    let words: Vec<&str> = text.as_str().unwrap().split_whitespace().collect();
    HEXLOWER.encode(&digest(&SHA256, words.join(" ").as_bytes()).as_ref()[..4])
}
