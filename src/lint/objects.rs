//! Reads files as the objects of a Kubernetes cluster, which `etcd-warden render` reconciles.
//!
//! One Etcd is chosen. The files may have it as a *stored* object, as `kubectl get` prints it, as a
//! *manifest* that is yet to be applied, or as both. A manifest is linted, and then turned into the
//! object that the API server would store.

use std::collections::{BTreeMap, BTreeSet};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{
    ConfigMap, PersistentVolumeClaim, Pod, ResourceQuota, Secret, Service, ServiceAccount,
};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::apply::{as_sent, with_unattributed_fields};
use super::request::{NoEtcdError, unreadable};
use super::select::{self, Subject};
use super::status::{StatusFinding, find_mistyped_field};
use super::stored::{EtcdKey, format_key, own_key};
use super::{Lint, Stored, own};
use crate::base::text::{escaped, shortened};
use crate::etcd::json::own::without_nulls;
use crate::etcd::raw::at;
use crate::etcd::{BOOTSTRAPPED, Etcd, GROUP, KIND, VERSION, crd};
use crate::lint::diagnostics::{Level, Report, Source};
use crate::lint::manifest::{self, Part, Span};
use crate::rules::EffectiveLevels;
use crate::webhook::admission::{VALUES_MAX, rewrite};

/// The objects of some files, one of which is the chosen Etcd.
pub(crate) struct Objects {
    pub(crate) all: Vec<Value>,
    pub(crate) etcd: EtcdKey,
    /// The findings about the Etcd's manifest. An Etcd that is only stored gets no errors, since
    /// the controller sees it anyway.
    pub(crate) report: Report,
    /// What was assumed about the files, or ignored in them.
    pub(crate) notes: Vec<InputNote>,
    /// The latest `recordedAt` of the lists.
    pub(crate) recorded_at: Option<Timestamp>,
}

/// An assumption about the files that their author may not expect.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InputNote {
    #[error(
        "the stored Etcd has no last-applied annotation, so the fields that the manifest lacks \
         count as removed"
    )]
    UnattributedFields,
    /// The chosen Etcd has no manifest, so the name in this one may be misspelt.
    #[error("the manifest of {0} names another Etcd, so this one stays as stored")]
    OtherManifest(String),
    #[error("the manifest's status is ignored, as in kubectl apply: edit the stored Etcd's status")]
    StatusIgnored,
    #[error(
        "the condition {BOOTSTRAPPED} is True, but the controller counts a join as complete only \
         with status.bootstrapWithExistingCluster: add it, with joinedAt and members"
    )]
    UnrecordedJoin,
    #[error("render has hidden the values of these Secrets, so they are left out: {0}")]
    HiddenSecrets(String),
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum ObjectsError {
    #[error(transparent)]
    Unreadable(#[from] NoEtcdError),
    #[error(
        "the files have no Etcd: give a manifest with apiVersion {GROUP}/{VERSION} and kind {KIND}"
    )]
    NoEtcd,
    #[error("exactly one Etcd must match --name and --namespace: {0}")]
    Ambiguous(String),
    #[error("the files have no Etcd {wanted}, only {all}: give --namespace NAMESPACE --name NAME")]
    NotFound { wanted: String, all: String },
}

struct FileObject<'s> {
    value: Value,
    key: EtcdKey,
    source: &'s Source,
    span: Span,
    /// Whether the object counts as the API server's, and not as a manifest.
    is_stored: bool,
    /// The place and the message of a value of the wrong type in an Etcd's status.
    mistyped_status: Option<(Span, String)>,
}

impl FileObject<'_> {
    fn is_etcd(&self) -> bool {
        *at(&self.value, "kind") == KIND
            && *at(&self.value, "apiVersion") == format!("{GROUP}/{VERSION}")
    }

    /// Whether the object has a status with content. Generated manifests often have an empty one.
    fn has_status(&self) -> bool {
        let status = at(&self.value, "status");
        !status.is_null() && *status != json!({})
    }

    /// Rejects an object that the controller can't parse. No message quotes a Secret.
    fn check_types(&self) -> Result<(), NoEtcdError> {
        let value = &self.value;
        if ObjectMeta::deserialize(at(value, "metadata")).is_err() {
            return Err(self.fail(
                "this object's metadata has a wrong type: put labels and annotations in quotes, \
                 but no other numbers",
            ));
        }
        if let Some((span, message)) = &self.mistyped_status {
            return Err(fail_at(self.source, *span, message));
        }

        let [version, kind] =
            ["apiVersion", "kind"].map(|it| at(value, it).as_str().unwrap_or_default());
        let error = match (version, kind) {
            ("v1", "Pod") => Pod::deserialize(value).err(),
            ("v1", "PersistentVolumeClaim") => PersistentVolumeClaim::deserialize(value).err(),
            ("v1", "ConfigMap") => ConfigMap::deserialize(value).err(),
            ("v1", "ResourceQuota") => ResourceQuota::deserialize(value).err(),
            ("v1", "Service") => Service::deserialize(value).err(),
            ("v1", "ServiceAccount") => ServiceAccount::deserialize(value).err(),
            ("apps/v1", "StatefulSet") => StatefulSet::deserialize(value).err(),
            ("policy/v1", "PodDisruptionBudget") => PodDisruptionBudget::deserialize(value).err(),
            ("rbac.authorization.k8s.io/v1", "Role") => Role::deserialize(value).err(),
            ("rbac.authorization.k8s.io/v1", "RoleBinding") => {
                RoleBinding::deserialize(value).err()
            }
            ("v1", "Secret") if Secret::deserialize(value).is_err() => {
                return Err(self.fail(
                    "this Secret has a value of a wrong type: write base64 in data, and put \
                     numbers in stringData in quotes",
                ));
            }
            _ => None,
        };
        let Some(error) = error else { return Ok(()) };

        let error = escaped(&shortened(&error.to_string(), 200));
        Err(self.fail(&format!(
            "this {kind} has a value of a wrong type ({error}): write it as kubectl get prints it"
        )))
    }

    fn fail(&self, message: &str) -> NoEtcdError {
        fail_at(self.source, self.span, message)
    }
}

fn fail_at(source: &Source, span: Span, message: &str) -> NoEtcdError {
    let line = source.position(span.start).line;
    NoEtcdError::Unreadable { file: escaped(&source.name), line, message: message.to_owned() }
}

impl Objects {
    /// Reads all sources. `name` and `lint.namespace` choose the Etcd, if there are several.
    pub(crate) fn read(
        sources: &[Source],
        name: Option<&str>,
        mut lint: Lint,
    ) -> Result<Self, ObjectsError> {
        let mut files = ObjectCollector::default();
        for source in sources {
            files.add(source)?;
        }

        let etcd = choose_etcd(&files.objects, lint.namespace.as_deref(), name)?;
        let (namespace, etcd_name) = &etcd;
        let levels = lint.policy.levels.of_etcd(namespace, etcd_name);
        lint.namespace = Some(namespace.clone());

        fill_in_namespace(&mut files.objects, namespace);
        mark_stored_by_status(&mut files.objects);
        let mut objects = deduplicate(files.objects)?;
        let manifest = objects
            .iter()
            .position(|object| object.is_etcd() && object.key == etcd && !object.is_stored);
        let manifest = manifest.map(|index| objects.remove(index));
        // The chosen manifest isn't among these: the rules report its wrong types below.
        for object in &objects {
            object.check_types()?;
        }

        let mut notes = Vec::new();
        let other_manifest = objects.iter().find(|object| object.is_etcd() && !object.is_stored);
        if manifest.is_none()
            && let Some(other) = other_manifest
        {
            notes.push(InputNote::OtherManifest(escaped(&format_key(&other.key))));
        }
        if !files.hidden_secrets.is_empty() {
            notes.push(InputNote::HiddenSecrets(escaped(&files.hidden_secrets.join(", "))));
        }

        let stored = objects.iter().position(|object| object.is_etcd() && object.key == etcd);
        let stored = stored.map(|index| objects.remove(index));
        if let Some(stored) = &stored {
            notes.extend(note_assumptions(manifest.as_ref(), &stored.value));
        }
        let (report, chosen) = match (manifest, stored) {
            (Some(manifest), stored) => {
                let stored = stored.as_ref().map(|stored| &stored.value);
                (validate(&lint, &manifest, stored), admit(manifest.value, stored, &levels))
            }
            (None, Some(stored)) => (validate_stored(&lint, &stored), stored.value),
            (None, None) => return Err(ObjectsError::NoEtcd),
        };

        let values = objects.into_iter().map(|object| object.value).chain([chosen]);
        let all = values.map(with_encoded_data).collect();
        Ok(Self { all, etcd, report, notes, recorded_at: files.recorded_at })
    }
}

/// Returns the notes about a stored Etcd, and about the manifest that edits it.
fn note_assumptions(manifest: Option<&FileObject<'_>>, stored: &Value) -> Vec<InputNote> {
    let mut notes = Vec::new();
    if let Some(manifest) = manifest {
        if with_unattributed_fields(&manifest.value, stored).is_some() {
            notes.push(InputNote::UnattributedFields);
        }
        if manifest.has_status() && at(&manifest.value, "status") != at(stored, "status") {
            notes.push(InputNote::StatusIgnored);
        }
    }

    let text = stored.to_string();
    if let Some(etcd) = Etcd::parse(&text)
        && let Some(status) = etcd.status.get()
        && status.bootstrapped()
        && status.bootstrap_with_existing_cluster.is_absent()
    {
        notes.push(InputNote::UnrecordedJoin);
    }
    notes
}

#[derive(Default)]
struct ObjectCollector<'s> {
    objects: Vec<FileObject<'s>>,
    /// The names of the Secrets in an input that `render` has written. It hides their values, so
    /// they are left out.
    hidden_secrets: Vec<String>,
    recorded_at: Option<Timestamp>,
}

impl<'s> ObjectCollector<'s> {
    fn add(&mut self, source: &'s Source) -> Result<(), NoEtcdError> {
        let file = manifest::read(source.text());
        if let Some(error) = file.errors.first() {
            // In a file that may have a Secret, omit the parser's message: it may quote a password.
            if source.text().split(|c: char| !c.is_alphabetic()).any(|word| word == "Secret") {
                return Err(fail_at(
                    source,
                    error.span,
                    "this is no valid YAML or JSON: etcd-warden lint says why",
                ));
            }
            return Err(unreadable(source, own::syntax(error)));
        }

        // The output of a failed kubectl must not look like a cluster without objects.
        if file.documents.is_empty() {
            return Err(fail_at(
                source,
                Span::new(0, 0),
                "there is no object: check the command that wrote this",
            ));
        }

        for document in &file.documents {
            let root = document.root(source.text());
            if let Some(twice) = own::duplicate_keys(document, root, source).into_iter().next() {
                return Err(unreadable(source, twice));
            }

            for subject in select::subjects(root) {
                if let Subject::Foreign { part, why } = subject {
                    return Err(unreadable(source, own::foreign_etcd(part, &why)));
                }
            }
            self.add_document(source, root)?;
        }
        Ok(())
    }

    fn add_document(&mut self, source: &'s Source, root: Part<'_>) -> Result<(), NoEtcdError> {
        let Some(rendered) = select::rendered_objects(root) else {
            return self.add_part(source, root);
        };
        for object in rendered {
            if object.text_of("kind") == Some("Secret") {
                self.hidden_secrets.push(own_key(object, None).1);
            } else {
                self.add_part(source, object)?;
            }
        }
        Ok(())
    }

    fn add_part(&mut self, source: &'s Source, part: Part<'_>) -> Result<(), NoEtcdError> {
        if part.is_null() {
            return Ok(());
        }
        if part.text_of("kind").is_some_and(|kind| kind.ends_with("List"))
            && let Some(items) = part.field("items").filter(Part::is_list)
        {
            if let Some(time) = part.field("recordedAt") {
                let Some(parsed) = time.text().and_then(|text| text.parse().ok()) else {
                    return Err(fail_at(
                        source,
                        time.span(),
                        "recordedAt is no time: write one such as 2026-11-28T12:00:00Z",
                    ));
                };
                self.recorded_at = self.recorded_at.max(Some(parsed));
            }
            return items.items().try_for_each(|item| self.add_part(source, item));
        }

        if part.size() > VALUES_MAX {
            return Err(unreadable(source, own::too_large(part, VALUES_MAX)));
        }

        let name = part.field("metadata").and_then(|metadata| metadata.text_of("name"));
        if [name, part.text_of("kind"), part.text_of("apiVersion")].contains(&None) {
            return Err(fail_at(
                source,
                part.span(),
                "this is no whole object: write apiVersion, kind and metadata.name",
            ));
        }
        let uid = part.field("metadata").and_then(|metadata| metadata.text_of("uid"));
        self.objects.push(FileObject {
            value: part.value(),
            is_stored: uid.is_some_and(|uid| !uid.is_empty()),
            key: own_key(part, None),
            source,
            span: part.span(),
            mistyped_status: locate_mistyped_status(part),
        });
        Ok(())
    }
}

fn locate_mistyped_status(part: Part<'_>) -> Option<(Span, String)> {
    if part.text_of("kind") != Some(KIND) {
        return None;
    }
    let StatusFinding { field, fix } = find_mistyped_field(&part.field("status")?.value())?;
    let message = format!("{} has a wrong type: {fix}", escaped(&field));
    Some((part.at_field(&field).span, message))
}

/// Returns the key of the only Etcd that matches `--namespace` and `--name`. An Etcd without a
/// namespace matches any namespace, and is in `default` if nothing names one.
fn choose_etcd(
    objects: &[FileObject<'_>],
    namespace: Option<&str>,
    name: Option<&str>,
) -> Result<EtcdKey, ObjectsError> {
    let keys: BTreeSet<&EtcdKey> =
        objects.iter().filter(|object| object.is_etcd()).map(|etcd| &etcd.key).collect();
    let mut names = BTreeSet::new();
    let mut namespaces = BTreeSet::from_iter(namespace);
    for (own_namespace, own_name) in &keys {
        let is_elsewhere =
            !own_namespace.is_empty() && namespace.is_some_and(|wanted| wanted != own_namespace);
        if !is_elsewhere && name.is_none_or(|wanted| wanted == own_name) {
            names.insert(own_name);
            namespaces.insert(own_namespace);
        }
    }
    namespaces.remove("");
    let has_match = !names.is_empty();
    let is_unique = names.len() == 1 && namespaces.len() <= 1;

    match names.pop_first() {
        Some(name) if is_unique => {
            Ok((namespaces.pop_first().unwrap_or("default").to_owned(), name.clone()))
        }
        _ if keys.is_empty() => Err(ObjectsError::NoEtcd),
        _ => {
            let all: Vec<String> = keys.into_iter().map(format_key).collect();
            let all = escaped(&shortened(&all.join(", "), 300));
            if has_match {
                return Err(ObjectsError::Ambiguous(all));
            }

            let called = name.map(|name| format!("named {name}"));
            let placed = namespace.map(|namespace| format!("in the namespace {namespace}"));
            let wanted: Vec<String> = called.into_iter().chain(placed).collect();
            Err(ObjectsError::NotFound { wanted: escaped(&wanted.join(" ")), all })
        }
    }
}

fn fill_in_namespace(objects: &mut [FileObject<'_>], namespace: &str) {
    for object in objects {
        let is_cluster_scoped = matches!(
            at(&object.value, "kind").as_str(),
            Some("Namespace" | "CustomResourceDefinition")
        );
        if object.key.0.is_empty() && !is_cluster_scoped {
            namespace.clone_into(&mut object.key.0);
            json_patch::merge(&mut object.value, &json!({"metadata": {"namespace": namespace}}));
        }
    }
}

/// Counts an Etcd with a status as stored, since a new one has none. But if the files also have
/// that Etcd with a UID, the version without one is an edited copy, and stays a manifest.
fn mark_stored_by_status(objects: &mut [FileObject<'_>]) {
    let with_uid = objects.iter().filter(|object| object.is_etcd() && object.is_stored);
    let with_uid: BTreeSet<EtcdKey> = with_uid.map(|etcd| etcd.key.clone()).collect();
    for etcd in objects.iter_mut().filter(|object| object.is_etcd()) {
        etcd.is_stored |= etcd.has_status() && !with_uid.contains(&etcd.key);
    }
}

/// Drops repeated objects. Only an Etcd may occur twice: as a manifest and as a stored object.
fn deduplicate(objects: Vec<FileObject<'_>>) -> Result<Vec<FileObject<'_>>, NoEtcdError> {
    let mut unique: BTreeMap<_, FileObject<'_>> = BTreeMap::new();
    for object in objects {
        let kind = ["apiVersion", "kind"].map(|field| at(&object.value, field).to_string());
        let is_stored_etcd = object.is_etcd() && object.is_stored;
        let identity = (kind, object.key.clone(), is_stored_etcd);
        if unique.get(&identity).is_some_and(|earlier| earlier.value != object.value) {
            let message = if is_stored_etcd {
                "the files have two versions of this Etcd: remove metadata.uid and status from the \
                 edited one"
            } else {
                "the files have two versions of this object: give only one"
            };
            return Err(object.fail(message));
        }
        unique.insert(identity, object);
    }

    Ok(unique.into_values().collect())
}

/// Returns `lint`'s findings about one manifest.
fn validate(lint: &Lint, manifest: &FileObject<'_>, stored: Option<&Value>) -> Report {
    let mut before = Stored::default();
    before.objects.extend(stored.map(|stored| (manifest.key.clone(), stored.clone())));
    let source = Source::new(manifest.source.name.clone(), manifest.source.text());
    let described = format!("{KIND} {}", format_key(&manifest.key));

    // The whole file is linted, so drop the findings about its other objects.
    let mut report = lint.text(source, &before).report;
    report.findings.retain(|finding| {
        let is_within = finding.place.is_none_or(|place| {
            (manifest.span.start..=manifest.span.end).contains(&place.span.start)
        });
        is_within || finding.object.as_ref() == Some(&described)
    });
    // A placeholder such as `${NAME}` is only a warning for `lint`. Here it is an error, since the
    // manifest counts as the one that the API server gets.
    for finding in report.findings.iter_mut().filter(|finding| finding.rule == own::VARIABLE) {
        finding.level = Level::Error;
    }
    report
}

/// Returns, as warnings, the rules that a stored Etcd breaks.
fn validate_stored(lint: &Lint, stored: &FileObject<'_>) -> Report {
    let mut report = validate(lint, stored, None);
    report.findings.retain(|finding| finding.level == Level::Error);
    for finding in &mut report.findings {
        finding.level = Level::Warning;
        finding.add_help(
            "the Etcd has a UID or a status, so it counts as stored, and is rendered as it is",
        );
    }
    report
}

/// Returns a manifest in the form that the API server stores, after the mutating webhook.
fn admit(mut manifest: Value, stored: Option<&Value>, levels: &EffectiveLevels) -> Value {
    // Remove the UID, which only the API server sets. In a merge patch, `null` removes a field.
    json_patch::merge(&mut manifest, &json!({"metadata": {"uid": null}}));
    let mut new = without_nulls(as_sent(manifest, stored));
    let text = new.to_string();
    let stored_text = stored.map(Value::to_string);
    if let Some(mut etcd) = Etcd::parse(&text) {
        let mutation =
            rewrite(&mut etcd, stored_text.as_deref().and_then(Etcd::parse).as_ref(), levels);
        // The patch was made from this object, so every path exists.
        let _ = json_patch::patch(&mut new, &mutation.patch);
    }

    let Some(mut stored) = stored.cloned() else { return new };
    crd::fill_in(&mut stored);
    // The API server raises the generation by one if the spec changes.
    let is_changed = at(&stored, "spec") != at(&new, "spec");
    let generation =
        at(&stored, "metadata.generation").as_u64().unwrap_or(1).saturating_add(is_changed.into());
    json_patch::merge(&mut new, &json!({"metadata": {"generation": generation}}));
    new
}

/// Moves the `stringData` of a Secret to its `data`, as the API server does. Drops a value that is
/// no string, which only an object of another kind can have here.
fn with_encoded_data(mut object: Value) -> Value {
    let string_data = object.as_object_mut().and_then(|fields| fields.remove("stringData"));
    let Some(Value::Object(texts)) = string_data else { return object };

    let data: Value = texts
        .iter()
        .filter_map(|(key, text)| Some((key, BASE64_STANDARD.encode(text.as_str()?))))
        .collect();
    json_patch::merge(&mut object, &json!({"data": data}));
    object
}
