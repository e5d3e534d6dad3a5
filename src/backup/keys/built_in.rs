//! Kubernetes' built-in resources, with their names in etcd keys and in kubectl.

use super::names::{
    ADDRESSES, API_SERVICES, CLAIMS, DEFINITIONS, ENDPOINTS, NAMESPACES, NODES, SERVICES, VOLUMES,
};

/// A resource of kube-apiserver. [`BUILT_IN`] isn't complete: it may omit a resource that an undo
/// doesn't treat specially, if its etcd keys use the plural of its kind.
#[derive(Debug)]
pub(super) struct BuiltIn {
    /// The part of an etcd key that follows the prefix, such as `secrets` or `minions` for Nodes.
    pub(super) resource: &'static str,
    pub(super) group: &'static str,
    pub(super) kind: &'static str,
    pub(super) is_namespaced: bool,
    /// Further names that kubectl accepts: short names, the category `all`, and the plural if the
    /// key has another word.
    pub(super) names: &'static [&'static str],
}

type Text = &'static str;

const fn namespaced(resource: Text, group: Text, kind: Text, names: &'static [Text]) -> BuiltIn {
    BuiltIn { resource, group, kind, is_namespaced: true, names }
}

const fn cluster_scoped(
    resource: Text,
    group: Text,
    kind: Text,
    names: &'static [Text],
) -> BuiltIn {
    BuiltIn { resource, group, kind, is_namespaced: false, names }
}

const NETWORKING: &str = "networking.k8s.io";
const RBAC: &str = "rbac.authorization.k8s.io";
const STORAGE: &str = "storage.k8s.io";

pub(super) const BUILT_IN: &[BuiltIn] = &[
    namespaced("configmaps", "", "ConfigMap", &["cm"]),
    namespaced("controllerrevisions", "apps", "ControllerRevision", &[]),
    namespaced(
        "controllers",
        "",
        "ReplicationController",
        &["replicationcontrollers", "rc", "all"],
    ),
    namespaced("cronjobs", "batch", "CronJob", &["cj", "all"]),
    namespaced("daemonsets", "apps", "DaemonSet", &["ds", "all"]),
    namespaced("deployments", "apps", "Deployment", &["deploy", "all"]),
    namespaced("endpointslices", "discovery.k8s.io", "EndpointSlice", &[]),
    namespaced("events", "", "Event", &["ev"]),
    namespaced(
        "horizontalpodautoscalers",
        "autoscaling",
        "HorizontalPodAutoscaler",
        &["hpa", "all"],
    ),
    namespaced("ingress", NETWORKING, "Ingress", &["ingresses", "ing"]),
    namespaced("jobs", "batch", "Job", &["all"]),
    namespaced("leases", "coordination.k8s.io", "Lease", &[]),
    namespaced("limitranges", "", "LimitRange", &["limits"]),
    namespaced("networkpolicies", NETWORKING, "NetworkPolicy", &["netpol"]),
    namespaced("poddisruptionbudgets", "policy", "PodDisruptionBudget", &["pdb"]),
    namespaced("pods", "", "Pod", &["po", "all"]),
    namespaced("replicasets", "apps", "ReplicaSet", &["rs", "all"]),
    namespaced("resourcequotas", "", "ResourceQuota", &["quota"]),
    namespaced("rolebindings", RBAC, "RoleBinding", &[]),
    namespaced("roles", RBAC, "Role", &[]),
    namespaced("secrets", "", "Secret", &[]),
    namespaced("serviceaccounts", "", "ServiceAccount", &["sa"]),
    namespaced("statefulsets", "apps", "StatefulSet", &["sts", "all"]),
    namespaced(CLAIMS, "", "PersistentVolumeClaim", &["pvc"]),
    namespaced(ENDPOINTS, "", "Endpoints", &["ep"]),
    namespaced(SERVICES, "", "Service", &["services", "svc", "all"]),
    cluster_scoped(
        "certificatesigningrequests",
        "certificates.k8s.io",
        "CertificateSigningRequest",
        &["csr"],
    ),
    cluster_scoped("clusterrolebindings", RBAC, "ClusterRoleBinding", &[]),
    cluster_scoped("clusterroles", RBAC, "ClusterRole", &[]),
    cluster_scoped("csinodes", STORAGE, "CSINode", &[]),
    cluster_scoped("priorityclasses", "scheduling.k8s.io", "PriorityClass", &["pc"]),
    cluster_scoped("storageclasses", STORAGE, "StorageClass", &["sc"]),
    cluster_scoped("volumeattachments", STORAGE, "VolumeAttachment", &[]),
    cluster_scoped("volumeattributesclasses", STORAGE, "VolumeAttributesClass", &["vac"]),
    cluster_scoped(ADDRESSES, NETWORKING, "IPAddress", &["ip"]),
    cluster_scoped(API_SERVICES, "apiregistration.k8s.io", "APIService", &[]),
    cluster_scoped(
        DEFINITIONS,
        "apiextensions.k8s.io",
        "CustomResourceDefinition",
        &["crd", "crds"],
    ),
    cluster_scoped(NAMESPACES, "", "Namespace", &["ns"]),
    cluster_scoped(NODES, "", "Node", &["nodes", "no"]),
    cluster_scoped(VOLUMES, "", "PersistentVolume", &["pv"]),
];

impl BuiltIn {
    pub(super) fn of_resource(resource: &str) -> Option<&'static Self> {
        BUILT_IN.iter().find(|row| row.resource == resource)
    }

    /// Finds a resource by its kind. Any group without a dot matches, since some kinds have moved
    /// from the group `extensions`, and a CRD's group always has a dot.
    pub(super) fn of_kind(group: &str, kind: &str) -> Option<&'static Self> {
        BUILT_IN.iter().find(|row| row.kind == kind && (row.group == group || !group.contains('.')))
    }
}

/// Whether a word is the name of a kind's resource.
pub(super) fn is_resource_of(word: &str, kind: &str) -> bool {
    word.eq_ignore_ascii_case(kind) || is_plural(word, &kind.to_ascii_lowercase())
}

pub(super) fn is_plural(plural: &str, singular: &str) -> bool {
    matches!(plural.strip_prefix(singular), Some("s" | "es"))
        || plural.strip_suffix("ies").is_some_and(|stem| singular.strip_suffix('y') == Some(stem))
}
