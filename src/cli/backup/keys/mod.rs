//! The flags that `backup get`, `backup diff` and `backup undo` share.

pub(super) mod diff;
pub(super) mod get;
mod history;
mod plan;
pub(super) mod print;
mod read;
pub(super) mod undo;

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;

use super::damage::SalvageArgs;
use super::failed;
use super::source::{BackupSource, KeysSource};
use crate::admin::remote::tunnel::{Tunnel, as_root};
use crate::backup::keys::filter::Filter;
use crate::backup::keys::live::Running;
use crate::backup::keys::state::Values;
use crate::backup::scratch::Scratch;
use crate::base::text::escaped;
use crate::base::util::moment::Target;
use crate::cli::etcd_access::EtcdAccess;
use crate::cli::format::Output;
use crate::cli::{CommandError, etcdctl, usage};
use crate::etcd_client::EtcdError;

const WHICH: &str = "Which keys";
const OUTPUT: &str = "Output";

/// The flags of all three.
#[derive(Debug, clap::Args)]
struct KeyArgs {
    #[command(flatten)]
    source: KeysSource,
    /// Only keys with this beginning
    #[arg(long, value_name = "KEY", help_heading = WHICH)]
    prefix: Option<OsString>,
    /// Only Kubernetes objects of these kinds, named as for kubectl and separated by commas
    #[arg(long, value_name = "KINDS", value_delimiter = ',', help_heading = WHICH)]
    kind: Vec<String>,
    /// Only these Kubernetes namespaces and their objects, separated by commas
    #[arg(long, value_name = "NAMES", value_delimiter = ',', help_heading = WHICH)]
    in_namespace: Vec<String>,
    /// Only the objects of these control planes, separated by commas: an API server's
    /// --etcd-prefix, PREFIX@WORKSPACE for kcp, or all
    #[arg(long, value_name = "NAMES", value_delimiter = ',', help_heading = WHICH)]
    control_plane: Vec<String>,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", default_value = "text", help_heading = OUTPUT)]
    output: Output,
}

/// A source of keys, with the scratch files that a command needs to read the source.
struct OpenedSource {
    source: BackupSource,
    /// A scratch file that holds the values of the keys that were read.
    values: Values,
    scratch: Scratch,
}

impl OpenedSource {
    /// Returns the moment that `--from` names. For a file, it defaults to the file's last revision.
    fn earlier(&self, from: Option<Target>) -> Result<Target, CommandError> {
        match (from, &self.source) {
            (Some(from), _) => Ok(from),
            (None, BackupSource::File(_)) => Ok(Target::Latest),
            (None, BackupSource::Store(_)) => Err(usage(
                "a store needs --from MOMENT, such as --from 14:05 or --from 10m: backup log finds \
                 one",
            )),
        }
    }
}

impl KeyArgs {
    /// Opens the source. `running` is `None` for a command that never uses the running cluster.
    async fn open(
        &self,
        running: Option<&RunningArgs>,
        damage: SalvageArgs,
    ) -> Result<OpenedSource, CommandError> {
        let names_etcd =
            self.source.etcd().is_some() || running.is_some_and(|running| running.etcd.is_some());
        if !names_etcd && let Some(namespace) = self.source.store.cluster.namespace() {
            return Err(CommandError::Usage(format!(
                "--namespace is that of an Etcd, and this command names none: to select Kubernetes \
                 objects, write --in-namespace {namespace}{}",
                if running.is_some() {
                    ". If the running cluster is an Etcd, add --etcd NAME"
                } else {
                    ""
                }
            )));
        }

        let scratch = self.source.scratch()?;
        let values = Values::create(&scratch.path.join("values")).map_err(failed)?;
        Ok(OpenedSource { source: self.source.open(&scratch, damage).await?, values, scratch })
    }

    fn filter(&self) -> Filter {
        let words = |words: &[String]| words.iter().map(|word| word.trim().to_owned()).collect();
        let prefix = self.prefix.clone().unwrap_or_default().into_vec();
        let takes_all = self.control_plane.iter().any(|word| word == "all");
        let planes = if takes_all { Vec::new() } else { words(&self.control_plane) };
        Filter {
            key: None,
            prefix,
            kinds: words(&self.kind),
            namespaces: words(&self.in_namespace),
            planes,
        }
    }
}

/// The flags that name the running cluster.
#[derive(Debug, clap::Args)]
struct RunningArgs {
    /// The Etcd that is the running cluster, in place of --endpoints
    #[arg(long, value_name = "NAME", help_heading = "Which Etcd")]
    etcd: Option<String>,
    #[command(flatten)]
    access: EtcdAccess,
}

impl RunningArgs {
    /// Returns the name of the Etcd that is the running cluster, or `None` if flags name the
    /// endpoints.
    fn name<'a>(&'a self, source: &'a KeysSource) -> Option<&'a str> {
        match &self.etcd {
            Some(name) => Some(name),
            None if self.access.names_endpoints() => None,
            None => source.etcd(),
        }
    }

    /// Connects to the running cluster. An Etcd is reached through a port forward, which lasts only
    /// as long as the returned tunnel.
    async fn connect(
        &self,
        source: &KeysSource,
    ) -> Result<(Running, Option<Tunnel>), CommandError> {
        let name = self.name(source);
        let (endpoints, tunnel) = if let Some(name) = name {
            let cluster = &source.store.cluster;
            let remote = cluster.connect(name).await?;
            let etcd = remote.etcd().await?;
            let clients = as_root(&remote, &etcd).await?;
            let default_member = etcdctl::ordinal(&etcd, None)?;
            let tunnel =
                Tunnel::open(cluster.kubectl(), &remote, &etcd, default_member, &clients).await?;
            (vec![tunnel.endpoint.clone()], Some(tunnel))
        } else {
            let dialler = self.access.dialler()?;
            let urls = self.access.urls().await?;
            let endpoints: Result<Vec<_>, _> = urls.iter().map(|url| dialler.dial(url)).collect();
            (endpoints.map_err(failed)?, None)
        };

        let running = Running::find(endpoints).await.map_err(|errors| {
            let remedy = if name.is_some() {
                "See etcd-warden status"
            } else {
                "Check --endpoints, the certificates and --user"
            };
            let errors = errors.iter().map(EtcdError::to_person).collect::<Vec<_>>().join("; ");
            CommandError::Failed(escaped(&format!(
                "{errors}: this needs the running cluster, with a quorum. {remedy}"
            )))
        });
        Ok((running?, tunnel))
    }
}
