//! Turns the project's fixtures into requests to an API server.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

/// A fixture that an API server could have sent.
#[derive(Clone, Debug)]
pub struct Case {
    /// Its directory: a rule, a warning, or a kind of odd input.
    pub folder: String,
    /// Its file name without the extension.
    pub name: String,
    /// Whether the rules accept it.
    pub accepted: bool,
    pub operation: String,
    /// `""`, `/status` or `/scale`.
    pub subresource: String,
    pub namespace: String,
    pub object_name: String,
    pub object: Value,
    pub old: Value,
    pub user: Value,
    /// Whether a deletion leaves the dependent objects.
    pub orphans: bool,
    /// Flags of the server that validates it.
    pub flags: Vec<String>,
}

/// Folders of reviews that no API server sends.
const UNSENT: [&str; 5] =
    ["malformed", "review-incomplete", "review-typo", "short", "wrong-registration"];

impl Case {
    /// Returns all fixtures for `/validate` that contain the objects which their operation needs.
    pub fn all() -> Vec<Self> {
        let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures");
        let sent = |path: &PathBuf| !UNSENT.iter().any(|folder| path.ends_with(folder));

        // `STORED.json` has other Etcds that would have to be there.
        let is_alone =
            |path: &PathBuf| !path.join("HOOK").exists() && !path.join("STORED.json").exists();
        let validated = |path: &PathBuf| path.is_dir() && is_alone(path) && sent(path);
        let folders = listed(&fixtures).into_iter().filter(validated);
        folders.flat_map(|folder| listed(&folder)).filter_map(|file| Self::read(&file)).collect()
    }

    fn read(file: &Path) -> Option<Self> {
        let name = file
            .file_name()?
            .to_str()?
            .strip_suffix(".json")
            .filter(|name| !name.ends_with(".answer"))?;
        let folder = file.parent()?;
        let review: Value = serde_json::from_str(&fs::read_to_string(file).ok()?).ok()?;
        Some(Self {
            folder: folder.file_name()?.to_str()?.to_owned(),
            name: name.to_owned(),
            accepted: name.starts_with("accepted"),
            flags: flags(folder),
            ..Self::from_review(&review)?
        })
    }

    /// Returns the request of a review that needn't be a fixture.
    pub fn from_review(review: &Value) -> Option<Self> {
        let request = &review["request"];
        let (resource, version) =
            (&request["resource"]["resource"], &request["resource"]["version"]);
        if resource != "etcds"
            || version != "v1alpha1"
            || review["apiVersion"] != "admission.k8s.io/v1"
        {
            return None;
        }

        let (object, old) = (request["object"].clone(), request["oldObject"].clone());
        let operation = request["operation"].as_str()?.to_owned();
        let has_objects = match operation.as_str() {
            "CREATE" => object["metadata"].is_object(),
            "UPDATE" => object.is_object() && old["metadata"].is_object(),
            "DELETE" => old["metadata"].is_object(),
            _ => false,
        };

        let subresource = request["subResource"].as_str().unwrap_or_default();
        let subresource =
            if subresource.is_empty() { String::new() } else { format!("/{subresource}") };
        has_objects.then(|| Self {
            folder: String::new(),
            name: String::new(),
            accepted: review["response"]["allowed"] == true,
            operation,
            subresource,
            namespace: request["namespace"].as_str().unwrap_or("default").to_owned(),
            object_name: request["name"]
                .as_str()
                .or_else(|| old["metadata"]["name"].as_str())
                .unwrap_or_default()
                .to_owned(),
            object,
            old,
            user: request["userInfo"].clone(),
            orphans: request["options"]["propagationPolicy"] == "Orphan"
                || request["options"]["orphanDependents"] == true,
            flags: Vec::new(),
        })
    }

    /// Returns the object to write, as a user would write it.
    pub fn written(&self) -> Value {
        let mut object = without_what_the_server_fills_in(&self.object);
        if self.object["metadata"]["namespace"].is_string() {
            object["metadata"]["namespace"] = json!(self.namespace);
        }
        object
    }

    /// Returns the stored object. For a Scale, returns the smallest Etcd that it fits.
    pub fn stored(&self) -> Value {
        let mut stored = without_what_the_server_fills_in(&self.old);
        if self.subresource == "/scale" {
            stored = json!({
                "kind": "Etcd",
                "metadata": stored["metadata"],
                "spec": {
                    "labels": {},
                    "etcd": {},
                    "backup": {},
                    "replicas": self.old["spec"]["replicas"]
                },
            });
        }

        stored["metadata"]["namespace"] = json!(self.namespace);
        stored["metadata"]["name"] = json!(self.object_name);
        stored
    }

    /// Whether its object lacks a block that the CRD would add.
    pub fn lacks_a_block(&self) -> bool {
        with_blocks(&self.object) != self.object
    }

    /// Whether the server only warns about violations instead of rejecting them.
    pub fn only_warns(&self) -> bool {
        self.flags.iter().any(|flag| flag == "--enforcement")
    }

    /// Whether deletion of the stored object was requested.
    pub fn is_terminating(&self) -> bool {
        self.old["metadata"]["deletionTimestamp"].is_string()
    }
}

/// Adds the blocks that are empty by default in our CRD.
pub fn with_blocks(object: &Value) -> Value {
    let mut object = object.clone();
    if let (true, Some(Value::Object(spec))) = (object["kind"] == "Etcd", object.get_mut("spec")) {
        for name in ["labels", "etcd", "backup"] {
            if spec.get(name).is_none_or(Value::is_null) {
                spec.insert(name.to_owned(), json!({}));
            }
        }
    }

    object
}

fn listed(folder: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> =
        fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

fn flags(folder: &Path) -> Vec<String> {
    let text = fs::read_to_string(folder.join("FLAGS")).unwrap_or_default();
    text.split_whitespace().map(str::to_owned).collect()
}

/// Returns an object as a user would have written it.
pub(super) fn without_what_the_server_fills_in(object: &Value) -> Value {
    let mut object = object.clone();
    for field in [
        "uid",
        "resourceVersion",
        "creationTimestamp",
        "generation",
        "managedFields",
        "deletionTimestamp",
        "deletionGracePeriodSeconds",
    ] {
        object["metadata"].as_object_mut().unwrap().remove(field);
    }

    object
}
