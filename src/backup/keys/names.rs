//! The names of resources in keys, and the fields that all objects have.

use super::encoding::Field;

pub(super) const NAMESPACES: &str = "namespaces";
pub(super) const NODES: &str = "minions";
pub(super) const SERVICES: &str = "services/specs";
pub(super) const ENDPOINTS: &str = "services/endpoints";
pub(super) const ADDRESSES: &str = "ipaddresses";
pub(super) const VOLUMES: &str = "persistentvolumes";
pub(super) const CLAIMS: &str = "persistentvolumeclaims";
pub(super) const REPLICA_SETS: &str = "replicasets";
pub(super) const DEFINITIONS: &str = "apiextensions.k8s.io/customresourcedefinitions";
pub(super) const API_SERVICES: &str = "apiregistration.k8s.io/apiservices";
/// Two resources of kcp.
pub(super) const LOGICAL_CLUSTERS: &str = "core.kcp.io/logicalclusters";
pub(super) const API_BINDINGS: &str = "apis.kcp.io/apibindings";

pub(super) const METADATA: Field = (1, "metadata");
pub(super) const OWNERS: Field = (13, "ownerReferences");
pub(super) const STATUS: Field = (3, "status");
