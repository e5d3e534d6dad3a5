//! `--from-cluster`: feeds the records in the cluster to the reader of audit logs.

use std::fmt::Display;
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;
use std::{io, thread};

use tokio::sync::watch;

use crate::admin::audit::cluster::ClusterRecords;
use crate::admin::audit::query::{Follow, Reader};
use crate::base::kubernetes::Cluster;
use crate::base::telemetry::{note, warn};
use crate::cli::{CommandError, failed, run_until_done};
use crate::etcd::is_rfc1123_label;

/// How often a followed log is read again.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Help heading of the flags about the records in the cluster.
pub(super) const IN_CLUSTER: &str = "Records in the cluster";

/// The flag that selects the records in the cluster.
#[derive(Debug, clap::Args)]
pub(in crate::cli) struct FromCluster {
    /// Reads the records that the servers keep in their namespace, etcd-warden unless you name
    /// another
    #[arg(
        long,
        value_name = "NAMESPACE",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "etcd-warden",
        value_parser = parse_namespace,
        help_heading = IN_CLUSTER
    )]
    pub(in crate::cli) from_cluster: Option<String>,
}

fn parse_namespace(text: &str) -> Result<String, &'static str> {
    if !is_rfc1123_label(text) {
        return Err("write the servers' namespace, or only --from-cluster for etcd-warden");
    }
    Ok(text.to_owned())
}

/// The channels from the thread that fetches the records to the [`Reader`].
struct Feed {
    batches: mpsc::Sender<io::Result<Vec<u8>>>,
    /// A sentence that says which period the records cover, and what is missing.
    coverage: watch::Sender<String>,
}

impl FromCluster {
    /// Adds the records in the cluster to `reader`, if the flag is given. Says on standard error
    /// what they cover.
    pub(in crate::cli) fn add_to(
        &self,
        reader: &mut Reader,
        kubeconfig: Option<&Path>,
        context: Option<&str>,
        follow: Follow,
    ) -> Result<(), CommandError> {
        let Some(namespace) = self.from_cluster.clone() else { return Ok(()) };
        let kubeconfig = kubeconfig.map(Path::to_owned);
        let context = context.map(str::to_owned);

        let (batches, batch_receiver) = mpsc::channel();
        let (coverage, coverage_receiver) = watch::channel(String::new());
        let (ready_sender, ready_receiver) = mpsc::channel();
        let fetch = async move {
            let cluster = Cluster::of_person(kubeconfig.as_deref(), context.as_deref()).await;
            let client = cluster.map_err(unreadable)?.client;
            let mut records = ClusterRecords::read(client, &namespace).await.map_err(unreadable)?;
            print_coverage(&records)?;

            let feed = Feed { batches, coverage };
            feed.send_new(&mut records);
            let _ = ready_sender.send(());
            if follow == Follow::Yes {
                feed.follow(records).await;
            }
            Ok(())
        };

        let thread = thread::Builder::new().name("cluster-log".to_owned());
        let thread = thread.spawn(|| run_until_done(fetch)).map_err(failed)?;
        // Wait for the first batch. If the thread ends without sending it, return its error.
        if ready_receiver.recv().is_err() {
            thread.join().map_err(|_| failed("the reader of the cluster's log has panicked"))??;
        }

        reader.add_cluster(batch_receiver, coverage_receiver);
        Ok(())
    }
}

fn unreadable(error: impl Display) -> CommandError {
    CommandError::Unreadable(error.to_string())
}

/// Prints what the records cover, and warns of unreadable ConfigMaps. Fails if none can be read.
fn print_coverage(records: &ClusterRecords) -> Result<(), CommandError> {
    let sentences = records.describe_unreadable();
    let coverage = records.coverage().ok_or_else(|| unreadable(sentences.join("; ")))?;

    note(&coverage.to_string());
    for sentence in &sentences {
        warn(sentence);
    }
    Ok(())
}

impl Feed {
    fn send_new(&self, records: &mut ClusterRecords) {
        if let Some(coverage) = records.coverage() {
            self.coverage.send_replace(coverage.to_string());
        }
        // This fails only if the reader has gone.
        let _ = self.batches.send(records.take_new());
    }

    /// Sends the records that arrive, until the reader has gone.
    async fn follow(&self, mut records: ClusterRecords) {
        while !self.coverage.is_closed() {
            tokio::time::sleep(POLL_INTERVAL).await;
            match records.refresh().await {
                Ok(()) => self.send_new(&mut records),
                Err(error) => {
                    let gap = format!("newer records are missing: {error}");
                    let already_warned = self.coverage.send_replace(gap.clone()) == gap;
                    if !already_warned {
                        warn(&gap);
                    }
                }
            }
        }
    }
}
