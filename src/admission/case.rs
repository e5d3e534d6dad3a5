//! The request of an AdmissionReview, once it is known to be about an Etcd.

use super::review::{Boxed, GroupVersionKind, Request, shown};
use crate::etcd::{self, Etcd, Field, GROUP, Int32, Spec, Text, VERSION};
use crate::text::phrase::{Mistake, plain};
use crate::text::quoted;

const CORRECT_THE_RULES: &str = "correct the rules of the webhook configuration";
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

/// Operation and resource of a request, each from a closed set of values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Target {
    /// `CREATE`, `UPDATE`, `DELETE`, or `other`.
    pub(super) operation: &'static str,
    /// `etcds`, `etcds/status`, `etcds/scale`, or `other`.
    pub(super) resource: &'static str,
}

impl Target {
    /// Returns the operation and the resource of a request.
    pub(super) fn of(request: &Request<'_>) -> Self {
        Self { operation: operation(request), resource: resource(request) }
    }
}

fn operation(request: &Request<'_>) -> &'static str {
    match request.operation.text() {
        Some("CREATE") => "CREATE",
        Some("UPDATE") => "UPDATE",
        Some("DELETE") => "DELETE",
        _ => "other",
    }
}

fn resource(request: &Request<'_>) -> &'static str {
    let Some(resource) = request.resource.get() else { return "other" };
    let is_etcd = resource.group.text() == Some(GROUP)
        && resource.version.text() == Some(VERSION)
        && resource.resource.text() == Some(etcd::RESOURCE);
    match request.subresource.text().unwrap_or_default() {
        _ if !is_etcd => "other",
        "" if !request.subresource.is_wrong() => "etcds",
        "status" => "etcds/status",
        "scale" => "etcds/scale",
        _ => "other",
    }
}

impl<'a> Case<'a> {
    /// Returns the request, or an error if the webhook configuration is wrong.
    pub(super) fn of(request: Request<'a>, target: Target) -> Result<Self, Mistake> {
        let object = |value, kind, field| object(&request.kind, value, kind, field, target.operation);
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
                Ok(Self::UpdateScale(Change { old: scale(*old).into(), new: scale(*new).into() }))
            }
            _ => Err(explain_wrong_rules(&request, target)),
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

fn object<'a>(
    requested: &Field<GroupVersionKind<'a>>,
    value: Field<Boxed<'a>>,
    expected: Kind,
    field: &str,
    operation: &str,
) -> Result<Boxed<'a>, Mistake> {
    let Kind { group, version, name: kind } = expected;
    if let Some(requested) = requested.get() {
        let same = (requested.group.text(), requested.version.text(), requested.kind.text())
            == (Some(group), Some(version), Some(kind));
        if !same {
            let problem = format!(
                "request.kind is {} of {}/{}, but this resource has {kind} of {group}/{version}",
                shown(&requested.kind),
                shown(&requested.group),
                shown(&requested.version)
            );
            return Err(Mistake::new(plain(problem), CORRECT_THE_RULES));
        }
    }
    let object = match value {
        Field::Set(object) => object,
        Field::Absent => {
            let problem = format!("request.{field} is missing, but a review of {operation} needs it");
            return Err(Mistake::new(plain(problem), SEND_THE_OBJECT));
        }
        Field::Wrong(wrong) => {
            let problem = format!("request.{field} is {}, not an object", wrong.found);
            return Err(Mistake::new(plain(problem), SEND_THE_OBJECT));
        }
    };
    let api_version = object.api_version.text().and_then(|text| text.split_once('/'));
    if object.kind.text() != Some(kind) || api_version != Some((group, version)) {
        let problem = format!(
            "request.{field} is {} of {}, and the request is about {kind} of \"{group}/{version}\"",
            shown(&object.kind),
            shown(&object.api_version)
        );
        return Err(Mistake::new(plain(problem), SEND_THE_OBJECT));
    }
    Ok(object)
}

/// Converts a Scale to an Etcd with nothing but `spec.replicas`. An absent number counts as 0 in a Scale.
fn scale(scale: Etcd<'_>) -> Etcd<'_> {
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

fn explain_wrong_rules(request: &Request<'_>, target: Target) -> Mistake {
    let resource = request.resource.get();
    let part =
        |field: Option<&Field<Text<'_>>>| field.and_then(|text| text.text()).unwrap_or_default().to_owned();
    let name = part(resource.map(|resource| &resource.resource));
    let group = part(resource.map(|resource| &resource.group));
    let version = part(resource.map(|resource| &resource.version));
    let subresource = request.subresource.text().unwrap_or_default();
    let operation = request.operation.text().unwrap_or_default();
    let requested = match subresource {
        "" => format!("{group}/{version} {name}"),
        subresource => format!("{group}/{version} {name}/{subresource}"),
    };
    let fault = if target.resource == "other" {
        format!("the webhook was asked about {}", quoted(&requested))
    } else {
        format!("the webhook was asked about operation {} of {}", quoted(operation), quoted(&requested))
    };
    let problem = format!(
        "{fault}, and validates CREATE, UPDATE and DELETE of {GROUP}/{VERSION} etcds and UPDATE of etcds/status and \
         etcds/scale"
    );
    Mistake::new(plain(problem), CORRECT_THE_RULES)
}
