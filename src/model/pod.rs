//! A member's pod in the model.

use std::cell::OnceCell;
use std::rc::Rc;
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod as KubernetesPod;
use serde_json::{Value, json};

use crate::base::member::stamp::Stamp;
use crate::base::member::{
    BackupReport, BootstrapPermit, EvictionRequest, RemovalRequest, Report, SecurityReport,
    TaskRequest,
};
use crate::controller::observe::node::Placement;
use crate::controller::sample::to_whole;
use crate::controller::typed::Whole;

/// The image of etcd, unless the spec names one.
pub(super) const ETCD: &str = "etcd:v3.6.16";
/// Begins an image that can't be pulled.
pub(super) const TYPO: &str = "typo/";

/// A member's pod.
#[derive(Clone, Debug, Default)]
pub(super) struct Pod {
    pub(super) uid: String,
    pub(super) version: u64,
    pub(super) claim: String,
    pub(super) revision: String,
    /// The number of its container. A report of an earlier container doesn't count.
    pub(super) container: u64,
    pub(super) ready: bool,
    pub(super) ready_since: Timestamp,
    /// The container that has sent its clients to the others.
    pub(super) withdrawn: Option<u64>,
    pub(super) permit: Option<BootstrapPermit>,
    pub(super) removal_request: Option<RemovalRequest>,
    pub(super) eviction_request: Option<EvictionRequest>,
    pub(super) task_request: Option<TaskRequest>,
    /// The request id of a requested snapshot.
    pub(super) snapshot_request: Option<String>,
    pub(super) report: Option<(u64, Report)>,
    pub(super) backup: Option<BackupReport>,
    pub(super) security: SecurityReport,
    pub(super) stamp: Stamp,
    /// The CAs for peers that its etcd has read when it started.
    pub(super) trusted: Rc<str>,
    pub(super) placement: Placement,
    pub(super) is_terminating: bool,
    pub(super) created: Timestamp,
    /// The template that it was created from, with the resources that it has now.
    pub(super) template: Arc<Value>,
    /// The same, once the controller has read it.
    pub(super) parsed: OnceCell<Whole<KubernetesPod>>,
}

impl Pod {
    pub(super) fn image(&self) -> &str {
        self.template["spec"]["containers"][0]["image"].as_str().unwrap()
    }

    /// Returns the release of etcd in its image.
    pub(super) fn release(&self) -> &str {
        self.image().split_once(":v").unwrap().1
    }

    /// Returns `None` for a pod of etcd-druid.
    pub(super) fn agent(&self) -> Option<&str> {
        self.template["spec"]["initContainers"][0]["image"].as_str()
    }

    /// Says why its container never starts.
    pub(super) fn trouble(&self) -> Option<&'static str> {
        match self.placement {
            Placement::Unschedulable => Some("can't be scheduled"),
            _ => self.image().starts_with(TYPO).then_some("can't pull its image"),
        }
    }

    pub(super) fn runs(&self) -> bool {
        self.placement == Placement::Usual && self.trouble().is_none()
    }

    pub(super) fn parsed(&self) -> &Whole<KubernetesPod> {
        self.parsed.get_or_init(|| to_whole(&self.template))
    }

    pub(super) fn template_mut(&mut self) -> &mut Value {
        self.parsed.take();
        Arc::make_mut(&mut self.template)
    }

    pub(super) fn resize(&mut self, containers: &[Value]) {
        let present = self.template_mut()["spec"]["containers"].as_array_mut().unwrap();
        for wanted in containers {
            let container =
                present.iter_mut().find(|container| container["name"] == wanted["name"]);
            container.unwrap()["resources"] = wanted["resources"].clone();
        }
    }

    /// Returns it as the API server has it.
    pub(super) fn whole(&self, name: String) -> Whole<KubernetesPod> {
        let mut whole = (*self.template).clone();
        whole["metadata"]["name"] = name.into();
        whole["status"] = json!({
            "observedGeneration": 1,
            "conditions": [{"type": "Ready", "status": if self.ready { "True" } else { "False" }}]
        });
        to_whole(&whole)
    }
}
