//! Helpers of the tests with real sockets: servers in this process or as a child process, and a
//! small client.
#![allow(dead_code, unreachable_pub, reason = "each test program uses its part of what is shared")]

pub mod client;
pub mod clock;
pub mod footprint;
pub mod listener;
pub mod long;
pub mod pem;
pub mod pipe;
pub mod process;
pub mod releases;
pub mod reviews;
pub mod serving;
pub mod spec_values;
pub mod stored;
pub mod strangers;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use etcd_warden::admission::{Audited, Policy};
use etcd_warden::internal::audit::{Format, Rotation, Target};
use etcd_warden::internal::pki;
use etcd_warden::internal::server::{
    Addresses, Attached, Audit, Config, Limits, Rules, RunError, Server, Shutdown, Source, Tls,
    TlsVersion,
};
use etcd_warden::rules::Settings;
use tokio::task::JoinHandle;

/// A time-out that is longer than any successful operation takes on a busy machine.
pub const SOON: Duration = Duration::from_secs(90);

/// The interval at which [`until`] checks its condition.
pub const STEP: Duration = Duration::from_millis(10);

/// A server that runs in this process.
pub struct Running {
    pub addresses: Addresses,
    pub shutdown: Shutdown,
    pub done: JoinHandle<Result<(), RunError>>,
    pub directory: tempfile::TempDir,
    pub ca: PathBuf,
}

/// Returns a configuration that keeps all files in `directory` and listens on free ports.
pub fn config(directory: &Path) -> Config {
    let (files, _) = pki::ensure(&directory.join("certs"), SystemTime::now()).unwrap();
    Config {
        listen: "127.0.0.1:0".parse().unwrap(),
        probes_listen: "127.0.0.1:0".parse().unwrap(),
        tls: Tls {
            source: Source::Files { certificate: files.certificate, key: files.key },
            clients: None,
            minimum: TlsVersion::V1_2,
            poll: Duration::from_millis(50),
        },
        audit: Some(Audit {
            target: Target::File(
                directory.join("audit.log"),
                Rotation { max_bytes: 1 << 30, max_files: 1 },
            ),
            format: Format::Json,
            required: false,
        }),
        limits: Limits::default(),
        drain_time: Duration::ZERO,
        shutdown_grace: SOON,
        validate: Arc::new(Rules {
            policy: Policy::new(Settings::default(), Audited::Rejections),
            stored: None,
        }),
        attached: Attached::default(),
    }
}

/// Starts a server in this process, with the rules of `serve`. `change` can change its
/// configuration before.
///
/// Prefer [`serving::serve`], unless the test needs a stopped clock, a test double, or a setting
/// that has no flag.
pub fn start(change: impl FnOnce(&mut Config)) -> Running {
    start_in(tempfile::tempdir().unwrap(), change)
}

pub fn start_in(directory: tempfile::TempDir, change: impl FnOnce(&mut Config)) -> Running {
    // Another test in this process may have installed it already.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let mut config = config(directory.path());
    change(&mut config);

    let server = Server::bind(config).unwrap();
    let (addresses, shutdown) = (server.addresses(), server.shutdown());
    let ca = directory.path().join("certs/ca.crt");
    Running { addresses, shutdown, done: tokio::spawn(server.run()), directory, ca }
}

impl Running {
    pub fn audit(&self) -> String {
        std::fs::read_to_string(self.directory.path().join("audit.log")).unwrap_or_default()
    }

    pub async fn probe(&self, path: &str) -> client::Answer {
        client::plain(self.addresses.probes, path).await
    }

    /// Waits until one request to a webhook is in flight.
    pub async fn until_in_flight(&self, webhook: &str) {
        let series =
            format!("controller_runtime_webhook_requests_in_flight{{webhook=\"{webhook}\"}}");
        until("a request is in flight", async || self.metric(&series).await == 1).await;
    }

    /// Returns the value of a time series, such as `etcd_warden_shed_total`.
    pub async fn metric(&self, series: &str) -> u64 {
        metric(self.addresses.probes, series).await
    }
}

async fn metric(probes: SocketAddr, series: &str) -> u64 {
    let text = client::plain(probes, "/metrics").await.body;
    let line = text
        .lines()
        .find(|line| line.strip_prefix(series).is_some_and(|rest| rest.starts_with(' ')));
    let line = line.unwrap_or_else(|| panic!("no {series} in {text}"));
    line.rsplit(' ').next().unwrap().parse().unwrap()
}

/// Waits until `condition` is true.
pub async fn until(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    let end = Instant::now() + SOON;
    while !condition().await {
        assert!(Instant::now() < end, "not within {SOON:?}: {what}");
        // Tokio's clock may be stopped.
        tokio::task::spawn_blocking(|| std::thread::sleep(STEP)).await.unwrap();
    }
}

/// Returns a review that the server accepts.
pub fn accepted() -> String {
    review(1)
}

/// Returns a review that the server rejects.
pub fn rejected() -> String {
    review(-1)
}

fn review(replicas: i32) -> String {
    review_of(replicas, "4f1f-accepted-or-not", "")
}

/// Returns a complete review with the given UID and annotation.
pub fn review_of(replicas: i32, uid: &str, note: &str) -> String {
    format!(
        r#"{{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview","request":{{"uid":"{uid}","kind":{{"group":"druid.gardener.cloud","version":"v1alpha1","kind":"Etcd"}},"resource":{{"group":"druid.gardener.cloud","version":"v1alpha1","resource":"etcds"}},"namespace":"shop","name":"main","operation":"CREATE","userInfo":{{"username":"alice"}},"object":{{"apiVersion":"druid.gardener.cloud/v1alpha1","kind":"Etcd","metadata":{{"name":"main","namespace":"shop","annotations":{{"note":"{note}"}}}},"spec":{{"labels":{{"app":"etcd"}},"selector":{{"matchLabels":{{"app":"etcd"}}}},"etcd":{{}},"backup":{{}},"replicas":{replicas}}}}}}}}}"#
    )
}
