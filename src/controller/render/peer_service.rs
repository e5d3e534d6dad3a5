//! Renders the headless Service that gives each member a DNS name, even before it is ready.

use serde_json::json;

use crate::controller::render::{Kind, Part, Render, needed_objects, object, pod_selector};
use crate::etcd::METRICS_PORT;

pub(super) fn part(render: Render<'_>) -> Part {
    let port = render.config.endpoints.peer_port;
    let content = json!({"spec": {
        "clusterIP": "None",
        "publishNotReadyAddresses": true,
        "ipFamilyPolicy": "PreferDualStack",
        "selector": pod_selector(&render.etcd.name),
        "ports": [{"name": "peer", "protocol": "TCP", "port": port, "targetPort": port}],
    }});

    // For a Prometheus without its operator. On the pods, they would restart the members.
    let mut annotations =
        object(json!({"prometheus.io/scrape": "true", "prometheus.io/port": METRICS_PORT.to_string()}));
    annotations.extend(object(json!(needed_objects::annotations(render))));

    Part {
        annotations,
        ..Part::new(Kind::Service, format!("{}-peer", render.etcd.name), "etcd-peer-service", content)
    }
}
