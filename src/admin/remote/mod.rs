//! Accesses an Etcd from outside of its pods, with a person's permissions.

mod absence;
pub(crate) mod operations;
mod redact;
pub(crate) mod report;
mod summary;
pub(crate) mod takeover;
pub(crate) mod tunnel;
mod withheld;

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Pod, Secret};
use k8s_openapi::{ByteString, NamespaceResourceScope};
use kube::api::ListParams;
use kube::core::DynamicObject;
use kube::{Api, Resource};

use crate::backup::cipher::Keys;
use crate::backup::store::{Credentials, Location, Provider, Store};
use crate::base::kubernetes::{CallError, Cluster, Target};
use crate::base::member::PasswordRef;
use crate::base::text::escaped;
use crate::base::text::file::FileText;
use crate::controller::render::{BackupStore, backup_store};
use crate::controller::{Etcd, Unreadable, etcds, ops_tasks};
use crate::etcd::DEFINITION;

pub(crate) use absence::ControllerLease;

/// Why something of an Etcd can't be read. The messages escape the text of others.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RemoteError {
    #[error("{}", escaped(&.0.to_person()))]
    Call(#[from] CallError),
    #[error("{}", escaped(&.0.to_string()))]
    Unreadable(#[from] Unreadable),
    #[error("there is no Etcd {namespace}/{name}: kubectl get etcd -A lists all")]
    Missing { namespace: String, name: String },
    #[error("the Secret {} has no key {}", escaped(.secret), escaped(.key))]
    NoKey { secret: String, key: String },
    /// The Etcd's backup store can't be used.
    #[error("{0}")]
    Store(String),
    /// A member can't be asked.
    #[error("{0}")]
    Member(String),
}

/// An Etcd in a cluster.
pub(crate) struct RemoteEtcd {
    pub(crate) cluster: Cluster,
    pub(crate) namespace: String,
    pub(crate) name: String,
}

impl RemoteEtcd {
    /// Returns the client for Etcds in the Etcd's namespace.
    pub(crate) fn api(&self) -> Api<DynamicObject> {
        Api::namespaced_with(self.cluster.client.clone(), &self.namespace, &etcds())
    }

    /// Returns the client for `EtcdOpsTasks` in the Etcd's namespace.
    pub(crate) fn tasks(&self) -> Api<DynamicObject> {
        Api::namespaced_with(self.cluster.client.clone(), &self.namespace, &ops_tasks())
    }

    /// Reads the Etcd as the controller does.
    pub(crate) async fn etcd(&self) -> Result<Etcd, RemoteError> {
        Ok(Etcd::read(&self.read().await?)?)
    }

    /// Names the Etcd in errors of a request.
    pub(crate) fn request(&self, verb: &'static str) -> Target {
        self.target(verb, DEFINITION)
    }

    /// Names an object in errors of a request that has the Etcd's name.
    pub(crate) fn target(&self, verb: &'static str, resource: &'static str) -> Target {
        Target::in_namespace(verb, resource, &self.namespace, &self.name)
    }

    /// Returns the error for an Etcd that isn't there.
    pub(crate) fn missing(&self) -> RemoteError {
        RemoteError::Missing { namespace: self.namespace.clone(), name: self.name.clone() }
    }

    /// Reads the Etcd.
    pub(crate) async fn read(&self) -> Result<DynamicObject, RemoteError> {
        self.find().await?.ok_or_else(|| self.missing())
    }

    /// Reads the stored Etcd, or returns `None` if there is none.
    pub(crate) async fn find(&self) -> Result<Option<DynamicObject>, CallError> {
        self.request("get").call(self.api().get_opt(&self.name)).await
    }

    /// Returns the API of a kind in the Etcd's namespace.
    fn objects<K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>>(&self) -> Api<K> {
        Api::namespaced(self.cluster.client.clone(), &self.namespace)
    }

    /// Reads a pod of the Etcd's namespace, or returns `None` if there is none.
    pub(crate) async fn pod(&self, name: &str) -> Result<Option<Pod>, CallError> {
        Target::in_namespace("get", "pods", &self.namespace, name)
            .call(self.objects().get_opt(name))
            .await
    }

    /// Lists the Etcds in this Etcd's namespace, or in all namespaces.
    pub(crate) async fn list(&self, everywhere: bool) -> Result<Vec<DynamicObject>, RemoteError> {
        let api = if everywhere {
            Api::all_with(self.cluster.client.clone(), &etcds())
        } else {
            self.api()
        };
        let target = Target::list(DEFINITION, (!everywhere).then_some(&self.namespace));
        Ok(target.call(api.list(&ListParams::default())).await?.items)
    }

    /// Opens the store that an Etcd is backed up to, with the credentials in the store's Secret.
    /// Returns `None` if the store is a directory of the nodes.
    pub(crate) async fn store(&self, etcd: &Etcd) -> Result<Option<Store>, RemoteError> {
        self.store_with_keys(etcd, None).await
    }

    /// Like [`Self::store`], but `keys` replace the encryption keys of the Etcd's Secret.
    pub(crate) async fn store_with_keys(
        &self,
        etcd: &Etcd,
        keys: Option<Keys>,
    ) -> Result<Option<Store>, RemoteError> {
        let BackupStore { url, endpoint_url, secret } =
            backup_store(etcd).map_err(RemoteError::Store)?;
        let location: Location =
            url.parse().map_err(|error| RemoteError::Store(format!("{url}: {error}")))?;
        if location.provider == Provider::Directory {
            return Ok(None);
        }

        let mut credentials = match secret {
            Some(secret) => self.credentials(&secret).await?,
            None => Credentials::default(),
        };
        if keys.is_some() {
            credentials.encryption_keys = keys;
        }

        let location = Location { endpoint: endpoint_url, ..location };
        if credentials.exposes_own_identity(&location) {
            return Err(RemoteError::Store(format!(
                "{} names a server of its own for {}, and no credentials: yours aren't sent there. \
                 If you trust that server, give the URL of the store and --endpoint-url (to \
                 restore: --unchecked)",
                self.name,
                escaped(&url)
            )));
        }

        let store = Store::open(location, &credentials);
        store.map(Some).map_err(|error| RemoteError::Store(error.to_string()))
    }

    /// Reads one value of a Secret in the Etcd's namespace.
    pub(crate) async fn secret(&self, password: &PasswordRef) -> Result<Vec<u8>, RemoteError> {
        let PasswordRef { secret, key, .. } = password;
        let missing = || RemoteError::NoKey { secret: secret.clone(), key: key.clone() };
        Ok(self.secret_data(secret).await?.remove(key).ok_or_else(missing)?.0)
    }

    async fn secret_data(&self, name: &str) -> Result<BTreeMap<String, ByteString>, CallError> {
        let target = Target::in_namespace("get", "secrets", &self.namespace, name);
        Ok(target.call(self.objects::<Secret>().get(name)).await?.data.unwrap_or_default())
    }

    async fn credentials(&self, secret: &str) -> Result<Credentials, RemoteError> {
        let text = |value: ByteString| FileText::decode(&value.0).without_inner_marks().lossy();
        let files =
            self.secret_data(secret).await?.into_iter().map(|(name, value)| (name, text(value)));
        let found = Credentials::of_files(&format!("the Secret {secret}"), files);
        found.map_err(|error| RemoteError::Store(error.to_string()))
    }
}
