//! The labels of the members' pods, and the names of their containers.

use crate::etcd::operator::Operator;

/// Label with the name of the program that manages an object.
pub(crate) const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
/// Label with the name of the Etcd that an object belongs to.
pub(crate) const PART_OF: &str = "app.kubernetes.io/part-of";
/// Label that distinguishes the objects of an Etcd.
pub(crate) const COMPONENT: &str = "app.kubernetes.io/component";
/// Label with the object's own name.
pub(crate) const NAME: &str = "app.kubernetes.io/name";
/// Value of the label `COMPONENT` on the members' pods.
pub(crate) const MEMBERS: &str = "etcd-statefulset";

/// Name of the container that runs etcd.
pub(crate) const CONTAINER: &str = "etcd";
/// Name of the container that takes backups, the same as etcd-druid's.
pub(crate) const BACKUP_CONTAINER: &str = "backup-restore";
/// Name of the init container.
pub(crate) const COPY_AGENT: &str = "copy-agent";

/// Returns the labels that an operator gives the pods of an Etcd. These labels override the spec's.
pub(crate) const fn member_labels(etcd: &str, operator: Operator) -> [(&str, &str); 4] {
    [(MANAGED_BY, operator.name()), (PART_OF, etcd), (COMPONENT, MEMBERS), (NAME, etcd)]
}
