//! `report`: writes an archive for a bug report.

use std::fs::{self};
use std::io::ErrorKind;
use std::path::PathBuf;

use jiff::Timestamp;

use super::output::print_as_is;
use super::which::EtcdArgs;
use super::{CommandError, VERSION};
use crate::admin::remote::report::Report;
use crate::backup::replay::create_private;
use crate::base::telemetry::warn;

/// The flags of `report`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden report main -n shop

The archive has versions, objects, events and container logs. It reads no Secret. Names of
objects, hosts, buckets and users stay in it, so look at it before you publish it.")]
pub(super) struct Args {
    #[command(flatten)]
    etcd: EtcdArgs,
    /// The zip file to create [default: report-NAMESPACE-NAME-TIME.zip]
    #[arg(short, long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Namespace in which etcd-warden is installed
    #[arg(long, value_name = "NAME", default_value = "etcd-warden")]
    controller_namespace: String,
}

pub(super) async fn report(args: Args) -> Result<(), CommandError> {
    let remote = args.etcd.connect().await?;
    let report = Report::collect(&remote, &args.controller_namespace, VERSION).await?;

    let title = format!(
        "report-{}-{}-{}",
        remote.namespace,
        remote.name,
        Timestamp::now().strftime("%Y%m%d-%H%M%S")
    );
    let path = args.file.unwrap_or_else(|| format!("{title}.zip").into());
    let failed = |why: &dyn std::fmt::Display| {
        CommandError::Failed(format!(
            "can't write {}: {why}; choose another --file",
            path.display()
        ))
    };

    let file = create_private(&path).map_err(|error| {
        if error.kind() == ErrorKind::AlreadyExists { failed(&"it exists") } else { failed(&error) }
    })?;
    if let Err(error) = report.write(file, &title) {
        // Half an archive can't be opened.
        let _ = fs::remove_file(&path);
        return Err(failed(&error));
    }

    for why in &report.missing {
        warn(&format!("the report is incomplete: {why}"));
    }
    print_as_is(format!("Wrote {}. Look at it before you publish it.\n", path.display()).as_bytes())
}
