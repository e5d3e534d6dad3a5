//! Reads what the key and the stored value of a Kubernetes object say, without its schema and without decryption.

use super::details::Details;
use super::encoding::{Field, Node};
use super::names::{DEFINITIONS, METADATA, NAMESPACES, OWNERS, SERVICES};

/// A Kubernetes object in etcd.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Object {
    /// The API server's `--etcd-prefix`, such as `/registry`.
    pub(crate) root: String,
    /// The part of its key that names the resource: `secrets`, `services/specs` or `example.com/widgets`.
    pub(crate) resource: String,
    /// For an opaque value, it is derived from the key.
    pub(crate) kind: String,
    /// Empty if it is cluster-scoped.
    pub(crate) namespace: String,
    pub(crate) name: String,
    /// `None` for an opaque value: one that is encrypted, or in CBOR.
    pub(crate) uid: Option<String>,
    /// The API group and the version in which it is stored, such as `apps` and `v1`.
    pub(super) group: String,
    pub(super) version: String,
    /// Whether it is stored as JSON, rather than protobuf.
    pub(super) is_json: bool,
    pub(super) owners: Vec<Owner>,
    /// Whether it has a `deletionTimestamp`.
    pub(crate) is_terminating: bool,
    /// Provider, version and name of the key that encrypts it: `aesgcm:v1:key1`.
    pub(crate) encryption: Option<String>,
    pub(super) details: Details,
}

/// An object without which Kubernetes deletes another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Owner {
    pub(super) kind: String,
    pub(super) name: String,
    pub(super) uid: String,
    pub(super) is_controller: bool,
}

/// The start of a value in protobuf. A `runtime.Unknown` follows, which has the object in its field `RAW`.
pub(super) const PROTOBUF: &[u8] = b"k8s\0";
pub(super) const RAW: Field = (2, "raw");

/// Returns the object in a value.
pub(super) fn unwrap(value: &[u8]) -> Node<'_> {
    value
        .strip_prefix(PROTOBUF)
        .map_or_else(|| Node::json(value), |envelope| Node::protobuf(envelope).get(RAW))
}

impl Object {
    /// Returns `None` if the key isn't one of Kubernetes.
    pub(crate) fn read(key: &[u8], value: &[u8]) -> Option<Self> {
        /// The tag with which CBOR describes itself.
        const CBOR: &[u8] = &[0xd9, 0xd9, 0xf7];
        let key = str::from_utf8(key).ok()?;
        if let Some(sealed) = value.strip_prefix(b"k8s:enc:") {
            let parts: Vec<_> =
                sealed.split(|byte| *byte == b':').take(3).map(String::from_utf8_lossy).collect();
            return Some(Self { encryption: Some(parts.join(":")), ..Self::of_key(key)? });
        }
        let types = match value.strip_prefix(PROTOBUF) {
            Some(envelope) => Node::protobuf(envelope).get((1, "typeMeta")),
            None if value.starts_with(b"{") => Node::json(value),
            None => return value.starts_with(CBOR).then(|| Self::of_key(key))?,
        };
        let whole = unwrap(value);
        let metadata = whole.get(METADATA);
        let (kind, name, uid) =
            (types.text((2, "kind")), metadata.text((1, "name")), metadata.text((5, "uid")));
        if kind.is_empty() || uid.is_empty() || (whole.is_json && key.rsplit('/').next() != Some(&name)) {
            return Self::of_key(key).filter(|_| !whole.is_json);
        }
        let place = Self::of_key(key)?;
        let api = types.text((1, "apiVersion"));
        let (group, version) = api.split_once('/').unwrap_or(("", &api));
        Some(Self {
            kind,
            name,
            namespace: metadata.text((3, "namespace")),
            uid: Some(uid),
            group: group.to_owned(),
            version: version.to_owned(),
            is_json: whole.is_json,
            owners: read_owners(&place.resource, whole, metadata),
            is_terminating: metadata.has((9, "deletionTimestamp")),
            details: Details::read(&place.resource, whole),
            ..place
        })
    }

    /// Reads `ROOT/RESOURCE/[NAMESPACE/]NAME`. The root ends with `registry`, or else is the first segment.
    fn of_key(key: &str) -> Option<Self> {
        let segments: Vec<&str> = key.split('/').collect();
        let last_of_root = segments.iter().position(|segment| *segment == "registry").unwrap_or(1);
        let (root, rest) = segments.split_at_checked(last_of_root + 1)?;
        let has_two = rest.first().is_some_and(|first| first.contains('.') || *first == "services");
        let (resource, rest) = rest.split_at_checked(1 + usize::from(has_two))?;
        let (namespace, name) = match rest {
            [name] => ("", *name),
            [.., namespace, name] => (*namespace, *name),
            [] => return None,
        };
        let resource = resource.join("/");
        let kind = match resource.as_str() {
            "secrets" => "Secret",
            "configmaps" => "ConfigMap",
            NAMESPACES => "Namespace",
            SERVICES => "Service",
            other => other.rsplit('/').next().unwrap_or(other),
        };
        let (kind, namespace, name) = (kind.to_owned(), namespace.to_owned(), name.to_owned());
        Some(Self { root: root.join("/"), resource, kind, namespace, name, ..Self::default() })
    }

    /// Returns the key of another object of the same API server, by `NAME` or `NAMESPACE/NAME`.
    pub(super) fn key_of(&self, resource: &str, name: &str) -> Vec<u8> {
        format!("{}/{resource}/{name}", self.root).into_bytes()
    }

    /// Returns the key of an object with the same namespace and name.
    pub(super) fn namesake(&self, resource: &str) -> Vec<u8> {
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

fn read_owners(resource: &str, whole: Node<'_>, metadata: Node<'_>) -> Vec<Owner> {
    let references = metadata.items(OWNERS).into_iter().map(|owner| Owner {
        kind: owner.text((1, "kind")),
        name: owner.text((3, "name")),
        uid: owner.text((4, "uid")),
        is_controller: owner.number((6, "controller")) == 1,
    });
    let mut owners: Vec<Owner> = references.collect();
    if resource == "secrets" && whole.text((3, "type")) == "kubernetes.io/service-account-token" {
        let [name, uid] = ["kubernetes.io/service-account.name", "kubernetes.io/service-account.uid"]
            .map(|key| metadata.entry((12, "annotations"), key));
        if !uid.is_empty() && owners.iter().all(|owner| owner.uid != uid) {
            owners.push(Owner { kind: "ServiceAccount".to_owned(), name, uid, is_controller: false });
        }
    }
    owners
}
