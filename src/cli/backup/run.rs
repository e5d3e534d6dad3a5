//! `backup run`: backs up the etcd of this machine.

use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::SignedDuration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use url::Url;
use zeroize::Zeroizing;

use super::{ETCD, StoreAccess, failed};
use crate::backup::data_dir::wal;
use crate::backup::listing::list_while_without_data;
use crate::backup::note::TIMELINES;
use crate::backup::report::{self, OwnPod};
use crate::backup::retention::{Fulls, Retention};
use crate::backup::ship::{Backup, EtcdName, FullsDue, Session, ShipError, State};
use crate::backup::store::{Location, Mounted, Store, StoreError};
use crate::backup::supervisor::earlier_error;
use crate::base::member::MemberId;
use crate::base::member::security::without_line_end;
use crate::base::text::file::FileText;
use crate::base::util::signals::Signals;
use crate::cli::etcd_access::with_default_scheme;
use crate::cli::logs::LogArgs;
use crate::cli::values::duration;
use crate::cli::{CommandError, run_until_done, usage};
use crate::etcd::checks::Schedule;
use crate::etcd::desired::DEFAULT_WAL_RETENTION;
use crate::etcd_client::tls::Files;
use crate::etcd_client::{ClientFactory, Endpoint, EtcdError, EtcdUser, Kind, ServerTrust};

/// Help heading of the flags about what is kept.
const KEPT: &str = "When, and what to keep";
/// Help heading of the flags for the controller.
const POD: &str = "Pod";
/// The command ends after the member has rejected it this many times in a row. Once is no proof: a
/// member that exits during a TLS handshake also seems to reject the certificate.
const REJECTIONS_MAX: u32 = 3;
/// Time between two checks of the member.
const CHECK_DELAY: Duration = Duration::from_secs(1);
/// How long the check of the store may delay the start.
const STORE_TIMEOUT: Duration = Duration::from_secs(5);

/// The flags of `backup run`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden backup run s3://backups/main --data-dir /var/lib/etcd
  etcd-warden backup run /mnt/backups --data-dir /var/lib/etcd --endpoint https://127.0.0.1:2379 \\
    --cacert ca.crt --cert client.crt --key client.key

Run it next to one member, or next to each: then one uploads, and another takes its place
when it fails.")]
pub(super) struct Args {
    #[arg(
        value_name = "STORE",
        help = "Where to back up to: s3://bucket/path, azure://container/path, gs://bucket/path or \
                a directory"
    )]
    location: String,
    #[command(flatten)]
    access: StoreAccess,
    /// Data directory of the member, for its log
    #[arg(long, value_name = "DIRECTORY", help_heading = ETCD)]
    data_dir: PathBuf,
    /// Directory of its WAL, if etcd runs with this flag
    #[arg(long, value_name = "DIRECTORY", help_heading = ETCD)]
    wal_dir: Option<PathBuf>,
    /// Client URL of the same member. Without a scheme, a flag for TLS selects https
    #[arg(long, value_name = "URL", help_heading = ETCD, default_value = "http://127.0.0.1:2379")]
    endpoint: String,
    /// Name that the member's certificate is for [default: the host in the URL]
    #[arg(long, value_name = "HOST", help_heading = ETCD)]
    server_name: Option<String>,
    /// CA of the member's certificate
    #[arg(long, value_name = "FILE", help_heading = ETCD)]
    cacert: Option<PathBuf>,
    /// Client certificate. With authentication enabled, its user needs the role root
    #[arg(long, value_name = "FILE", help_heading = ETCD, requires = "key")]
    cert: Option<PathBuf>,
    /// Key of the client certificate
    #[arg(long, value_name = "FILE", help_heading = ETCD, requires = "cert")]
    key: Option<PathBuf>,
    /// Accepts any certificate, for a member with etcd's automatic TLS
    #[arg(long, help_heading = ETCD, conflicts_with = "cacert")]
    insecure_skip_tls_verify: bool,
    /// User with the role root, if the cluster has authentication enabled
    #[arg(long, value_name = "NAME", help_heading = ETCD, requires = "password_file")]
    user: Option<String>,
    /// File with that user's password
    #[arg(long, value_name = "FILE", help_heading = ETCD, requires = "user")]
    password_file: Option<PathBuf>,
    #[command(flatten)]
    kept: KeptArgs,
    #[command(flatten)]
    pod: PodArgs,
    #[command(flatten)]
    logs: LogArgs,
}

/// When to upload, and what to keep.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = KEPT)]
struct KeptArgs {
    /// Time between two uploads: the longest possible loss if all members are lost at once. 0s:
    /// only full snapshots
    #[arg(
        long,
        value_name = "DURATION",
        default_value = "20s",
        value_parser = duration
    )]
    period: Duration,
    /// Time between two full snapshots
    #[arg(
        long,
        value_name = "DURATION",
        default_value = "24h",
        value_parser = duration
    )]
    full_every: Duration,
    /// Takes full snapshots at these times (UTC) instead: minute, hour, day, month, day of week
    #[arg(
        long,
        value_name = "CRON",
        value_parser = parse_schedule,
        conflicts_with = "full_every"
    )]
    full_schedule: Option<Schedule>,
    /// Time between two hashes of all keys, which `backup verify` compares. 0s: only at full
    /// snapshots
    #[arg(
        long,
        value_name = "DURATION",
        default_value = "1h",
        value_parser = duration
    )]
    hash_every: Duration,
    /// Number of full snapshots to keep, or exponential: one of each hour, day and week
    #[arg(
        long,
        value_name = "NUMBER",
        default_value = "7",
        value_parser = parse_fulls
    )]
    keep: Fulls,
    /// For how long every second stays recoverable
    #[arg(
        long,
        value_name = "DURATION",
        default_value = DEFAULT_WAL_RETENTION,
        value_parser = duration
    )]
    keep_log: Duration,
    /// Never deletes anything
    #[arg(long)]
    keep_all: bool,
}

/// The pod that the controller runs this in.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = POD)]
struct PodArgs {
    /// Reports to the controller, in an annotation of this pod
    #[arg(
        long,
        hide = true,
        requires_all = ["pod_name", "pod_namespace", "pod_uid"]
    )]
    report: bool,
    /// File in which the controller requests snapshots
    #[arg(long, hide = true, value_name = "FILE")]
    requests: Option<PathBuf>,
    /// File with the key that signs the member's tokens
    #[arg(long, hide = true, value_name = "FILE")]
    token_key: Option<PathBuf>,
    #[arg(long, hide = true, env = "POD_NAME")]
    pod_name: Option<String>,
    #[arg(long, hide = true, env = "POD_NAMESPACE")]
    pod_namespace: Option<String>,
    #[arg(long, hide = true, env = "POD_UID")]
    pod_uid: Option<String>,
}

fn parse_schedule(text: &str) -> Result<Schedule, &'static str> {
    Schedule::read(text)
        .ok_or("write five fields of cron, such as \"0 2 * * *\" for every night at two")
}

fn parse_fulls(text: &str) -> Result<Fulls, String> {
    match text {
        "exponential" => Ok(Fulls::Exponential),
        number => number
            .parse()
            .map(Fulls::Newest)
            .map_err(|_| "write a number, or exponential".to_owned()),
    }
}

pub(super) fn run(args: Args) -> Result<(), CommandError> {
    args.logs.start()?;
    run_until_done(back_up(args))
}

async fn back_up(args: Args) -> Result<(), CommandError> {
    let signals = Signals::listen().map_err(failed)?;
    let state = watch::Sender::new(State { error: earlier_error(), ..State::default() });
    let stop = CancellationToken::new();
    let connect = || args.backup(&state);

    let pod = args.pod.own();
    // Outside a pod, wrong flags fail the command at once. In a pod, the error is only reported,
    // since a container that exits would take the member out of service.
    let mut to_check_later = None;
    if pod.is_none() {
        args.location().map_err(usage)?;
        args.check_endpoint()?;
        let backup = connect().map_err(failed)?;
        let (no_answer, ()) = tokio::try_join!(check_member(&backup), check_store(&backup.store))?;
        if let Some(error) = no_answer {
            tracing::warn!("the member doesn't answer: {error}");
            to_check_later = Some(backup);
        }
    }

    // If the member was down at the start, check the flags against it once it answers. This future
    // ends only with an error.
    let late_check = async {
        if let Some(backup) = to_check_later {
            while check_member(&backup).await?.is_some() {
                sleep(CHECK_DELAY).await;
            }
        }
        std::future::pending().await
    };

    let is_in_pod = pod.is_some();
    let is_fatal = |error: &ShipError| !is_in_pod && is_final(error);
    let mut session = Session::default();
    let reports = async {
        let Some(pod) = pod else { return std::future::pending().await };
        // A member without data also reports what the store has, so that the controller starts no
        // empty cluster next to a backup.
        let wal = args.wal();
        tokio::select! {
            () = report::report_changes(pod, state.subscribe()) => {}
            never = list_while_without_data(&wal, || args.open_store(), &state) => match never {},
        }
    };

    tokio::select! {
        ended = Box::pin(session.run(connect, &state, &stop, is_fatal)) => ended.map_err(failed),
        () = reports => Ok(()),
        ended = Box::pin(late_check) => ended,
        number = signals.end(|| stop.cancel()) => Err(CommandError::Signal(number)),
    }
}

impl PodArgs {
    /// Returns the Etcd of this pod: the pod's name without its `-ORDINAL`.
    fn etcd(&self) -> Option<EtcdName> {
        let OwnPod { namespace, name, .. } = self.own()?;
        Some(EtcdName { namespace, name: name.rsplit_once('-')?.0.to_owned() })
    }

    /// Returns the pod that this process runs in, or `None` without `--report`.
    fn own(&self) -> Option<OwnPod> {
        if !self.report {
            return None;
        }
        Some(OwnPod {
            name: self.pod_name.clone()?,
            namespace: self.pod_namespace.clone()?,
            uid: self.pod_uid.clone()?,
        })
    }
}

impl Args {
    /// Connects to the member and the store, with credentials that are freshly read.
    fn backup(&self, state: &watch::Sender<State>) -> Result<Backup, ShipError> {
        let signed = |time: Duration| SignedDuration::try_from(time).unwrap_or(SignedDuration::MAX);
        let every = FullsDue::Every(signed(self.kept.full_every));
        let retention = Retention { fulls: self.kept.keep, log: signed(self.kept.keep_log) };
        let secrets = [&self.access.credentials, &self.access.encryption_key, &self.password_file];

        Ok(Backup {
            credentials: Some(Mounted::of_paths(secrets.into_iter().flatten().cloned().collect())),
            endpoint: self.connect()?,
            data: self.data_dir.clone(),
            wal: self.wal(),
            store: self.open_store()?,
            period: Some(self.kept.period).filter(|period| !period.is_zero()),
            fulls: self.kept.full_schedule.map_or(every, FullsDue::At),
            retention: (!self.kept.keep_all).then_some(retention),
            hash_every: Some(self.kept.hash_every).filter(|every| !every.is_zero()),
            ends_with_member: self.pod.report,
            etcd: self.pod.etcd(),
            requests: self.pod.requests.clone(),
            state: state.clone(),
        })
    }

    fn open_store(&self) -> Result<Store, StoreError> {
        Ok(self.access.open(&self.location()?)?.impatient())
    }

    fn wal(&self) -> PathBuf {
        self.wal_dir.clone().unwrap_or_else(|| wal::directory(&self.data_dir))
    }

    fn connect(&self) -> Result<Endpoint, ShipError> {
        let files = self.files()?;
        let trust = match &self.cacert {
            Some(_) => ServerTrust::SignedBy(&files, self.server_name.as_deref()),
            None if self.insecure_skip_tls_verify => ServerTrust::Unverified(&files),
            None => ServerTrust::None,
        };
        let clients = ClientFactory::new(self.pod.token_key.clone(), self.user()?);
        Ok(clients.connect_own(&self.url(), trust)?)
    }

    fn user(&self) -> Result<Option<EtcdUser>, ShipError> {
        let (Some(name), Some(path)) = (&self.user, &self.password_file) else { return Ok(None) };
        Ok(Some(EtcdUser::with_password(name, &read_password(path)?)))
    }

    /// Returns the member's URL, with its scheme.
    fn url(&self) -> String {
        let has_tls = self.cacert.is_some() || self.cert.is_some() || self.insecure_skip_tls_verify;
        let scheme = if has_tls { "https" } else { "http" };
        with_default_scheme(self.endpoint.trim().trim_end_matches('/'), scheme)
    }

    /// Fails if the flags can't reach any member.
    fn check_endpoint(&self) -> Result<(), CommandError> {
        let url = self.url();
        let has_tls = url.starts_with("https://");
        let has_only_host_and_port = Url::parse(&url).is_ok_and(|parsed| {
            parsed.as_str() == format!("{}/", parsed.origin().ascii_serialization())
                && parsed.port() != Some(0)
        });
        let is_http = has_tls || url.starts_with("http://");
        if !has_only_host_and_port || !is_http || url.contains(',') {
            return Err(usage(
                "--endpoint isn't the client URL of one member: write such as 127.0.0.1:2379 or \
                 https://127.0.0.1:2379",
            ));
        }

        if has_tls && self.cacert.is_none() && !self.insecure_skip_tls_verify {
            return Err(usage(
                "for a member with TLS, give --cacert, and --cert and --key if it demands a client \
                 certificate",
            ));
        }
        Ok(())
    }

    /// Parses the store's URL. If clap parsed the URL, an invalid value would make a pod's
    /// container exit.
    fn location(&self) -> Result<Location, StoreError> {
        let location = &self.location;
        location
            .parse()
            .map_err(|error| StoreError::Credentials(format!("{location:?} is no store: {error}")))
    }

    fn files(&self) -> Result<Files, ShipError> {
        Ok(Files {
            ca: read_pem(self.cacert.as_ref())?,
            certificate: read_pem(self.cert.as_ref())?,
            key: Zeroizing::new(read_pem(self.key.as_ref())?),
        })
    }
}

/// Fails if the store rejects the bucket or the credentials. A store that is down may come back.
async fn check_store(store: &Store) -> Result<(), CommandError> {
    // List a directory that doesn't exist: that tests the access, and is quick in any store.
    match timeout(STORE_TIMEOUT, store.list_after(&format!("{TIMELINES}/none"), "")).await {
        Ok(Err(error)) if error.is_rejection() => Err(failed(error)),
        _ => Ok(()),
    }
}

/// Checks the flags against the member. Fails if they don't fit it, and returns `None` if they do.
/// Returns `Some` with the cause if the member doesn't answer, and so may still be starting.
async fn check_member(backup: &Backup) -> Result<Option<EtcdError>, CommandError> {
    let endpoint = &backup.endpoint;
    let mut rejections = 0;
    let status = loop {
        let error = match endpoint.status().await {
            Ok(status) => break status,
            Err(error) => error,
        };

        let error = if is_rejected(&error) {
            failed(error)
        } else if expects_tls(endpoint.url()).await {
            usage(
                "the member has TLS: give an --endpoint with https://, and --cacert, --cert and --key",
            )
        } else {
            return Ok(Some(error));
        };

        rejections += 1;
        if rejections == REJECTIONS_MAX {
            return Err(error);
        }
        sleep(CHECK_DELAY).await;
    };

    let uploads_wal = backup.period.is_some();
    if !uploads_wal {
        return Ok(None);
    }
    let Some((id_in_wal, _)) = wal::read_in(&backup.wal).map_err(failed)? else {
        return Err(CommandError::Usage(format!(
            "there is no WAL in {}: give the member's --data-dir, and its --wal-dir if it has one",
            backup.wal.display()
        )));
    };

    let id_at_endpoint = MemberId(status.header.unwrap_or_default().member_id);
    if id_at_endpoint != id_in_wal {
        return Err(usage(ShipError::OtherMember {
            url: endpoint.url().to_owned(),
            answers: id_at_endpoint.to_string(),
            data: backup.wal.display().to_string(),
            holds: id_in_wal.to_string(),
        }));
    }
    Ok(None)
}

/// Whether the same flags would fail in the same way again.
fn is_final(error: &ShipError) -> bool {
    matches!(error, ShipError::Store(error) if error.is_rejection())
}

fn is_rejected(error: &EtcdError) -> bool {
    error.is(Kind::Certificate) || error.is(Kind::Authentication)
}

/// Whether a server with TLS answers at a URL without TLS. Sends no credentials.
async fn expects_tls(url: &str) -> bool {
    let Some(address) = url.strip_prefix("http://") else { return false };
    let clients = ClientFactory::new(None, None);
    let url = format!("https://{address}");
    match clients.connect(&url, ServerTrust::Any) {
        Ok(endpoint) => endpoint.status().await.err().is_none_or(|error| is_rejected(&error)),
        Err(_) => false,
    }
}

/// Reads a certificate or a key. Returns no bytes if the flag isn't given.
fn read_pem(path: Option<&PathBuf>) -> Result<Vec<u8>, ShipError> {
    let Some(path) = path else { return Ok(Vec::new()) };
    FileText::read_pem(path).map_err(|cause| ShipError::Certificate { path: path.clone(), cause })
}

/// Reads a password, without its line end.
fn read_password(path: &Path) -> Result<Zeroizing<String>, ShipError> {
    let text = FileText::read(path).and_then(FileText::exact).map(Zeroizing::new);
    let text = text.map_err(|cause| ShipError::Certificate { path: path.to_owned(), cause })?;
    Ok(Zeroizing::new(without_line_end(&text).to_owned()))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::base::text::testing::saved_by_powershell;

    #[test]
    fn endpoint_is_completed_or_rejected() {
        #[derive(clap::Parser)]
        struct Flags {
            #[command(flatten)]
            args: Args,
        }

        for (flags, expected) in [
            ("--period=1s", Some("http://127.0.0.1:2379")),
            ("--endpoint=db:2379 --insecure-skip-tls-verify", Some("https://db:2379")),
            ("--endpoint=localhost:2379/", Some("http://localhost:2379")),
            ("--endpoint=[::1]:2379 --cacert=ca --cert=c --key=k", Some("https://[::1]:2379")),
            ("--endpoint=http://db:80 --cacert=ca", Some("http://db:80")),
            ("--endpoint=db:2379 --cert=c --key=k", None),
            ("--endpoint=https://db:2379", None),
            ("--endpoint=a:2379,b:2379", None),
            ("--endpoint=a,b", None),
            ("--endpoint=htp://db:2379", None),
            ("--endpoint=unix:///run/etcd", None),
            ("--endpoint=db:99999", None),
            ("--endpoint=db:0", None),
            ("--endpoint=db:2379/v3", None),
            ("--endpoint=", None),
        ] {
            let line = format!("run ./backups --data-dir=data {flags}");
            let Flags { args } = clap::Parser::try_parse_from(line.split(' ')).unwrap();
            let url = args.check_endpoint().ok().map(|()| args.url());
            assert_eq!(url.as_deref(), expected, "{flags}");
        }
    }

    #[test]
    fn password_is_read_exactly_or_not_at_all() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for bytes in saved_by_powershell(" sé cret \n") {
            fs::write(file.path(), bytes).unwrap();
            assert_eq!(read_password(file.path()).unwrap().as_str(), " sé cret ");
        }

        fs::write(file.path(), b"s\xe9 cret").unwrap();
        let error = read_password(file.path()).unwrap_err().to_string();
        assert!(error.contains("save it as UTF-8"), "{error}");
    }
}
