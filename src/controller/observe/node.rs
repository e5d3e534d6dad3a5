//! Whether the node of a pod is lost. The pod shows that, so the controller needs no permission for nodes.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Pod as KubernetesPod, PodCondition};

use crate::controller::etcd::Etcd;
use crate::controller::render::claim_name;

/// A kubelet that runs has removed a pod this long after its grace period.
const REMOVED_WITHIN: SignedDuration = SignedDuration::from_secs(30);

/// Where a pod is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::controller) enum Placement {
    #[default]
    Usual,
    /// Its node has stopped reporting.
    Lost,
    /// It is being deleted, and its grace period ends at this time.
    Ends(Timestamp),
    Unschedulable,
}

impl Placement {
    pub(super) fn of(pod: &KubernetesPod) -> Self {
        // The node controller takes `Ready` away, and leaves what the kubelet has said about the containers.
        let is_marked = condition(pod, "Ready", "False")
            .is_some_and(|ready| ready.reason.as_deref() != Some("ReadinessGatesNotReady"));
        if is_marked && condition(pod, "ContainersReady", "True").is_some() {
            return Self::Lost;
        }
        match &pod.metadata.deletion_timestamp {
            Some(end) => Self::Ends(end.0),
            None if condition(pod, "PodScheduled", "False").is_some() => Self::Unschedulable,
            None => Self::Usual,
        }
    }

    pub(super) fn is_lost(self, now: Timestamp) -> bool {
        self == Self::Lost || matches!(self, Self::Ends(end) if now.duration_since(end) > REMOVED_WITHIN)
    }
}

/// Finds a pod's condition, if it has this status.
pub(super) fn condition<'p>(pod: &'p KubernetesPod, kind: &str, status: &str) -> Option<&'p PodCondition> {
    pod.status.as_ref()?.conditions.iter().flatten().find(|it| it.type_ == kind && it.status == status)
}

/// Whether the scheduler's message names the pod's constraints or requests, and neither its volume nor a node that is down. A new
/// volume wouldn't help then.
pub(super) fn blames_spec(message: &str) -> bool {
    let has_any = |words: &[&str]| words.iter().any(|word| message.contains(word));
    has_any(&["node affinity/selector", "Insufficient"])
        && !has_any(&["volume", "Volume", "node.kubernetes.io/"])
}

/// Says how the pods of lost nodes are removed.
pub(crate) fn how_to_fence<'a>(nodes: impl IntoIterator<Item = &'a str>) -> String {
    let nodes = nodes.into_iter().collect::<Vec<_>>().join(" ");
    format!(
        "the pods on the lost node {nodes} must end first. Make sure that the machine is off, then: kubectl taint \
         node {nodes} node.kubernetes.io/out-of-service=nodeshutdown:NoExecute"
    )
}

/// Returns the command that gives a member a new volume.
pub(in crate::controller) fn command_to_replace(etcd: &Etcd, member: &str) -> String {
    format!("etcd-warden replace-member {} {member} -n {} --delete-volume", etcd.name, etcd.namespace)
}

/// Returns the command that deletes a member's PVC and its pod. A pod on a lost node ends only by force.
pub(in crate::controller) fn command_to_delete(etcd: &Etcd, pod: &str, placement: Placement) -> String {
    let force = if placement == Placement::Lost { " --force" } else { "" };
    format!("kubectl delete pvc/{} pod/{pod} -n {}{force}", claim_name(etcd, pod), etcd.namespace)
}

/// Returns the node of a pod, if that is lost.
pub(crate) fn lost_node(pod: &KubernetesPod, now: Timestamp) -> Option<&str> {
    if !Placement::of(pod).is_lost(now) {
        return None;
    }
    pod.spec.as_ref()?.node_name.as_deref()
}
