//! Reads what the key and the stored value of a Kubernetes object say, without its schema and without decryption.

use prost::Message;
use serde::Deserialize;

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
    /// The UIDs of its owners.
    pub(crate) owners: Vec<String>,
    /// Whether one of them is its controller.
    pub(crate) has_controller: bool,
    /// Whether it has a `deletionTimestamp`.
    pub(crate) is_terminating: bool,
    /// Provider, version and name of the key that encrypts it: `aesgcm:v1:key1`.
    pub(crate) encryption: Option<String>,
    /// The cluster IPs of a Service.
    pub(crate) addresses: Vec<String>,
    /// The node ports of a Service.
    pub(crate) node_ports: Vec<i32>,
}

pub(super) const NAMESPACES: &str = "namespaces";
pub(crate) const SERVICES: &str = "services/specs";
pub(super) const ADDRESSES: &str = "ipaddresses";
pub(super) const DEFINITIONS: &str = "apiextensions.k8s.io/customresourcedefinitions";

/// `runtime.Unknown`.
#[derive(Message)]
struct Envelope {
    #[prost(message, required, tag = "1")]
    types: Types,
    #[prost(message, required, tag = "2")]
    object: Stored,
}

#[derive(Message)]
struct Types {
    #[prost(string, tag = "2")]
    kind: String,
}

#[derive(Message)]
struct Stored {
    #[prost(message, required, tag = "1")]
    metadata: Metadata,
}

#[derive(Message)]
struct Metadata {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "3")]
    namespace: String,
    #[prost(string, tag = "5")]
    uid: String,
    #[prost(bytes = "vec", optional, tag = "9")]
    deletion_timestamp: Option<Vec<u8>>,
    #[prost(message, repeated, tag = "13")]
    owner_references: Vec<Owner>,
}

#[derive(Message, Deserialize)]
#[serde(default)]
struct Owner {
    #[prost(string, tag = "4")]
    uid: String,
    #[prost(bool, tag = "6")]
    controller: bool,
}

/// The envelope of a Service. In other kinds, field 2 has other types.
#[derive(Message)]
struct ServiceEnvelope {
    #[prost(message, required, tag = "2")]
    service: Service,
}

#[derive(Message)]
struct Service {
    #[prost(message, required, tag = "2")]
    spec: ServiceSpec,
}

#[derive(Message, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ServiceSpec {
    #[prost(message, repeated, tag = "1")]
    ports: Vec<Port>,
    #[prost(int32, tag = "12")]
    health_check_node_port: i32,
    #[prost(string, repeated, tag = "18")]
    #[serde(rename = "clusterIPs")]
    cluster_ips: Vec<String>,
    #[prost(string, tag = "3")]
    #[serde(rename = "clusterIP")]
    cluster_ip: String,
}

#[derive(Message, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Port {
    #[prost(int32, tag = "5")]
    node_port: i32,
}

#[derive(Deserialize)]
struct Json {
    kind: String,
    metadata: JsonMetadata,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct JsonMetadata {
    name: String,
    uid: String,
    #[serde(default)]
    namespace: String,
    deletion_timestamp: Option<String>,
    owner_references: Option<Vec<Owner>>,
}

#[derive(Deserialize)]
struct JsonService {
    spec: ServiceSpec,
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
        if value.starts_with(CBOR) {
            return Self::of_key(key);
        }
        let protobuf = value.strip_prefix(b"k8s\0");
        let (kind, metadata) = match protobuf.map(Envelope::decode) {
            Some(Ok(envelope)) => (envelope.types.kind, envelope.object.metadata),
            Some(Err(_)) => return Self::of_key(key),
            None => read_json(value).filter(|(_, it)| key.rsplit('/').next() == Some(&it.name))?,
        };
        let mut object = Self {
            kind,
            has_controller: metadata.owner_references.iter().any(|owner| owner.controller),
            owners: metadata.owner_references.into_iter().map(|owner| owner.uid).collect(),
            is_terminating: metadata.deletion_timestamp.is_some(),
            uid: Some(metadata.uid),
            namespace: metadata.namespace,
            name: metadata.name,
            ..Self::of_key(key)?
        };
        if object.resource == SERVICES {
            let spec = match protobuf {
                Some(bytes) => ServiceEnvelope::decode(bytes).ok()?.service.spec,
                None => serde_json::from_slice::<JsonService>(value).ok()?.spec,
            };
            let addresses =
                if spec.cluster_ips.is_empty() { vec![spec.cluster_ip] } else { spec.cluster_ips };
            object.addresses =
                addresses.into_iter().filter(|it| !["", "None"].contains(&it.as_str())).collect();
            let ports = spec.ports.iter().map(|port| port.node_port).chain([spec.health_check_node_port]);
            object.node_ports = ports.filter(|port| *port != 0).collect();
        }
        Some(object)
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

    /// Returns the key of a cluster-scoped object of the same API server.
    pub(super) fn key_of(&self, resource: &str, name: &str) -> Vec<u8> {
        format!("{}/{resource}/{name}", self.root).into_bytes()
    }

    /// Whether a person means its kind by a word: the kind or the resource, in any case.
    pub(super) fn is_called(&self, word: &str) -> bool {
        let names = [self.kind.as_str()].into_iter().chain(self.resource.split('/'));
        let mut names =
            names.filter(|name| *name != "specs" && (*name != "services" || self.resource == SERVICES));
        names.any(|name| name.eq_ignore_ascii_case(word) || name.eq_ignore_ascii_case(&format!("{word}s")))
    }
}

fn read_json(value: &[u8]) -> Option<(String, Metadata)> {
    let Json { kind, metadata } = serde_json::from_slice(value.starts_with(b"{").then_some(value)?).ok()?;
    let JsonMetadata { name, uid, namespace, deletion_timestamp, owner_references } = metadata;
    let (deletion_timestamp, owner_references) =
        (deletion_timestamp.map(String::into_bytes), owner_references.unwrap_or_default());
    Some((kind, Metadata { name, namespace, uid, deletion_timestamp, owner_references }))
}
