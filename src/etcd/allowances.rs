//! What the administrator allows an Etcd's pods. The controller leaves out everything else, and
//! admission warns of that.

use serde_json::Value;

use super::json::raw::at;
use super::namespaces::Namespaces;
use crate::base::text::phrase::{Phrase, bare, phrase, quote};

/// The types of volumes that give a pod nothing but objects of its own namespace.
pub(crate) const VOLUME_TYPES: [&str; 5] =
    ["configMap", "downwardAPI", "emptyDir", "projected", "secret"];

/// Which directories the provider `Local` may use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum LocalStores {
    /// Any that no other namespace uses.
    Exclusive,
    /// Only containers that are named after the namespace.
    #[default]
    Namespace,
    /// No directory at all.
    None,
}

impl LocalStores {
    /// Whether a namespace may use `spec.backup.store.container`, a directory on the nodes.
    /// Checks only the name: under `Namespace`, it is `NAMESPACE` or `NAMESPACE.ANYTHING`.
    pub(crate) fn allows(self, container: &str, namespace: &str) -> bool {
        match self {
            Self::Exclusive => true,
            Self::Namespace => {
                container.split('.').next() == Some(namespace) && !container.contains('/')
            }
            Self::None => false,
        }
    }
}

/// The administrator's limits for pods.
#[derive(Clone, Debug)]
pub(crate) struct Allowances {
    pub(crate) volume_types: Vec<String>,
    /// Each entry is `NAME` or `NAMESPACE/NAME`, and `*` matches any name.
    pub(crate) service_accounts: Vec<String>,
    pub(crate) local_stores: LocalStores,
    pub(crate) namespaces: Namespaces,
}

impl Default for Allowances {
    fn default() -> Self {
        Self {
            volume_types: VOLUME_TYPES.map(str::to_owned).into(),
            service_accounts: Vec::new(),
            local_stores: LocalStores::default(),
            namespaces: Namespaces::default(),
        }
    }
}

impl Allowances {
    /// Says why the pods of an Etcd may not run as a `ServiceAccount`. `None` if they may.
    /// `namespace` is empty if a manifest names none, and then matches every entry's namespace.
    pub(crate) fn refuse_account(
        &self,
        namespace: &str,
        etcd: &str,
        account: &str,
    ) -> Option<Phrase> {
        let is_allowed = self.service_accounts.iter().any(|allowed| {
            let (allowed_namespace, name) = allowed.split_once('/').unwrap_or(("*", allowed));
            (namespace.is_empty() || ["*", namespace].contains(&allowed_namespace))
                && ["*", account].contains(&name)
        });
        if is_allowed {
            return None;
        }

        let slash = if namespace.is_empty() { "" } else { "/" };
        Some(phrase!(
            "spec.serviceAccountName: the pods run as {}, until the controller's \
             --service-accounts allows {}{}{}",
            bare(etcd),
            bare(namespace),
            slash,
            bare(account)
        ))
    }

    /// Says why pods don't get a volume, or returns `None` if its type is allowed.
    pub(crate) fn refuse_volume(&self, volume: &Value) -> Option<Phrase> {
        // Each key of a volume but `name` is a type, such as `hostPath`.
        let mut types =
            volume.as_object()?.iter().filter(|(key, source)| *key != "name" && !source.is_null());
        let (kind, _) = types.find(|(kind, _)| !self.volume_types.contains(kind))?;
        let name = quote(at(volume, "name").as_str().unwrap_or_default());

        Some(phrase!(
            "spec.volumes: {} is left out, until the controller's --volume-types allows {}",
            name,
            quote(kind)
        ))
    }
}
