//! Reads what the stored value of a Kubernetes object says, without its schema and without
//! decryption. A value that is encrypted or in CBOR is *opaque*: only its key says what it is.

use super::built_in::BuiltIn;
use super::details::Details;
use super::encoding::{Field, ValueNode};
use super::encryption::Encryption;
use super::names::{DEFINITIONS, METADATA, OWNERS};
use super::place::{ControlPlane, locate, strip_object_name};

/// A Kubernetes object in etcd.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Object {
    /// The cluster, or the workspace of kcp, that the object belongs to. `None` if the object's key
    /// fits no known form.
    pub(crate) plane: Option<ControlPlane>,
    /// The resource, as kube-apiserver's keys name it: `secrets`, `services/specs` or
    /// `example.com/widgets`.
    pub(crate) resource: String,
    /// The kind. For an opaque value, the kind is derived from the key, and is empty without a
    /// control plane.
    pub(crate) kind: String,
    /// Empty for a cluster-scoped object.
    pub(crate) namespace: String,
    pub(crate) name: String,
    /// `None` for an opaque value, which is encrypted or in CBOR.
    pub(crate) uid: Option<String>,
    /// The API group and the version in which the object is stored, such as `apps` and `v1`.
    pub(super) group: String,
    pub(super) version: String,
    /// Whether the object is stored as JSON, rather than protobuf.
    pub(super) is_json: bool,
    pub(super) owners: Vec<Owner>,
    /// Whether the object has a `deletionTimestamp`.
    pub(crate) is_terminating: bool,
    pub(crate) encryption: Option<Encryption>,
    pub(super) details: Details,
}

/// An object without which Kubernetes deletes the dependent object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Owner {
    pub(super) kind: String,
    pub(super) name: String,
    pub(super) uid: String,
    pub(super) is_controller: bool,
}

/// The start of a value in protobuf. A `runtime.Unknown` follows, which has the object in its field
/// `RAW`.
pub(super) const PROTOBUF: &[u8] = b"k8s\0";
pub(super) const RAW: Field = (2, "raw");

/// Returns the object in a stored value, without protobuf's envelope.
pub(super) fn unwrap(value: &[u8]) -> ValueNode<'_> {
    value
        .strip_prefix(PROTOBUF)
        .map_or_else(|| ValueNode::json(value), |envelope| ValueNode::protobuf(envelope).get(RAW))
}

impl Object {
    /// Reads a stored value. Returns `None` if the value is no object. An opaque object has only a
    /// name, until a `Layout` derives the rest from its key.
    pub(crate) fn read(key: &[u8], value: &[u8]) -> Option<Self> {
        /// The tag with which CBOR describes itself.
        const CBOR: &[u8] = &[0xd9, 0xd9, 0xf7];

        let key = str::from_utf8(key).ok()?;
        if let Some(encryption) = Encryption::read(value) {
            return Self::opaque(key, Some(encryption));
        }

        let type_meta = match value.strip_prefix(PROTOBUF) {
            Some(envelope) => ValueNode::protobuf(envelope).get((1, "typeMeta")),
            None if value.starts_with(b"{") => ValueNode::json(value),
            None if value.starts_with(CBOR) => return Self::opaque(key, None),
            None => return None,
        };
        let whole = unwrap(value);
        let metadata = whole.get(METADATA);

        let kind = type_meta.text((2, "kind"));
        let name = metadata.text((1, "name"));
        let uid = metadata.text((5, "uid"));
        if kind.is_empty() || uid.is_empty() {
            // Such JSON is an application's data. Such protobuf is one of the API server's own
            // records, such as its allocated addresses, which have no metadata.
            return if whole.is_json { None } else { Self::opaque(key, None) };
        }

        let api = type_meta.text((1, "apiVersion"));
        let (group, version) = api.split_once('/').unwrap_or(("", &api));
        let namespace = metadata.text((3, "namespace"));
        let (plane, resource) = strip_object_name(key, &namespace, &name)
            .and_then(|directory| locate(directory, group, &kind))
            .unzip();
        let resource =
            resource.or_else(|| Some(BuiltIn::of_kind(group, &kind)?.resource.to_owned()));
        let resource = resource.unwrap_or_default();

        Some(Self {
            plane,
            kind,
            name,
            namespace,
            uid: Some(uid),
            group: group.to_owned(),
            version: version.to_owned(),
            is_json: whole.is_json,
            owners: read_owners(&resource, whole, metadata),
            is_terminating: metadata.has((9, "deletionTimestamp")),
            encryption: None,
            details: Details::read(&resource, whole),
            resource,
        })
    }

    fn opaque(key: &str, encryption: Option<Encryption>) -> Option<Self> {
        Some(Self { name: key.rsplit('/').next()?.to_owned(), encryption, ..Self::default() })
    }

    /// Whether the value can't be read, so that all other fields come from the key.
    pub(super) const fn is_opaque(&self) -> bool {
        self.uid.is_none()
    }

    /// Whether the object may be an application's copy: JSON under a key that doesn't end with the
    /// object's name, which no API server would choose.
    pub(super) fn may_be_copy(&self, key: &[u8]) -> bool {
        self.is_json && key.rsplit(|byte| *byte == b'/').next() != Some(self.name.as_bytes())
    }

    /// Returns the object's `apiVersion`, which is empty for an opaque value.
    pub(super) fn api_version(&self) -> String {
        if self.group.is_empty() || self.version.is_empty() {
            self.version.clone()
        } else {
            format!("{}/{}", self.group, self.version)
        }
    }

    /// Returns the key of another object in the same control plane, by `NAME` or `NAMESPACE/NAME`.
    /// Without a control plane, returns an empty key, which etcd never has.
    pub(super) fn key_of(&self, resource: &str, name: &str) -> Vec<u8> {
        self.plane.as_ref().map_or_default(|plane| plane.key_of(resource, name))
    }

    /// Returns the key that an object of a resource has, with this object's namespace and name.
    pub(super) fn key_with_same_name(&self, resource: &str) -> Vec<u8> {
        self.key_of(resource, &format!("{}/{}", self.namespace, self.name))
    }

    /// Returns the group and the plural of a custom resource.
    pub(super) fn custom(&self) -> Option<(&str, &str)> {
        self.resource.split_once('/').filter(|(group, _)| group.contains('.'))
    }

    /// Returns the key of a custom resource's CRD.
    pub(super) fn definition(&self) -> Option<Vec<u8>> {
        self.custom().map(|(group, plural)| self.key_of(DEFINITIONS, &format!("{plural}.{group}")))
    }

    pub(super) fn controller(&self) -> Option<&Owner> {
        self.owners.iter().find(|owner| owner.is_controller)
    }
}

fn read_owners(resource: &str, whole: ValueNode<'_>, metadata: ValueNode<'_>) -> Vec<Owner> {
    let references = metadata.items(OWNERS).into_iter().map(|owner| Owner {
        kind: owner.text((1, "kind")),
        name: owner.text((3, "name")),
        uid: owner.text((4, "uid")),
        is_controller: owner.number((6, "controller")) == 1,
    });

    let mut owners: Vec<Owner> = references.collect();
    // Kubernetes deletes a token's Secret with its ServiceAccount, although it has no owner
    // reference. So the account counts as an owner.
    if resource == "secrets" && whole.text((3, "type")) == "kubernetes.io/service-account-token" {
        let [name, uid] =
            ["kubernetes.io/service-account.name", "kubernetes.io/service-account.uid"]
                .map(|key| metadata.entry((12, "annotations"), key));
        if !uid.is_empty() && owners.iter().all(|owner| owner.uid != uid) {
            owners.push(Owner {
                kind: "ServiceAccount".to_owned(),
                name,
                uid,
                is_controller: false,
            });
        }
    }

    owners
}
