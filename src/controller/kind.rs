//! The kinds of Kubernetes objects that the controller creates for an Etcd.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Service, ServiceAccount};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use kube::core::ApiResource;

/// A kind of object that belongs to an Etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Kind {
    /// The members' pods run as this account.
    ServiceAccount,
    /// Lists what the members may do in the Kubernetes API.
    Role,
    /// Grants the Role to the members' `ServiceAccount`.
    RoleBinding,
    /// Holds the members' configuration.
    ConfigMap,
    /// Gives peers and clients an address for the members.
    Service,
    /// Limits how many members may be evicted at once.
    PodDisruptionBudget,
    /// Runs the members.
    StatefulSet,
}

impl Kind {
    /// All kinds.
    pub const ALL: [Self; 7] = [
        Self::ServiceAccount,
        Self::Role,
        Self::RoleBinding,
        Self::ConfigMap,
        Self::Service,
        Self::PodDisruptionBudget,
        Self::StatefulSet,
    ];

    /// Returns the description of the resource that kube's dynamic client needs.
    pub fn api_resource(self) -> ApiResource {
        match self {
            Self::ServiceAccount => ApiResource::erase::<ServiceAccount>(&()),
            Self::Role => ApiResource::erase::<Role>(&()),
            Self::RoleBinding => ApiResource::erase::<RoleBinding>(&()),
            Self::ConfigMap => ApiResource::erase::<ConfigMap>(&()),
            Self::Service => ApiResource::erase::<Service>(&()),
            Self::PodDisruptionBudget => ApiResource::erase::<PodDisruptionBudget>(&()),
            Self::StatefulSet => ApiResource::erase::<StatefulSet>(&()),
        }
    }

    /// Returns the value of the field `kind`.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::ServiceAccount => "ServiceAccount",
            Self::Role => "Role",
            Self::RoleBinding => "RoleBinding",
            Self::ConfigMap => "ConfigMap",
            Self::Service => "Service",
            Self::PodDisruptionBudget => "PodDisruptionBudget",
            Self::StatefulSet => "StatefulSet",
        }
    }

    /// Returns the value of the field `apiVersion`: group and version.
    pub const fn api_version(self) -> &'static str {
        match self {
            Self::ServiceAccount | Self::ConfigMap | Self::Service => "v1",
            Self::Role | Self::RoleBinding => "rbac.authorization.k8s.io/v1",
            Self::PodDisruptionBudget => "policy/v1",
            Self::StatefulSet => "apps/v1",
        }
    }

    /// Returns the name in API requests: the plural, with the group if there is one.
    pub const fn resource(self) -> &'static str {
        match self {
            Self::ServiceAccount => "serviceaccounts",
            Self::Role => "roles.rbac.authorization.k8s.io",
            Self::RoleBinding => "rolebindings.rbac.authorization.k8s.io",
            Self::ConfigMap => "configmaps",
            Self::Service => "services",
            Self::PodDisruptionBudget => "poddisruptionbudgets.policy",
            Self::StatefulSet => "statefulsets.apps",
        }
    }
}

/// Any resource that the controller reads or writes by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(test, derive(strum::EnumIter))]
pub(crate) enum Resource {
    #[cfg_attr(test, strum(disabled))]
    Object(Kind),
    Pod,
    Claim,
    Secret,
    Quota,
    /// The `CronJob` that verifies backups.
    Job,
    /// A Certificate of cert-manager.
    Certificate,
    Etcd,
    /// An `EtcdOpsTask`.
    Task,
}

#[cfg(test)]
impl Resource {
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        <Self as strum::IntoEnumIterator>::iter().chain(Kind::ALL.map(Self::Object))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_match_the_k8s_openapi_types() {
        for kind in Kind::ALL {
            let resource = kind.api_resource();
            assert_eq!(
                (kind.name(), kind.api_version()),
                (&*resource.kind, &*resource.api_version)
            );
            let group = if resource.group.is_empty() {
                String::new()
            } else {
                format!(".{}", resource.group)
            };
            assert_eq!(kind.resource(), format!("{}{group}", resource.plural));
        }
    }
}
