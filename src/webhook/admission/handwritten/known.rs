//! The names of all fields that a review of an Etcd can have.

use std::sync::LazyLock;

use crate::base::text::known_fields::KnownFields;
use crate::etcd::crd::{self, Cel, METADATA, Strength};
use crate::webhook::admission::review::{
    GroupVersionKind, GroupVersionResource, Request, Review, UserInfo,
};

/// The fields of an AdmissionReview: those that the server reads, and the others of
/// `admission.k8s.io/v1`.
pub(super) static REVIEW: LazyLock<KnownFields> = LazyLock::new(|| {
    let schema = crd::schema(Strength::Structural, Cel::Omitted).unwrap_or_default();
    let etcd =
        KnownFields::from_schema(&schema).with_field("metadata", KnownFields::from_names(METADATA));

    let request = struct_fields(Request::FIELDS, &["requestSubResource"])
        .with_field("kind", struct_fields(GroupVersionKind::FIELDS, &[]))
        .with_field("resource", struct_fields(GroupVersionResource::FIELDS, &[]))
        .with_field("userInfo", struct_fields(UserInfo::FIELDS, &[]))
        .with_field("object", etcd.clone())
        .with_field("oldObject", etcd);
    struct_fields(Review::FIELDS, &["response"]).with_field("request", request)
});

/// Returns the fields that the server reads into a struct, together with the fields that the server
/// ignores.
fn struct_fields(read: &[(&str, &str)], unread: &[&str]) -> KnownFields {
    KnownFields::from_names(read.iter().map(|(_, name)| name).chain(unread).copied())
}
