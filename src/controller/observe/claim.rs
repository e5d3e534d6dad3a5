//! The PVC of a member: the requested size, and how far the volume's expansion is.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt as _;

use crate::controller::render::{MANAGED_BY, MANAGER};
use crate::etcd::checks::Quantity;

/// How long a kubelet may take to grow a mounted volume. A driver that needs longer grows the
/// volume only at the next mount.
const ONLINE_EXPANSION_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);

/// Conditions in which Kubernetes tells why a volume doesn't grow.
const ERROR_CONDITIONS: [&str; 2] = ["ControllerResizeError", "NodeResizeError"];
/// The condition of a volume that has grown, and whose file system hasn't yet.
const AWAITS_NODE: &str = "FileSystemResizePending";

/// The claim of a member's volume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct Claim {
    pub(crate) name: String,
    /// The PVC's UID, which identifies the volume.
    pub(crate) uid: String,
    pub(crate) resource_version: String,
    pub(crate) created: Option<Timestamp>,
    /// Whether the PVC is being deleted, or its `PersistentVolume` was deleted. No later pod gets
    /// the volume.
    pub(crate) is_deleted: bool,
    /// Whether Kubernetes deletes the PVC together with a StatefulSet or a pod, because of a
    /// retention policy.
    pub(crate) has_owner: bool,
    /// Whether the PVC lacks the controller's label, for example because a person has created the
    /// PVC.
    pub(crate) is_unlabelled: bool,
    /// Whether the PVC names a volume, or a source of its data such as a snapshot.
    pub(crate) has_origin: bool,
    /// Whether a provisioner has created an empty volume for this very PVC.
    pub(crate) began_empty: bool,
    pub(crate) class: Option<String>,
    /// The name of the `PersistentVolume`.
    pub(crate) volume: Option<String>,
    /// The requested size, in the API server's notation.
    pub(crate) requested: String,
    /// The size of the volume. `None` until the PVC is bound.
    pub(crate) capacity: Option<String>,
    /// Why the volume doesn't grow, in Kubernetes' own words.
    pub(crate) error: Option<String>,
    /// Since when only the file system has to grow, which the node does.
    pub(crate) awaits_node: Option<Timestamp>,
}

impl Claim {
    /// Names the command that shows why the PVC has no volume.
    pub(crate) fn hint(&self, namespace: &str) -> String {
        format!("see kubectl describe pvc {} -n {namespace}", self.name)
    }

    /// Names the requested size and class.
    pub(crate) fn describe_request(&self) -> String {
        match self.class.as_deref().filter(|class| !class.is_empty()) {
            Some(class) => format!("{} of the StorageClass {class}", self.requested),
            None => format!("{} without a StorageClass", self.requested),
        }
    }

    /// Reads a claim.
    pub(crate) fn read(claim: &PersistentVolumeClaim) -> Option<Self> {
        let metadata = &claim.metadata;
        let requests =
            claim.spec.as_ref().and_then(|spec| spec.resources.as_ref()?.requests.as_ref());
        let status = claim.status.as_ref();
        let capacity = status.and_then(|status| status.capacity.as_ref());
        let conditions = status.and_then(|status| status.conditions.as_deref()).unwrap_or_default();
        let holding = || conditions.iter().filter(|condition| condition.status == "True");
        let error =
            holding().find(|condition| ERROR_CONDITIONS.contains(&condition.type_.as_str()));
        let awaits_node = holding().find(|condition| condition.type_ == AWAITS_NODE);
        let is_lost = status.is_some_and(|status| status.phase.as_deref() == Some("Lost"));
        let mut owners = metadata.owner_references.iter().flatten();

        Some(Self {
            name: metadata.name.clone()?,
            uid: metadata.uid.clone()?,
            resource_version: metadata.resource_version.clone().unwrap_or_default(),
            created: metadata.creation_timestamp.as_ref().map(|created| created.0),
            is_deleted: metadata.deletion_timestamp.is_some() || is_lost,
            has_owner: owners.any(|owner| ["StatefulSet", "Pod"].contains(&owner.kind.as_str())),
            is_unlabelled: claim.labels().get(MANAGED_BY).is_none_or(|manager| manager != MANAGER),
            has_origin: claim.spec.as_ref().is_some_and(|spec| {
                spec.volume_name.is_some()
                    || spec.data_source.is_some()
                    || spec.data_source_ref.is_some()
            }),
            began_empty: began_empty(claim),
            class: claim.spec.as_ref().and_then(|spec| spec.storage_class_name.clone()),
            volume: claim.spec.as_ref().and_then(|spec| spec.volume_name.clone()),
            requested: requests
                .and_then(|sizes| Some(sizes.get("storage")?.0.clone()))
                .unwrap_or_default(),
            capacity: capacity.and_then(|sizes| Some(sizes.get("storage")?.0.clone())),
            error: error.map(|error| error.message.clone().unwrap_or_else(|| error.type_.clone())),
            awaits_node: awaits_node
                .and_then(|condition| Some(condition.last_transition_time.as_ref()?.0)),
        })
    }

    /// Whether the PVC has a volume, or will get one that isn't empty.
    pub(crate) const fn may_have_data(&self) -> bool {
        (self.capacity.is_some() || self.has_origin) && !self.is_deleted
    }

    /// Returns the requested size.
    pub(crate) fn requested(&self) -> Option<Quantity> {
        Quantity::read(&self.requested)
    }

    /// Returns the volume's size.
    pub(crate) fn capacity(&self) -> Option<Quantity> {
        self.capacity.as_deref().and_then(Quantity::read)
    }

    /// Whether the volume is smaller than requested.
    pub(crate) fn is_growing(&self) -> bool {
        let Some(capacity) = self.capacity() else { return false };
        self.requested().is_some_and(|requested| capacity < requested)
    }

    /// Whether the pod that was `created` at this time has to be replaced, because its file system
    /// grows only at the next mount.
    pub(crate) fn needs_another_pod(&self, created: Option<Timestamp>, now: Timestamp) -> bool {
        // If the node can't grow the volume, another pod couldn't even start.
        if self.error.is_some() {
            return false;
        }
        let Some(since) = self.awaits_node else { return false };

        let is_pod_older = created.is_some_and(|created| created < since);
        is_pod_older && now.duration_since(since) > ONLINE_EXPANSION_TIMEOUT
    }
}

/// Whether a provisioner has created an empty volume for this PVC. A provisioner names the volume
/// after the PVC's UID. Any other volume may be older than the PVC.
fn began_empty(claim: &PersistentVolumeClaim) -> bool {
    let Some(spec) = &claim.spec else { return false };
    let Some(uid) = &claim.metadata.uid else { return false };

    let is_provisioned = spec.volume_name.as_ref().is_some_and(|volume| volume.ends_with(uid));
    is_provisioned && spec.data_source.is_none() && spec.data_source_ref.is_none()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn claim(requested: &str, capacity: &str, condition: &str) -> Claim {
        let claim = json!({
            "metadata": {"name": "main-main-0", "uid": "u", "resourceVersion": "1"},
            "spec": {"resources": {"requests": {"storage": requested}}},
            "status": {"capacity": {"storage": capacity}, "conditions": [
                {
                    "type": condition,
                    "status": "True",
                    "message": "no room",
                    "lastTransitionTime": "2026-12-20T10:00:00Z"
                }]},
        });
        Claim::read(&serde_json::from_value(claim).unwrap()).unwrap()
    }

    #[test]
    fn sizes_are_compared_as_quantities() {
        assert!(!claim("1Gi", "1024Mi", "Resizing").is_growing());
        assert!(claim("2Gi", "1Gi", "Resizing").is_growing());
        assert!(!claim("1Gi", "2Gi", "Resizing").is_growing(), "a provisioner may round up");
    }

    #[test]
    fn error_has_the_words_of_kubernetes() {
        assert_eq!(claim("2Gi", "1Gi", "Resizing").error, None);
        assert_eq!(claim("2Gi", "1Gi", "ControllerResizeError").error.as_deref(), Some("no room"));
    }

    #[test]
    fn pod_is_to_go_if_its_node_does_not_grow_the_file_system() {
        let time = |text: &str| text.parse::<Timestamp>().unwrap();
        let (pending, later) = (claim("2Gi", "1Gi", AWAITS_NODE), time("2026-12-20T10:05:01Z"));
        assert!(pending.needs_another_pod(Some(time("2026-12-20T09:00:00Z")), later));
        assert!(
            !pending.needs_another_pod(
                Some(time("2026-12-20T09:00:00Z")),
                time("2026-12-20T10:04:00Z")
            )
        );
        assert!(
            !pending.needs_another_pod(Some(time("2026-12-20T10:01:00Z")), later),
            "it has mounted it since"
        );
        assert!(
            !claim("2Gi", "1Gi", "Resizing")
                .needs_another_pod(Some(time("2026-12-20T09:00:00Z")), later)
        );
    }

    #[test]
    fn only_a_volume_provisioned_for_the_pvc_began_empty() {
        let source = json!({"kind": "VolumeSnapshot", "name": "nightly"});
        for (spec, expected) in [
            (json!({"volumeName": "pvc-5d1c"}), true),
            (json!({"volumeName": "pvc-77aa"}), false),
            (json!({"volumeName": "pvc-5d1c", "dataSource": source}), false),
            (json!({"volumeName": "pvc-5d1c", "dataSourceRef": source}), false),
            (json!({}), false),
        ] {
            let claim = json!({"metadata": {"name": "main-main-0", "uid": "5d1c"}, "spec": spec});
            let claim = Claim::read(&serde_json::from_value(claim).unwrap()).unwrap();
            assert_eq!(claim.began_empty, expected, "{spec}");
        }
    }
}
