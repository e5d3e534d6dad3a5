//! Renders the objects of an Etcd with pure functions: one file for each object.
//!
//! Names, labels and ports are the same as etcd-druid's. The objects that members need to leave a
//! cluster (`StatefulSet`, `ServiceAccount`, Role, `RoleBinding`, ConfigMap, peer Service) have no
//! owner reference: foreground deletion would delete these objects before the members have left a
//! shared cluster.

mod approvals;
mod backup;
mod client_service;
mod config_map;
mod container;
mod disruption_budget;
mod inputs;
mod local;
mod members_service;
mod names;
mod needed_objects;
mod peer_service;
mod platform;
mod pod;
pub(super) mod protection;
mod role;
mod role_binding;
mod service_account;
mod stateful_set;
mod target;
mod tls;
mod tuning;
mod user_fields;
pub(super) mod users;
mod verification;
mod volumes;

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ServicePort;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::{Map, Value, json};

use crate::base::member::{ClusterRecord, Config};
use crate::base::text::sha256;
use crate::controller::etcd::Etcd;
use crate::controller::kind::Kind;
use crate::controller::typed::metadata_of;
use crate::etcd::desired::{COMPONENT, MEMBERS, NAME};
use crate::etcd::{GROUP, KIND, Operator, VERSION};

pub(crate) use crate::etcd::desired::{MANAGED_BY, PART_OF};
pub(crate) use approvals::{Approval, ApprovalReason, Approvals};
pub(super) use backup::has_local_store;
pub(crate) use backup::{BackupStore, backup_store};
pub(super) use backup::{Destination, can_restore, restore_request};
pub(super) use config_map::config;
pub(super) use disruption_budget::Hold;
pub(crate) use inputs::{
    AGENT_IMAGE, ETCD_IMAGE, agent_image, agent_of_pod, annotation, current_revision,
    etcd_container, first_claim, image, mount_at, source_endpoints, storage, storage_class,
    template_of,
};
pub(super) use members_service::members_service;
pub(crate) use names::claim_name;
pub(crate) use names::template as claim_template;
pub(crate) use needed_objects::NeededClaims;
pub(crate) use platform::Platform;
pub(super) use pod::is_spread;
pub(crate) use protection::{client_secrets, root_password, wanted_root_password};
pub(crate) use stateful_set::{CONFIG_HASH, POD_HASH, RETENTION};
pub use target::Target;
pub(crate) use target::{Frozen, Others};
pub(crate) use tuning::settings_of_pod;
pub(super) use verification::verification;
pub(crate) use verification::verification_name;
pub(crate) use volumes::PROGRAM_DIRECTORY;

/// Value of the label [`MANAGED_BY`] on every object that this program manages.
pub(crate) const MANAGER: &str = Operator::Warden.name();
/// Value of the label [`MANAGED_BY`] on etcd-druid's objects.
pub(crate) const DRUID: &str = Operator::Druid.name();
/// Annotation with the UID of the Etcd that an object belongs to. An Etcd that is deleted and
/// created again has another UID.
pub(crate) const BELONGS_TO: &str = "etcd-warden.dev/etcd-uid";

/// Settings of the administrator, from the program's flags.
#[derive(Clone, Debug, Default)]
pub struct Installation {
    /// Image of etcd for each Etcd that names none.
    pub etcd_image: Option<String>,
    /// Image that contains the agent. This program runs from the same image.
    pub agent_image: String,
    /// The only architecture of the agent's image, as in the label `kubernetes.io/arch`.
    pub(crate) architecture: Option<String>,
    /// What an Etcd may ask of its pods.
    pub(crate) platform: Platform,
    /// How many Etcds may restart members at the same time after an upgrade of etcd-warden. `None`
    /// for no limit.
    pub(crate) concurrent_upgrades: Option<std::num::NonZeroUsize>,
}

impl Installation {
    /// Returns the image of etcd that an Etcd should run. Returns `None` if neither the Etcd nor
    /// the settings name one.
    pub(crate) fn image<'a>(&'a self, etcd: &'a Etcd) -> Option<&'a str> {
        etcd.spec.etcd.image.as_deref().or(self.etcd_image.as_deref())
    }
}

/// An object in its desired state.
#[derive(Clone, Debug, PartialEq)]
pub struct Rendered {
    /// The object's kind.
    pub kind: Kind,
    /// The object's name.
    pub name: String,
    /// The whole object.
    pub object: Value,
}

impl Rendered {
    /// Whether Kubernetes deletes the object together with the Etcd.
    pub(crate) fn has_owner(&self) -> bool {
        metadata_of(&self.object).owner_references.is_some()
    }
}

/// Why the objects of an Etcd can't be rendered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RenderError {
    /// Neither the Etcd nor the settings name an image of etcd.
    #[error(
        "no image of etcd is known: name one in spec.etcd.image, or start the server with \
         --etcd-image"
    )]
    NoImage,
    /// A field has a value that is no quantity, or is out of range.
    #[error("{field} {value:?} is no size of 1 byte or more: write one such as 8Gi")]
    Size {
        /// Path of the field.
        field: &'static str,
        /// Value of the field.
        value: String,
    },
}

/// The input from which each object is rendered.
#[derive(Clone, Copy, Debug)]
pub(super) struct Render<'a> {
    pub(super) etcd: &'a Etcd,
    pub(super) installation: &'a Installation,
    pub(super) target: &'a Target,
    pub(super) config: &'a Config,
}

/// One object of an Etcd, before the metadata that all objects share is added.
struct ObjectPart {
    kind: Kind,
    name: String,
    component: &'static str,
    /// Whether the object has an owner reference, by which Kubernetes deletes the object together
    /// with the Etcd.
    owned: bool,
    labels: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
    content: Value,
}

/// Renders each object of an Etcd but the StatefulSet. The controller applies the objects in this
/// order, and the StatefulSet last.
const PART_BUILDERS: [fn(Render<'_>) -> ObjectPart; 8] = [
    service_account::build,
    role::build,
    role_binding::build,
    config_map::build,
    peer_service::build,
    client_service::build,
    members_service::build,
    disruption_budget::build,
];

/// Renders every object of an Etcd for an installation.
pub fn render_for(
    installation: &Installation,
    etcd: &Etcd,
    target: &Target,
) -> Result<Vec<Rendered>, RenderError> {
    let render = Render { etcd, installation, target, config: &config(etcd, target)? };
    let parts =
        PART_BUILDERS.iter().map(|build| build(render)).chain([stateful_set::build(render)?]);
    let mut all: Vec<Rendered> = parts.map(|part| part.into_rendered(etcd)).collect();

    // Pods that run as the user's `ServiceAccount` need no rendered one. It would overwrite the
    // user's if that has the Etcd's name.
    if installation.platform.own_account(etcd).is_some() {
        all.retain(|object| object.kind != Kind::ServiceAccount);
    }
    Ok(all)
}

/// Returns kind and name of every object of an Etcd, including the record of its cluster.
pub(crate) fn names(etcd: &str) -> Vec<(Kind, String)> {
    vec![
        (Kind::ServiceAccount, etcd.to_owned()),
        (Kind::Role, role_name(etcd)),
        (Kind::RoleBinding, role_name(etcd)),
        (Kind::ConfigMap, Config::name(etcd)),
        (Kind::ConfigMap, ClusterRecord::name(etcd)),
        (Kind::Service, format!("{etcd}-peer")),
        (Kind::Service, format!("{etcd}-client")),
        (Kind::Service, members_service(etcd)),
        (Kind::PodDisruptionBudget, etcd.to_owned()),
        (Kind::StatefulSet, etcd.to_owned()),
    ]
}

/// Returns the labels that all objects of an Etcd share.
pub(crate) fn common_labels(etcd: &str) -> Map<String, Value> {
    ownership_labels(etcd).into_iter().map(|(key, value)| (key, value.into())).collect()
}

/// Returns [`common_labels`] in the type that k8s-openapi takes.
fn ownership_labels(etcd: &str) -> BTreeMap<String, String> {
    string_map([(MANAGED_BY, MANAGER), (PART_OF, etcd)])
}

/// Returns [`common_labels`] as a label selector.
pub(crate) fn selector(etcd: &str) -> String {
    format!("{MANAGED_BY}={MANAGER},{PART_OF}={etcd}")
}

/// Returns the labels by which Services select the pods.
fn pod_selector(etcd: &str) -> BTreeMap<String, String> {
    let mut labels = ownership_labels(etcd);
    labels.insert(COMPONENT.to_owned(), MEMBERS.to_owned());
    labels
}

/// Returns the name of the Role and of its `RoleBinding`.
pub(super) fn role_name(etcd: &str) -> String {
    format!("{GROUP}:etcd:{etcd}")
}

/// Returns the SHA-256 of a value, in hexadecimal.
pub(super) fn hash(value: &Value) -> String {
    // Serializing a `Value` can't fail.
    sha256(&serde_json::to_vec(value).unwrap_or_default())
}

fn string_map<const N: usize>(entries: [(&str, &str); N]) -> BTreeMap<String, String> {
    entries.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
}

/// Returns `None` for an empty list or map, so that its field isn't rendered.
fn non_empty<T: Default + PartialEq>(collection: T) -> Option<T> {
    (collection != T::default()).then_some(collection)
}

/// Returns a TCP port of a Service that forwards to the same port of the pods.
fn service_port(name: &str, port: u16) -> ServicePort {
    ServicePort {
        name: Some(name.to_owned()),
        protocol: Some("TCP".to_owned()),
        port: port.into(),
        target_port: Some(IntOrString::Int(port.into())),
        ..ServicePort::default()
    }
}

/// Adds a field to an object, unless the value is `None`.
pub(super) fn with(mut object: Value, name: &str, field: Option<Value>) -> Value {
    if let (Some(fields), Some(field)) = (object.as_object_mut(), field) {
        fields.insert(name.to_owned(), field);
    }
    object
}

impl ObjectPart {
    fn new(kind: Kind, name: impl Into<String>, component: &'static str, content: Value) -> Self {
        let labels = BTreeMap::new();
        let annotations = BTreeMap::new();
        Self { kind, name: name.into(), component, owned: false, labels, annotations, content }
    }

    fn owned(mut self) -> Self {
        self.owned = true;
        self
    }

    fn into_rendered(self, etcd: &Etcd) -> Rendered {
        let mut labels = name_and_component_labels(&self.name, &etcd.name, self.component);
        // As in etcd-druid, the user's labels of the client Service override the other labels,
        // except for the labels by which the controller finds its objects.
        labels.extend(self.labels);
        labels.extend(ownership_labels(&etcd.name));

        let mut annotations = self.annotations;
        annotations.insert(BELONGS_TO.to_owned(), etcd.uid.clone());
        let metadata = ObjectMeta {
            name: Some(self.name.clone()),
            namespace: Some(etcd.namespace.clone()),
            labels: Some(labels),
            annotations: Some(annotations),
            owner_references: self.owned.then(|| vec![owner(etcd)]),
            ..ObjectMeta::default()
        };

        let object = with(self.content, "apiVersion", Some(self.kind.api_version().into()));
        let object = with(object, "kind", Some(self.kind.name().into()));
        let object = with(object, "metadata", Some(json!(metadata)));
        Rendered { kind: self.kind, name: self.name, object }
    }
}

fn name_and_component_labels(name: &str, etcd: &str, component: &str) -> BTreeMap<String, String> {
    let label = name.replace(':', "-");
    // If the Etcd has a long name, the Role's name is too long for a label.
    let label = if crate::etcd::is_label_value(&label) { label.as_str() } else { etcd };
    string_map([(NAME, label), (COMPONENT, component)])
}

/// Returns the reference that makes an Etcd the controller of an object.
pub(super) fn owner(etcd: &Etcd) -> OwnerReference {
    OwnerReference {
        api_version: format!("{GROUP}/{VERSION}"),
        kind: KIND.to_owned(),
        name: etcd.name.clone(),
        uid: etcd.uid.clone(),
        controller: Some(true),
        block_owner_deletion: Some(true),
    }
}

#[cfg(test)]
mod tests;
