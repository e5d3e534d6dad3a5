//! The flags for the log of a long-running process.

use crate::base::telemetry::{self, Format};

use super::CommandError;

const LOGS: &str = "Logs";

/// The format and the level of the log.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = LOGS)]
pub(super) struct LogArgs {
    /// Format of the log on standard error
    #[arg(long, env = "ETCD_WARDEN_LOG_FORMAT", value_name = "FORMAT", default_value = "auto")]
    log_format: Format,
    /// Level of the log: error, warn, info (with rejections), debug (with every review), or a
    /// filter by module
    #[arg(
        long,
        env = "ETCD_WARDEN_LOG_LEVEL",
        value_name = "FILTER",
        default_value = DEFAULT_LEVEL
    )]
    log_level: String,
}

/// Default of `--log-level`.
const DEFAULT_LEVEL: &str = "info";

impl LogArgs {
    /// Omits the messages of a module from the default level, because the user sees the same
    /// information elsewhere.
    pub(super) fn omit(&mut self, module: &str) {
        if self.log_level == DEFAULT_LEVEL {
            self.log_level = format!("{DEFAULT_LEVEL},{module}=warn");
        }
    }

    /// Installs the logger.
    pub(super) fn start(&self) -> Result<(), CommandError> {
        let started = telemetry::init(self.log_format, &self.log_level);
        started.map_err(|_| {
            CommandError::Usage(format!(
                "--log-level {:?} is no filter: write error, warn, info or debug, or such as \
                 info,etcd_warden::webhook::server=debug",
                self.log_level
            ))
        })
    }
}
