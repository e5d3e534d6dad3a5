//! The operation and the objects of an AdmissionReview that is about an Etcd.

use super::review::{Boxed, GroupVersionKind, Request};
use super::target::{RequestTarget, explain_unknown_target};
use crate::base::text::phrase::{InputFinding, Phrase, phrase, plain, quote};
use crate::base::text::quoted;
use crate::etcd::json::audit::content::IDENTIFIER;
use crate::etcd::{self, Etcd, Field, GROUP, Int32, Spec, Text, VERSION};

const SEND_THE_OBJECT: &str = "send the object that the request is about";

/// A request about an Etcd.
#[derive(Debug)]
pub(super) enum Case<'a> {
    /// CREATE.
    Create(Boxed<'a>),
    /// UPDATE.
    Update(UpdatePair<'a>),
    /// UPDATE of `etcds/status`.
    UpdateStatus(UpdatePair<'a>),
    /// UPDATE of `etcds/scale`. Both objects are converted to Etcds of which only `spec.replicas`
    /// is known.
    UpdateScale(UpdatePair<'a>),
    /// DELETE.
    Delete(Boxed<'a>),
}

/// The old and the new object of an update.
#[derive(Debug)]
pub(super) struct UpdatePair<'a> {
    /// The stored object.
    pub(super) old: Boxed<'a>,
    /// The new object.
    pub(super) new: Boxed<'a>,
}

impl<'a> Case<'a> {
    /// Returns the request, or an error if the request is incomplete or isn't about an Etcd.
    pub(super) fn from_request(
        request: Request<'a>,
        target: RequestTarget,
    ) -> Result<Self, InputFinding> {
        let reader = ObjectReader { request_kind: &request.kind, operation: target.operation };
        match (target.operation, target.resource) {
            ("CREATE", "etcds") => reader.read(request.object, ETCD, "object").map(Self::Create),
            ("DELETE", "etcds") => {
                reader.read(request.old_object, ETCD, "oldObject").map(Self::Delete)
            }
            ("UPDATE", "etcds") => {
                reader.read_both(request.object, request.old_object, ETCD).map(Self::Update)
            }
            ("UPDATE", "etcds/status") => {
                reader.read_both(request.object, request.old_object, ETCD).map(Self::UpdateStatus)
            }
            ("UPDATE", "etcds/scale") => {
                let UpdatePair { old, new } =
                    reader.read_both(request.object, request.old_object, SCALE)?;
                Ok(Self::UpdateScale(UpdatePair {
                    old: scale_to_etcd(*old).into(),
                    new: scale_to_etcd(*new).into(),
                }))
            }
            _ => Err(explain_unknown_target(&request, target)),
        }
    }
}

/// Checks that a request has the objects that its operation needs, and that their kinds are the
/// expected ones.
struct ObjectReader<'r, 'a> {
    request_kind: &'r Field<GroupVersionKind<'a>>,
    operation: &'static str,
}

impl<'a> ObjectReader<'_, 'a> {
    fn read(
        &self,
        value: Field<Boxed<'a>>,
        kind: ExpectedKind,
        field: &str,
    ) -> Result<Boxed<'a>, InputFinding> {
        check_request_kind(self.request_kind, kind)?;
        let object = require_object(value, kind, field, self.operation)?;
        check_object_kind(&object, kind, field)?;
        Ok(object)
    }

    fn read_both(
        &self,
        new: Field<Boxed<'a>>,
        old: Field<Boxed<'a>>,
        kind: ExpectedKind,
    ) -> Result<UpdatePair<'a>, InputFinding> {
        let new = self.read(new, kind, "object")?;
        let old = self.read(old, kind, "oldObject")?;
        Ok(UpdatePair { old, new })
    }
}

/// Group, version and kind of an object.
#[derive(Clone, Copy)]
struct ExpectedKind {
    group: &'static str,
    version: &'static str,
    name: &'static str,
}

const ETCD: ExpectedKind = ExpectedKind { group: GROUP, version: VERSION, name: etcd::KIND };
const SCALE: ExpectedKind = ExpectedKind { group: "autoscaling", version: "v1", name: "Scale" };

fn check_request_kind(
    requested: &Field<GroupVersionKind<'_>>,
    expected: ExpectedKind,
) -> Result<(), InputFinding> {
    let ExpectedKind { group, version, name: kind } = expected;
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
            "remove request.kind, and write \"apiVersion\": \"{group}/{version}\" and \"kind\": \
             \"{kind}\" in each object"
        );
        return Err(InputFinding::new(plain(problem), fix_kind(&requested.kind, plain(fix))));
    }

    Ok(())
}

fn require_object<'a>(
    value: Field<Boxed<'a>>,
    expected: ExpectedKind,
    field: &str,
    operation: &str,
) -> Result<Boxed<'a>, InputFinding> {
    let kind = expected.name;
    match value {
        Field::Set(object) => Ok(object),
        Field::Absent => {
            let problem =
                format!("request.{field} is missing, but a review of {operation} needs it");
            let state = if field == "object" { "is to be stored" } else { "is stored now" };
            let fix = format!("add \"{field}\" with the {kind} as it {state}");
            Err(InputFinding::new(plain(problem), plain(fix)))
        }
        Field::Wrong(wrong) => {
            let problem = format!("request.{field} is {}, not an object", wrong.found);
            Err(InputFinding::new(plain(problem), SEND_THE_OBJECT))
        }
    }
}

fn check_object_kind(
    object: &Etcd<'_>,
    expected: ExpectedKind,
    field: &str,
) -> Result<(), InputFinding> {
    let ExpectedKind { group, version, name: kind } = expected;
    let api_version = object.api_version.text().and_then(|text| text.split_once('/'));
    let has_other_version =
        !object.api_version.is_absent() && api_version != Some((group, version));
    if has_other_version || differs(&object.kind, kind) {
        let expected_version = format!("{group}/{version}");
        let problem = phrase!(
            "request.{} is {} of {}, and the request is about {} of \"{}\"",
            plain(field),
            shown_or(&object.kind, kind),
            shown_or(&object.api_version, &expected_version),
            kind,
            plain(&expected_version)
        );
        let fix = if has_other_version && !differs(&object.kind, kind) {
            plain(format!("write \"apiVersion\": \"{group}/{version}\""))
        } else {
            fix_kind(&object.kind, SEND_THE_OBJECT.into())
        };
        return Err(InputFinding::new(problem, fix));
    }

    Ok(())
}

/// Whether a field differs from the expected value. An absent field doesn't.
fn differs(field: &Field<Text<'_>>, expected: &str) -> bool {
    !field.is_absent() && field.text() != Some(expected)
}

/// Returns a field's value for a message, or the expected value if the field is absent.
fn shown_or(field: &Field<Text<'_>>, expected: &str) -> Phrase {
    match field {
        Field::Absent => plain(quoted(expected)),
        Field::Wrong(wrong) => wrong.found.into(),
        Field::Set(text) => quote(&IDENTIFIER.show(text)),
    }
}

/// Returns the fix for a wrong kind. The kind Scale suggests that the review lacks its
/// `subResource`. Any other kind gets the fix `otherwise`.
fn fix_kind(found: &Field<Text<'_>>, otherwise: Phrase) -> Phrase {
    if found.text() == Some(SCALE.name) {
        "write \"subResource\": \"scale\" for a Scale of autoscaling/v1".into()
    } else {
        otherwise
    }
}

/// Reduces a Scale, which was parsed as an Etcd, to its metadata and `spec.replicas`. An absent
/// number counts as 0 in a Scale.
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
