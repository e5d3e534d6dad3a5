//! The request of an AdmissionReview, once it is known to be about an Etcd.

use super::review::{Boxed, GroupVersionKind, Request};
use super::target::{Target, explain_unknown_target};
use crate::etcd::{self, Etcd, Field, GROUP, Int32, Spec, Text, VERSION};
use crate::text::phrase::{Mistake, Phrase, plain};
use crate::text::quoted;

const SEND_THE_OBJECT: &str = "send the object that the request is about";

/// A request about an Etcd.
#[derive(Debug)]
pub(super) enum Case<'a> {
    /// CREATE.
    Create(Boxed<'a>),
    /// UPDATE.
    Update(Change<'a>),
    /// UPDATE of `etcds/status`.
    UpdateStatus(Change<'a>),
    /// UPDATE of `etcds/scale`. Both objects are converted to Etcds of which only `spec.replicas` is known.
    UpdateScale(Change<'a>),
    /// DELETE.
    Delete(Boxed<'a>),
}

/// The old and the new object of an update.
#[derive(Debug)]
pub(super) struct Change<'a> {
    /// The stored object.
    pub(super) old: Boxed<'a>,
    /// The new object.
    pub(super) new: Boxed<'a>,
}

impl<'a> Case<'a> {
    /// Returns the request, or an error if it is incomplete, or about something else.
    pub(super) fn from_request(request: Request<'a>, target: Target) -> Result<Self, Mistake> {
        let object = |value, kind, field| -> Result<_, Mistake> {
            check_request_kind(&request.kind, kind)?;
            let object = require_object(value, kind, field, target.operation)?;
            check_object_kind(&object, kind, field)?;
            Ok(object)
        };

        let change = |new, old, kind| -> Result<_, Mistake> {
            Ok(Change { new: object(new, kind, "object")?, old: object(old, kind, "oldObject")? })
        };
        match (target.operation, target.resource) {
            ("CREATE", "etcds") => object(request.object, ETCD, "object").map(Self::Create),
            ("DELETE", "etcds") => object(request.old_object, ETCD, "oldObject").map(Self::Delete),
            ("UPDATE", "etcds") => change(request.object, request.old_object, ETCD).map(Self::Update),
            ("UPDATE", "etcds/status") => {
                change(request.object, request.old_object, ETCD).map(Self::UpdateStatus)
            }
            ("UPDATE", "etcds/scale") => {
                let Change { old, new } = change(request.object, request.old_object, SCALE)?;
                Ok(Self::UpdateScale(Change {
                    old: scale_to_etcd(*old).into(),
                    new: scale_to_etcd(*new).into(),
                }))
            }
            _ => Err(explain_unknown_target(&request, target)),
        }
    }
}

/// Group, version and kind of an object.
#[derive(Clone, Copy)]
struct Kind {
    group: &'static str,
    version: &'static str,
    name: &'static str,
}

const ETCD: Kind = Kind { group: GROUP, version: VERSION, name: etcd::KIND };
const SCALE: Kind = Kind { group: "autoscaling", version: "v1", name: "Scale" };

fn check_request_kind(requested: &Field<GroupVersionKind<'_>>, expected: Kind) -> Result<(), Mistake> {
    let Kind { group, version, name: kind } = expected;
    if let Some(requested) = requested.get()
        && (differs(&requested.group, group)
            || differs(&requested.version, version)
            || differs(&requested.kind, kind))
    {
        let problem = format!(
            "request.kind is {} of {}/{}, but this resource has {kind} of {group}/{version}",
            shown_or(&requested.kind, kind),
            shown_or(&requested.group, group),
            shown_or(&requested.version, version)
        );

        let fix = format!(
            "remove request.kind, and write \"apiVersion\": \"{group}/{version}\" and \"kind\": \"{kind}\" in each object"
        );
        return Err(Mistake::new(plain(problem), fix_kind(&requested.kind, plain(fix))));
    }

    Ok(())
}

fn require_object<'a>(
    value: Field<Boxed<'a>>,
    expected: Kind,
    field: &str,
    operation: &str,
) -> Result<Boxed<'a>, Mistake> {
    let kind = expected.name;
    match value {
        Field::Set(object) => Ok(object),
        Field::Absent => {
            let problem = format!("request.{field} is missing, but a review of {operation} needs it");
            let state = if field == "object" { "is to be stored" } else { "is stored now" };
            let fix = format!("add \"{field}\" with the {kind} as it {state}");
            Err(Mistake::new(plain(problem), plain(fix)))
        }
        Field::Wrong(wrong) => {
            let problem = format!("request.{field} is {}, not an object", wrong.found);
            Err(Mistake::new(plain(problem), SEND_THE_OBJECT))
        }
    }
}

fn check_object_kind(object: &Etcd<'_>, expected: Kind, field: &str) -> Result<(), Mistake> {
    let Kind { group, version, name: kind } = expected;
    let api_version = object.api_version.text().and_then(|text| text.split_once('/'));
    let has_other_version = !object.api_version.is_absent() && api_version != Some((group, version));
    if has_other_version || differs(&object.kind, kind) {
        let problem = format!(
            "request.{field} is {} of {}, and the request is about {kind} of \"{group}/{version}\"",
            shown_or(&object.kind, kind),
            shown_or(&object.api_version, &format!("{group}/{version}"))
        );
        let fix = if has_other_version && !differs(&object.kind, kind) {
            plain(format!("write \"apiVersion\": \"{group}/{version}\""))
        } else {
            fix_kind(&object.kind, SEND_THE_OBJECT.into())
        };
        return Err(Mistake::new(plain(problem), fix));
    }

    Ok(())
}

/// Whether a field has another value. An absent one has the expected value.
fn differs(field: &Field<Text<'_>>, expected: &str) -> bool {
    !field.is_absent() && field.text() != Some(expected)
}

/// Returns such a field for a message.
fn shown_or(field: &Field<Text<'_>>, expected: &str) -> String {
    match field {
        Field::Absent => quoted(expected),
        Field::Wrong(wrong) => wrong.found.to_owned(),
        Field::Set(text) => quoted(text),
    }
}

fn fix_kind(found: &Field<Text<'_>>, otherwise: Phrase) -> Phrase {
    if found.text() == Some(SCALE.name) {
        "write \"subResource\": \"scale\" for a Scale of autoscaling/v1".into()
    } else {
        otherwise
    }
}

/// Converts a Scale to an Etcd with nothing but `spec.replicas`. An absent number counts as 0 in a Scale.
fn scale_to_etcd(scale: Etcd<'_>) -> Etcd<'_> {
    let replicas = match scale.spec {
        Field::Set(spec) if !spec.replicas.is_absent() => spec.replicas,
        Field::Set(_) | Field::Absent => Field::Set(Int32::ZERO),
        Field::Wrong(wrong) => return Etcd { spec: Field::Wrong(wrong), ..Etcd::default() },
    };
    Etcd {
        metadata: scale.metadata,
        spec: Field::Set(Spec { replicas, ..Spec::default() }),
        ..Etcd::default()
    }
}
