//! `serve`: runs the admission server.

#[cfg(test)]
mod advice;

use std::io::{self, IsTerminal};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use clap::ValueEnum;
use clap::builder::BoolishValueParser;
use futures_util::future::join;
use tokio_util::sync::CancellationToken;

use crate::base::pki::{self, Done, Files};
use crate::rules::{RuleLevel, still_enforced};
use crate::webhook::admission::{Audited, Policy};
use crate::webhook::audit::{Format, Rotation, Target};
use crate::webhook::server::{
    self, Clients, Config, Limits, Rules, Server, Source, Tls, TlsVersion,
};

use super::cluster::{
    self, BackgroundTasks, CLUSTER, CONTROLLER, CertificateArgs, ClusterArgs, ControllerArgs,
};
use super::logs::LogArgs;
use super::rules::{EmptyFlagError, EnforcementArgs, RulesArgs, names_nothing, non_blank_items};
use super::values::{address, at_least_one, bytes, duration, host};
use super::{CommandError, NAME, banner, environment, failed, run_until_done, stored, usage};
use crate::base::telemetry;
use crate::base::util::signals::Signals;

/// The flags of `serve`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden serve
  etcd-warden serve --listen '[::]:9443' --tls-cert tls.crt --tls-key tls.key
  etcd-warden serve --certificates self-managed --kubeconfig ~/.kube/config
  etcd-warden serve --rule-levels ports=warn,prod/require-tls=reject
  etcd-warden serve --enforcement warn --audit all --audit-log /var/log/etcd-warden.jsonl

Each flag has an environment variable: --listen is ETCD_WARDEN_LISTEN, and so on. The flag wins.")]
pub(super) struct Args {
    #[command(flatten)]
    listening: ListenArgs,

    #[command(flatten)]
    tls: TlsArgs,

    #[command(flatten)]
    cluster: ClusterArgs,
    /// File with the stored Etcds, for trying the rules about Scales and about several Etcds
    /// without a cluster
    #[arg(
        long,
        env = "ETCD_WARDEN_STORED_ETCDS",
        value_name = "FILE",
        help_heading = CLUSTER
    )]
    stored_etcds: Option<PathBuf>,
    #[command(flatten)]
    managed: CertificateArgs,

    /// Also runs the controller in this process. Never use it next to etcd-druid
    #[arg(
        long,
        env = "ETCD_WARDEN_CONTROLLER",
        help_heading = CONTROLLER,
        value_parser = BoolishValueParser::new()
    )]
    controller: bool,
    #[command(flatten)]
    controlling: ControllerArgs,

    #[command(flatten)]
    auditing: AuditArgs,

    #[command(flatten)]
    enforcing: EnforcementArgs,
    #[command(flatten)]
    rules: RulesArgs,

    #[command(flatten)]
    logs: LogArgs,
}

/// Where the server listens, and how it shuts down.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = LISTENING)]
struct ListenArgs {
    /// Address for HTTPS (/validate, /mutate)
    #[arg(
        long,
        env = "ETCD_WARDEN_LISTEN",
        value_name = "ADDRESS",
        default_value = "127.0.0.1:9443",
        value_parser = address
    )]
    listen: SocketAddr,
    /// Address for plain HTTP (/livez, /readyz, /metrics)
    #[arg(
        long,
        env = "ETCD_WARDEN_PROBES_LISTEN",
        value_name = "ADDRESS",
        default_value = "127.0.0.1:8080",
        value_parser = address
    )]
    probes_listen: SocketAddr,
    /// Number of reviews above 64 KiB at the same time. Others wait, and then get 503, so that the
    /// API server tries again
    #[arg(
        long,
        env = "ETCD_WARDEN_MAX_CONCURRENT",
        value_name = "NUMBER",
        default_value = "16",
        value_parser = at_least_one
    )]
    max_concurrent: usize,
    /// Number of connections at the same time. If there are more, the server closes the one that
    /// was idle longest
    #[arg(
        long,
        env = "ETCD_WARDEN_MAX_CONNECTIONS",
        value_name = "NUMBER",
        default_value = "4096",
        value_parser = at_least_one
    )]
    max_connections: usize,
    /// At shutdown: how long to accept requests, because other machines still send them here
    /// [default: 10s, or 0s if only this machine can connect]
    #[arg(
        long,
        env = "ETCD_WARDEN_DRAIN_TIME",
        value_name = "DURATION",
        value_parser = duration
    )]
    drain_time: Option<Duration>,
    /// At shutdown, after that: how long to wait for open requests and their audit records
    #[arg(
        long,
        env = "ETCD_WARDEN_SHUTDOWN_GRACE",
        value_name = "DURATION",
        default_value = "30s",
        value_parser = duration
    )]
    shutdown_grace: Duration,
}

/// The server's certificate, and the clients that it accepts.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = TLS)]
struct TlsArgs {
    /// Source of the certificate [default: files with --tls-cert, otherwise directory]
    #[arg(long, env = "ETCD_WARDEN_CERTIFICATES", value_name = "SOURCE")]
    certificates: Option<CertificateMode>,
    /// Certificate with its chain, in PEM. Read again if it changes
    #[arg(long, env = "ETCD_WARDEN_TLS_CERT", value_name = "FILE")]
    tls_cert: Option<PathBuf>,
    /// Key of the certificate, in PEM, not encrypted
    #[arg(long, env = "ETCD_WARDEN_TLS_KEY", value_name = "FILE")]
    tls_key: Option<PathBuf>,
    /// Directory for a CA and a certificate that the server creates itself, with --certificates
    /// directory
    #[arg(long, env = "ETCD_WARDEN_CERTS_DIR", value_name = "DIRECTORY", default_value = "certs")]
    certs_dir: PathBuf,
    /// Further names and addresses for that certificate, comma-separated. It always has this
    /// machine's name, loopback, and the address of --listen
    #[arg(
        long,
        env = "ETCD_WARDEN_CERTS_HOSTS",
        value_name = "HOSTS",
        value_delimiter = ',',
        value_parser = host
    )]
    certs_hosts: Vec<String>,
    /// Oldest accepted version of TLS
    #[arg(
        long,
        env = "ETCD_WARDEN_TLS_MIN_VERSION",
        value_name = "VERSION",
        default_value = "1.2"
    )]
    tls_min_version: MinimumVersion,
    /// CA certificates for clients, in PEM. Rejects all other clients [default: accepts every
    /// client]
    #[arg(long, env = "ETCD_WARDEN_CLIENT_CA", value_name = "FILE")]
    client_ca: Option<PathBuf>,
    /// Accepted names in client certificates, comma-separated [default: any]
    #[arg(long, env = "ETCD_WARDEN_CLIENT_NAMES", value_name = "NAMES", value_delimiter = ',')]
    client_names: Vec<String>,
}

/// What the audit log records, and where.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = AUDIT)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
struct AuditArgs {
    /// Which decisions to record. rejections includes tolerated violations, and requests that
    /// override or lift a safeguard
    #[arg(long, env = "ETCD_WARDEN_AUDIT", value_name = "WHICH", default_value = "rejections")]
    audit: AuditScope,
    /// File for the records, one JSON object per line. - means standard output
    #[arg(long, env = "ETCD_WARDEN_AUDIT_LOG", value_name = "FILE", default_value = "-")]
    audit_log: PathBuf,
    /// Size at which the file is rotated, such as 512Ki or 1G
    #[arg(
        long,
        env = "ETCD_WARDEN_AUDIT_MAX_SIZE",
        value_name = "SIZE",
        default_value = "100Mi",
        value_parser = bytes
    )]
    audit_max_size: u64,
    /// Number of rotated files to keep: FILE.1 (the newest), FILE.2 and so on
    #[arg(long, env = "ETCD_WARDEN_AUDIT_MAX_FILES", value_name = "NUMBER", default_value = "5")]
    audit_max_files: u32,
    /// Makes the server not ready while it can't write records
    #[arg(
        long,
        env = "ETCD_WARDEN_AUDIT_REQUIRED",
        value_parser = BoolishValueParser::new()
    )]
    audit_required: bool,
    /// Lets /mutate reject and record a mistake that no other mutating webhook repairs, before the
    /// CRD rejects it without a fix. Needs the second mutating webhook of the registration
    #[arg(
        long,
        env = "ETCD_WARDEN_AUDIT_AFTER_MUTATION",
        value_parser = BoolishValueParser::new()
    )]
    audit_after_mutation: bool,
    /// Also keeps the recent records in ConfigMaps of --namespace, for audit list --from-cluster
    #[arg(
        long,
        env = "ETCD_WARDEN_AUDIT_IN_CLUSTER",
        value_parser = BoolishValueParser::new()
    )]
    audit_in_cluster: bool,
    /// Leaves an Event in the namespace of a rejected request, unless that is a dry run
    #[arg(
        long,
        env = "ETCD_WARDEN_REJECTION_EVENTS",
        value_parser = BoolishValueParser::new()
    )]
    rejection_events: bool,
}

const LISTENING: &str = "Listening";
const TLS: &str = "Certificates";
const AUDIT: &str = "Audit log";

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum CertificateMode {
    /// Created by the server, in --certs-dir
    Directory,
    /// From --tls-cert and --tls-key
    Files,
    /// Signed by a CA in a Secret, which the servers maintain
    SelfManaged,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum MinimumVersion {
    #[value(name = "1.2")]
    V1_2,
    #[value(name = "1.3")]
    V1_3,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum AuditScope {
    Rejections,
    All,
    Off,
}

/// Flags that contradict each other. Every message explains what to do.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum ServeFlagsError {
    #[error(
        "--tls-cert needs --tls-key, and the other way round: give both, or neither to have a \
         certificate made in --certs-dir"
    )]
    HalfAPair,
    #[error("--certificates files needs --tls-cert and --tls-key: give both")]
    FilesWithoutFiles,
    #[error(
        "--tls-cert and --tls-key are for --certificates files: leave them out, or give \
         --certificates files"
    )]
    FilesNotUsed,
    #[error("--certs-hosts is for the certificate that the server makes in --certs-dir: remove it")]
    HostsNotUsed,
    #[error(transparent)]
    Cluster(#[from] cluster::ClusterFlagsError),
    #[error(
        "--stored-etcds is for a server without a cluster, and this one watches the Etcds of its \
         own: leave it out"
    )]
    StoredWithCluster,
    #[error("--client-names needs --client-ca: give the CA that signs the clients' certificates")]
    NamesWithoutCa,
    #[error(
        "--audit-required needs a file that is written: give one with --audit-log, and not --audit \
         off; what becomes of standard output is not known here"
    )]
    RequiredWithoutFile,
    #[error(
        "{0} needs a cluster: run in a pod whose service account token is mounted, or give \
         --kubeconfig"
    )]
    NoCluster(&'static str),
    #[error("--rejection-events makes its Events from audit records: don't give --audit off")]
    EventsWithoutRecords,
    #[error(
        "--listen and --probes-listen are both {0}: give two ports, HTTPS and plain HTTP don't \
         share one"
    )]
    SamePort(SocketAddr),
    #[error(transparent)]
    EmptyFlag(#[from] EmptyFlagError),
}

/// Default of `--drain-time` if other machines can connect: other machines take some seconds to
/// notice the shutdown.
const DRAIN_TIME: Duration = Duration::from_secs(10);

/// What standard output is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StdoutUse {
    /// A person reads the banner, and the decisions as text.
    Terminal,
    /// A program reads the audit log there.
    AuditLog,
    /// Only the banner.
    Unused,
}

impl StdoutUse {
    fn from_args(args: &Args) -> Self {
        match (io::stdout().is_terminal(), args.prints_audit_log()) {
            (true, _) => Self::Terminal,
            (false, true) => Self::AuditLog,
            (false, false) => Self::Unused,
        }
    }
}

/// Runs the server until a shutdown signal.
pub(super) fn run(mut args: Args) -> Result<(), CommandError> {
    check_flags(&args).map_err(usage)?;
    if args.prints_audit_log() && StdoutUse::from_args(&args) == StdoutUse::Terminal {
        // Silence the log line for each decision: the terminal already shows the audit records.
        args.logs.omit("etcd_warden::webhook::server::log");
    }

    args.logs.start()?;
    environment::warn_of_unknown(&<Args as clap::Args>::augment_args(clap::Command::new(NAME)));
    run_until_done(serve(args))
}

async fn serve(args: Args) -> Result<(), CommandError> {
    let signals = Signals::listen_as_daemon().map_err(failed)?;
    let managed =
        (args.certificate_mode() == CertificateMode::SelfManaged).then_some(&args.managed);
    let controller = args.controller.then_some(&args.controlling);
    let mut policy = args.policy()?;
    let etcds_from_file = args.stored_etcds.as_deref().map(stored::read).transpose()?;

    let mut background =
        BackgroundTasks::serving(&args.cluster, managed, controller).await.map_err(failed)?;
    let output = StdoutUse::from_args(&args);
    policy.rules = args.rules.settings(background.controller_user.clone());
    background.keep_etcds(policy.clone(), etcds_from_file);
    if args.keeps_records_in_cluster() {
        background.keep_records(&args.cluster);
    }
    if args.auditing.rejection_events {
        background.send_events();
    }
    log_levels(&policy);

    let operator = policy.rules.operator();
    let rules = Arc::new(Rules { policy, stored: background.stored.clone() });
    let (config, own_files) = build_config(args, output, &background, rules).map_err(failed)?;
    let mut server = Server::bind(config).map_err(failed)?;
    // The recipients copy audit records to ConfigMaps and Events. They stop only after the server,
    // so that they get the records of its last requests.
    let server_stopped = CancellationToken::new();
    let recipients = background.run_recipients(&server_stopped);
    for (name, task) in background.tasks(&server.shutdown()) {
        server.attach(name, task);
    }

    let addresses = server.addresses();
    // Only a server with its own certificate prints the banner, which has the addresses too.
    let shows_banner_on_terminal = output == StdoutUse::Terminal && own_files.is_some();
    if !shows_banner_on_terminal {
        tracing::info!(https = %addresses.https, probes = %addresses.probes, version = env!("CARGO_PKG_VERSION"), "listening");
    }
    if output != StdoutUse::AuditLog
        && let Some((files, done)) = &own_files
    {
        banner::print(addresses, files, *done, operator);
    }

    let shutdown = server.shutdown();
    let serving = async {
        let ended = server.run().await;
        server_stopped.cancel();
        ended
    };
    tokio::select! {
        (ended, _) = join(serving, recipients) => ended.map_err(failed),
        // The first signal drains the server. `end` returns only at the second signal.
        number = signals.end(|| shutdown.drain()) => Err(CommandError::Signal(number)),
    }
}

impl Args {
    /// Returns the policy for reviews, without the settings that depend on a controller in this
    /// process.
    fn policy(&self) -> Result<Policy, CommandError> {
        Ok(Policy {
            audited: match self.auditing.audit {
                AuditScope::Rejections => Audited::Rejections,
                AuditScope::All => Audited::All,
                AuditScope::Off => Audited::Nothing,
            },
            audits_after_mutation: self.auditing.audit_after_mutation,
            ..self.enforcing.apply(self.rules.levels.policy(&self.controlling.allowed)?)
        })
    }
}

/// Logs the levels that are set, and who still rejects the mistakes of the lowered rules.
fn log_levels(policy: &Policy) {
    let levels: Vec<String> = policy.levels.settings().iter().map(ToString::to_string).collect();
    if !levels.is_empty() {
        tracing::info!(levels = %levels.join(","), "rule levels");
    }
    for setting in policy.levels.ended() {
        tracing::warn!(entry = %setting, "a rule level has ended: remove it, or give it a later date");
    }
    let flags = [
        ("--allowed-images", "image-allowed", !policy.rules.allowed_images.is_empty()),
        ("--deletion-protection", "deletion-protected", policy.rules.deletion_protection),
    ];
    for (flag, rule, is_given) in flags {
        let is_on = |(id, level): (&str, RuleLevel)| id == rule && level != RuleLevel::Off;
        if is_given && !policy.levels.in_use().any(is_on) {
            tracing::warn!(flag, rule, "a flag has no effect, since its rule's level is off");
        }
    }
    for (by, rules) in still_enforced(&policy.levels, &policy.rules) {
        tracing::warn!(rules = %rules.join(","), by, "lowered rules are still enforced, at least in part");
    }
}

impl Args {
    fn certificate_mode(&self) -> CertificateMode {
        let usual = if self.tls.tls_cert.is_some() {
            CertificateMode::Files
        } else {
            CertificateMode::Directory
        };
        self.tls.certificates.unwrap_or(usual)
    }

    fn keeps_records_in_cluster(&self) -> bool {
        self.auditing.audit_in_cluster && self.auditing.audit != AuditScope::Off
    }

    fn prints_audit_log(&self) -> bool {
        self.auditing.audit != AuditScope::Off && self.auditing.audit_log.as_os_str() == "-"
    }
}

fn check_flags(args: &Args) -> Result<(), ServeFlagsError> {
    let Args { listening, tls, auditing, .. } = args;
    let mode = args.certificate_mode();
    let has_files = tls.tls_cert.is_some();
    let to_stdout = auditing.audit_log.as_os_str() == "-";
    let contradictions = [
        (tls.tls_cert.is_some() != tls.tls_key.is_some(), ServeFlagsError::HalfAPair),
        (mode == CertificateMode::Files && !has_files, ServeFlagsError::FilesWithoutFiles),
        (mode != CertificateMode::Files && has_files, ServeFlagsError::FilesNotUsed),
        (
            mode != CertificateMode::Directory && !tls.certs_hosts.is_empty(),
            ServeFlagsError::HostsNotUsed,
        ),
        (!tls.client_names.is_empty() && tls.client_ca.is_none(), ServeFlagsError::NamesWithoutCa),
        (
            auditing.audit_required && (to_stdout || auditing.audit == AuditScope::Off),
            ServeFlagsError::RequiredWithoutFile,
        ),
        (
            args.stored_etcds.is_some() && args.cluster.is_available(),
            ServeFlagsError::StoredWithCluster,
        ),
        (
            args.keeps_records_in_cluster() && !args.cluster.is_available(),
            ServeFlagsError::NoCluster("--audit-in-cluster"),
        ),
        (
            auditing.rejection_events && !args.cluster.is_available(),
            ServeFlagsError::NoCluster("--rejection-events"),
        ),
        (
            auditing.rejection_events && auditing.audit == AuditScope::Off,
            ServeFlagsError::EventsWithoutRecords,
        ),
        (names_nothing(&tls.client_names), EmptyFlagError("--client-names").into()),
        (
            share_a_port(listening.listen, listening.probes_listen),
            ServeFlagsError::SamePort(listening.listen),
        ),
    ];

    if let Some((_, contradiction)) = contradictions.into_iter().find(|(found, _)| *found) {
        return Err(contradiction);
    }

    args.rules.check()?;
    if args.controller {
        args.controlling.check(&args.cluster)?;
    }
    if mode == CertificateMode::SelfManaged {
        args.managed.check(&args.cluster)?;
    }
    Ok(())
}

fn share_a_port(one: SocketAddr, other: SocketAddr) -> bool {
    let overlap =
        one.ip() == other.ip() || one.ip().is_unspecified() || other.ip().is_unspecified();
    // Port 0 asks the system for any free port.
    one.port() != 0 && one.port() == other.port() && overlap
}

/// Converts the flags to the server's configuration. This is the only place for that conversion.
fn build_config(
    args: Args,
    output: StdoutUse,
    background: &BackgroundTasks,
    rules: Arc<Rules>,
) -> Result<(Config, OwnFiles), pki::CertsError> {
    let mode = args.certificate_mode();
    let Args { listening, tls, auditing, .. } = args;

    let (source, own_files) = match (mode, tls.tls_cert, tls.tls_key) {
        (CertificateMode::SelfManaged, ..) => {
            (Source::CertificateHandle(background.held.clone()), None)
        }
        (_, Some(certificate), Some(key)) => (Source::Files { certificate, key }, None),
        _ => own_certificate(&tls.certs_dir, tls.certs_hosts, listening.listen)?,
    };
    let minimum = match tls.tls_min_version {
        MinimumVersion::V1_2 => TlsVersion::V1_2,
        MinimumVersion::V1_3 => TlsVersion::V1_3,
    };

    let clients = tls.client_ca.map(|ca| Clients { ca, names: non_blank_items(tls.client_names) });
    let AuditArgs { audit, audit_log, audit_max_size, audit_max_files, .. } = auditing;
    let to_stdout = audit_log.as_os_str() == "-";
    let (target, format) = match (to_stdout, output) {
        (true, StdoutUse::Terminal) => {
            (Target::Stdout, Format::Text { coloured: telemetry::colours() })
        }
        (true, _) => (Target::Stdout, Format::Json),
        (false, _) => {
            let rotation = Rotation { max_bytes: audit_max_size, max_files: audit_max_files };
            (Target::File(audit_log, rotation), Format::Json)
        }
    };

    let ListenArgs { listen, probes_listen, max_concurrent, max_connections, .. } = listening;
    let default_drain_time = if listen.ip().is_loopback() { Duration::ZERO } else { DRAIN_TIME };
    let config = Config {
        listen,
        probes_listen,
        tls: Tls { source, clients, minimum, poll: Tls::POLL },
        audit: (audit != AuditScope::Off).then_some(server::Audit {
            target,
            format,
            required: auditing.audit_required,
        }),
        limits: Limits { max_concurrent, max_connections, ..Limits::default() },
        drain_time: listening.drain_time.unwrap_or(default_drain_time),
        shutdown_grace: listening.shutdown_grace,
        validate: rules,
        attached: background.attached.clone(),
    };
    Ok((config, own_files))
}

/// The files of a server that creates its own certificate, and how this start has changed the
/// files.
type OwnFiles = Option<(Files, Done)>;

fn own_certificate(
    directory: &std::path::Path,
    mut hosts: Vec<String>,
    listen: SocketAddr,
) -> Result<(Source, OwnFiles), pki::CertsError> {
    // No client connects to 0.0.0.0 or [::].
    if !listen.ip().is_unspecified() {
        hosts.push(listen.ip().to_string());
    }

    let (files, done) = pki::ensure_for_hosts(directory, &hosts, SystemTime::now())?;
    match done {
        Done::Reused | Done::Made => {}
        Done::AddedHosts => {
            tracing::info!(hosts = %hosts.join(","), "serving certificate extended");
        }
        Done::RenewedCertificate => {
            tracing::warn!(certificate = %files.certificate.display(), "serving certificate had expired: made again from the same CA");
        }
        Done::RenewedCa => {
            tracing::warn!(ca = %files.ca_certificate.display(), "CA had expired: made again, clients must trust the new one");
        }
    }

    let source = Source::Files { certificate: files.certificate.clone(), key: files.key.clone() };
    Ok((source, Some((files, done))))
}
