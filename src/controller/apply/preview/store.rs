//! Answers the controller's requests from objects in memory. No socket is opened, and no pod runs.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::http::{Method, StatusCode, Uri};
use bytes::Bytes;
use kube::Client;
use kube::core::TypeMeta;
use kube::core::{ApiResource, GroupVersionKind};
use serde::Deserialize as _;
use serde::Serialize;
use serde_json::{Value, json};

use crate::controller::apply::cache::Name;
use crate::controller::diff::contains;
use crate::controller::typed::metadata_of;
use crate::controller::typed::{MetadataExt as _, object_name};
use crate::etcd::raw::at;
use crate::etcd::{GROUP, RESOURCE};

const SECRETS: &str = "secrets";
const HIDDEN: &str = "(hidden)";
/// Stands for the UID that an API server would assign.
const NO_UID: &str = "00000000-0000-0000-0000-000000000000";

/// A request that changes something.
#[derive(Clone, Debug, Serialize)]
pub(super) struct SentWrite {
    verb: &'static str,
    resource: String,
    namespace: String,
    name: String,
    #[serde(skip_serializing_if = "Value::is_null")]
    /// `Null` unless the write is a patch that is worth printing.
    pub(super) patch: Value,
}

impl SentWrite {
    pub(super) fn writes_secret(&self) -> bool {
        self.resource == SECRETS
    }
}

/// Names an object, or a list. For a list, `name` is empty, and an empty `namespace` means all.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct ObjectKey {
    resource: String,
    group: String,
    namespace: String,
    name: String,
}

impl ObjectKey {
    fn from_object(object: &Value) -> Self {
        let types = TypeMeta::deserialize(object).unwrap_or_default();
        let (group, version) = types.api_version.split_once('/').unwrap_or_default();
        let kind = GroupVersionKind::gvk(group, version, &types.kind);
        Self {
            resource: ApiResource::from_gvk(&kind).plural,
            group: kind.group,
            namespace: at(object, "metadata.namespace").as_str().unwrap_or_default().to_owned(),
            name: object_name(object).to_owned(),
        }
    }

    /// Parses the path of a request into a key and a subresource.
    fn from_path(path: &str) -> Option<(Self, Option<&str>)> {
        let segments: Vec<&str> = path.split('/').skip(1).collect();
        let (group, rest) = match segments.as_slice() {
            ["apis", group, _, rest @ ..] => (*group, rest),
            // The core group: `/api/v1/…`.
            all => ("", all.get(2..)?),
        };
        let (namespace, rest) = match rest {
            ["namespaces", namespace, within @ ..] if !within.is_empty() => (*namespace, within),
            _ => ("", rest),
        };

        let mut rest = rest.iter().copied();
        let key = Self {
            resource: rest.next()?.to_owned(),
            group: group.to_owned(),
            namespace: namespace.to_owned(),
            // The name of an Etcd's Role has colons, which the path escapes.
            name: rest.next().unwrap_or_default().replace("%3A", ":"),
        };
        Some((key, rest.next()))
    }

    /// Whether the list with this key includes an object.
    fn lists(&self, object: &Self) -> bool {
        let is_in_namespace = self.namespace.is_empty() || self.namespace == object.namespace;
        self.resource == object.resource && self.group == object.group && is_in_namespace
    }
}

#[derive(Clone)]
pub(super) struct MemoryApiServer(Arc<Mutex<ServerState>>);

#[derive(Default)]
pub(super) struct ServerState {
    objects: BTreeMap<ObjectKey, Value>,
    /// The objects that were created or applied, as they were sent.
    written: BTreeMap<ObjectKey, Value>,
    /// The objects that were requested, and didn't exist then.
    missed: BTreeSet<ObjectKey>,
    pub(super) writes: Vec<SentWrite>,
    /// Whether only Kubernetes can tell the effect of a write, such as a deletion.
    pub(super) awaits_kubernetes: bool,
}

impl MemoryApiServer {
    pub(super) fn new(objects: Vec<Value>) -> Self {
        let objects = objects
            .into_iter()
            .map(|object| (ObjectKey::from_object(&object), as_created(&object)));
        Self(Arc::new(Mutex::new(ServerState {
            objects: objects.collect(),
            ..ServerState::default()
        })))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, ServerState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn client(&self) -> Client {
        let store = self.clone();
        let routes: Router =
            Router::new().fallback(move |method, uri, body| store.answer(method, uri, body));
        Client::new(routes.layer(DefaultBodyLimit::disable()), "default")
    }

    async fn answer(self, method: Method, uri: Uri, body: Bytes) -> (StatusCode, String) {
        let query = url::form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
        let query: BTreeMap<String, String> = query.into_owned().collect();
        // A watch stays open, and never sends an event.
        if query.contains_key("watch") {
            return pending().await;
        }

        let body = serde_json::from_slice(&body).unwrap_or_default();
        let Some(answer) = self.lock().answer(&method, uri.path(), &query, body) else {
            let status = json!({
                "status": "Failure",
                "reason": "NotFound",
                "message": "not found",
                "code": 404
            });
            return (StatusCode::NOT_FOUND, status.to_string());
        };
        (StatusCode::OK, answer.to_string())
    }
}

impl ServerState {
    fn answer(
        &mut self,
        method: &Method,
        path: &str,
        query: &BTreeMap<String, String>,
        body: Value,
    ) -> Option<Value> {
        let (key, subresource) = ObjectKey::from_path(path)?;
        match method.as_str() {
            "GET" if key.name.is_empty() => Some(self.list(&key, query.get("labelSelector"))),
            "GET" => self.get(key),
            "POST" if query.contains_key("dryRun") => Some(body),
            "POST" => {
                let name = object_name(&body).to_owned();
                Some(self.put("create", ObjectKey { name, ..key }, body))
            }
            // Of the controller's patches, only a server-side apply names a field manager.
            "PATCH" if query.contains_key("fieldManager") => Some(self.put("apply", key, body)),
            "PATCH" => self.patch(&key, subresource, body),
            // The controller's only other method is DELETE.
            _ => {
                self.record("delete", &key, Value::Null);
                self.awaits_kubernetes = true;
                self.objects.remove(&key)
            }
        }
    }

    fn get(&mut self, key: ObjectKey) -> Option<Value> {
        if let Some(object) = self.objects.get(&key) {
            return Some(object.clone());
        }
        // The files rarely have the Namespace, and a missing one would count as being deleted.
        if key.resource == "namespaces" {
            return Some(json!({"metadata": {"name": key.name}}));
        }

        self.missed.insert(key);
        None
    }

    fn list(&self, list: &ObjectKey, selector: Option<&String>) -> Value {
        let labels = selector.into_iter().flat_map(|selector| selector.split(','));
        let labels: Vec<(&str, &str)> = labels.filter_map(|label| label.split_once('=')).collect();

        let mut items = Vec::new();
        for (key, object) in &self.objects {
            let present = metadata_of(object);
            if list.lists(key)
                && labels.iter().all(|(label, value)| present.label(label) == Some(value))
            {
                items.push(object);
            }
        }
        json!({"metadata": {"resourceVersion": "1"}, "items": items})
    }

    /// Creates or applies an object. An existing object keeps its status and its other metadata.
    fn put(&mut self, verb: &'static str, key: ObjectKey, mut object: Value) -> Value {
        json_patch::merge(
            &mut object,
            &json!({"metadata": {"uid": null, "namespace": key.namespace}}),
        );
        self.record(verb, &key, Value::Null);

        let mut stored = as_created(&object);
        if let Some(before) = self.objects.get(&key) {
            let mut metadata = at(before, "metadata").clone();
            // A real apply removes the annotations that it no longer sets. That matters for the
            // budget, whose annotation says that evictions are held back.
            if key.resource == "poddisruptionbudgets" {
                json_patch::merge(&mut metadata, &json!({"annotations": null}));
            }

            json_patch::merge(&mut metadata, at(&object, "metadata"));
            if !contains(at(before, "spec"), at(&object, "spec")) {
                let generation =
                    metadata_of(before).generation.unwrap_or_default().saturating_add(1);
                json_patch::merge(&mut metadata, &json!({"generation": generation}));
            }
            json_patch::merge(
                &mut stored,
                &json!({"metadata": metadata, "status": at(before, "status")}),
            );
        }

        self.objects.insert(key.clone(), stored.clone());
        self.written.insert(key, object);
        stored
    }

    fn patch(
        &mut self,
        key: &ObjectKey,
        subresource: Option<&str>,
        mut patch: Value,
    ) -> Option<Value> {
        // Drop the preconditions: in a merge patch, `null` removes a field.
        json_patch::merge(&mut patch, &json!({"metadata": {"uid": null, "resourceVersion": null}}));
        let object = self.objects.get_mut(key)?;
        let data = patch.get_mut("data").and_then(Value::as_object_mut);
        // A Secret is patched with the directive `"$patch": "replace"`, which drops the old data.
        let replaces_data = data.is_some_and(|data| data.remove("$patch").is_some());
        if replaces_data {
            json_patch::merge(object, &json!({"data": null}));
        }
        json_patch::merge(object, &patch);
        let object = object.clone();

        let metadata = metadata_of(&object);
        let is_ready_for_removal = metadata.deletion_timestamp.is_some()
            && metadata.finalizers.unwrap_or_default().is_empty();
        self.awaits_kubernetes |= is_ready_for_removal || patch.get("spec").is_some();

        let mut shown = key.clone();
        if let Some(subresource) = subresource {
            shown.resource = format!("{}/{subresource}", key.resource);
        }
        // Omit a patch of the status, since the output has the Etcd with its new status.
        let shown_patch = if subresource == Some("status") { Value::Null } else { patch };
        self.record("patch", &shown, shown_patch);
        Some(object)
    }

    fn record(&mut self, verb: &'static str, key: &ObjectKey, patch: Value) {
        let patch = without_secrets(key, patch);
        let ObjectKey { resource, namespace, name, .. } = key.clone();
        self.writes.push(SentWrite { verb, resource, namespace, name, patch });
    }

    pub(super) fn etcd(&self, name: &Name) -> Value {
        let (namespace, name) = name.clone();
        let key =
            ObjectKey { resource: RESOURCE.to_owned(), group: GROUP.to_owned(), namespace, name };
        let mut etcd = self.objects.get(&key).cloned().unwrap_or_default();
        json_patch::merge(
            &mut etcd,
            &json!({"metadata": {"managedFields": null, "resourceVersion": null}}),
        );
        etcd
    }

    pub(super) fn written_objects(&self) -> Vec<Value> {
        self.written.iter().map(|(key, object)| without_secrets(key, object.clone())).collect()
    }

    pub(super) fn missing_secrets(&self) -> Vec<String> {
        let missed = self.missed.iter().filter(|key| key.resource == SECRETS);
        missed.filter(|key| !self.objects.contains_key(key)).map(|key| key.name.clone()).collect()
    }
}

/// Adds the metadata that an API server assigns, where the object lacks that metadata.
fn as_created(object: &Value) -> Value {
    let mut created = json!({"metadata": {"uid": NO_UID, "resourceVersion": "1", "generation": 1}});
    json_patch::merge(&mut created, object);
    created
}

fn without_secrets(key: &ObjectKey, mut object: Value) -> Value {
    if key.resource == SECRETS
        && let Some(Value::Object(data)) = object.get_mut("data")
    {
        data.values_mut().for_each(|value| *value = HIDDEN.into());
    }
    object
}
