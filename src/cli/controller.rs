//! `controller`: runs only the controller, in a process that answers no reviews.

use std::net::SocketAddr;

use crate::webhook::server::ProbeServer;

use super::cluster::{BackgroundTasks, ClusterArgs, ControllerArgs};
use super::logs::LogArgs;
use super::values::address;
use super::{CommandError, NAME, environment, failed, run_until_done, usage};
use crate::base::util::signals::Signals;

/// The flags of `controller`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden controller --agent-image registry.example/etcd-warden:0.8.0
  etcd-warden controller --kubeconfig ~/.kube/config --agent-image etcd-warden:0.8.0

It waits while etcd-druid runs.
Each flag has an environment variable: --agent-image is ETCD_WARDEN_AGENT_IMAGE, and so on.")]
pub(super) struct Args {
    /// Address for plain HTTP (/livez, /readyz, /metrics)
    #[arg(
        long,
        env = "ETCD_WARDEN_PROBES_LISTEN",
        value_name = "ADDRESS",
        help_heading = "Listening",
        default_value = "127.0.0.1:8080",
        value_parser = address
    )]
    probes_listen: SocketAddr,
    #[command(flatten)]
    cluster: ClusterArgs,
    #[command(flatten)]
    controller: ControllerArgs,
    #[command(flatten)]
    logs: LogArgs,
}

/// Runs the controller until a shutdown signal.
pub(super) fn run(args: Args) -> Result<(), CommandError> {
    args.controller.check(&args.cluster).map_err(usage)?;
    args.logs.start()?;
    environment::warn_of_unknown(&<Args as clap::Args>::augment_args(clap::Command::new(NAME)));
    run_until_done(control(args))
}

async fn control(args: Args) -> Result<(), CommandError> {
    let signals = Signals::listen_as_daemon().map_err(failed)?;
    let background =
        BackgroundTasks::controlling(&args.cluster, &args.controller).await.map_err(failed)?;
    let mut server = ProbeServer::bind(args.probes_listen, &background.attached).map_err(failed)?;
    let shutdown = server.shutdown();
    for (name, task) in background.tasks(&shutdown) {
        server.attach(name, task);
    }

    tracing::info!(probes = %server.address(), version = env!("CARGO_PKG_VERSION"), "listening");
    tokio::select! {
        ended = server.run() => ended.map_err(failed),
        number = signals.end(|| shutdown.drain()) => Err(CommandError::Signal(number)),
    }
}
