//! The flags by which a person names an Etcd.

use std::path::PathBuf;
use std::process::Command;

use super::{CommandError, failed};
use crate::admin::remote::{RemoteError, RemoteEtcd};
use crate::base::kubernetes::{CallError, Cluster};
use crate::base::text::escaped;
use crate::controller::CollectError;
use kube::core::DynamicObject;

/// Help heading of these flags.
pub(super) const WHICH: &str = "Which Etcd";

/// The flags.
#[derive(Debug, clap::Args)]
pub(super) struct EtcdArgs {
    /// Name of the Etcd
    #[arg(value_parser = etcd_name)]
    pub(super) name: String,
    #[command(flatten)]
    pub(super) cluster: ClusterAccess,
}

/// The flags for one Etcd, or for many.
#[derive(Debug, clap::Args)]
pub(super) struct Selection {
    /// Name of the Etcd [default: all in the namespace]
    #[arg(value_parser = etcd_name)]
    pub(super) name: Option<String>,
    #[command(flatten)]
    cluster: ClusterAccess,
    /// The Etcds of all namespaces
    #[arg(short = 'A', long, conflicts_with = "name", help_heading = WHICH)]
    all_namespaces: bool,
}

impl Selection {
    pub(super) async fn connect(&self) -> Result<RemoteEtcd, CommandError> {
        self.cluster.connect(self.name.as_deref().unwrap_or_default()).await
    }

    pub(super) async fn read(
        &self,
        remote: &RemoteEtcd,
    ) -> Result<Vec<DynamicObject>, RemoteError> {
        match self.name {
            Some(_) => Ok(vec![remote.read().await?]),
            None => remote.list(self.all_namespaces).await,
        }
    }

    /// Returns the message for a selection without Etcds.
    pub(super) fn describe_none(&self, remote: &RemoteEtcd) -> String {
        if self.all_namespaces {
            return "There is no Etcd in any namespace.".to_owned();
        }
        format!(
            "There is no Etcd in the namespace {}: --all-namespaces looks everywhere.",
            escaped(&remote.namespace)
        )
    }
}

/// Parses the name of an Etcd, also in the output format of `kubectl get -o name`.
pub(super) fn etcd_name(text: &str) -> Result<String, String> {
    match text.split_once('/') {
        Some(("etcd.druid.gardener.cloud" | "etcds.druid.gardener.cloud", name)) => etcd_name(name),
        // `etcd` is both a kind and a common name of a namespace.
        Some(("etcd" | "etcds" | "Etcd", name)) => {
            Err(format!("write only {name}, and its namespace after -n"))
        }
        // A path or a URL, such as `/tmp/db`, `./db`, `~/db` or `s3://bucket`.
        Some((start, _)) if start.is_empty() || start.contains(['.', ':', '~']) => {
            Err("write the name of an Etcd. For a store or a file, use a command of backup, such \
                 as etcd-warden backup restore"
                .to_owned())
        }
        Some((namespace, name)) => {
            Err(format!("write the namespace as a flag: {name} -n {namespace}"))
        }
        None if text.is_empty() => Err("name an Etcd: etcd-warden status -A lists them".to_owned()),
        None => Ok(text.to_owned()),
    }
}

/// The flags for its Kubernetes cluster.
#[derive(Debug, clap::Args)]
pub(super) struct ClusterAccess {
    /// Namespace of the Etcd [default: the one of the kubeconfig]
    #[arg(short, long, value_name = "NAME", help_heading = WHICH)]
    namespace: Option<String>,
    /// Kubeconfig file [default: KUBECONFIG, or ~/.kube/config]
    #[arg(long, value_name = "FILE", help_heading = WHICH)]
    pub(super) kubeconfig: Option<PathBuf>,
    /// Context of the kubeconfig [default: the current one]
    #[arg(long, value_name = "NAME", help_heading = WHICH)]
    pub(super) context: Option<String>,
}

impl EtcdArgs {
    /// Connects to the Etcd's Kubernetes cluster, with the user's kubeconfig.
    pub(super) async fn connect(&self) -> Result<RemoteEtcd, CommandError> {
        self.cluster.connect(&self.name).await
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
        command.args(
            self.kubeconfig.iter().flat_map(|file| ["--kubeconfig".as_ref(), file.as_os_str()]),
        );
        command.args(self.context.iter().flat_map(|context| ["--context", context]));
        command
    }

    /// Connects for a command that is about no particular Etcd. The result has an empty name.
    pub(super) async fn connect_without_etcd(&self) -> Result<RemoteEtcd, CommandError> {
        self.connect("").await
    }

    /// Connects with the user's kubeconfig. `name` is the Etcd's.
    pub(super) async fn connect(&self, name: &str) -> Result<RemoteEtcd, CommandError> {
        let cluster = Cluster::of_person(self.kubeconfig.as_deref(), self.context.as_deref()).await;
        let cluster = cluster.map_err(failed)?;
        let namespace = self.namespace.clone().unwrap_or_else(|| cluster.namespace.clone());
        Ok(RemoteEtcd { cluster, namespace, name: name.to_owned() })
    }
}

impl From<CallError> for CommandError {
    fn from(error: CallError) -> Self {
        RemoteError::from(error).into()
    }
}

impl From<CollectError> for CommandError {
    fn from(error: CollectError) -> Self {
        match error {
            CollectError::Call(error) => error.into(),
            CollectError::Unparsable(error) => Self::Failed(error.to_string()),
        }
    }
}

impl From<RemoteError> for CommandError {
    fn from(error: RemoteError) -> Self {
        Self::Failed(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kind_before_a_name_is_not_taken_for_a_namespace() {
        for kind in ["etcd", "etcds"] {
            assert_eq!(etcd_name(&format!("{kind}.druid.gardener.cloud/main")).unwrap(), "main");
            assert!(etcd_name(&format!("{kind}/main")).unwrap_err().starts_with("write only main"));
        }
        assert!(etcd_name("shop/main").unwrap_err().ends_with("main -n shop"));
    }

    #[test]
    fn store_is_not_taken_for_a_namespace() {
        for store in ["./backups", "../backups", "/backups", "~/backups", "s3://backups/main"] {
            assert!(etcd_name(store).unwrap_err().ends_with("backup restore"), "{store}");
        }
    }
}
