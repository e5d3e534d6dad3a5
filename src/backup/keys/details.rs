//! The fields of single kinds that decide whether an object can safely be restored.
//!
//! A field is given as `(number, name)`: its number in Kubernetes' `generated.proto`, and its name
//! in JSON. The number is 0 for a kind that is only stored as JSON.

use super::encoding::ValueNode;
use super::names::{
    API_BINDINGS, API_SERVICES, CLAIMS, DEFINITIONS, ENDPOINTS, METADATA, SERVICES, STATUS, VOLUMES,
};

/// The fields of an object that matter for an undo, apart from the metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Details {
    #[default]
    None,
    Service {
        addresses: Vec<String>,
        node_ports: Vec<u64>,
        has_selector: bool,
    },
    /// Endpoints, an `EndpointSlice` or an `APIService` that Kubernetes itself has written.
    Derived,
    /// `claim` has `NAMESPACE/NAME` and the UID of the bound PVC.
    Volume {
        claim: Option<(String, String)>,
        is_retained: bool,
        is_released: bool,
    },
    Claim {
        volume: String,
    },
    Job {
        is_finished: bool,
        /// Whether the Job has `ttlSecondsAfterFinished`.
        expires: bool,
    },
    Pod {
        node: String,
        runs_once: bool,
        is_finished: bool,
    },
    /// A StatefulSet, with the names of its PVC templates and the ordinals of its pods. With
    /// `prunes`, Kubernetes deletes the PVCs of pods with other ordinals.
    Set {
        templates: Vec<String>,
        prunes: bool,
        ordinals: std::ops::Range<u64>,
    },
    /// A CRD. `names` has the singular, the short names and the categories.
    Definition {
        names: Vec<String>,
        versions: Vec<String>,
    },
    /// An `APIBinding` of kcp, with each `GROUP/RESOURCE` that the binding brings into its
    /// workspace.
    Binding {
        resources: Vec<String>,
    },
}

impl Details {
    pub(super) fn read(resource: &str, whole: ValueNode<'_>) -> Self {
        let spec = || whole.get((2, "spec"));
        let has_phase =
            |phases: [&str; 2]| phases.contains(&whole.get(STATUS).text((1, "phase")).as_str());
        match resource {
            SERVICES => read_service(spec()),
            ENDPOINTS | "endpointslices" if is_written_by_kubernetes(whole.get(METADATA)) => {
                Self::Derived
            }
            // Without a Service, it is one that kube-apiserver registers for its own groups.
            API_SERVICES if !spec().has((1, "service")) => Self::Derived,
            VOLUMES => {
                let claim = spec().get((4, "claimRef"));
                let [namespace, name, uid] =
                    [(2, "namespace"), (3, "name"), (4, "uid")].map(|field| claim.text(field));
                Self::Volume {
                    claim: (!uid.is_empty()).then(|| (format!("{namespace}/{name}"), uid)),
                    is_retained: spec().text((5, "persistentVolumeReclaimPolicy")) == "Retain",
                    is_released: has_phase(["Released", "Failed"]),
                }
            }
            CLAIMS => Self::Claim { volume: spec().text((3, "volumeName")) },
            "jobs" => Self::Job {
                is_finished: whole.get(STATUS).items((1, "conditions")).iter().any(|condition| {
                    ["Complete", "Failed"].contains(&condition.text((1, "type")).as_str())
                        && condition.text((2, "status")) == "True"
                }),
                expires: spec().has((8, "ttlSecondsAfterFinished")),
            },
            "pods" => Self::Pod {
                node: spec().text((10, "nodeName")),
                runs_once: ["Never", "OnFailure"]
                    .contains(&spec().text((3, "restartPolicy")).as_str()),
                is_finished: has_phase(["Succeeded", "Failed"]),
            },
            "statefulsets" => {
                let start = spec().get((11, "ordinals")).number((1, "start"));
                let templates = spec().items((4, "volumeClaimTemplates")).into_iter();
                let retention = spec().get((10, "persistentVolumeClaimRetentionPolicy"));
                Self::Set {
                    templates: templates
                        .map(|claim| claim.get(METADATA).text((1, "name")))
                        .collect(),
                    prunes: retention.text((2, "whenScaled")) == "Delete",
                    ordinals: start..start.saturating_add(spec().number((1, "replicas"))),
                }
            }
            DEFINITIONS => {
                let listed = spec().get((3, "names"));
                let mut names = vec![listed.text((2, "singular"))];
                names.extend(listed.texts((3, "shortNames")));
                names.extend(listed.texts((6, "categories")));
                let versions = spec().items((7, "versions")).into_iter();
                Self::Definition {
                    names,
                    versions: versions.map(|item| item.text((1, "name"))).collect(),
                }
            }
            API_BINDINGS => {
                let bound = whole.get(STATUS).items((0, "boundResources")).into_iter();
                let name = |bound: ValueNode<'_>| {
                    format!("{}/{}", bound.text((0, "group")), bound.text((0, "resource")))
                };
                Self::Binding { resources: bound.map(name).collect() }
            }
            _ => Self::None,
        }
    }

    /// Whether the restored object would begin work that must be done only once.
    pub(super) const fn is_unfinished(&self) -> bool {
        matches!(
            self,
            Self::Job { is_finished: false, .. }
                | Self::Pod { runs_once: true, is_finished: false, .. }
        )
    }
}

fn read_service(spec: ValueNode<'_>) -> Details {
    let mut addresses =
        [vec![spec.text((3, "clusterIP"))], spec.texts((18, "clusterIPs"))].concat();
    addresses.dedup();
    addresses.retain(|address| !["", "None"].contains(&address.as_str()));
    let ports = spec.items((1, "ports")).into_iter().map(|port| port.number((5, "nodePort")));
    let node_ports =
        ports.chain([spec.number((12, "healthCheckNodePort"))]).filter(|port| *port != 0).collect();
    Details::Service { addresses, node_ports, has_selector: spec.has((2, "selector")) }
}

fn is_written_by_kubernetes(metadata: ValueNode<'_>) -> bool {
    let label = metadata.entry((11, "labels"), "endpointslice.kubernetes.io/managed-by");
    let is_manager =
        |fields: ValueNode<'_>| fields.text((1, "manager")) == "kube-controller-manager";
    label.ends_with("-controller.k8s.io")
        || metadata.items((17, "managedFields")).into_iter().any(is_manager)
}
