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
    /// Whether a namespace may use a container, as far as the container's name shows.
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
    /// Says why the pods of an Etcd don't run as an account. The namespace is empty if a manifest
    /// names no namespace.
    pub(crate) fn refuse_account(
        &self,
        namespace: &str,
        etcd: &str,
        account: &str,
    ) -> Option<Phrase> {
        let is_allowed = self.service_accounts.iter().any(|allowed| {
            let (place, name) = allowed.split_once('/').unwrap_or(("*", allowed));
            (namespace.is_empty() || ["*", namespace].contains(&place))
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

    /// Says why pods don't get a volume.
    pub(crate) fn refuse_volume(&self, volume: &Value) -> Option<Phrase> {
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
