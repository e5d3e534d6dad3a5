//! Renders the StatefulSet that runs the members.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::inputs::{AGENT_IMAGE, ETCD_IMAGE};
use crate::controller::render::protection::SECURITY_HASH;
use crate::controller::render::volumes::claim_template;
use crate::controller::render::{Kind, Part, Render, RenderError, common_labels, hash, object, pod};
use crate::etcd::desired::{MEMBERS, keep_sizes};
use crate::member::{Config, Endpoints};

/// Annotation of the pods with a hash of etcd's configuration. If it changes, the pods are restarted.
pub(in crate::controller) const CONFIG_HASH: &str = "checksum/etcd-configmap";

/// Annotation of the pods with a hash of everything in them that can't be changed while they run.
pub(in crate::controller) const POD_HASH: &str = "checksum/pod";

/// The field that says whether Kubernetes deletes the PVCs of the pods that a StatefulSet no longer has.
pub(in crate::controller) const RETENTION: &str = "persistentVolumeClaimRetentionPolicy";

pub(super) fn part(render: Render<'_>) -> Result<Part, RenderError> {
    let etcd = render.etcd;
    let content = json!({"spec": {
        "replicas": render.target.pods,
        "serviceName": format!("{}-peer", etcd.name),
        // Members wait for each other and determine by themselves in which order they join.
        "podManagementPolicy": "Parallel",
        // The controller replaces the pods itself, one at a time, when the state of the cluster allows it.
        "updateStrategy": {"type": "OnDelete"},
        RETENTION: {"whenScaled": "Retain", "whenDeleted": "Retain"},
        "ordinals": {"start": 0},
        "selector": {"matchLabels": common_labels(&etcd.name)},
        "template": pod_template(render)?,
        "volumeClaimTemplates": [claim_template(render)],
    }});

    let annotations = object(
        json!({AGENT_IMAGE: render.installation.settings.agent_image, ETCD_IMAGE: pod::image(render)?}),
    );
    Ok(Part { annotations, ..Part::new(Kind::StatefulSet, &etcd.name, MEMBERS, content) })
}

fn pod_template(render: Render<'_>) -> Result<Value, RenderError> {
    let mut labels = render.etcd.desired().pod_labels();
    let mut annotations = pod_annotations(render);
    let spec = pod::spec(render)?;
    let mut lasting = spec.clone();

    let containers = lasting.get_mut("containers").and_then(Value::as_array_mut);
    for resources in containers.into_iter().flatten().filter_map(|container| container.get_mut("resources")) {
        let resizable = false;
        keep_sizes(resources, resizable);
    }

    let hash = hash(&json!([labels, annotations, lasting]));
    annotations.insert(POD_HASH.to_owned(), hash.into());

    // A restored pod would bring old reports and requests along, so admission rejects it.
    labels.entry("velero.io/exclude-from-backup".to_owned()).or_insert_with(|| "true".to_owned());
    Ok(json!({"metadata": {"labels": labels, "annotations": annotations}, "spec": spec}))
}

fn pod_annotations(render: Render<'_>) -> Map<String, Value> {
    let mut annotations = object(json!(render.etcd.spec.annotations));
    annotations.insert(CONFIG_HASH.to_owned(), config_hash(render.config).into());
    annotations.extend(render.target.protection.hash().map(|hash| (SECURITY_HASH.to_owned(), hash.into())));
    annotations
}

/// Hashes the settings of a running etcd. Excludes the number of members, the source cluster, and the URLs with which
/// new members are registered.
fn config_hash(config: &Config) -> String {
    let registered = BTreeMap::new();
    let endpoints = Endpoints { additional_peer_urls: registered, ..config.endpoints.clone() };
    hash(&json!([endpoints, config.etcd]))
}
