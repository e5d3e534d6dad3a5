//! Renders the StatefulSet that runs the members.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::{
    StatefulSet, StatefulSetOrdinals, StatefulSetPersistentVolumeClaimRetentionPolicy,
    StatefulSetSpec, StatefulSetUpdateStrategy,
};
use k8s_openapi::api::core::v1::PodTemplateSpec;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use serde_json::{Value, json};

use super::inputs::{AGENT_IMAGE, ETCD_IMAGE};
use crate::base::member::{Config, Endpoints};
use crate::controller::render::protection::SECURITY_HASH;
use crate::controller::render::user_fields::with_pod_spec;
use crate::controller::render::volumes::claim_template;
use crate::controller::render::{
    Kind, ObjectPart, Render, RenderError, hash, ownership_labels, pod, string_map,
};
use crate::etcd::desired::{MEMBERS, Sizes, keep_sizes};

/// Annotation of the pods with a hash of etcd's configuration. A new hash restarts the pods.
pub(crate) const CONFIG_HASH: &str = "checksum/etcd-configmap";

/// Annotation of the pods with a hash of all fields that can't be changed in a running pod.
pub(crate) const POD_HASH: &str = "checksum/pod";

/// The field that says whether Kubernetes deletes the PVCs of the pods that a StatefulSet no longer
/// has.
pub(crate) const RETENTION: &str = "persistentVolumeClaimRetentionPolicy";

pub(super) fn build(render: Render<'_>) -> Result<ObjectPart, RenderError> {
    let etcd = render.etcd;
    let pod_spec = pod::build_spec(render)?.into_json();
    let spec = StatefulSetSpec {
        replicas: Some(i32::try_from(render.target.pods).unwrap_or(i32::MAX)),
        service_name: Some(format!("{}-peer", etcd.name)),
        // Members wait for each other and determine by themselves in which order they join.
        pod_management_policy: Some("Parallel".to_owned()),
        // The controller replaces the pods itself, one at a time, when the state of the cluster
        // allows it.
        update_strategy: Some(StatefulSetUpdateStrategy {
            type_: Some("OnDelete".to_owned()),
            rolling_update: None,
        }),
        persistent_volume_claim_retention_policy: Some(
            StatefulSetPersistentVolumeClaimRetentionPolicy {
                when_scaled: Some("Retain".to_owned()),
                when_deleted: Some("Retain".to_owned()),
            },
        ),
        ordinals: Some(StatefulSetOrdinals { start: Some(0) }),
        selector: LabelSelector {
            match_labels: Some(ownership_labels(&etcd.name)),
            ..LabelSelector::default()
        },
        template: PodTemplateSpec { metadata: Some(pod_metadata(render, &pod_spec)), spec: None },
        volume_claim_templates: Some(vec![claim_template(render)]),
        ..StatefulSetSpec::default()
    };
    let content =
        with_pod_spec(&StatefulSet { spec: Some(spec), ..StatefulSet::default() }, pod_spec);

    let agent_image = render.installation.agent_image.as_str();
    let annotations =
        string_map([(AGENT_IMAGE, agent_image), (ETCD_IMAGE, pod::etcd_image(render)?)]);
    Ok(ObjectPart {
        annotations,
        ..ObjectPart::new(Kind::StatefulSet, &etcd.name, MEMBERS, content)
    })
}

fn pod_metadata(render: Render<'_>, pod_spec: &Value) -> ObjectMeta {
    let mut labels = render.etcd.desired().pod_labels();
    let mut annotations = render.etcd.spec.annotations.clone();
    annotations.insert(CONFIG_HASH.to_owned(), config_hash(render.config));
    if let Some(security_hash) = render.target.protection.hash() {
        annotations.insert(SECURITY_HASH.to_owned(), security_hash);
    }

    let pod_hash = hash(&json!([labels, annotations, without_resizable_sizes(pod_spec)]));
    annotations.insert(POD_HASH.to_owned(), pod_hash);

    // Keep the pods out of Velero's backups. Admission would reject a restored pod, since its
    // annotations would have old reports and requests.
    labels.entry("velero.io/exclude-from-backup".to_owned()).or_insert_with(|| "true".to_owned());
    ObjectMeta { labels: Some(labels), annotations: Some(annotations), ..ObjectMeta::default() }
}

/// Returns a pod's spec without the requests and limits that can be changed while the pod runs.
fn without_resizable_sizes(pod_spec: &Value) -> Value {
    let mut pod_spec = pod_spec.clone();
    let containers = pod_spec.get_mut("containers").and_then(Value::as_array_mut);
    for resources in
        containers.into_iter().flatten().filter_map(|container| container.get_mut("resources"))
    {
        keep_sizes(resources, Sizes::Fixed);
    }
    pod_spec
}

/// Hashes the settings of a running etcd. Excludes the number of members, the source cluster, and
/// the URLs with which new members are registered.
fn config_hash(config: &Config) -> String {
    let endpoints = Endpoints {
        additional_peer_urls: BTreeMap::new(),
        advertised: BTreeMap::new(),
        ..config.endpoints.clone()
    };
    hash(&json!([endpoints, config.etcd]))
}
