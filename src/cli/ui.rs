//! `ui`: serves the live page.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;

use data_encoding::HEXLOWER;
use tokio::net::TcpListener;

use super::audit::cluster::FromCluster;
use super::backup::{StoreAccess, StoreName};
use super::output::print_as_is;
use super::which::ClusterAccess;
use super::{CommandError, failed, run_until_done, usage};
use crate::admin::audit::query::{Follow, Reader, Selector};
use crate::admin::ui::{Backups, Fleet, Rejected, Sources, serve};
use crate::base::telemetry::warn;
use crate::base::util::signals::Signals;

const SHOWN: &str = "What to show";

/// The flags of `ui`.
#[derive(Debug, clap::Args)]
#[command(
    next_help_heading = SHOWN,
    mut_arg("namespace", |flag| flag.help("Only the Etcds of this namespace [default: all]")),
    after_help = "\
Examples:
  etcd-warden ui
  etcd-warden ui --no-cluster --store s3://backups/main --audit-log audit.log
  etcd-warden ui --from-cluster"
)]
pub(super) struct Args {
    /// Audit log, or folder of logs, whose rejected manifests it shows. - means standard input
    #[arg(long, value_name = "LOG")]
    audit_log: Vec<PathBuf>,
    #[command(flatten)]
    records: FromCluster,
    /// URL or path of a store whose backups it shows, next to those of the Etcds
    #[arg(long, value_name = "STORE")]
    store: Option<StoreName>,
    /// Shows no Etcds, even if there is a kubeconfig
    #[arg(long, conflicts_with_all = ["namespace", "kubeconfig", "context"])]
    no_cluster: bool,
    /// Port at 127.0.0.1 [default: a free one]
    #[arg(long, value_name = "PORT", default_value = "0", hide_default_value = true)]
    port: u16,
    #[command(flatten)]
    cluster: ClusterAccess,
    #[command(flatten)]
    access: StoreAccess,
}

pub(super) fn run(args: &Args) -> Result<(), CommandError> {
    run_until_done(async {
        let sources = args.open().await?;
        let mut signals = Signals::listen().map_err(failed)?;

        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, args.port)).await;
        let listener = listener.map_err(|error| {
            CommandError::Failed(format!(
                "can't listen on port {}: {error}; give another --port, or none",
                args.port
            ))
        })?;

        let url = format!("http://{}/{}/", listener.local_addr().map_err(failed)?, sources.token);
        print_as_is(
            format!("Open {url}\nThe URL is the password. Ctrl-C stops the page.\n").as_bytes(),
        )?;
        tokio::select! {
            served = serve(listener, sources) => served.map_err(failed),
            _ = signals.next() => Ok(()),
        }
    })
}

impl Args {
    /// Opens what the page shows: a backup store, audit records, and a Kubernetes cluster.
    async fn open(&self) -> Result<Sources, CommandError> {
        let store = match &self.store {
            Some(StoreName::Location(location)) => {
                let store = self.access.open(location).map_err(failed)?;
                // The page repeats these arguments in the commands that it suggests.
                let arguments = [vec![location.to_string()], self.access.flags()].concat();
                Some((store, arguments))
            }
            Some(StoreName::EtcdName(name)) => {
                return Err(CommandError::Usage(format!(
                    "--store {name}: give a URL, or a path with a slash. An Etcd's backups are on \
                     its own page"
                )));
            }
            None => None,
        };

        let rejected = if self.audit_log.is_empty() && self.records.from_cluster.is_none() {
            None
        } else {
            let mut reader = Reader::open(&self.audit_log, Selector::default(), Follow::Yes)?;
            let ClusterAccess { kubeconfig, context, .. } = &self.cluster;
            self.records.add_to(
                &mut reader,
                kubeconfig.as_deref(),
                context.as_deref(),
                Follow::Yes,
            )?;
            Some(Rejected::follow(reader).map_err(failed)?)
        };

        let has_other_content = store.is_some() || rejected.is_some();
        if self.no_cluster && !has_other_content {
            return Err(usage(
                "--no-cluster leaves nothing to show: add --store, --audit-log or --from-cluster",
            ));
        }

        let asks_for_cluster =
            !self.cluster.flags().is_empty() || self.cluster.namespace().is_some();
        let cluster = if self.no_cluster {
            None
        } else {
            match self.cluster.connect_without_etcd().await {
                Err(error) if has_other_content && !asks_for_cluster => {
                    warn(&format!("the page shows no Etcds: {error}"));
                    None
                }
                connected => Some(connected?),
            }
        };

        let cluster = cluster.map(|remote| {
            let fleet =
                Arc::new(Fleet::new(remote.cluster.client.clone(), self.cluster.namespace()));
            (remote, fleet)
        });

        let mut token = [0; 16];
        aws_lc_rs::rand::fill(&mut token)
            .map_err(|_| failed("the system has no random bytes for a token"))?;

        Ok(Sources {
            token: HEXLOWER.encode(&token),
            cluster,
            cluster_flags: self.cluster.flags(),
            store,
            backups: Backups::default(),
            rejected,
        })
    }
}
