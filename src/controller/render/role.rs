//! Renders the Role that lets members report their state, see the other members' pods, and read
//! their configuration and passwords.

use k8s_openapi::api::rbac::v1::{PolicyRule, Role};
use serde_json::json;

use crate::base::member::{ClusterRecord, Config};
use crate::controller::render::{Kind, ObjectPart, Render, claim_name, role_name};

pub(super) fn build(render: Render<'_>) -> ObjectPart {
    let name = &render.etcd.name;
    let config_maps = vec![Config::name(name), ClusterRecord::name(name)];
    let mut rules = vec![allow(&["get"], "configmaps", config_maps)];

    let pods: Vec<String> =
        (0..render.config.replicas).map(|ordinal| render.config.pod(ordinal)).collect();
    // A rule without names would grant access to all pods.
    if !pods.is_empty() {
        let claims = pods.iter().map(|pod| claim_name(render.etcd, pod)).collect();
        rules.push(allow(&["get", "patch"], "pods", pods));
        // By the UID of its PVC, an agent finds out that its volume was restored.
        rules.push(allow(&["get"], "persistentvolumeclaims", claims));
    }

    if let Some(credentials) = &render.target.protection.authentication {
        let mut secrets = vec![credentials.root.secret.clone()];
        secrets.extend(render.etcd.desired().bindings().map(|binding| binding.secret(name)));
        rules.push(allow(&["get"], "secrets", secrets));
    }

    let role = Role { rules: Some(rules), ..Role::default() };
    ObjectPart::new(Kind::Role, role_name(name), "etcd-role", json!(role))
}

/// Returns a rule that allows verbs on the named objects of a resource in the core API group.
fn allow(verbs: &[&str], resource: &str, names: Vec<String>) -> PolicyRule {
    PolicyRule {
        api_groups: Some(vec![String::new()]),
        resources: Some(vec![resource.to_owned()]),
        verbs: verbs.iter().copied().map(str::to_owned).collect(),
        resource_names: Some(names),
        ..PolicyRule::default()
    }
}
