//! Renders the pod fields that depend on the Kubernetes platform: the `ServiceAccount`, pull
//! Secrets, the choice of nodes, and the user's volumes. An account or a volume that the
//! administrator doesn't allow is left out.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{LocalObjectReference, PodSpec};
use serde_json::Value;

use super::names::volume_name;
use super::{Render, non_empty, with};
use crate::base::text::phrase::Phrase;
use crate::base::text::sha256;
use crate::controller::etcd::Etcd;
use crate::etcd::allowances::Allowances;
use crate::etcd::desired;
use crate::etcd::raw::at;

/// The administrator's settings for pods.
#[derive(Clone, Debug, Default)]
pub(crate) struct Platform {
    pub(crate) allowances: Allowances,
    /// The pull Secrets that all pods get, for the agent's image.
    pub(crate) pull_secrets: Vec<String>,
    /// Whether the platform assigns each pod's user and group ids, so that none are rendered.
    pub(crate) assigns_users: bool,
    /// Request and limit of the init container, by resource.
    pub(crate) init_resources: BTreeMap<String, String>,
    /// How long a member keeps serving after leaving the Service. `None` for the agent's default.
    pub(crate) drain_seconds: Option<u64>,
    /// How long clients need to find a member that has returned.
    pub(crate) reconnect_time: std::time::Duration,
}

fn entry_name(entry: &Value) -> &str {
    at(entry, "name").as_str().unwrap_or_default()
}

impl Platform {
    /// Returns the `ServiceAccount` that the spec names, if the administrator allows that account.
    pub(crate) fn own_account<'a>(&self, etcd: &'a Etcd) -> Option<&'a str> {
        if self.refuse_account(etcd).is_some() {
            return None;
        }
        etcd.desired().account()
    }

    fn refuse_account(&self, etcd: &Etcd) -> Option<Phrase> {
        self.allowances.refuse_account(&etcd.namespace, &etcd.name, etcd.desired().account()?)
    }

    /// Lists what a spec asks for, and the administrator doesn't allow.
    pub(crate) fn blockers(&self, etcd: &Etcd) -> Vec<String> {
        let volumes =
            etcd.desired().volumes().filter_map(|volume| self.allowances.refuse_volume(&volume));
        self.refuse_account(etcd).into_iter().chain(volumes).map(|why| why.to_string()).collect()
    }
}

/// Returns the `ServiceAccount` of the pods.
pub(super) fn account(render: Render<'_>) -> &str {
    render.installation.platform.own_account(render.etcd).unwrap_or(&render.etcd.name)
}

/// Returns a `PodSpec` with only the node selector, the tolerations and the image pull Secrets.
pub(super) fn placement(render: Render<'_>) -> PodSpec {
    let constraints = &render.etcd.spec.scheduling_constraints;
    let installation = render.installation;

    let mut node_selector = constraints.node_selector.clone();
    if let Some(architecture) = &installation.architecture {
        node_selector.insert("kubernetes.io/arch".to_owned(), architecture.clone());
    }

    let mut secrets = render.etcd.desired().pull_secrets();
    secrets.extend(installation.platform.pull_secrets.iter().filter(|name| !name.is_empty()));
    let secrets = secrets.into_iter().map(|name| LocalObjectReference { name: name.clone() });

    PodSpec {
        node_selector: non_empty(node_selector),
        tolerations: non_empty(constraints.tolerations.clone()),
        image_pull_secrets: non_empty(secrets.collect()),
        ..PodSpec::default()
    }
}

fn allowed_volumes(render: Render<'_>) -> impl Iterator<Item = Value> {
    let allowances = &render.installation.platform.allowances;
    render.etcd.desired().volumes().filter(|volume| allowances.refuse_volume(volume).is_none())
}

/// Returns the user's volumes that the administrator allows.
pub(super) fn user_volumes(render: Render<'_>) -> impl Iterator<Item = Value> {
    allowed_volumes(render).map(move |volume| with_unique_name(render, volume))
}

/// Returns the user's mounts whose volume the pod has.
pub(super) fn user_mounts<'a>(
    render: Render<'_>,
    wanted: impl IntoIterator<Item = &'a Value>,
) -> Vec<Value> {
    let volumes: Vec<Value> = allowed_volumes(render).collect();
    let volume_names: Vec<&str> = volumes.iter().map(entry_name).collect();
    let usable = wanted.into_iter().filter(|mount| volume_names.contains(&entry_name(mount)));

    desired::mounts(usable).into_iter().map(|mount| with_unique_name(render, mount)).collect()
}

/// Gives a volume, or its mount, a name that none of the controller's own volumes has.
fn with_unique_name(render: Render<'_>, entry: Value) -> Value {
    /// With `extra-` before it and perhaps `-volume` after it, the name must fit 63 characters.
    const NAME_LENGTH_MAX: usize = 50;

    let mut name = entry_name(&entry).to_owned();
    if name.len() > NAME_LENGTH_MAX {
        name = format!("{:.16}", sha256(name.as_bytes()));
    }
    with(entry, "name", Some(volume_name(render, &format!("extra-{name}")).into()))
}
