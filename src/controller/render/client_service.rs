//! Renders the Service through which clients reach the members that are ready.

use k8s_openapi::api::core::v1::{Service, ServiceSpec};
use serde_json::json;

use crate::controller::render::{Kind, ObjectPart, Render, pod_selector, service_port};

pub(super) fn build(render: Render<'_>) -> ObjectPart {
    let wanted = &render.etcd.spec.etcd.client_service;
    let endpoints = &render.config.endpoints;
    let spec = ServiceSpec {
        type_: Some("ClusterIP".to_owned()),
        session_affinity: Some("None".to_owned()),
        ip_family_policy: Some("PreferDualStack".to_owned()),
        selector: Some(pod_selector(&render.etcd.name)),
        ports: Some(vec![
            service_port("client", endpoints.client_port),
            service_port("server", endpoints.peer_port),
        ]),
        traffic_distribution: wanted.traffic_distribution.clone(),
        ..ServiceSpec::default()
    };
    let service = Service { spec: Some(spec), ..Service::default() };

    let name = format!("{}-client", render.etcd.name);
    ObjectPart {
        labels: wanted.labels.clone(),
        annotations: wanted.annotations.clone(),
        ..ObjectPart::new(Kind::Service, name, "etcd-client-service", json!(service)).owned()
    }
}
