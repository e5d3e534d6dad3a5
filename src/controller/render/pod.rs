//! Renders a member's pod, which runs etcd's image, with the agent as the first process.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Affinity, Container, ContainerPort, HTTPGetAction, PodAffinityTerm, PodAntiAffinity,
    PodSecurityContext, PodSpec, Probe, ResourceRequirements, SeccompProfile,
    WeightedPodAffinityTerm,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::{Value, json};

use crate::controller::render::container::{base_container, environment};
use crate::controller::render::inputs::SERVICE_ENDPOINTS;
use crate::controller::render::user_fields::{ContainerDraft, PodDraft};
use crate::controller::render::volumes::{
    PROGRAM_DIRECTORY, etcd_mounts, pod_volumes, program_mount,
};
use crate::controller::render::{
    Render, RenderError, backup, non_empty, platform, pod_selector, tuning,
};
use crate::etcd::METRICS_PORT;
use crate::etcd::desired::{CONTAINER, COPY_AGENT, default_resources};

/// User and group of members that don't run as root. As in etcd-druid, this is the user `nonroot`
/// of distroless images.
const USER_ID: i64 = 65532;

/// Time for a member to hand over leadership, write a last snapshot to disk and close its
/// connections.
const GRACE_SECONDS: i64 = 60;

/// Name of the port at which the agent answers probes.
const PROBE_PORT_NAME: &str = "readiness";

/// Returns the `spec` of the pod template.
pub(super) fn build_spec(render: Render<'_>) -> Result<PodDraft, RenderError> {
    let wanted = &render.etcd.spec;
    let typed = PodSpec {
        service_account_name: Some(platform::account(render).to_owned()),
        automount_service_account_token: Some(true),
        // The default, rendered so that an edit is undone: members find each other by the cluster's
        // DNS.
        dns_policy: Some("ClusterFirst".to_owned()),
        enable_service_links: Some(false),
        termination_grace_period_seconds: Some(GRACE_SECONDS),
        security_context: Some(pod_security(render)),
        init_containers: Some(vec![init_container(render)]),
        affinity: affinity(render),
        priority_class_name: wanted.priority_class_name.clone(),
        topology_spread_constraints: non_empty(
            wanted.scheduling_constraints.topology_spread_constraints.clone(),
        ),
        ..platform::placement(render)
    };

    let mut containers = vec![etcd_container(render)?];
    containers.extend(backup::container(render));
    Ok(PodDraft { typed, containers, volumes: pod_volumes(render) })
}

fn affinity(render: Render<'_>) -> Option<Affinity> {
    let constraints = &render.etcd.spec.scheduling_constraints;
    let mut affinity = constraints.affinity.clone();
    if render.target.spreads && constraints.topology_spread_constraints.is_empty() {
        let anti_affinity = &mut affinity.get_or_insert_default().pod_anti_affinity;
        anti_affinity.get_or_insert_with(|| default_anti_affinity(&render.etcd.name));
    }
    affinity
}

/// Prefers different nodes, and then different zones. A preference keeps no pod from being
/// scheduled.
fn default_anti_affinity(etcd: &str) -> PodAntiAffinity {
    let preferences = vec![
        avoid_members(etcd, "kubernetes.io/hostname", 100),
        avoid_members(etcd, "topology.kubernetes.io/zone", 50),
    ];
    PodAntiAffinity {
        preferred_during_scheduling_ignored_during_execution: Some(preferences),
        ..PodAntiAffinity::default()
    }
}

fn avoid_members(etcd: &str, topology_key: &str, weight: i32) -> WeightedPodAffinityTerm {
    let members =
        LabelSelector { match_labels: Some(pod_selector(etcd)), ..LabelSelector::default() };
    let pod_affinity_term = PodAffinityTerm {
        topology_key: topology_key.to_owned(),
        label_selector: Some(members),
        ..PodAffinityTerm::default()
    };
    WeightedPodAffinityTerm { pod_affinity_term, weight }
}

/// Whether a pod of an Etcd, or a pod template, has the default anti-affinity.
pub(crate) fn is_spread(etcd: &str, pod: &PodSpec) -> bool {
    let present = pod.affinity.as_ref().and_then(|affinity| affinity.pod_anti_affinity.as_ref());
    present == Some(&default_anti_affinity(etcd))
}

pub(super) fn pod_security(render: Render<'_>) -> PodSecurityContext {
    let seccomp = SeccompProfile { type_: "RuntimeDefault".to_owned(), localhost_profile: None };
    let common =
        PodSecurityContext { seccomp_profile: Some(seccomp), ..PodSecurityContext::default() };
    if render.etcd.spec.run_as_root {
        return PodSecurityContext {
            run_as_user: Some(0),
            run_as_group: Some(0),
            run_as_non_root: Some(false),
            ..common
        };
    }

    let user = if render.installation.platform.assigns_users { None } else { Some(USER_ID) };
    PodSecurityContext {
        run_as_user: user,
        run_as_group: user,
        run_as_non_root: Some(true),
        fs_group: user,
        // The kubelet then doesn't change the owner of every file of a large volume at each start.
        fs_group_change_policy: Some("OnRootMismatch".to_owned()),
        ..common
    }
}

/// Returns the init container that copies the agent into the pod, since etcd's image doesn't
/// contain the agent.
pub(super) fn init_container(render: Render<'_>) -> Container {
    let destination = format!("{PROGRAM_DIRECTORY}/etcd-warden");
    Container {
        args: Some(vec!["agent".to_owned(), "--copy-to".to_owned(), destination]),
        resources: Some(init_resources(render)),
        volume_mounts: Some(vec![program_mount(render)]),
        ..base_container(render, COPY_AGENT, &render.installation.agent_image)
    }
}

/// Returns the requests and limits of the init container. It has the same kinds of limits as etcd's
/// container, for a `ResourceQuota`, and keeps the pod `Guaranteed` if that container is. The
/// amounts don't follow etcd's, so that etcd can be resized without a restart.
fn init_resources(render: Render<'_>) -> ResourceRequirements {
    let sizing = render.etcd.desired().init_sizing();
    let mut limits =
        init_sizes(render, &[("cpu", "200m"), ("memory", "256Mi"), ("ephemeral-storage", "256Mi")]);
    limits.retain(|name, _| sizing.limited.contains(&name.as_str()));

    let requests = if sizing.is_guaranteed {
        limits.clone()
    } else {
        init_sizes(render, &[("cpu", "10m"), ("memory", "16Mi")])
    };
    ResourceRequirements {
        requests: Some(requests),
        limits: non_empty(limits),
        ..ResourceRequirements::default()
    }
}

/// Returns the administrator's size for each resource in `defaults`, or else the default.
fn init_sizes(render: Render<'_>, defaults: &[(&str, &str)]) -> BTreeMap<String, Quantity> {
    let configured = &render.installation.platform.init_resources;
    let mut sizes = BTreeMap::new();
    for &(name, default) in defaults {
        let size = configured.get(name).map_or(default, String::as_str);
        sizes.insert(name.to_owned(), Quantity(size.to_owned()));
    }
    sizes
}

/// Returns the image of etcd.
pub(super) fn etcd_image(render: Render<'_>) -> Result<&str, RenderError> {
    match &render.target.image {
        Some(held_back) => Ok(held_back),
        None => render.installation.image(render.etcd).ok_or(RenderError::NoImage),
    }
}

fn etcd_container(render: Render<'_>) -> Result<ContainerDraft, RenderError> {
    let typed = Container {
        command: Some(agent_command(render)),
        ports: Some(container_ports(render)),
        resources: Some(etcd_resources(render)),
        // The agent listens once it has read its configuration. An unavailable API server delays
        // that, while etcd may be running already.
        startup_probe: Some(Probe {
            period_seconds: Some(1),
            failure_threshold: Some(3600),
            ..livez_probe()
        }),
        liveness_probe: Some(Probe {
            period_seconds: Some(10),
            failure_threshold: Some(6),
            ..livez_probe()
        }),
        ..base_container(render, CONTAINER, etcd_image(render)?)
    };

    let spec = &render.etcd.spec;
    Ok(ContainerDraft {
        typed,
        env: environment(
            backup::needed_for_restore(render, &spec.backup.env).iter().chain(&spec.etcd.env),
        ),
        volume_mounts: etcd_mounts(render),
        readiness_probe: Some(readiness_probe(render)),
    })
}

fn agent_command(render: Render<'_>) -> Vec<String> {
    let program = format!("{PROGRAM_DIRECTORY}/etcd-warden");
    let endpoints = service_endpoints(render);
    let command =
        [&program, "agent", "--etcd-name", &render.etcd.name, SERVICE_ENDPOINTS, &endpoints];

    let mut command = Vec::from(command.map(str::to_owned));
    command.extend(render.target.protection.flags());
    command.extend(tuning::flags(render));
    command
}

/// Returns the resources that etcd's container has in the target.
pub(super) fn etcd_resources(render: Render<'_>) -> ResourceRequirements {
    render.target.resources.clone().unwrap_or_else(default_resources)
}

fn container_ports(render: Render<'_>) -> Vec<ContainerPort> {
    let endpoints = &render.config.endpoints;
    vec![
        tcp_port("server", endpoints.peer_port),
        tcp_port("client", endpoints.client_port),
        tcp_port(PROBE_PORT_NAME, endpoints.readiness_port),
        tcp_port("metrics", METRICS_PORT),
    ]
}

fn tcp_port(name: &str, port: u16) -> ContainerPort {
    ContainerPort {
        name: Some(name.to_owned()),
        container_port: port.into(),
        protocol: Some("TCP".to_owned()),
        ..ContainerPort::default()
    }
}

fn readiness_probe(render: Render<'_>) -> Value {
    let check = &render.etcd.spec.health_check;
    // The API server would replace 0 by a default of its own.
    json!({
        "httpGet": probe_request("/readyz"),
        "periodSeconds": check.period_seconds.max(1),
        "timeoutSeconds": check.timeout_seconds.max(1),
        "failureThreshold": check.failure_threshold.max(1),
    })
}

fn livez_probe() -> Probe {
    Probe { http_get: Some(probe_request("/livez")), timeout_seconds: Some(5), ..Probe::default() }
}

/// The agent answers all probes, not etcd: an alarm or a long snapshot is no reason to restart the
/// container.
fn probe_request(path: &str) -> HTTPGetAction {
    HTTPGetAction {
        path: Some(path.to_owned()),
        port: IntOrString::String(PROBE_PORT_NAME.to_owned()),
        scheme: Some("HTTP".to_owned()),
        ..HTTPGetAction::default()
    }
}

/// Lists the client endpoints: first the client Service of this Etcd, then the endpoints of the
/// source cluster.
fn service_endpoints(render: Render<'_>) -> String {
    let etcd = render.etcd;
    let endpoints = &render.config.endpoints;
    let own = format!(
        "{}://{}-client:{}",
        endpoints.client_scheme.name(),
        etcd.name,
        endpoints.client_port
    );
    let mut all = vec![own];
    if let Some(after_join) = &render.target.source_endpoints {
        all.extend_from_slice(after_join);
    } else if let Some(source) = etcd.spec.source() {
        all.extend_from_slice(&source.client_endpoints);
    }

    all.join(",")
}
