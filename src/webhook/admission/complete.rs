//! Fills in the fields that an API server always sends, but that a hand-written review may lack. No
//! value is ever replaced.

use super::review::Request;
use crate::etcd::{Field, GROUP, KIND, Metadata, RESOURCE, Text, VERSION};

/// Derives the resource, the name and the namespace from the rest of a request, where that is
/// unambiguous.
pub(super) fn complete(request: &mut Request<'_>) {
    complete_resource(request);
    if !generates_name(request) {
        fill_shared_field(request, |request| &mut request.name, |metadata| &mut metadata.name);
    }
    fill_shared_field(
        request,
        |request| &mut request.namespace,
        |metadata| &mut metadata.namespace,
    );
}

/// Completes `kind` and `resource`: first from `requestKind` and `requestResource`, which are the
/// `original_` fields here, and then with the values for an Etcd.
fn complete_resource(request: &mut Request<'_>) {
    if let Some(original) = request.original_kind.get()
        && let Some(kind) = get_or_insert(&mut request.kind)
    {
        copy_if_absent(&mut kind.group, &original.group);
        copy_if_absent(&mut kind.version, &original.version);
        copy_if_absent(&mut kind.kind, &original.kind);
    }

    if let Some(original) = request.original_resource.get()
        && let Some(resource) = get_or_insert(&mut request.resource)
    {
        copy_if_absent(&mut resource.group, &original.group);
        copy_if_absent(&mut resource.version, &original.version);
        copy_if_absent(&mut resource.resource, &original.resource);
    }

    let text = |text: &'static str| Field::Set(Text(text.into()));
    // The server validates nothing but Etcds, so a review that names no kind at all is about one.
    if request.named_kind().is_none_or(|kind| kind.eq_ignore_ascii_case(KIND))
        && let Some(resource) = get_or_insert(&mut request.resource)
    {
        copy_if_absent(&mut resource.resource, &text(RESOURCE));
    }

    if let Some(resource) = request.resource.get_mut()
        && resource.resource.text() == Some(RESOURCE)
    {
        copy_if_absent(&mut resource.group, &text(GROUP));
        copy_if_absent(&mut resource.version, &text(VERSION));
    }
}

/// Returns the object in a field, and inserts an empty object if the field is absent. Returns
/// `None` for a value of another type.
fn get_or_insert<T: Default>(field: &mut Field<T>) -> Option<&mut T> {
    if field.is_absent() {
        *field = Field::Set(T::default());
    }
    field.get_mut()
}

fn copy_if_absent<'a>(field: &mut Field<Text<'a>>, from: &Field<Text<'a>>) {
    if field.is_absent() {
        field.clone_from(from);
    }
}

/// Whether the object leaves its name to the API server.
fn generates_name(request: &Request<'_>) -> bool {
    let metadata = request.object.get().and_then(|object| object.metadata.get());
    metadata.is_some_and(|metadata| metadata.name.is_absent() && metadata.generate_name.is_set())
}

fn non_empty<'a>(field: &Field<Text<'a>>) -> Option<Text<'a>> {
    field.get().filter(|text| !text.is_empty()).cloned()
}

/// Selects the name or the namespace.
type FieldSelector<'a, T> = for<'t> fn(&'t mut T) -> &'t mut Field<Text<'a>>;

/// Copies the name or the namespace, which a request shares with both objects, to wherever that
/// field is absent.
fn fill_shared_field<'a>(
    request: &mut Request<'a>,
    of_request: FieldSelector<'a, Request<'a>>,
    of_object: FieldSelector<'a, Metadata<'a>>,
) {
    let mut known = non_empty(of_request(request));
    for object in request.objects_mut() {
        if known.is_none()
            && let Some(metadata) = object.metadata.get_mut()
        {
            known = non_empty(of_object(metadata));
        }
    }

    let Some(known) = known else { return };
    for object in request.objects_mut() {
        let Some(metadata) = get_or_insert(&mut object.metadata) else { continue };
        let field = of_object(metadata);
        if field.is_absent() {
            *field = Field::Set(known.clone());
        }
    }

    *of_request(request) = Field::Set(known);
}
