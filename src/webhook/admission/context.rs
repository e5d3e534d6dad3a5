//! The facts of a review that don't depend on the rules: the request, the object's identity, and
//! the user.

use std::cell::OnceCell;
use std::sync::Arc;

use json_patch::{AddOperation, PatchOperation};
use jsonptr::Pointer;
use serde_json::json;

use super::call::Call;
use super::complete::complete;
use super::manifest::Manifests;
use super::policy::Policy;
use super::review::{Body, NoReview, Request, UserExtra};
use super::target::RequestTarget;
use crate::etcd::{Field, Metadata, Text};
use crate::rules::{EffectiveLevels, Finding, WARNINGS};
use crate::webhook::audit::{Pod, Stage, User};

/// The Etcd that `registration --check` creates as a dry run. The check recognizes each webhook by
/// a warning, so no warning is off for that request.
const CHECK_NAME: &str = "etcd-warden-check";

/// The object of a review, and the user who sent the request.
pub(super) struct ReviewContext<'a> {
    /// The text that the client sent.
    pub(super) body: &'a str,
    /// The text that the request was parsed from: `body` without large parts that no rule reads.
    /// See [`Body`].
    pub(super) parsed_text: &'a str,
    /// The whole old and new object, parsed on first use, since most reviews don't need them.
    pub(super) manifests: OnceCell<Manifests<'a>>,
    pub(super) stage: Stage,
    pub(super) call: Call,
    /// The operation and the resource, such as UPDATE of `etcds/status`.
    pub(super) target: RequestTarget,
    pub(super) operation: String,
    pub(super) subresource: Option<String>,
    pub(super) uid: String,
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) levels: EffectiveLevels,
    pub(super) user: User,
    pub(super) dry_run: bool,
    pub(super) field_manager: Option<String>,
    /// Whether a deletion asks to keep the dependents.
    pub(super) is_orphaning: bool,
    pub(super) object_uid: Option<String>,
    pub(super) generation: Option<i64>,
    /// Whether the object was sent without `metadata`, as only in a hand-written review.
    pub(super) lacks_metadata: bool,
    /// What `/mutate` changes in the object.
    pub(super) patch: Vec<PatchOperation>,
    /// What `/mutate` changes in `metadata.managedFields`, which no audit record has.
    pub(super) managed_fields_patch: Vec<PatchOperation>,
    /// The warnings that announce `patch`.
    pub(super) patch_warnings: Vec<Finding>,
    /// The stored Etcd that a Scale belongs to, as JSON.
    pub(super) scaled_etcd: Option<Arc<str>>,
}

impl<'a> ReviewContext<'a> {
    pub(super) fn read(
        stage: Stage,
        body: &'a Body<'_>,
        policy: &Policy,
    ) -> Result<(Request<'a>, Self), NoReview> {
        let mut request = Request::read(body)?;
        // `complete` may add `metadata`, so this is read first. A mark needs that block.
        let sent_metadata = request.object.get().map(|object| &object.metadata);
        let lacks_metadata = sent_metadata.is_some_and(Field::is_absent);
        let uses_marks = policy.audits_after_mutation && sent_metadata.is_some_and(Field::is_set);
        complete(&mut request);

        let object = request.object.get().or_else(|| request.old_object.get());
        let no_metadata = Metadata::default();
        let metadata = object.and_then(|object| object.metadata.get()).unwrap_or(&no_metadata);
        let namespace = first_text(&[&request.namespace]).unwrap_or_default();
        // Levels are never looked up by `generateName`: those for the Etcd `main` would then apply
        // to every Etcd with `generateName: main`.
        let own_name = metadata.name.text().unwrap_or_default();
        let mut levels = policy.levels.of_etcd(&namespace, own_name);
        if request.dry_run.is_true() && own_name == CHECK_NAME {
            levels = levels.with_warnings_on(WARNINGS.iter().map(|warning| warning.id));
        }

        let context = Self {
            body: body.text,
            parsed_text: &body.abridged,
            manifests: OnceCell::new(),
            stage,
            call: Call::identify(stage, &body.abridged, uses_marks),
            target: RequestTarget::from_request(&request),
            operation: request.operation.text().unwrap_or_default().to_owned(),
            subresource: first_text(&[&request.subresource]),
            uid: request.uid.text().unwrap_or_default().to_owned(),
            namespace,
            name: first_text(&[&request.name, &metadata.generate_name]).unwrap_or_default(),
            levels,
            user: read_user(&request),
            dry_run: request.dry_run.is_true(),
            field_manager: request
                .options
                .get()
                .and_then(|options| first_text(&[&options.field_manager])),
            is_orphaning: request.options.get().is_some_and(|options| {
                options.propagation_policy.text() == Some("Orphan")
                    || options.orphan_dependents.is_true()
            }),
            object_uid: metadata.uid.text().map(str::to_owned),
            generation: metadata.generation.number(),
            lacks_metadata,
            patch: Vec::new(),
            managed_fields_patch: Vec::new(),
            patch_warnings: Vec::new(),
            scaled_etcd: None,
        };
        Ok((request, context))
    }

    /// Returns all changes of `/mutate`, as a patch that applies to the object as it was sent.
    pub(super) fn whole_patch(&self) -> Vec<PatchOperation> {
        let mut patch = [self.patch.as_slice(), &self.managed_fields_patch].concat();
        let metadata = Pointer::from_static("/metadata");
        if self.lacks_metadata && patch.iter().any(|change| change.path().starts_with(metadata)) {
            let add = AddOperation { path: metadata.to_buf(), value: json!({}) };
            patch.insert(0, PatchOperation::Add(add));
        }
        patch
    }

    /// Whether an update leaves `spec` unchanged.
    pub(super) fn keeps_spec(&self) -> bool {
        self.manifests.get_or_init(|| Manifests::from_body(self.parsed_text)).same_spec()
    }
}

fn read_user(request: &Request<'_>) -> User {
    let Some(user) = request.user_info.get() else { return User::default() };
    let groups = user.groups.get().into_iter().flatten();
    User {
        name: user.username.text().unwrap_or_default().to_owned(),
        uid: first_text(&[&user.uid]),
        groups: groups.filter_map(Field::text).map(str::to_owned).collect(),
        pod: user.extra.get().and_then(read_pod),
    }
}

fn read_pod(extra: &UserExtra<'_>) -> Option<Pod> {
    let first = |values: &Field<Vec<Field<Text<'_>>>>| first_text(&[values.get()?.first()?]);
    Some(Pod { name: first(&extra.pod_name)?, uid: first(&extra.pod_uid) })
}

/// Returns the first text that isn't empty.
fn first_text(fields: &[&Field<Text<'_>>]) -> Option<String> {
    fields.iter().filter_map(|field| field.text()).find(|text| !text.is_empty()).map(str::to_owned)
}
