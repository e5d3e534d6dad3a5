//! Renders the Role that lets members report their state, see the other members' pods, and read their configuration and passwords.

use serde_json::json;

use crate::controller::render::{Kind, Part, Render, claim_name, role_name};
use crate::member::{ClusterRecord, Config};

pub(super) fn part(render: Render<'_>) -> Part {
    let name = &render.etcd.name;
    let mut rules = vec![json!({
        "apiGroups": [""], "resources": ["configmaps"], "verbs": ["get"],
        "resourceNames": [Config::name(name), ClusterRecord::name(name)],
    })];
    let pods: Vec<String> = (0..render.config.replicas).map(|ordinal| render.config.pod(ordinal)).collect();

    // A rule without names would grant access to all pods.
    if !pods.is_empty() {
        rules.push(json!({
            "apiGroups": [""], "resources": ["pods"], "verbs": ["get", "patch"], "resourceNames": pods,
        }));

        // By the UID of its PVC, an agent finds out that its volume was restored.
        let claims: Vec<String> = pods.iter().map(|pod| claim_name(render.etcd, pod)).collect();
        rules.push(json!({
            "apiGroups": [""], "resources": ["persistentvolumeclaims"], "verbs": ["get"], "resourceNames": claims,
        }));
    }

    if let Some(credentials) = &render.target.protection.authentication {
        let bindings = render.etcd.desired().bindings().map(|binding| binding.secret(&render.etcd.name));
        let secrets: Vec<String> = std::iter::once(credentials.root.secret.clone()).chain(bindings).collect();
        rules.push(
            json!({"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"], "resourceNames": secrets}),
        );
    }
    Part::new(Kind::Role, role_name(name), "etcd-role", json!({"rules": rules}))
}
