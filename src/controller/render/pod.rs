//! Renders a member's pod: it runs etcd's image, with the agent as the first process.

use k8s_openapi::api::core::v1::ResourceRequirements;
use serde_json::{Value, json};

use crate::controller::render::container::{container_security, environment};
use crate::controller::render::inputs::SERVICE_ENDPOINTS;
use crate::controller::render::volumes::{PROGRAM_DIRECTORY, mounts, program_mount, volumes};
use crate::controller::render::{Render, RenderError, backup, platform, pod_selector, tuning, with};
use crate::etcd::desired::{CONTAINER, COPY_AGENT, default_resources};
use crate::etcd::{METRICS_PORT, OwnedBootstrap};

/// User and group of members that don't run as root. As in etcd-druid, this is the user `nonroot` of distroless
/// images.
const USER: i64 = 65532;

/// Time for a member to hand over leadership, write a last snapshot to disk and close its connections.
const GRACE_SECONDS: i64 = 60;

/// Returns the `spec` of the pod template.
pub(super) fn spec(render: Render<'_>) -> Result<Value, RenderError> {
    let wanted = &render.etcd.spec;
    let constraints = &wanted.scheduling_constraints;
    let spec = json!({
        "serviceAccountName": platform::account(render),
        "automountServiceAccountToken": true,
        // The default, rendered so that an edit is undone: members find each other by the cluster's DNS.
        "dnsPolicy": "ClusterFirst",
        "enableServiceLinks": false,
        "terminationGracePeriodSeconds": GRACE_SECONDS,
        "securityContext": pod_security(render),
        "initContainers": [copy(render)],
        "containers": std::iter::once(container(render)?).chain(backup::container(render)).collect::<Vec<_>>(),
        "volumes": volumes(render),
    });
    let is_free = render.target.spreads && constraints.topology_spread_constraints.is_empty();
    let spread = || is_free.then(|| default_affinity(&render.etcd.name));
    let optional = [
        ("affinity", constraints.affinity.as_ref().map(|affinity| json!(affinity)).or_else(spread)),
        ("priorityClassName", wanted.priority_class_name.as_ref().map(|class| json!(class))),
        (
            "topologySpreadConstraints",
            Some(json!(constraints.topology_spread_constraints)).filter(|list| *list != json!([])),
        ),
    ];
    Ok(optional
        .into_iter()
        .fold(platform::placed(render, spec), |spec, (name, value)| with(spec, name, value)))
}

/// Prefers different nodes, and then different zones. It keeps no pod from being scheduled.
fn default_affinity(etcd: &str) -> Value {
    let terms = [(100, "kubernetes.io/hostname"), (50, "topology.kubernetes.io/zone")].map(|(weight, key)| {
        json!({"weight": weight, "podAffinityTerm": {"topologyKey": key, "labelSelector": {"matchLabels": pod_selector(etcd)}}})
    });
    json!({"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": terms}})
}

/// Whether a pod of an Etcd, or its template, has that preference.
pub(in crate::controller) fn is_spread(etcd: &str, pod: &Value) -> bool {
    pod.pointer("/spec/affinity") == Some(&default_affinity(etcd))
}

pub(super) fn pod_security(render: Render<'_>) -> Value {
    let seccomp = json!({"type": "RuntimeDefault"});
    if render.etcd.spec.run_as_root {
        return json!({"runAsUser": 0, "runAsGroup": 0, "runAsNonRoot": false, "seccompProfile": seccomp});
    }
    if render.installation.platform.assigns_users {
        return json!({"runAsNonRoot": true, "fsGroupChangePolicy": "OnRootMismatch", "seccompProfile": seccomp});
    }
    json!({
        "runAsUser": USER, "runAsGroup": USER, "runAsNonRoot": true, "fsGroup": USER,
        // The kubelet then doesn't change the owner of every file of a large volume at each start.
        "fsGroupChangePolicy": "OnRootMismatch", "seccompProfile": seccomp,
    })
}

/// Returns the init container that copies the agent into the pod, since etcd's image doesn't contain it.
pub(super) fn copy(render: Render<'_>) -> Value {
    json!({
        "name": COPY_AGENT,
        "image": render.installation.settings.agent_image,
        "imagePullPolicy": "IfNotPresent",
        "args": ["agent", "--copy-to", format!("{PROGRAM_DIRECTORY}/etcd-warden")],
        "securityContext": container_security(render.etcd.spec.run_as_root),
        "resources": init_resources(render),
        "volumeMounts": [program_mount(render)],
    })
}

/// Fixed values let etcd's own change without a restart.
fn init_resources(render: Render<'_>) -> Value {
    let sizing = render.etcd.desired().init_sizing();
    let sized = |(name, default): (&'static str, &str)| {
        (
            name,
            render.installation.platform.init_resources.get(name).map_or(default, String::as_str).to_owned(),
        )
    };
    let limits =
        [("cpu", "200m"), ("memory", "256Mi"), ("ephemeral-storage", "256Mi")].map(sized).into_iter();
    let limits: Value = limits.filter(|(name, _)| sizing.limited.contains(name)).collect();
    let requests = if sizing.is_guaranteed {
        limits.clone()
    } else {
        [("cpu", "10m"), ("memory", "16Mi")].map(sized).into_iter().collect()
    };
    with(json!({"requests": requests}), "limits", Some(limits).filter(|limits| *limits != json!({})))
}

/// Returns the image of etcd.
pub(super) fn image(render: Render<'_>) -> Result<&str, RenderError> {
    render
        .target
        .image
        .as_deref()
        .or_else(|| render.installation.settings.image(render.etcd))
        .ok_or(RenderError::NoImage)
}

fn container(render: Render<'_>) -> Result<Value, RenderError> {
    let (wanted, image) = (&render.etcd.spec.etcd, image(render)?);
    let check = &render.etcd.spec.health_check;
    let (program, endpoints) = (format!("{PROGRAM_DIRECTORY}/etcd-warden"), service_endpoints(render));
    let command = [&program, "agent", "--etcd-name", &render.etcd.name, SERVICE_ENDPOINTS, &endpoints]
        .map(str::to_owned);
    Ok(json!({
        "name": CONTAINER,
        "image": image,
        "imagePullPolicy": "IfNotPresent",
        "command": command.into_iter().chain(render.target.protection.flags()).chain(tuning::flags(render)).collect::<Vec<_>>(),
        "env": environment(backup::of_restore(render, &render.etcd.spec.backup.env).iter().chain(&wanted.env)),
        "ports": ports(render),
        "resources": resources(render),
        "securityContext": container_security(render.etcd.spec.run_as_root),
        // The agent answers both probes, not etcd: an alarm or a long snapshot is no reason to restart the container.
        "readinessProbe": probe("/readyz", [check.period_seconds, check.timeout_seconds, check.failure_threshold]),
        // The agent listens once it has read its configuration. An unavailable API server delays that, while etcd may
        // be running already.
        "startupProbe": probe("/livez", [1, 5, 3600]),
        "livenessProbe": probe("/livez", [10, 5, 6]),
        "volumeMounts": mounts(render),
    }))
}

/// Returns the resources of etcd's container for now.
pub(super) fn resources(render: Render<'_>) -> ResourceRequirements {
    render.target.resources.clone().unwrap_or_else(default_resources)
}

fn ports(render: Render<'_>) -> Vec<Value> {
    let endpoints = &render.config.endpoints;
    [
        ("server", endpoints.peer_port),
        ("client", endpoints.client_port),
        (READINESS, endpoints.readiness_port),
        ("metrics", METRICS_PORT),
    ]
    .map(|(name, port)| json!({"name": name, "containerPort": port, "protocol": "TCP"}))
    .to_vec()
}

const READINESS: &str = "readiness";

fn probe(path: &str, numbers: [u32; 3]) -> Value {
    // The API server would replace 0 by a default of its own.
    let [period, timeout, failures] = numbers.map(|number| number.max(1));
    json!({
        "httpGet": {"path": path, "port": READINESS, "scheme": "HTTP"},
        "periodSeconds": period, "timeoutSeconds": timeout, "failureThreshold": failures,
    })
}

/// Lists the client endpoints: first the client Service of this Etcd, then those of the cluster that it joins.
fn service_endpoints(render: Render<'_>) -> String {
    let (etcd, endpoints) = (render.etcd, &render.config.endpoints);
    let own = format!("{}://{}-client:{}", endpoints.client_scheme.name(), etcd.name, endpoints.client_port);
    let wanted =
        || etcd.spec.source().map(|OwnedBootstrap { client_endpoints, .. }| client_endpoints.clone());
    let source = render.target.source_endpoints.clone().or_else(wanted).unwrap_or_default();
    std::iter::once(own).chain(source).collect::<Vec<_>>().join(",")
}
