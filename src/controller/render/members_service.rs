//! Renders the headless Service with one address for each ready member, and with the DNS SRV
//! records by which etcd's clients find the members.

use k8s_openapi::api::core::v1::{Service, ServiceSpec};
use serde_json::json;

use crate::controller::render::protection::{Side, TlsLevel};
use crate::controller::render::{Kind, ObjectPart, Render, pod_selector, service_port};

pub(super) fn build(render: Render<'_>) -> ObjectPart {
    // Kubernetes names the records after the ports: `_etcd-client._tcp`, and with TLS
    // `_etcd-client-ssl._tcp`.
    let Side { level, before, .. } = render.target.protection.clients;
    let port_name =
        if level.min(before) > TlsLevel::Plain { "etcd-client-ssl" } else { "etcd-client" };
    let spec = ServiceSpec {
        cluster_ip: Some("None".to_owned()),
        ip_family_policy: Some("PreferDualStack".to_owned()),
        selector: Some(pod_selector(&render.etcd.name)),
        ports: Some(vec![service_port(port_name, render.config.endpoints.client_port)]),
        ..ServiceSpec::default()
    };
    let service = Service { spec: Some(spec), ..Service::default() };

    let name = members_service(&render.etcd.name);
    ObjectPart::new(Kind::Service, name, "etcd-members-service", json!(service)).owned()
}

/// Returns the Service's name. Members don't need this Service.
pub(crate) fn members_service(etcd: &str) -> String {
    format!("{etcd}-members")
}
