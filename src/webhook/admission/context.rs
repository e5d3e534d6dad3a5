//! The facts of a review that don't depend on the rules: the request, the object's identity, and
//! the user.

use std::cell::OnceCell;
use std::sync::Arc;

use json_patch::PatchOperation;

use super::complete::complete;
use super::manifest::Manifests;
use super::review::{Body, NoReview, Request};
use super::target::RequestTarget;
use crate::etcd::{Field, Metadata, Text};
use crate::webhook::audit::{Stage, User};

/// The object of a review, and the user who sent the request.
pub(super) struct ReviewContext<'a> {
    pub(super) body: &'a str,
    /// The text that the request was parsed from. See [`Body`].
    pub(super) parsed_text: &'a str,
    /// The whole objects, which most reviews don't need.
    pub(super) manifests: OnceCell<Manifests<'a>>,
    pub(super) stage: Stage,
    pub(super) target: RequestTarget,
    pub(super) operation: String,
    pub(super) subresource: Option<String>,
    pub(super) uid: String,
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) user: User,
    pub(super) dry_run: bool,
    /// Whether a patch can write into `metadata`. Without `metadata`, the API server fails a
    /// patched request.
    pub(super) has_metadata: bool,
    pub(super) object_uid: Option<String>,
    pub(super) generation: Option<i64>,
    /// What `/mutate` changes in the object.
    pub(super) patch: Vec<PatchOperation>,
    /// What `/mutate` changes in `metadata.managedFields`, which no audit record has.
    pub(super) ownership: Vec<PatchOperation>,
    /// The stored Etcd that a Scale belongs to, as JSON.
    pub(super) scaled: Option<Arc<str>>,
}

impl<'a> ReviewContext<'a> {
    pub(super) fn read(stage: Stage, body: &'a Body<'_>) -> Result<(Request<'a>, Self), NoReview> {
        let mut request = Request::read(body)?;
        let has_metadata = request.object.get().is_some_and(|object| object.metadata.is_set());
        complete(&mut request);

        let object = request.object.get().or_else(|| request.old_object.get());
        let no_metadata = Metadata::default();
        let metadata = object.and_then(|object| object.metadata.get()).unwrap_or(&no_metadata);
        let context = Self {
            body: body.text,
            parsed_text: &body.without_managed_fields,
            manifests: OnceCell::new(),
            stage,
            target: RequestTarget::from_request(&request),
            operation: request.operation.text().unwrap_or_default().to_owned(),
            subresource: first_text(&[&request.subresource]),
            uid: request.uid.text().unwrap_or_default().to_owned(),
            namespace: first_text(&[&request.namespace]).unwrap_or_default(),
            name: first_text(&[&request.name, &metadata.generate_name]).unwrap_or_default(),
            user: read_user(&request),
            dry_run: request.dry_run.is_true(),
            has_metadata,
            object_uid: metadata.uid.text().map(str::to_owned),
            generation: metadata.generation.number(),
            patch: Vec::new(),
            ownership: Vec::new(),
            scaled: None,
        };
        Ok((request, context))
    }

    /// Whether an update leaves `spec` unchanged.
    pub(super) fn keeps_spec(&self) -> bool {
        self.manifests.get_or_init(|| Manifests::from_body(self.parsed_text)).same_spec()
    }
}

fn read_user(request: &Request<'_>) -> User {
    let Some(user) = request.user_info.get() else {
        return User { name: String::new(), groups: Vec::new() };
    };
    let groups = user.groups.get().into_iter().flatten();
    User {
        name: user.username.text().unwrap_or_default().to_owned(),
        groups: groups.filter_map(Field::text).map(str::to_owned).collect(),
    }
}

/// Returns the first text that isn't empty.
fn first_text(fields: &[&Field<Text<'_>>]) -> Option<String> {
    fields.iter().filter_map(|field| field.text()).find(|text| !text.is_empty()).map(str::to_owned)
}
