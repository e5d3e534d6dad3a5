//! Decides whether the node of a pod is lost. The pod's status shows a lost node, so the controller
//! needs no permission for nodes.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Pod as KubernetesPod, PodCondition};

/// How long after the grace period a running kubelet has removed a pod. If the pod lasts longer,
/// its node counts as lost.
const REMOVED_WITHIN: SignedDuration = SignedDuration::from_secs(30);

/// Where a pod is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Placement {
    #[default]
    Usual,
    /// The pod's node has stopped reporting.
    Lost,
    /// The pod is being deleted, and the grace period ends at this time.
    Ends(Timestamp),
    Unschedulable,
}

impl Placement {
    pub(super) fn from_pod(pod: &KubernetesPod) -> Self {
        // On a lost node, Kubernetes' node controller sets `Ready` to `False`, and leaves the
        // kubelet's `ContainersReady` at `True`. A readiness gate can cause the same pair.
        let is_unready = condition(pod, "Ready", "False")
            .is_some_and(|ready| ready.reason.as_deref() != Some("ReadinessGatesNotReady"));
        if is_unready && condition(pod, "ContainersReady", "True").is_some() {
            return Self::Lost;
        }

        match &pod.metadata.deletion_timestamp {
            Some(end) => Self::Ends(end.0),
            None if condition(pod, "PodScheduled", "False").is_some() => Self::Unschedulable,
            None => Self::Usual,
        }
    }

    pub(super) fn is_lost(self, now: Timestamp) -> bool {
        self == Self::Lost
            || matches!(self, Self::Ends(end) if now.duration_since(end) > REMOVED_WITHIN)
    }
}

/// Finds a pod's condition with this type and status.
pub(crate) fn condition<'p>(
    pod: &'p KubernetesPod,
    kind: &str,
    status: &str,
) -> Option<&'p PodCondition> {
    let mut conditions = pod.status.as_ref()?.conditions.iter().flatten();
    conditions.find(|condition| condition.type_ == kind && condition.status == status)
}

/// What the scheduler's message blames. The message counts the nodes for each reason, and doesn't
/// say which node has the pod's volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Blame {
    /// The pod's constraints or requests. A new volume wouldn't help.
    Spec,
    /// A node that is down, or the volume's place.
    Node,
    /// Either the spec or a node.
    Unclear,
}

impl Blame {
    pub(crate) fn from_message(message: &str) -> Self {
        let has_any = |words: &[&str]| words.iter().any(|word| message.contains(word));
        let lacks_room = has_any(&["Insufficient", "Too many pods", "exceed max volume count"]);
        let is_constrained =
            has_any(&["node affinity/selector", "affinity rules", "topology spread"]);
        let names_lost_node = has_any(&["node.kubernetes.io/"]);

        // Older schedulers name a lost node's taint. Newer ones only say `untolerated taint(s)`.
        let may_be_node = names_lost_node || has_any(&["volume", "Volume", "untolerated taint(s)"]);
        let may_be_spec = lacks_room || (is_constrained && !names_lost_node);
        if !may_be_spec {
            Self::Node
        } else if may_be_node {
            Self::Unclear
        } else {
            Self::Spec
        }
    }
}

/// Nodes that don't answer, and whose pods can't end until a person fences the nodes.
#[derive(Debug, thiserror::Error)]
#[error(
    "the pods on the lost node {} must end first",
    .nodes.iter().cloned().collect::<Vec<_>>().join(" ")
)]
pub(crate) struct LostNodes {
    pub(crate) nodes: BTreeSet<String>,
}

/// Says how the pods of lost nodes are removed.
pub(crate) fn how_to_fence<'a>(nodes: impl IntoIterator<Item = &'a str>) -> String {
    let nodes: Vec<String> = nodes.into_iter().map(str::to_owned).collect();
    let command = command_to_fence(&nodes);
    let lost = LostNodes { nodes: nodes.into_iter().collect() };
    format!("{lost}. Make sure that the machine is off, then: {command}")
}

pub(crate) fn command_to_fence(nodes: &[String]) -> String {
    let nodes = nodes.join(" ");
    format!("kubectl taint node {nodes} node.kubernetes.io/out-of-service=nodeshutdown:NoExecute")
}

/// Returns the node of a pod, if the node is lost.
pub(crate) fn lost_node(pod: &KubernetesPod, now: Timestamp) -> Option<&str> {
    if !Placement::from_pod(pod).is_lost(now) {
        return None;
    }
    pod.spec.as_ref()?.node_name.as_deref()
}
