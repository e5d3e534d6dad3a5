//! Compares a rendered object with the existing one, so that an up-to-date object isn't written.
//!
//! The API server adds fields and defaults, and other clients may add fields too: only what is
//! rendered has to be there. A hash of what was applied last shows whether a field that isn't
//! rendered any more has to go.

use std::collections::BTreeMap;

use serde_json::Value;

use super::render::{RETENTION, annotation, hash};
use crate::etcd::annotations::PREFIX;
use crate::etcd::checks::Quantity;
use crate::etcd::raw::{at, items_of};

/// Annotation with the hash of what was applied last.
const APPLIED_ANNOTATION: &str = "etcd-warden.dev/applied";

/// A place at which an object differs from the wanted one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Difference {
    /// The keys and indices that lead to the place.
    keys: Vec<String>,
    /// The value that the object has there.
    value: Value,
}

impl Difference {
    fn new(keys: &[&str], value: &Value) -> Self {
        Self { keys: keys.iter().map(|key| (*key).to_owned()).collect(), value: value.clone() }
    }

    pub(super) fn is_in_metadata(&self) -> bool {
        self.keys.first().is_some_and(|key| key == "metadata")
    }

    /// Whether the safety of a cluster rests on the field, so that no webhook may change it.
    fn is_essential(&self) -> bool {
        match self.keys.iter().map(String::as_str).collect::<Vec<_>>()[..] {
            ["data", ..]
            | [
                "spec",
                "replicas" | "updateStrategy" | "minAvailable" | "selector" | "ordinals"
                | RETENTION,
                ..,
            ] => true,
            ["metadata", "annotations", key] => key.starts_with(PREFIX),
            _ => false,
        }
    }

    fn path(&self) -> String {
        format!("/{}", self.keys.join("/"))
    }
}

/// How the API server has changed the objects that were applied last, by kind and name. The
/// controller accepts these changes: a webhook or a platform would make the same change again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Adjustments(BTreeMap<String, Vec<Difference>>);

/// A mutating webhook has changed an essential field of an applied object.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("a webhook changes {path} of the {title}, which the controller must decide: exempt it")]
pub(super) struct EssentialChange {
    path: String,
    /// The object's kind and name.
    title: String,
}

impl Adjustments {
    /// Notes the answer to an apply. Returns a warning if the answer differs in a new way, and an
    /// error if an essential field differs.
    pub(super) fn note(
        &mut self,
        wanted: &Value,
        answer: &Value,
    ) -> Result<Option<String>, EssentialChange> {
        let title = kind_and_name(wanted);
        let found = differences(wanted, answer);
        let before = self.0.remove(&title);
        if let Some(path) =
            found.iter().find(|difference| difference.is_essential()).map(Difference::path)
        {
            return Err(EssentialChange { path, title });
        }
        if found.is_empty() {
            return Ok(None);
        }

        let paths: Vec<String> = found.iter().map(Difference::path).collect();
        let warning = format!(
            "the API server has stored the {title} with other values: {}",
            paths.join(", ")
        );
        let is_new = before.as_ref() != Some(&found);
        self.0.insert(title, found);
        Ok(is_new.then_some(warning))
    }

    /// Whether this object was applied last, and hasn't changed since.
    pub(super) fn is_applied(&self, wanted: &Value, existing: &Value) -> bool {
        if annotation(existing, APPLIED_ANNOTATION) != Some(&hash(wanted)) {
            return false;
        }
        let found = differences(wanted, existing);
        found.is_empty() || self.0.get(&kind_and_name(wanted)) == Some(&found)
    }
}

fn kind_and_name(object: &Value) -> String {
    ["kind", "metadata.name"].map(|path| at(object, path).as_str().unwrap_or_default()).join(" ")
}

/// Annotates an object with its own hash.
pub(super) fn with_hash(mut object: Value) -> Value {
    let hash = hash(&object);
    if let Some(annotations) = object.pointer_mut("/metadata/annotations") {
        annotations[APPLIED_ANNOTATION] = hash.into();
    }
    object
}

pub(super) fn differences(wanted: &Value, existing: &Value) -> Vec<Difference> {
    let mut found = Vec::new();
    compare(wanted, existing, &[], &mut found);
    found
}

fn compare(wanted: &Value, existing: &Value, keys: &[&str], found: &mut Vec<Difference>) {
    // In these lists an added element takes effect, so the lists must be equal as a whole.
    let is_whole = matches!(keys, ["rules" | "subjects"]);
    for (key, value) in existing.as_object().into_iter().flatten() {
        if is_conflicting_field(wanted, key, value) {
            found.push(Difference::new(&[keys, &[key.as_str()]].concat(), value));
        }
    }

    match (wanted, existing) {
        (Value::Object(wanted), _) => {
            for (key, wanted) in wanted {
                let existing = existing.get(key).unwrap_or(&Value::Null);
                if wanted != existing {
                    compare(wanted, existing, &[keys, &[key.as_str()]].concat(), found);
                }
            }
        }
        // Objects may be in any order, scalars may not.
        (Value::Array(wanted), Value::Array(_))
            if wanted.first().is_some_and(Value::is_object) && !is_whole =>
        {
            compare_in_any_order(wanted, existing, keys, found);
        }
        (Value::Array(wanted), Value::Array(all))
            if wanted.len() == all.len()
                && all.iter().zip(wanted).all(|(one, wanted)| contains(one, wanted)) => {}
        // The API server drops empty values.
        (Value::Array(wanted), Value::Null) if wanted.is_empty() => {}
        (Value::String(wanted), Value::Null) if wanted.is_empty() => {}
        (Value::String(wanted), Value::String(existing)) if same_quantity(wanted, existing) => {}
        _ if wanted == existing => {}
        _ => found.push(Difference::new(keys, existing)),
    }
}

/// Compares each wanted object that a list lacks with the entry of the same name.
fn compare_in_any_order(
    entries: &[Value],
    existing: &Value,
    keys: &[&str],
    found: &mut Vec<Difference>,
) {
    let all = items_of(existing);
    for (index, wanted) in entries.iter().enumerate() {
        let list = keys.last().copied().unwrap_or_default();
        if all.iter().any(|one| contains(one, wanted)) {
            if all.iter().any(|one| is_edited_copy(list, wanted, one) && !entries.contains(one)) {
                found.push(Difference::new(keys, existing));
            }
            continue;
        }

        let index = index.to_string();
        let keys = [keys, &[index.as_str()]].concat();
        match all.iter().find(|one| wanted.get("name").is_some_and(|name| one["name"] == *name)) {
            Some(namesake) => compare(wanted, namesake, &keys, found),
            None => found.push(Difference::new(&keys, existing)),
        }
    }
}

/// Whether an entry of a list is the wanted one with an edited key. An apply would keep both, and
/// no pod could run.
fn is_edited_copy(list: &str, wanted: &Value, entry: &Value) -> bool {
    let has_same_name = agree_on(&["name"], wanted, entry);
    match list {
        "ports" => {
            let has_same_key = agree_on(&["port", "containerPort"], wanted, entry)
                && protocol(wanted) == protocol(entry);
            has_same_name && !has_same_key
        }
        // Of two variables with one name, the later one counts.
        "env" => has_same_name && !contains(entry, wanted),
        "containers" | "initContainers" => {
            !has_same_name && agree_on(&["image", "command", "args"], wanted, entry)
        }
        _ => false,
    }
}

/// Whether each of these fields is equal in two objects, or absent from both.
fn agree_on(fields: &[&str], one: &Value, other: &Value) -> bool {
    fields.iter().all(|field| one.get(field) == other.get(field))
}

fn protocol(port: &Value) -> &str {
    at(port, "protocol").as_str().unwrap_or("TCP")
}

/// Whether an added field invalidates the wanted ones, or changes what they mean. An apply would
/// keep the added field, which isn't rendered.
fn is_conflicting_field(wanted: &Value, name: &str, value: &Value) -> bool {
    let is_wanted = |field: &str| wanted.get(field).is_some();
    let conflicts = match name {
        // The API server adds no default to a mount.
        _ if is_wanted("mountPath") => true,
        "exec" | "tcpSocket" | "grpc" | "initialDelaySeconds" => is_wanted("httpGet"),
        "host" => is_wanted("path") && is_wanted("port"),
        "successThreshold" => is_wanted("httpGet") && value.as_u64() != Some(1),
        "value" => is_wanted("valueFrom"),
        _ => false,
    };
    conflicts && !is_wanted(name)
}

/// Returns a value in which the wanted entries replace their edited copies. `name` is the name of
/// the field that has the value.
pub(super) fn without_edited_copies(name: &str, wanted: &Value, existing: &Value) -> Value {
    match (wanted, existing) {
        (Value::Object(_), Value::Object(fields)) => fields
            .iter()
            .filter(|(name, field)| !is_conflicting_field(wanted, name, field))
            .map(|(name, field)| (name, without_edited_copies(name, &wanted[name], field)))
            .collect(),
        (Value::Array(wanted), Value::Array(entries)) => {
            replace_edited_entries(name, wanted, entries).into()
        }
        _ => existing.clone(),
    }
}

/// Drops the edited copies from the entries of a list, and appends each original whose name the
/// list lacks then.
fn replace_edited_entries(list: &str, wanted: &[Value], entries: &[Value]) -> Vec<Value> {
    let mut kept = Vec::new();
    let mut originals = Vec::new();
    for entry in entries {
        // A template that is kept wants others' additions too, which may resemble each other.
        if wanted.contains(entry) {
            kept.push(entry.clone());
            continue;
        }

        // A volume can be mounted at several paths.
        let namesake = wanted.iter().find(|wanted| agree_on(&["name", "mountPath"], wanted, entry));
        match wanted.iter().find(|wanted| is_edited_copy(list, wanted, entry)) {
            Some(original) => originals.push(original),
            None => kept.push(without_edited_copies("", namesake.unwrap_or(&Value::Null), entry)),
        }
    }

    for original in originals {
        if kept.iter().all(|entry| entry.get("name") != original.get("name")) {
            kept.push(original.clone());
        }
    }
    kept
}

/// Whether an object has all that is wanted.
pub(super) fn contains(existing: &Value, wanted: &Value) -> bool {
    differences(wanted, existing).is_empty()
}

/// Whether two texts are equal, or the same quantity: the API server writes 1000m as 1.
pub(super) fn same_quantity(one: &str, other: &str) -> bool {
    one == other || Quantity::read(one).is_some_and(|one| Some(one) == Quantity::read(other))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn difference(wanted: &Value, existing: &Value) -> Option<String> {
        differences(wanted, existing).first().map(Difference::path)
    }

    #[test]
    fn answer_is_accepted_until_either_side_changes() {
        let set = |cpu: &str, replicas: u32| {
            json!({
                "kind": "StatefulSet",
                "metadata": {"annotations": {}},
                "spec": {"replicas": replicas, "cpu": cpu, "class": ""}
            })
        };
        let (wanted, mut all) = (set("50m", 3), Adjustments::default());
        let mut answer = with_hash(wanted.clone());
        answer["spec"] = json!({"replicas": 3, "cpu": "250m"});

        assert!(!all.is_applied(&wanted, &answer));
        assert!(all.note(&wanted, &answer).unwrap().unwrap().ends_with("values: /spec/cpu"));
        assert!(all.is_applied(&wanted, &answer));
        assert!(!all.is_applied(&set("60m", 3), &answer));

        answer["spec"]["cpu"] = "1".into();
        assert!(!all.is_applied(&wanted, &answer));
        assert!(
            all.note(&wanted, &set("50m", 2)).unwrap_err().to_string().contains("/spec/replicas")
        );
    }

    #[test]
    fn own_annotations_are_essential_and_others_are_not() {
        let note = |key: &str| {
            let object = |value: &str| json!({"metadata": {"annotations": {key: value}}});
            Adjustments::default().note(&object("a"), &object("b"))
        };
        assert!(
            note(APPLIED_ANNOTATION)
                .unwrap_err()
                .to_string()
                .contains("/metadata/annotations/etcd-warden.dev/applied")
        );
        assert!(note("example.com/owner").is_ok());
    }

    #[test]
    fn what_others_add_makes_no_difference() {
        let wanted = json!({
            "a": {"b": 1},
            "list": [{"name": "x", "n": "1Gi"}],
            "empty": [],
            "none": {},
            "words": ["a", "b"]
        });
        let stands = json!({
            "a": {"b": 1, "c": 2},
            "list": [{"name": "injected"}, {"name": "x", "n": "1024Mi", "m": 1}],
            "words": ["a", "b"],
            "z": 1
        });
        assert_eq!(difference(&wanted, &stands), None);
    }

    #[test]
    fn what_differs_is_named() {
        for (wanted, stands, place) in [
            (json!({"a": 1}), json!({}), "/a"),
            (json!({"a": {"b": 1}}), json!({"a": {"b": 2}}), "/a/b"),
            (json!({"a": ["x"]}), json!({"a": ["x", "y"]}), "/a"),
            (json!({"a": [{"n": 1}, {"n": 2}]}), json!({"a": [{"n": 1}]}), "/a/1"),
            (json!({"rules": [{"n": 1}]}), json!({"rules": [{"n": 1}, {"n": 2}]}), "/rules"),
            (json!({"a": "1Gi"}), json!({"a": "2Gi"}), "/a"),
            (json!({"a": [{"n": 1}]}), json!({}), "/a"),
        ] {
            assert_eq!(difference(&wanted, &stands).as_deref(), Some(place), "{wanted} {stands}");
        }
    }

    #[test]
    fn what_was_applied_once_and_is_not_wanted_any_more_shows_in_the_hash() {
        let before = with_hash(json!({"metadata": {"annotations": {}}, "a": 1, "b": 1}));
        let after = with_hash(json!({"metadata": {"annotations": {}}, "a": 1}));
        assert_eq!(
            difference(&after, &before).as_deref(),
            Some(&*format!("/metadata/annotations/{APPLIED_ANNOTATION}"))
        );
    }

    #[test]
    fn entries_with_an_edited_key_go_and_additions_stay() {
        let peer = json!({"name": "peer", "containerPort": 2380});
        let debug = json!({"name": "debug", "containerPort": 6060});
        let udp = json!({"name": "peer", "containerPort": 2380, "protocol": "UDP"});
        let etcd = |name, ports: &[&Value]| json!({"name": name, "image": "etcd", "ports": ports});
        let proxy = json!({"name": "proxy", "image": "envoy"});
        let wanted = json!({"containers": [etcd("etcd", &[&peer])]});
        let sound = json!({"containers": [etcd("etcd", &[&debug, &peer]), proxy]});

        for edited in [
            json!({"containers": [etcd("etcd", &[&udp, &debug, &peer]), proxy]}),
            json!({
                "containers": [etcd("renamed", &[&peer]), etcd("etcd", &[&debug, &peer]), proxy]
            }),
        ] {
            assert!(!contains(&edited, &wanted));
            assert_eq!(without_edited_copies("", &wanted, &edited), sound);
        }
        assert!(contains(&sound, &wanted));
    }

    #[test]
    fn fields_with_which_no_pod_can_be_created_go() {
        let get = json!({"path": "/livez"});
        let probe = json!({"httpGet": get});
        let variable = json!({"name": "POD_NAME", "valueFrom": {"fieldRef": {}}});
        let set = |probe: &Value, variable: &Value| {
            json!({
                "containers": [{"name": "etcd", "livenessProbe": probe, "env": [variable]}]
            })
        };
        let wanted = set(&probe, &variable);

        for edited in [
            set(&json!({"httpGet": get, "successThreshold": 2}), &variable),
            set(&json!({"httpGet": get, "exec": {"command": ["true"]}}), &variable),
            set(&probe, &json!({"name": "POD_NAME", "valueFrom": {"fieldRef": {}}, "value": "a"})),
        ] {
            assert!(!contains(&edited, &wanted), "{edited}");
            assert_eq!(without_edited_copies("", &wanted, &edited), wanted);
        }
        assert!(contains(
            &set(&json!({"httpGet": get, "successThreshold": 1}), &variable),
            &wanted
        ));
    }

    #[test]
    fn additions_that_change_an_own_entry_go() {
        let wanted = json!({
            "env": [{"name": "POD_NAME", "value": "main-0"}],
            "readinessProbe": {"httpGet": {"path": "/readyz", "port": 8080}},
            "volumeMounts": [{"name": "data", "mountPath": "/var/etcd/data"}],
        });
        for (path, value) in [
            ("/volumeMounts/0/subPath", json!("sub")),
            ("/volumeMounts/0/readOnly", json!(true)),
            ("/env/-", json!({"name": "POD_NAME", "value": "x"})),
            ("/readinessProbe/httpGet/host", json!("10.0.0.1")),
            ("/readinessProbe/initialDelaySeconds", json!(3000)),
        ] {
            let mut edited = wanted.clone();
            let patch = json!([{"op": "add", "path": path, "value": value}]);
            json_patch::patch(
                &mut edited,
                &serde_json::from_value::<json_patch::Patch>(patch).unwrap(),
            )
            .unwrap();

            assert!(!contains(&edited, &wanted), "{path}");
            assert_eq!(without_edited_copies("", &wanted, &edited), wanted);
        }
    }

    #[test]
    fn further_mount_of_an_own_volume_stays_as_it_is() {
        let own = json!({"name": "data", "mountPath": "/var/etcd/data"});
        let further = json!({"name": "data", "mountPath": "/look", "readOnly": true});
        let wanted = json!({"volumeMounts": [own]});
        let existing = json!({"volumeMounts": [further, own]});

        assert!(contains(&existing, &wanted));
        assert_eq!(without_edited_copies("", &wanted, &existing), existing);
    }

    #[test]
    fn kept_template_is_no_edited_copy_of_itself() {
        let ports = json!([{"containerPort": 8080}, {"containerPort": 9090}]);
        for kept in [
            json!({"containers": [{"name": "proxy", "image": "envoy", "ports": ports}]}),
            json!({
                "containers": [{"name": "a", "image": "envoy"}, {"name": "b", "image": "envoy"}]
            }),
            json!({"env": [{"name": "TZ", "value": "UTC"}, {"name": "TZ", "value": "CET"}]}),
        ] {
            assert_eq!(without_edited_copies("", &kept, &kept), kept);
            // Equal lists aren't compared by their entries.
            let mut longer = kept.clone();
            let list = longer.as_object_mut().unwrap().values_mut().next().unwrap();
            list.as_array_mut().unwrap().push(json!({"name": "added"}));
            assert!(contains(&longer, &kept), "{kept}");
        }
    }
}
