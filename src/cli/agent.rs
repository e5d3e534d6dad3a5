//! `agent`: runs as the first process in a member's container.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use crate::agent::etcd::local::Local;
use crate::agent::etcd::tls::{Mode, Modes, Mounted};
use crate::agent::install::copy_to;
use crate::agent::process::child::Binary;
use crate::agent::report::api::{ApiServer, Identity};
use crate::agent::report::probes;
use crate::agent::run::{Agent, Context};
use crate::agent::volume::Volume;
use crate::base::kubernetes::Cluster;
use crate::base::member::security::{PASSWORD, ROOT};
use crate::base::member::{PasswordRef, Scheme};
use crate::base::telemetry::{self, Format};
use crate::base::util::signals::Signals;
use crate::etcd_client::EtcdUser;

use super::{CommandError, failed, run_until_done};

/// The flags of `agent`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden agent --copy-to /warden/etcd-warden
  etcd-warden agent --etcd-name c2 --service-endpoints http://c2-client.prod.svc:2379

The controller writes both into the pods that it creates.")]
pub(super) struct Args {
    /// Copies this program to FILE and exits. Containers of members get it this way
    #[arg(long, help_heading = INSTALLATION, value_name = "FILE", exclusive = true)]
    copy_to: Option<PathBuf>,
    /// Name of the Etcd that the member belongs to
    #[arg(long, help_heading = MEMBER, value_name = "NAME", required_unless_present = "copy_to")]
    etcd_name: Option<String>,
    /// URLs for clients of the cluster: the client Service, then the endpoints of the source
    #[arg(
        long,
        help_heading = MEMBER,
        value_name = "URL,…",
        value_delimiter = ',',
        required_unless_present = "copy_to"
    )]
    service_endpoints: Vec<String>,
    /// Directory with the member's volume
    #[arg(long, help_heading = MEMBER, value_name = "DIRECTORY", default_value = "/var/etcd/data")]
    data_dir: PathBuf,
    /// Address to listen on [default: all addresses of the pod]
    #[arg(long, help_heading = MEMBER, value_name = "ADDRESS")]
    listen: Option<IpAddr>,
    /// Has certificates for this port, and still listens without TLS: peers, clients
    #[arg(long, help_heading = MEMBER, value_name = "PORT", hide_possible_values = true)]
    plain: Vec<AgentPort>,
    /// Lets etcd create its own certificates for this port: peers, clients
    #[arg(long, help_heading = MEMBER, value_name = "PORT", hide_possible_values = true)]
    auto_tls: Vec<AgentPort>,
    /// Secret with the password of root, for members of other owners
    #[arg(long, help_heading = MEMBER, value_name = "NAME")]
    password_secret: Option<String>,
    /// Key of the password in that Secret
    #[arg(long, help_heading = MEMBER, value_name = "KEY", default_value = PASSWORD)]
    password_key: String,
    /// How long a login with a password lasts [default: 600]
    #[arg(long, help_heading = MEMBER, value_name = "SECONDS")]
    token_lifetime: Option<u64>,
    /// Gives etcd a further setting, as in spec.etcd.settings
    #[arg(long, help_heading = MEMBER, value_name = "NAME=VALUE", value_parser = parse_setting)]
    setting: Vec<(String, String)>,
    /// Waits at least so long for each answer of its own etcd
    #[arg(
        long,
        help_heading = MEMBER,
        value_name = "SECONDS",
        default_value_t = 0,
        hide_default_value = true
    )]
    health_timeout: u64,
    /// Is only ready while it can commit a write
    #[arg(long, help_heading = MEMBER)]
    write_check: bool,
    /// Kubernetes cluster [default: the one that this pod runs in]
    #[arg(long, help_heading = POD, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Begins a join again if it makes no progress for so long
    #[arg(long, help_heading = MEMBER, value_name = "SECONDS", default_value_t = 300)]
    stalled_after: u64,
    /// Name of the pod
    #[arg(
        long,
        help_heading = POD,
        env = "POD_NAME",
        value_name = "NAME",
        required_unless_present = "copy_to"
    )]
    pod_name: Option<String>,
    /// Namespace of the pod
    #[arg(
        long,
        help_heading = POD,
        env = "POD_NAMESPACE",
        value_name = "NAME",
        required_unless_present = "copy_to"
    )]
    pod_namespace: Option<String>,
    /// UID of the pod
    #[arg(
        long,
        help_heading = POD,
        env = "POD_UID",
        value_name = "UID",
        required_unless_present = "copy_to"
    )]
    pod_uid: Option<String>,
    /// Format of the log. Lines of etcd stay as they are
    #[arg(
        long,
        help_heading = LOGS,
        value_name = "FORMAT",
        default_value = "auto",
        hide_possible_values = true
    )]
    log_format: Format,
    /// Level of the log, for example debug
    #[arg(long, help_heading = LOGS, value_name = "LEVEL", default_value = "info")]
    log_level: String,
}

/// A port of etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum AgentPort {
    Peers,
    Clients,
}

fn parse_setting(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) =
        text.split_once('=').ok_or("write NAME=VALUE, such as election-timeout=2500")?;
    Ok((name.to_owned(), value.to_owned()))
}

const INSTALLATION: &str = "Installation";
const MEMBER: &str = "Member";
const POD: &str = "Pod and cluster";
const LOGS: &str = "Logs";

pub(super) fn run(args: Args) -> Result<(), CommandError> {
    if let Some(path) = &args.copy_to {
        return copy_to(path).map_err(|error| {
            failed(format!("can't copy this program to {}: {error}", path.display()))
        });
    }

    telemetry::init(args.log_format, &args.log_level).map_err(|error| {
        CommandError::Usage(format!("--log-level {:?}: {error}", args.log_level))
    })?;
    run_until_done(run_agent(args))
}

async fn run_agent(args: Args) -> Result<(), CommandError> {
    let signals =
        Signals::listen().map_err(|error| failed(format!("can't listen for signals: {error}")))?;
    let Some(cluster) = Cluster::connect(args.kubeconfig.as_deref()).await.map_err(failed)? else {
        return Err(failed(
            "an agent needs its pod's service account token: set automountServiceAccountToken: \
             true",
        ));
    };

    let address = args.listen.unwrap_or_else(all_addresses);
    let stop = CancellationToken::new();
    // The probe server gets its port from the agent, which first has to read the configuration.
    let (port_sender, probe_port) = oneshot::channel();
    let settings =
        args.setting.iter().map(|(name, value)| (name.clone(), value.as_str().into())).collect();

    let context = build_context(args, cluster, address, port_sender).await;
    let probes = tokio::spawn(probes::serve(address, probe_port, Arc::clone(&context.local)));
    let reaper = tokio::spawn(crate::agent::process::reap::run());
    let work = Agent::new(context).with_settings(settings).run(stop.clone());

    let done = tokio::select! {
        done = work => done,
        number = signals.end(|| stop.cancel()) => return Err(CommandError::Signal(number)),
        ended = probes => Err(io::Error::other(format!("the probes ended: {ended:?}"))),
        ended = reaper => Err(io::Error::other(format!("reaping ended: {ended:?}"))),
    };
    done.map_err(failed)
}

async fn build_context(
    args: Args,
    cluster: Cluster,
    address: IpAddr,
    port_sender: oneshot::Sender<u16>,
) -> Context {
    let identity = Identity {
        etcd: args.etcd_name.unwrap_or_default(),
        namespace: args.pod_namespace.unwrap_or_default(),
        pod: args.pod_name.unwrap_or_default(),
        uid: args.pod_uid.unwrap_or_default(),
    };

    let search_path = std::env::var_os("PATH").unwrap_or_default();
    let mode = |port| Mode {
        listens_without_tls: args.plain.contains(&port),
        is_automatic: args.auto_tls.contains(&port),
    };
    let modes = Modes {
        peers: mode(AgentPort::Peers),
        clients: mode(AgentPort::Clients),
        token_seconds: args.token_lifetime,
    };

    let api = ApiServer::new(cluster.client, identity.clone());
    let user = args
        .password_secret
        .map(|secret| root_user(api.clone(), PasswordRef::new(secret, args.password_key)));
    let mounted =
        Mounted::below(Path::new("/")).of_pod(&identity.etcd, &identity.namespace, modes, user);
    let mut endpoints = args.service_endpoints;

    // With `--plain clients`, the client Service (the first endpoint) may lead to a member with or
    // without TLS. So also try the Service by plain HTTP.
    if modes.clients.listens_without_tls
        && let Some(service) = endpoints.first()
    {
        let plain = Scheme::Http.applied_to(service);
        endpoints.push(plain);
    }

    let local_address =
        if address.is_unspecified() { IpAddr::V4(Ipv4Addr::LOCALHOST) } else { address };

    Context {
        pod: identity.pod,
        api,
        endpoints,
        volume: Volume::new(&args.data_dir),
        binary: Binary::find(&search_path).await.map_err(|error| error.to_string()),
        local: Arc::new(
            Local::new(mounted.clone(), url_host(local_address))
                .with_health_check(Duration::from_secs(args.health_timeout), args.write_check),
        ),
        mounted,
        listen: url_host(address),
        progress_timeout: Duration::from_secs(args.stalled_after),
        tell_port: Some(port_sender),
    }
}

/// Returns the user root, whose password is read for each login.
fn root_user(api: ApiServer, secret: PasswordRef) -> EtcdUser {
    let password = move || {
        let api = api.clone();
        let secret = secret.clone();
        async move { Ok(api.read_password(&secret).await?) }.boxed()
    };
    EtcdUser { name: ROOT.to_owned(), password: Box::new(password) }
}

fn url_host(address: IpAddr) -> String {
    match address {
        IpAddr::V4(address) => address.to_string(),
        IpAddr::V6(address) => format!("[{address}]"),
    }
}

/// Returns `::`, or `0.0.0.0` on a machine without IPv6.
fn all_addresses() -> IpAddr {
    let six = IpAddr::V6(Ipv6Addr::UNSPECIFIED);
    let has_six = std::net::TcpListener::bind((six, 0)).is_ok();
    if has_six { six } else { IpAddr::V4(Ipv4Addr::UNSPECIFIED) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipv6_addresses_have_brackets_in_urls() {
        assert_eq!(url_host("::1".parse().unwrap()), "[::1]");
        assert_eq!(url_host("0.0.0.0".parse().unwrap()), "0.0.0.0");
    }
}
