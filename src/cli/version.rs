//! `version`: prints the version of the program.

use serde_json::json;

use super::format::Output;
use super::output::print_as_is;
use super::{CommandError, NAME, VERSION};

/// The flags of `version`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  etcd-warden version -o json")]
pub(super) struct Args {
    /// Output format
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    output: Output,
}

pub(super) fn run(args: &Args) -> Result<(), CommandError> {
    let commit = VERSION.split(['(', ')']).nth(1);
    let document =
        args.output.document(&json!({"version": env!("CARGO_PKG_VERSION"), "commit": commit}))?;
    print_as_is(document.unwrap_or_else(|| format!("{NAME} {VERSION}\n")).as_bytes())
}
