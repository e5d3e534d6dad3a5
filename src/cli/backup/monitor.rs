//! The output of `backup list` and `backup verify` for monitoring: an exit status by age, JSON, and
//! metrics.

use std::sync::atomic::AtomicI64;
use std::time::Duration;

use clap::ValueEnum;
use jiff::Timestamp;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use serde_json::Value;

use super::{failed, shown};
use crate::cli::CommandError;
use crate::cli::format::{pretty_json, printable_yaml};
use crate::cli::output::print_as_is;
use crate::cli::values::duration;

const MONITORING: &str = "Monitoring";

/// The flags for monitoring.
#[derive(Debug, clap::Args)]
pub(super) struct MonitorArgs {
    /// Fails if the newest state that can be recovered is older. An idle cluster's is up to five
    /// minutes old
    #[arg(long, value_name = "DURATION", value_parser = duration, help_heading = MONITORING)]
    max_age: Option<Duration>,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", default_value = "text", help_heading = MONITORING)]
    output: Output,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Output {
    /// For people
    Text,
    /// One JSON object, also after a failure
    Json,
    /// The same object in YAML
    Yaml,
    /// Metrics for the textfile collector of Prometheus' node exporter, also after a failure
    Prometheus,
}

/// The report of a command, which is printed even if the command fails.
#[derive(Debug, Default)]
pub(super) struct MonitorReport {
    pub(super) text: String,
    pub(super) json: serde_json::Map<String, Value>,
    /// The time of the newest state that can be recovered.
    pub(super) newest: Option<Timestamp>,
}

impl MonitorArgs {
    /// Fails if a state is too old.
    pub(super) fn check_age(&self, newest: Timestamp) -> Result<(), CommandError> {
        let age = Timestamp::now().duration_since(newest);
        if self.max_age.is_none_or(|most| age.is_negative() || age.unsigned_abs() <= most) {
            return Ok(());
        }

        Err(CommandError::Failed(format!(
            "the newest backup is of {} UTC, {} s ago, which exceeds --max-age: check that backup \
             run is running",
            shown(newest),
            age.as_secs()
        )))
    }

    /// Prints the report of a command, and passes its result on.
    pub(super) fn print(
        &self,
        command: &str,
        report: MonitorReport,
        result: Result<(), CommandError>,
    ) -> Result<(), CommandError> {
        let MonitorReport { text, mut json, newest } = report;
        let text = match self.output {
            Output::Text => text,
            Output::Json | Output::Yaml => {
                json.insert("ok".to_owned(), result.is_ok().into());
                json.insert(
                    "error".to_owned(),
                    result.as_ref().err().map(ToString::to_string).into(),
                );
                json.insert(
                    "newest".to_owned(),
                    newest.map(|newest| format!("{newest:.0}")).into(),
                );
                if self.output == Output::Yaml {
                    printable_yaml(&json)?
                } else {
                    pretty_json(&json)?
                }
            }
            Output::Prometheus => encode_metrics(command, newest, result.is_ok())?,
        };

        let printed = print_as_is(text.as_bytes());
        result.and(printed)
    }
}

fn encode_metrics(
    command: &str,
    newest: Option<Timestamp>,
    is_ok: bool,
) -> Result<String, CommandError> {
    let mut registry = Registry::with_prefix(format!("etcd_warden_backup_{command}"));
    for (name, help, value) in [
        ("success", "Whether the command has succeeded", i64::from(is_ok)),
        ("timestamp_seconds", "When it ran", Timestamp::now().as_second()),
        (
            "newest_timestamp_seconds",
            "Time of the newest state that can be recovered, or 0",
            newest.map_or(0, Timestamp::as_second),
        ),
    ] {
        let gauge = Gauge::<i64, AtomicI64>::default();
        gauge.set(value);
        registry.register(name, help, gauge);
    }

    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &registry).map_err(failed)?;
    Ok(text)
}
