//! `audit`: reads the server's audit log.

pub(super) mod cluster;
mod columns;
mod list;
mod logs;
mod numbered;
mod replay;
mod report;
mod select;
mod show;
mod summary;
mod table;

use clap::Subcommand;

use super::CommandError;

/// Help heading of the output flags.
const OUTPUT: &str = "Output";

/// The flags of `audit`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  etcd-warden audit list --since 2h audit.log
  etcd-warden audit summary --from-cluster
  etcd-warden audit report --since 7d --html rejected.html audit.log")]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// List the records, newest last
    List(list::Args),
    /// Show one record with its manifest and its mistakes
    Show(show::Args),
    /// Count the records by rule, namespace, user and time
    Summary(summary::Args),
    /// Write an HTML page about the rejected manifests
    Report(report::Args),
    /// Check the recorded reviews again, and show what would change
    Replay(replay::Args),
}

/// Runs the subcommand.
pub(super) fn run(args: Args) -> Result<(), CommandError> {
    match args.command {
        Command::List(args) => list::run(&args),
        Command::Show(args) => show::run(&args),
        Command::Summary(args) => summary::run(&args),
        Command::Report(args) => report::run(&args),
        Command::Replay(args) => replay::run(&args),
    }
}

/// Parses the value of a flag that limits how many items are printed.
fn how_many(text: &str) -> Result<usize, String> {
    text.parse().map_err(|_| "write how many, a number from 0 on, such as 20".to_owned())
}
