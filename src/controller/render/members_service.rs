//! Renders the headless Service with one address for each ready member, and with the DNS SRV records by which etcd's clients find
//! them.

use serde_json::json;

use crate::controller::render::protection::{Level, Side};
use crate::controller::render::{Kind, Part, Render, pod_selector};

pub(super) fn part(render: Render<'_>) -> Part {
    let endpoints = &render.config.endpoints;
    // Kubernetes names the records after the ports: `_etcd-client._tcp`, and with TLS `_etcd-client-ssl._tcp`.
    let Side { level, before, .. } = render.target.protection.clients;
    let name = if level.min(before) > Level::Plain { "etcd-client-ssl" } else { "etcd-client" };
    let port = endpoints.client_port;
    let content = json!({"spec": {
        "clusterIP": "None",
        "ipFamilyPolicy": "PreferDualStack",
        "selector": pod_selector(&render.etcd.name),
        "ports": [{"name": name, "protocol": "TCP", "port": port, "targetPort": port}],
    }});
    let name = members_service(&render.etcd.name);
    Part::new(Kind::Service, name, "etcd-members-service", content).owned()
}

/// Returns the Service's name. Members don't need it.
pub(in crate::controller) fn members_service(etcd: &str) -> String {
    format!("{etcd}-members")
}
