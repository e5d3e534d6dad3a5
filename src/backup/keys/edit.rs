//! The changes that an undo makes to a stored object. The object's controller must never see a
//! status or a generation go back.

use jiff::Timestamp;

use super::encoding::Replacement::{Encoded, Nothing, Number};
use super::encoding::{Field, Replacement, ValueNode};
use super::names::{CLAIMS, METADATA, NAMESPACES, NODES, OWNERS, SERVICES, STATUS, VOLUMES};
use super::object::{Object, PROTOBUF, RAW, unwrap};

const GENERATION: Field = (7, "generation");
const MANAGED_FIELDS: Field = (17, "managedFields");

/// The resources whose field 3 in protobuf is a status. In other resources, field 3 is content,
/// such as a Secret's type.
const WITH_STATUS: &[&str] = &[
    "certificatesigningrequests",
    "controllers",
    "cronjobs",
    "daemonsets",
    "deployments",
    "flowschemas",
    "horizontalpodautoscalers",
    "ingress",
    "jobs",
    "poddisruptionbudgets",
    "pods",
    "prioritylevelconfigurations",
    "replicasets",
    "resourceclaims",
    "resourcequotas",
    "servicecidrs",
    "statefulsets",
    "validatingadmissionpolicies",
    "volumeattachments",
    CLAIMS,
    NAMESPACES,
    NODES,
    SERVICES,
    VOLUMES,
];

/// Returns an object's *intent*, which is what a user has asked for: the object without its status,
/// generation and managed fields.
pub(super) fn intent(object: &Object, value: &[u8]) -> Vec<u8> {
    replace(object, value, &[(GENERATION, Nothing), (MANAGED_FIELDS, Nothing)], Nothing)
}

/// Returns an earlier value as an update of the present value: with the present status, and the
/// next generation.
pub(super) fn as_update(object: &Object, earlier: &[u8], present: &[u8]) -> Vec<u8> {
    let present = unwrap(present);
    let generation = present.get(METADATA).number(GENERATION);
    // 0 means that the object has no generation.
    let next = if generation == 0 { Nothing } else { Number(generation.saturating_add(1)) };
    let status = Encoded(present.get(STATUS).bytes);
    wrap(earlier, replace(object, earlier, &[(GENERATION, next)], status))
}

pub(super) fn without_owners(value: &[u8]) -> Vec<u8> {
    let whole = unwrap(value);
    wrap(value, whole.with(&[(METADATA, Encoded(&whole.get(METADATA).with(&[(OWNERS, Nothing)])))]))
}

/// Sets a `CronJob`'s `lastScheduleTime`, so that it starts no run which was due before that time.
pub(super) fn scheduled_at(value: &[u8], time: Timestamp) -> Vec<u8> {
    let whole = unwrap(value);
    let time = if whole.is_json {
        format!("\"{time:.0}\"").into_bytes()
    } else {
        ValueNode::protobuf(&[]).with(&[((1, "seconds"), Number(time.as_second().unsigned_abs()))])
    };
    let status = whole.get(STATUS).with(&[((4, "lastScheduleTime"), Encoded(&time))]);
    wrap(value, whole.with(&[(STATUS, Encoded(&status))]))
}

/// Returns the object in a stored value, with other fields in its metadata, and with another status
/// if its kind has one. The result has no protobuf envelope.
fn replace(
    object: &Object,
    value: &[u8],
    metadata: &[(Field, Replacement<'_>)],
    status: Replacement<'_>,
) -> Vec<u8> {
    let whole = unwrap(value);
    let metadata = whole.get(METADATA).with(metadata);
    let mut replacements = vec![(METADATA, Encoded(&metadata))];
    if whole.is_json || WITH_STATUS.contains(&object.resource.as_str()) {
        replacements.push((STATUS, status));
    }
    whole.with(&replacements)
}

/// Returns a stored value whose object is replaced. Keeps the protobuf envelope.
fn wrap(value: &[u8], object: Vec<u8>) -> Vec<u8> {
    match value.strip_prefix(PROTOBUF) {
        Some(envelope) => {
            [PROTOBUF, &ValueNode::protobuf(envelope).with(&[(RAW, Encoded(&object))])].concat()
        }
        None => object,
    }
}
