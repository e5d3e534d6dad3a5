//! Opens the audit logs that the command line names.

use std::path::PathBuf;

use super::cluster::{FromCluster, IN_CLUSTER};
use crate::admin::audit::query::{Follow, LogError, Reader, Selector};
use crate::base::telemetry::warn;
use crate::base::text::in_shell;
use crate::cli::{CommandError, usage};

/// The audit logs to read.
#[derive(Debug, clap::Args)]
pub(super) struct Logs {
    /// Audit logs or their folders. Also reads rotated files (LOG.1 and so on). - means standard
    /// input [default: the file in `ETCD_WARDEN_AUDIT_LOG`]
    #[arg(value_name = "LOG", env = "ETCD_WARDEN_AUDIT_LOG")]
    paths: Vec<PathBuf>,
    #[command(flatten)]
    cluster: FromCluster,
    /// Kubeconfig file for --from-cluster [default: KUBECONFIG, or ~/.kube/config]
    #[arg(long, value_name = "FILE", requires = "from_cluster", help_heading = IN_CLUSTER)]
    kubeconfig: Option<PathBuf>,
    /// Context of the kubeconfig [default: the current one]
    #[arg(long, value_name = "NAME", requires = "from_cluster", help_heading = IN_CLUSTER)]
    context: Option<String>,
}

impl Logs {
    pub(super) fn is_empty(&self) -> bool {
        self.paths.is_empty() && self.cluster.from_cluster.is_none()
    }

    /// Returns the arguments that name the logs, quoted for a shell.
    pub(super) fn in_shell(&self) -> String {
        let flags = [
            ("--from-cluster", self.cluster.from_cluster.clone()),
            ("--kubeconfig", self.kubeconfig.as_ref().map(|file| file.display().to_string())),
            ("--context", self.context.clone()),
        ];
        let flags = flags
            .into_iter()
            .filter_map(|(flag, value)| Some(format!("{flag}={}", in_shell(&value?))));
        let paths = self.paths.iter().map(|path| in_shell(&path.to_string_lossy()));
        flags.chain(paths).collect::<Vec<_>>().join(" ")
    }

    /// Opens the logs, and warns of files that aren't read.
    pub(super) fn open(&self, selector: Selector, follow: Follow) -> Result<Reader, CommandError> {
        if self.is_empty() {
            return Err(usage(
                "no log is named: give --from-cluster, a file or folder, or - to read what comes \
                 in (kubectl logs ... | etcd-warden audit ... -)",
            ));
        }

        let mut reader = Reader::open(&self.paths, selector, follow).map_err(|error| {
            let hint = ". To name the servers' namespace, write --from-cluster=NAMESPACE";
            match (&error, &self.cluster.from_cluster) {
                // In `--from-cluster NAMESPACE`, without `=`, the namespace is taken for a file.
                (LogError::Missing(_), Some(_)) => {
                    CommandError::Unreadable(format!("{error}{hint}"))
                }
                _ => error.into(),
            }
        })?;
        if reader.reads_stdout() {
            return Err(usage(
                "standard output is a log that is read: the answer would be in the log; write it \
                 to another file",
            ));
        }

        let kubeconfig = self.kubeconfig.as_deref();
        self.cluster.add_to(&mut reader, kubeconfig, self.context.as_deref(), follow)?;
        for note in reader.describe_unread_files() {
            warn(&note);
        }
        Ok(reader)
    }
}

impl From<LogError> for CommandError {
    fn from(error: LogError) -> Self {
        Self::Unreadable(error.to_string())
    }
}
