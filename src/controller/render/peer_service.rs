//! Renders the headless Service that gives each member a DNS name, even before the member is ready.

use k8s_openapi::api::core::v1::{Service, ServiceSpec};
use serde_json::json;

use crate::controller::render::{
    Kind, ObjectPart, Render, needed_objects, pod_selector, service_port, string_map,
};
use crate::etcd::METRICS_PORT;

pub(super) fn build(render: Render<'_>) -> ObjectPart {
    let spec = ServiceSpec {
        cluster_ip: Some("None".to_owned()),
        publish_not_ready_addresses: Some(true),
        ip_family_policy: Some("PreferDualStack".to_owned()),
        selector: Some(pod_selector(&render.etcd.name)),
        ports: Some(vec![service_port("peer", render.config.endpoints.peer_port)]),
        ..ServiceSpec::default()
    };
    let service = Service { spec: Some(spec), ..Service::default() };

    // These annotations serve a Prometheus without its operator. On the pods, the annotations would
    // restart the members.
    let metrics_port = METRICS_PORT.to_string();
    let mut annotations =
        string_map([("prometheus.io/scrape", "true"), ("prometheus.io/port", &metrics_port)]);
    for (key, value) in needed_objects::annotations(render) {
        annotations.insert(key.to_owned(), value);
    }

    let name = format!("{}-peer", render.etcd.name);
    ObjectPart {
        annotations,
        ..ObjectPart::new(Kind::Service, name, "etcd-peer-service", json!(service))
    }
}
