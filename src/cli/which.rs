//! The flags by which a person names an Etcd.

use std::path::PathBuf;
use std::process::Command;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::core::DynamicObject;

use super::Failure;
use super::output::print_as_is;
use crate::backup::store::{Credentials, Location, Provider, Store};
use crate::controller::render::{BackupStore, backup_store};
use crate::controller::{Etcd, etcds, ops_tasks};
use crate::etcd::DEFINITION;
use crate::kubernetes::{CallError, Cluster, Target};
use crate::member::PasswordRef;
use crate::text::escaped;

const WHICH: &str = "Which Etcd";

/// The flags.
#[derive(Debug, clap::Args)]
pub(super) struct EtcdArgs {
    /// Name of the Etcd
    pub(super) name: String,
    #[command(flatten)]
    cluster: ClusterAccess,
}

/// The flags for its Kubernetes cluster.
#[derive(Debug, clap::Args)]
pub(super) struct ClusterAccess {
    /// Namespace of the Etcd [default: the one of the kubeconfig]
    #[arg(short, long, value_name = "NAME", help_heading = WHICH)]
    namespace: Option<String>,
    /// Kubeconfig file [default: KUBECONFIG, or ~/.kube/config]
    #[arg(long, value_name = "FILE", help_heading = WHICH)]
    kubeconfig: Option<PathBuf>,
    /// Context of the kubeconfig [default: the current one]
    #[arg(long, value_name = "NAME", help_heading = WHICH)]
    context: Option<String>,
}

/// An Etcd in a cluster.
pub(super) struct Named {
    pub(super) cluster: Cluster,
    pub(super) namespace: String,
    pub(super) name: String,
}

impl EtcdArgs {
    /// Connects to its cluster, as the person.
    pub(super) async fn connect(&self) -> Result<Named, Failure> {
        self.cluster.connect(&self.name).await
    }

    /// Returns kubectl for the same cluster.
    pub(super) fn kubectl(&self) -> Command {
        self.cluster.kubectl()
    }
}

impl ClusterAccess {
    /// Returns the flags that name the same cluster in another command.
    pub(super) fn flags(&self) -> Vec<String> {
        self.kubectl().get_args().map(|word| word.to_string_lossy().into_owned()).collect()
    }

    /// Returns the namespace, if a flag names one.
    pub(super) fn namespace(&self) -> Option<&str> {
        self.namespace.as_deref()
    }

    /// Returns kubectl for the same cluster.
    pub(super) fn kubectl(&self) -> Command {
        let mut command = Command::new("kubectl");
        command.args(self.kubeconfig.iter().flat_map(|file| ["--kubeconfig".as_ref(), file.as_os_str()]));
        command.args(self.context.iter().flat_map(|context| ["--context", context]));
        command
    }

    /// Connects, as the person, for the Etcd of this name.
    pub(super) async fn connect(&self, name: &str) -> Result<Named, Failure> {
        let cluster = Cluster::of_person(self.kubeconfig.as_deref(), self.context.as_deref()).await;
        let cluster = cluster.map_err(|error| Failure::Failed(error.to_string()))?;
        let namespace = self.namespace.clone().unwrap_or_else(|| cluster.namespace.clone());
        Ok(Named { cluster, namespace, name: name.to_owned() })
    }
}

impl Named {
    /// Returns the client for Etcds in its namespace.
    pub(super) fn api(&self) -> Api<DynamicObject> {
        Api::namespaced_with(self.cluster.client.clone(), &self.namespace, &etcds())
    }

    /// Returns the client for `EtcdOpsTasks` in its namespace.
    pub(super) fn tasks(&self) -> Api<DynamicObject> {
        Api::namespaced_with(self.cluster.client.clone(), &self.namespace, &ops_tasks())
    }

    /// Reads the Etcd as the controller does.
    pub(super) async fn etcd(&self) -> Result<Etcd, Failure> {
        Etcd::read(&self.read().await?).map_err(|error| Failure::Failed(escaped(&error.to_string())))
    }

    /// Names the Etcd in errors of a request.
    pub(super) fn request(&self, verb: &'static str) -> Target {
        self.target(verb, DEFINITION)
    }

    /// Names an object in errors of a request that has the Etcd's name.
    pub(super) fn target(&self, verb: &'static str, resource: &'static str) -> Target {
        Target::in_namespace(verb, resource, &self.namespace, &self.name)
    }

    /// Returns the error for an Etcd that isn't there.
    pub(super) fn missing(&self) -> Failure {
        let Self { namespace, name, .. } = self;
        Failure::Failed(format!("there is no Etcd {namespace}/{name}: kubectl get etcd -A lists all"))
    }

    /// Reads the Etcd.
    pub(super) async fn read(&self) -> Result<DynamicObject, Failure> {
        let found = self.request("get").call(self.api().get_opt(&self.name)).await.map_err(failed)?;
        found.ok_or_else(|| self.missing())
    }

    /// Opens the store that an Etcd is backed up to, with the credentials in its Secret. Returns `None` if it is a
    /// directory of the nodes.
    pub(super) async fn store(&self, etcd: &Etcd) -> Result<Option<Store>, Failure> {
        let BackupStore { url, endpoint_url, secret } = backup_store(etcd).map_err(Failure::Failed)?;
        let location: Location = url.parse().map_err(|error| Failure::Failed(format!("{url}: {error}")))?;
        if location.provider == Provider::Directory {
            return Ok(None);
        }
        let credentials = match secret {
            Some(secret) => self.credentials(&secret).await?,
            None => Credentials::default(),
        };
        let location = Location { endpoint: endpoint_url, ..location };
        if credentials.exposes_own_identity(&location) {
            return Err(Failure::Failed(format!(
                "{} names a server of its own for {}, and no credentials: yours aren't sent there. If you trust that \
                 server, give the URL of the store and --endpoint-url (to restore: --unchecked)",
                self.name,
                escaped(&url)
            )));
        }
        let store = Store::open(location, &credentials);
        store.map(Some).map_err(|error| Failure::Failed(error.to_string()))
    }

    /// Reads one value of a Secret in its namespace.
    pub(super) async fn secret(
        &self,
        PasswordRef { secret, key, .. }: &PasswordRef,
    ) -> Result<Vec<u8>, Failure> {
        let secrets: Api<Secret> = Api::namespaced(self.cluster.client.clone(), &self.namespace);
        let target = Target::in_namespace("get", "secrets", &self.namespace, secret);
        let value =
            target.call(secrets.get(secret)).await.map_err(failed)?.data.unwrap_or_default().remove(key);
        value
            .map(|value| value.0)
            .ok_or_else(|| Failure::Failed(escaped(&format!("the Secret {secret} has no key {key}"))))
    }

    async fn credentials(&self, secret: &str) -> Result<Credentials, Failure> {
        let secrets: Api<Secret> = Api::namespaced(self.cluster.client.clone(), &self.namespace);
        let target = Target::in_namespace("get", "secrets", &self.namespace, secret);
        let files = target.call(secrets.get(secret)).await.map_err(failed)?.data.unwrap_or_default();
        let text = |value: ByteString| String::from_utf8_lossy(&value.0).into_owned();
        let files = files.into_iter().map(|(name, value)| (name, text(value)));
        let found = Credentials::of_files(&format!("the Secret {secret}"), files);
        found.map_err(|error| Failure::Failed(error.to_string()))
    }
}

/// Returns the error of a request, for the person.
#[allow(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
pub(super) fn failed(error: CallError) -> Failure {
    Failure::Failed(escaped(&error.to_person()))
}

/// Prints what has changed since the last look.
pub(super) fn tell(told: &mut String, now: &str) -> Result<(), Failure> {
    if now.is_empty() || told == now {
        return Ok(());
    }
    now.clone_into(told);
    print_as_is(format!("  {}\n", escaped(now)).as_bytes())
}
