//! Compares a rendered object with the existing one, so that an up-to-date object isn't written.
//!
//! The API server adds fields and defaults, and other clients may add fields too: only what is
//! rendered has to be there. The controller's own probes, variables and mounts are compared as a
//! whole. A hash of what was applied last shows whether a field that isn't rendered any more has to
//! go.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::render::{RETENTION, annotation, hash};
use super::typed::object_name;
use crate::etcd::annotations::PREFIX;
use crate::etcd::checks::Quantity;
use crate::etcd::raw::{at, items_of};

/// Annotation with the hash of what was applied last.
const APPLIED_ANNOTATION: &str = "etcd-warden.dev/applied";

/// A placeholder for a list index, in paths that are never shown to a person.
const ANY_INDEX: &str = "-";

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
pub(crate) struct Adjustments(BTreeMap<String, Vec<Difference>>);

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
    format!("{} {}", at(object, "kind").as_str().unwrap_or_default(), object_name(object))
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

/// Adds to `found` where `existing` differs from `wanted`. `keys` is the path to both values.
fn compare(wanted: &Value, existing: &Value, keys: &[&str], found: &mut Vec<Difference>) {
    let must_match_exactly = is_in_probe_env_or_mount(keys);
    // In a Role and a RoleBinding, an added element grants more.
    let is_exact_list = must_match_exactly || matches!(keys, ["rules" | "subjects"]);
    match (wanted, existing) {
        _ if wanted == existing => {}
        // An added field is a difference too, unless it has the API server's default.
        (Value::Object(fields), _) if must_match_exactly => {
            let present = existing.as_object().into_iter().flat_map(Map::keys);
            for key in fields.keys().chain(present.filter(|key| !fields.contains_key(*key))) {
                let stored = existing.get(key).cloned().unwrap_or_else(|| default_of(key));
                if wanted[key] != stored {
                    compare(&as_stored(key, &wanted[key]), &stored, &below(keys, key), found);
                }
            }
        }
        (Value::Object(fields), _) => {
            for (key, wanted) in fields {
                compare(wanted, &existing[key], &below(keys, key), found);
            }
        }
        // A list of objects may have another order, and further entries.
        (Value::Array(wanted), Value::Array(_))
            if wanted.first().is_some_and(Value::is_object) && !is_exact_list =>
        {
            compare_in_any_order(wanted, existing, keys, found);
        }
        // Any other list must match entry by entry.
        (Value::Array(wanted), Value::Array(all))
            if wanted.len() == all.len()
                && all.iter().zip(wanted).all(|(one, wanted)| has_entry(keys, one, wanted)) => {}
        // The API server drops empty values.
        (Value::Array(wanted), Value::Null) if wanted.is_empty() => {}
        (Value::String(wanted), Value::Null) if wanted.is_empty() => {}
        (Value::String(wanted), Value::String(existing)) if same_quantity(wanted, existing) => {}
        _ => found.push(Difference::new(keys, existing)),
    }
}

fn below<'k>(keys: &[&'k str], key: &'k str) -> Vec<&'k str> {
    [keys, &[key]].concat()
}

/// Whether the keys lead into a probe, a variable or a mount of a container. A field that is added
/// to one of these changes its meaning, or keeps the pod from being created.
fn is_in_probe_env_or_mount(keys: &[&str]) -> bool {
    let container = keys.iter().position(|key| ["containers", "initContainers"].contains(key));
    // Skip the name of the list and the container's index, as in `containers/0/env/3`.
    matches!(
        container.and_then(|list| keys.get(list + 2..)),
        Some(
            ["livenessProbe" | "readinessProbe" | "startupProbe", ..]
                | ["env" | "volumeMounts", _, ..]
        )
    )
}

/// Returns what the API server stores in an unset field of a probe, a variable or a mount.
fn default_of(field: &str) -> Value {
    match field {
        "timeoutSeconds" | "successThreshold" => json!(1),
        "periodSeconds" => json!(10),
        "failureThreshold" => json!(3),
        "path" => json!("/"),
        "scheme" => json!("HTTP"),
        "service" => json!(""),
        "apiVersion" => json!("v1"),
        "divisor" => json!("0"),
        "optional" => json!(false),
        _ => Value::Null,
    }
}

/// Returns a field of a probe, a variable or a mount as the API server stores it: a zero is unset.
fn as_stored(field: &str, value: &Value) -> Value {
    let is_unset = value.is_null() || *value == 0 || *value == false || *value == "";
    if is_unset { default_of(field) } else { value.clone() }
}

/// Whether an entry of the list at `keys` has all that is wanted.
fn has_entry(keys: &[&str], entry: &Value, wanted: &Value) -> bool {
    let mut found = Vec::new();
    compare(wanted, entry, &below(keys, ANY_INDEX), &mut found);
    found.is_empty()
}

/// Compares the wanted `entries` with an existing list, in any order. An entry that the list has is
/// a difference only if the list also has an edited copy of it. An entry that the list lacks is
/// compared with the existing entry of the same name.
fn compare_in_any_order(
    entries: &[Value],
    existing: &Value,
    keys: &[&str],
    found: &mut Vec<Difference>,
) {
    let all = items_of(existing);
    for (index, wanted) in entries.iter().enumerate() {
        if all.iter().any(|one| has_entry(keys, one, wanted)) {
            if all.iter().any(|one| is_edited_copy(keys, wanted, one) && !entries.contains(one)) {
                found.push(Difference::new(keys, existing));
            }
            continue;
        }

        let index = index.to_string();
        let keys = below(keys, &index);
        match all.iter().find(|one| wanted.get("name").is_some_and(|name| one["name"] == *name)) {
            Some(counterpart) => compare(wanted, counterpart, &keys, found),
            None => found.push(Difference::new(&keys, existing)),
        }
    }
}

/// Whether an entry of the list at `keys` is an edited copy of the wanted entry, such as a port
/// with another number, or a renamed container. Server-side apply merges these lists by a key, so
/// it would keep both entries, and no pod could run.
fn is_edited_copy(keys: &[&str], wanted: &Value, entry: &Value) -> bool {
    let has_same_name = agree_on(&["name"], wanted, entry);
    match keys {
        [.., "ports"] => {
            let has_same_key = agree_on(&["port", "containerPort"], wanted, entry)
                && protocol(wanted) == protocol(entry);
            has_same_name && !has_same_key
        }
        // Of two variables with one name, the later one counts.
        [.., "env"] => has_same_name && !has_entry(keys, entry, wanted),
        [.., "containers" | "initContainers"] => {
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

/// Returns the value at `keys` without the edits that an apply would keep: edited copies of wanted
/// entries, and fields that were added to a wanted probe, variable or mount.
pub(super) fn without_edits(keys: &[&str], wanted: &Value, existing: &Value) -> Value {
    match (wanted, existing) {
        (Value::Object(own), Value::Object(fields)) => {
            let mut kept: Map<String, Value> = fields
                .iter()
                .map(|(key, value)| {
                    (key.clone(), without_edits(&below(keys, key), &wanted[key], value))
                })
                .collect();
            if is_in_probe_env_or_mount(keys) {
                kept.retain(|key, value| own.contains_key(key) || *value == default_of(key));
                // A field may have replaced a wanted one, and a probe without a handler is invalid.
                for (key, value) in own.iter().filter(|(key, it)| !as_stored(key, it).is_null()) {
                    kept.entry(key).or_insert_with(|| value.clone());
                }
            }
            kept.into()
        }
        (Value::Array(wanted), Value::Array(entries)) => {
            replace_edited_entries(keys, wanted, entries).into()
        }
        _ => existing.clone(),
    }
}

/// Drops the edited copies from the entries of a list, and appends each original whose name the
/// list lacks then.
fn replace_edited_entries(keys: &[&str], wanted: &[Value], entries: &[Value]) -> Vec<Value> {
    let mut kept = Vec::new();
    let mut originals = Vec::new();
    for entry in entries {
        // An entry that is wanted as it is stays, even if it resembles another wanted entry. That
        // happens when the present template is kept, with what other clients have added to it.
        if wanted.contains(entry) {
            kept.push(entry.clone());
            continue;
        }

        // The name alone doesn't identify a mount: a volume can be mounted at several paths.
        let counterpart =
            wanted.iter().find(|wanted| agree_on(&["name", "mountPath"], wanted, entry));
        let counterpart = counterpart.unwrap_or(&Value::Null);
        match wanted.iter().find(|wanted| is_edited_copy(keys, wanted, entry)) {
            Some(original) => originals.push(original),
            None => kept.push(without_edits(&below(keys, ANY_INDEX), counterpart, entry)),
        }
    }

    for original in originals {
        if kept.iter().all(|entry| entry.get("name") != original.get("name")) {
            kept.push(original.clone());
        }
    }
    kept
}

/// Whether two specs differ in the probe or list that holds `field`, which the API server has
/// rejected, such as `spec.ports[1].name`. Indices are ignored: they refer to the object that the
/// apply would have stored.
pub(super) fn differs_around(field: &str, one: &Value, other: &Value) -> bool {
    let parent = field.rsplit_once('.').map_or("", |(parent, _)| parent);
    let holder = if field.ends_with(']') { field } else { parent };
    let Some(holder) = holder.strip_prefix("spec.") else { return false };
    let keys: Vec<&str> = holder.split('.').filter_map(|key| key.split('[').next()).collect();
    values_at(one, &keys) != values_at(other, &keys)
}

/// Returns the values at `keys`, from each entry of the lists on the way.
fn values_at<'v>(value: &'v Value, keys: &[&str]) -> Vec<&'v Value> {
    match (value, keys) {
        (_, []) => vec![value],
        (Value::Array(all), _) => all.iter().flat_map(|entry| values_at(entry, keys)).collect(),
        (_, [key, rest @ ..]) => values_at(&value[key], rest),
    }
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
            assert_eq!(without_edits(&[], &wanted, &edited), sound);
        }
        assert!(contains(&sound, &wanted));
    }

    fn pod(container: &Value) -> Value {
        json!({"containers": [container]})
    }

    /// Returns a container as it is wanted, and as kube-apiserver stores it.
    fn container() -> (Value, Value) {
        let field = json!({"fieldPath": "metadata.name"});
        let wanted = json!({
            "name": "etcd",
            "env": [{"name": "POD_NAME", "valueFrom": {"fieldRef": field}}],
            "readinessProbe": {"httpGet": {"port": 8080}, "timeoutSeconds": 0},
            "volumeMounts": [{"name": "data", "mountPath": "/var/etcd/data", "readOnly": false}],
        });
        let field = json!({"apiVersion": "v1", "fieldPath": "metadata.name"});
        let stored = json!({
            "name": "etcd",
            "env": [{"name": "POD_NAME", "valueFrom": {"fieldRef": field}}],
            "readinessProbe": {
                "httpGet": {"path": "/", "port": 8080, "scheme": "HTTP"},
                "timeoutSeconds": 1, "periodSeconds": 10,
                "successThreshold": 1, "failureThreshold": 3,
            },
            "volumeMounts": [{"name": "data", "mountPath": "/var/etcd/data"}],
        });
        (pod(&wanted), pod(&stored))
    }

    fn add(pod: &Value, at: &str, value: &Value) -> Value {
        let patch = json!([{"op": "add", "path": format!("/containers/0/{at}"), "value": value}]);
        let mut edited = pod.clone();
        let patch: json_patch::Patch = serde_json::from_value(patch).unwrap();
        json_patch::patch(&mut edited, &patch).unwrap();
        edited
    }

    #[test]
    fn any_addition_to_an_own_entry_goes() {
        let (mut wanted, stored) = container();
        wanted["containers"][0]["volumeMounts"] = stored["containers"][0]["volumeMounts"].clone();
        for (path, value) in [
            ("volumeMounts/0/readOnly", json!(true)),
            ("readinessProbe/initialDelaySeconds", json!(3000)),
            ("volumeMounts/0/subPath", json!("sub")),
            ("env/-", json!({"name": "POD_NAME", "value": "x"})),
            ("env/0/value", json!("x")),
            ("env/0/valueFrom/secretKeyRef", json!({"name": "x", "key": "y"})),
            ("readinessProbe/exec", json!({"command": ["true"]})),
            ("readinessProbe/httpGet/host", json!("10.0.0.1")),
            ("readinessProbe/successThreshold", json!(2)),
            ("readinessProbe/terminationGracePeriodSeconds", json!(5)),
            ("readinessProbe/fieldOfALaterKubernetes", json!(0)),
        ] {
            let edited = add(&stored, path, &value);
            assert!(!contains(&edited, &wanted), "{path}");
            assert!(contains(&without_edits(&[], &wanted, &edited), &wanted), "{path}");
            assert_eq!(without_edits(&[], &wanted, &add(&wanted, path, &value)), wanted);
        }
    }

    #[test]
    fn replaced_handler_returns() {
        let (wanted, stored) = container();
        let edited = add(&stored, "readinessProbe", &json!({"exec": {"command": ["true"]}}));
        assert!(contains(&without_edits(&[], &wanted, &edited), &wanted));
    }

    #[test]
    fn only_a_rejection_of_an_edited_field_leads_to_a_repair() {
        let (wanted, stored) = container();
        let edited = add(&stored, "readinessProbe/exec", &json!({"command": ["true"]}));
        let edited = add(&edited, "env/-", &json!({"name": "POD_NAME", "value": "x"}));
        let repaired = without_edits(&[], &wanted, &edited);
        for (field, is_repaired) in [
            ("spec.containers[0].readinessProbe.httpGet", true),
            ("spec.containers[1].env[7].valueFrom", true),
            ("spec.containers[0].env[1]", true),
            ("spec.containers[0].volumeMounts[0].subPathExpr", false),
            ("spec.containers[0].resources.requests", false),
            ("spec.volumeClaimTemplates", false),
            ("spec", false),
            ("metadata.labels", false),
        ] {
            assert_eq!(differs_around(field, &edited, &repaired), is_repaired, "{field}");
        }
    }

    #[test]
    fn defaults_and_further_entries_stay() {
        let (wanted, stored) = container();
        for (path, value) in [
            ("volumeMounts/0", json!({"name": "data", "mountPath": "/look", "readOnly": true})),
            ("env/0", json!({"name": "TZ", "value": "UTC"})),
            ("startupProbe", json!({"tcpSocket": {"port": 2379}})),
        ] {
            let edited = add(&stored, path, &value);
            assert_eq!(difference(&wanted, &edited), None);
            assert_eq!(without_edits(&[], &wanted, &edited), edited);
        }
    }

    #[test]
    fn annotation_is_no_mount() {
        let wanted = json!({"metadata": {"annotations": {"mountPath": "/x"}}});
        assert_eq!(difference(&wanted, &with_hash(wanted.clone())), None);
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
            assert_eq!(without_edits(&[], &kept, &kept), kept);
            // Equal lists aren't compared by their entries.
            let mut longer = kept.clone();
            let list = longer.as_object_mut().unwrap().values_mut().next().unwrap();
            list.as_array_mut().unwrap().push(json!({"name": "added"}));
            assert!(contains(&longer, &kept), "{kept}");
        }
    }
}
