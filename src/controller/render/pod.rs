//! Renders a member's pod: it runs etcd's image, with the agent as the first process.

use k8s_openapi::api::core::v1::ResourceRequirements;
use serde_json::{Value, json};

use crate::controller::render::container::{container_security, environment};
use crate::controller::render::inputs::SERVICE_ENDPOINTS;
use crate::controller::render::volumes::{PROGRAM_DIRECTORY, mounts, program_mount, volumes};
use crate::controller::render::{Render, RenderError, backup, platform, pod_selector, tuning, with};
use crate::etcd::METRICS_PORT;
use crate::etcd::desired::{CONTAINER, COPY_AGENT, default_resources};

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

    let spread = &constraints.topology_spread_constraints;
    let affinity = match &constraints.affinity {
        Some(affinity) => Some(json!(affinity)),
        None if render.target.spreads && spread.is_empty() => Some(default_affinity(&render.etcd.name)),
        None => None,
    };

    let spec = platform::placed(render, spec);
    let spec = with(spec, "affinity", affinity);
    let spec = with(spec, "priorityClassName", wanted.priority_class_name.as_ref().map(|class| json!(class)));
    Ok(with(spec, "topologySpreadConstraints", (!spread.is_empty()).then(|| json!(spread))))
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
        let configured = render.installation.platform.init_resources.get(name);
        (name, configured.map_or(default, String::as_str).to_owned())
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
    match &render.target.image {
        Some(held_back) => Ok(held_back),
        None => render.installation.settings.image(render.etcd).ok_or(RenderError::NoImage),
    }
}

fn container(render: Render<'_>) -> Result<Value, RenderError> {
    let wanted = &render.etcd.spec.etcd;
    let image = image(render)?;
    let check = &render.etcd.spec.health_check;
    let program = format!("{PROGRAM_DIRECTORY}/etcd-warden");
    let endpoints = service_endpoints(render);
    let command = [&program, "agent", "--etcd-name", &render.etcd.name, SERVICE_ENDPOINTS, &endpoints];
    let mut command = Vec::from(command.map(str::to_owned));
    command.extend(render.target.protection.flags());
    command.extend(tuning::flags(render));

    let readiness = Probe {
        period_seconds: check.period_seconds,
        timeout_seconds: check.timeout_seconds,
        failures: check.failure_threshold,
    };
    Ok(json!({
        "name": CONTAINER,
        "image": image,
        "imagePullPolicy": "IfNotPresent",
        "command": command,
        "env": environment(backup::of_restore(render, &render.etcd.spec.backup.env).iter().chain(&wanted.env)),
        "ports": ports(render),
        "resources": resources(render),
        "securityContext": container_security(render.etcd.spec.run_as_root),
        // The agent answers both probes, not etcd: an alarm or a long snapshot is no reason to restart the container.
        "readinessProbe": readiness.at("/readyz"),
        // The agent listens once it has read its configuration. An unavailable API server delays that, while etcd may
        // be running already.
        "startupProbe": Probe { period_seconds: 1, timeout_seconds: 5, failures: 3600 }.at("/livez"),
        "livenessProbe": Probe { period_seconds: 10, timeout_seconds: 5, failures: 6 }.at("/livez"),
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

struct Probe {
    period_seconds: u32,
    timeout_seconds: u32,
    failures: u32,
}

impl Probe {
    fn at(self, path: &str) -> Value {
        // The API server would replace 0 by a default of its own.
        json!({
            "httpGet": {"path": path, "port": READINESS, "scheme": "HTTP"},
            "periodSeconds": self.period_seconds.max(1),
            "timeoutSeconds": self.timeout_seconds.max(1),
            "failureThreshold": self.failures.max(1),
        })
    }
}

/// Lists the client endpoints: first the client Service of this Etcd, then those of the cluster that it joins.
fn service_endpoints(render: Render<'_>) -> String {
    let etcd = render.etcd;
    let endpoints = &render.config.endpoints;
    let own = format!("{}://{}-client:{}", endpoints.client_scheme.name(), etcd.name, endpoints.client_port);
    let mut all = vec![own];
    if let Some(kept) = &render.target.source_endpoints {
        all.extend_from_slice(kept);
    } else if let Some(source) = etcd.spec.source() {
        all.extend_from_slice(&source.client_endpoints);
    }

    all.join(",")
}
