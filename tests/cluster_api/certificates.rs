//! The managed CA, its leaf certificates, and the CA bundles.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use etcd_warden::internal::kubernetes::Cluster;
use etcd_warden::internal::managed::{
    Access, Keeper, Leaf, Leaves, Metrics, ReadyState, Settings, Status,
};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair};
use rustls::RootCertStore;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::api::{Api, Reserved, kubeconfig};
use super::support::{SOON, STEP, until};

pub const SECRET: &str = "/api/v1/namespaces/warden/secrets/etcd-warden-ca";
pub const VALIDATING: &str =
    "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/etcd-warden";
pub const MUTATING: &str =
    "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations/etcd-warden";
const HOUR: Duration = Duration::from_hours(1);

fn settings() -> Settings {
    Settings {
        namespace: "warden".to_owned(),
        secret: "etcd-warden-ca".to_owned(),
        service: "etcd-warden".to_owned(),
        configuration: "etcd-warden".to_owned(),
        ca_life: 9 * HOUR,
        leaf_life: HOUR,
        settle: Duration::from_millis(300),
    }
}

/// Creates both webhook configurations, as the manifests do.
pub fn install(api: &Api) {
    for (path, hooks) in [(VALIDATING, ["etcds", "status"].as_slice()), (MUTATING, &["etcds"])] {
        let webhooks: Vec<Value> = hooks
            .iter()
            .map(|name| {
                json!({
                    "name": name,
                    "clientConfig": {"service": {"name": "etcd-warden", "namespace": "warden"}}
                })
            })
            .collect();
        api.put(path, json!({"metadata": {"name": "etcd-warden"}, "webhooks": webhooks}));
    }
}

/// A replica of the server over the API server in memory, with its leaf certificate. A leader also
/// keeps the CA.
struct Replica {
    status: Arc<Status>,
    served: Arc<Mutex<Vec<Leaf>>>,
    stop: CancellationToken,
    _tasks: Vec<AbortOnDropHandle<()>>,
}

impl Replica {
    async fn start(api: &Fixture, settings: Settings, leads: bool) -> Self {
        let client = Cluster::connect(Some(&api.kubeconfig)).await.unwrap().unwrap().client;
        let (status, stop) = (Arc::new(Status::new(Metrics::default())), CancellationToken::new());
        let access = Access::new(client, settings, "replica".to_owned());
        let served = Arc::new(Mutex::new(Vec::new()));
        let serve = Arc::clone(&served);
        let leaves = Leaves::new(access.clone(), Arc::clone(&status), move |leaf| {
            serve.lock().unwrap().push(leaf);
        });
        let token = stop.clone();

        let mut tasks = vec![tokio::spawn(async move { leaves.run(token).await.unwrap() })];
        if leads {
            tasks.push(tokio::spawn(Keeper::new(access, Arc::clone(&status)).run(stop.clone())));
        }

        let tasks = tasks.into_iter().map(AbortOnDropHandle::new).collect();
        Self { status, served, stop, _tasks: tasks }
    }

    fn leaf(&self) -> Option<Leaf> {
        self.served.lock().unwrap().last().cloned()
    }

    /// Waits until there is nothing left to do.
    async fn until_good(&self) {
        let good = async || self.status.state() == ReadyState::Good;
        let end = Instant::now() + SOON;
        while !good().await {
            assert!(Instant::now() < end, "{}", self.state());
            tokio::time::sleep(STEP).await;
        }
    }

    fn state(&self) -> String {
        format!("{:?}", self.status.state())
    }
}

struct Fixture {
    api: Api,
    kubeconfig: std::path::PathBuf,
    _directory: tempfile::TempDir,
}

impl Fixture {
    fn start() -> Self {
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let (directory, port) = (tempfile::tempdir().unwrap(), Reserved::new());
        let kubeconfig = kubeconfig(directory.path(), port.address());
        Self { api: port.listen(), kubeconfig, _directory: directory }
    }

    fn bundles(&self) -> Vec<Vec<u8>> {
        let hooks = [VALIDATING, MUTATING].into_iter().filter_map(|path| self.api.get(path));
        hooks
            .flat_map(|object| object["webhooks"].as_array().unwrap().clone())
            .map(|hook| {
                let bundle =
                    hook["clientConfig"]["caBundle"].as_str().unwrap_or_default().to_owned();
                STANDARD.decode(bundle).unwrap()
            })
            .collect()
    }

    fn secret(&self, field: &str) -> Option<Vec<u8>> {
        let secret = self.api.get(SECRET)?;
        Some(STANDARD.decode(secret["data"][field].as_str()?).unwrap())
    }
}

/// Whether an API server with this bundle accepts a certificate.
fn trusts(bundle: &[u8], leaf: &Leaf) -> bool {
    trusts_at(bundle, leaf, SystemTime::now())
}

fn trusts_at(bundle: &[u8], leaf: &Leaf, now: SystemTime) -> bool {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(bundle).filter_map(Result::ok) {
        roots.add(certificate).unwrap();
    }

    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let Ok(verifier) =
        WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build()
    else {
        return false;
    };

    let leaf = CertificateDer::from_pem_slice(leaf.certificate.as_bytes()).unwrap();
    let name = ServerName::try_from("etcd-warden.warden.svc").unwrap();
    let now = UnixTime::since_unix_epoch(now.duration_since(SystemTime::UNIX_EPOCH).unwrap());
    verifier.verify_server_cert(&leaf, &[], &name, &[], now).is_ok()
}

fn number_in(bundle: &[u8]) -> usize {
    CertificateDer::pem_slice_iter(bundle).count()
}

/// Returns a CA's certificate and key as etcd-warden makes them, valid between these times.
fn authority(name: &str, from: SystemTime, to: SystemTime) -> (String, String) {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.distinguished_name.push(DnType::CommonName, name);
    (params.not_before, params.not_after) = (from.into(), to.into());
    (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
}

const OURS: &str = "etcd-warden webhook CA";

fn put_secret(api: &Api, data: &[(&str, &str)]) {
    let data: serde_json::Map<String, Value> = data
        .iter()
        .map(|(field, text)| ((*field).to_owned(), json!(STANDARD.encode(text))))
        .collect();
    api.put(
        SECRET,
        json!({"metadata": {"name": "etcd-warden-ca", "namespace": "warden"}, "data": data}),
    );
}

#[tokio::test]
async fn the_first_start_serves_as_soon_as_the_bundles_are_written() {
    let fixture = Fixture::start();
    install(&fixture.api);
    let replica = Replica::start(&fixture, settings(), true).await;
    replica.until_good().await;

    let leaf = replica.leaf().unwrap();
    assert_eq!(fixture.bundles().len(), 3);
    assert!(fixture.bundles().iter().all(|bundle| trusts(bundle, &leaf) && number_in(bundle) == 1));

    let service = &fixture.api.get(VALIDATING).unwrap()["webhooks"][1]["clientConfig"]["service"];
    assert_eq!(service["name"], "etcd-warden", "nothing else is touched");
    assert_eq!(fixture.api.writes("secrets"), 1);
}

#[tokio::test]
async fn idle_keeper_writes_nothing() {
    let fixture = Fixture::start();
    install(&fixture.api);
    let replica = Replica::start(&fixture, settings(), true).await;
    replica.until_good().await;

    let writes = fixture.api.writes("");
    // Ten rounds of this keeper.
    tokio::time::sleep(settings().settle * 10 / 4).await;
    assert_eq!(fixture.api.writes(""), writes);
}

#[tokio::test]
async fn an_empty_secret_is_filled_without_the_right_to_create_one() {
    let fixture = Fixture::start();
    install(&fixture.api);
    fixture.api.forbid("create", "secrets");
    put_secret(&fixture.api, &[]);
    let replica = Replica::start(&fixture, settings(), true).await;
    replica.until_good().await;
}

#[tokio::test]
async fn broken_or_foreign_secret_is_kept_with_a_remedy() {
    let now = SystemTime::now();
    let (ours, key) = authority(OURS, now - HOUR, now + HOUR);
    let (foreign, foreign_key) = authority("elsewhere", now - HOUR, now + HOUR);
    for (data, message) in [
        ([("ca.crt", "mine"), ("ca.key", key.as_str())], "ca.crt holds no readable certificate"),
        (
            [("ca.crt", &foreign), ("ca.key", &foreign_key)],
            "ca.crt holds a certificate that etcd-warden did not make",
        ),
        ([("ca.crt", &ours), ("ca.key", &foreign_key)], "ca.key does not belong"),
        ([("tls.crt", &ours), ("tls.key", &key)], "tls.crt is nothing that etcd-warden wrote"),
    ] {
        let fixture = Fixture::start();
        install(&fixture.api);
        put_secret(&fixture.api, &data);
        let before = fixture.api.get(SECRET);
        let replica = Replica::start(&fixture, settings(), true).await;
        until(message, async || replica.state().contains(message)).await;

        assert!(
            replica.state().contains("kubectl -n warden patch secret etcd-warden-ca"),
            "{}",
            replica.state()
        );
        assert_eq!(fixture.api.get(SECRET), before);

        fixture.api.delete(SECRET);
        until("it recovers when the Secret is gone", async || {
            replica.status.state() == ReadyState::Good
        })
        .await;
    }
}

#[tokio::test]
async fn expired_ca_of_etcd_warden_is_replaced() {
    let fixture = Fixture::start();
    install(&fixture.api);
    let (pem, key) = authority(OURS, SystemTime::now() - 9 * HOUR, SystemTime::now() - HOUR);
    put_secret(&fixture.api, &[("ca.crt", &pem), ("ca.key", &key)]);

    let replica = Replica::start(&fixture, settings(), true).await;
    replica.until_good().await;
    assert_ne!(fixture.secret("ca.crt").unwrap(), pem.into_bytes());
    assert!(fixture.bundles().iter().all(|bundle| trusts(bundle, &replica.leaf().unwrap())));
}

#[tokio::test]
async fn future_ca_is_replaced_by_the_api_servers_clock() {
    // Whether the CA is in the future by this machine's clock doesn't matter.
    let now = SystemTime::now();
    for (hours, api_server_now) in [(0, now), (-8, now - 8 * HOUR)] {
        let fixture = Fixture::start();
        install(&fixture.api);
        fixture.api.set_clock_ahead(hours);
        let (pem, key) = authority(OURS, api_server_now + 7 * HOUR, now + 99 * HOUR);
        put_secret(&fixture.api, &[("ca.crt", &pem), ("ca.key", &key)]);

        let replica = Replica::start(&fixture, settings(), true).await;
        replica.until_good().await;
        assert_ne!(fixture.secret("ca.crt").unwrap(), pem.into_bytes());
        assert_eq!(fixture.api.writes("secrets"), 1);

        let leaf = replica.leaf().unwrap();
        assert!(fixture.bundles().iter().all(|bundle| trusts_at(bundle, &leaf, api_server_now)));
    }
}

#[tokio::test]
async fn own_clock_before_ca_validity_is_only_reported() {
    let fixture = Fixture::start();
    install(&fixture.api);
    fixture.api.set_clock_ahead(2);
    let (pem, key) = authority(OURS, SystemTime::now() + HOUR, SystemTime::now() + 99 * HOUR);
    put_secret(&fixture.api, &[("ca.crt", &pem), ("ca.key", &key)]);

    let replica = Replica::start(&fixture, settings(), true).await;
    until("it is said", async || {
        replica.state().contains("Degraded") && replica.state().contains("clock is behind")
    })
    .await;

    assert!(replica.leaf().is_some());
    assert_eq!(fixture.api.writes("secrets"), 0);
}

#[tokio::test]
async fn deleted_secret_keeps_served_leaf_trusted() {
    let fixture = Fixture::start();
    install(&fixture.api);
    let replica = Replica::start(
        &fixture,
        Settings { leaf_life: Duration::from_secs(20), ..settings() },
        true,
    )
    .await;
    replica.until_good().await;

    let first = fixture.secret("ca.crt").unwrap();
    fixture.api.delete(SECRET);
    let trusted = async || {
        let leaf = replica.leaf().unwrap();
        assert!(
            fixture.bundles().iter().all(|bundle| trusts(bundle, &leaf)),
            "what is served is not trusted"
        );
        fixture.secret("ca.crt").is_some_and(|current| current != first)
    };

    until("another CA signs", trusted).await;
    let old = replica.leaf().unwrap();
    until("a leaf of the other CA is served", async || {
        trusted().await && replica.leaf().unwrap() != old
    })
    .await;
}

#[tokio::test]
async fn overwritten_secret_keeps_served_leaves_trusted() {
    let fixture = Fixture::start();
    install(&fixture.api);
    let settings = Settings { leaf_life: Duration::from_secs(20), ..settings() };
    let leader = Replica::start(&fixture, settings.clone(), true).await;
    leader.until_good().await;
    let follower = Replica::start(&fixture, settings, false).await;
    follower.until_good().await;

    let (pem, key) = authority(OURS, SystemTime::now() - HOUR, SystemTime::now() + 9 * HOUR);
    put_secret(&fixture.api, &[("ca.crt", &pem), ("ca.key", &key)]);
    until("only the restored CA is trusted", async || {
        let bundles = fixture.bundles();
        for leaf in [&leader, &follower].map(|replica| replica.leaf().unwrap()) {
            assert!(bundles.iter().all(|bundle| trusts(bundle, &leaf)), "not trusted");
        }
        bundles.iter().all(|bundle| *bundle == pem.as_bytes())
    })
    .await;
    assert_eq!(fixture.api.writes("secrets"), 1, "the former CA isn't written back");
}

#[tokio::test]
async fn restored_bundles_get_the_served_ca_and_lose_a_foreign_one() {
    let fixture = Fixture::start();
    install(&fixture.api);
    let replica = Replica::start(&fixture, settings(), true).await;
    replica.until_good().await;

    let [(pem, key), (foreign, _)] =
        [(); 2].map(|()| authority(OURS, SystemTime::now() - HOUR, SystemTime::now() + 9 * HOUR));
    put_secret(&fixture.api, &[("ca.crt", &pem), ("ca.key", &key)]);
    fixture.api.change(VALIDATING, |object| {
        object["webhooks"][0]["clientConfig"]["caBundle"] = json!(STANDARD.encode(&foreign));
    });

    let leaf = replica.leaf().unwrap();
    until("the served and the restored CA are trusted", async || {
        fixture.bundles().iter().all(|bundle| {
            let is_restored = String::from_utf8_lossy(bundle).contains(&pem);
            trusts(bundle, &leaf) && is_restored && number_in(bundle) == 2
        })
    })
    .await;
}

#[tokio::test]
async fn replaced_next_ca_must_settle_again() {
    let fixture = Fixture::start();
    install(&fixture.api);
    let [current, first, second] =
        [(); 3].map(|()| authority(OURS, SystemTime::now() - HOUR, SystemTime::now() + 9 * HOUR));
    let announce = |(pem, key): &(String, String)| {
        let signing = [("ca.crt", current.0.as_str()), ("ca.key", current.1.as_str())];
        let next = [("next.crt", pem.as_str()), ("next.key", key.as_str())];
        put_secret(&fixture.api, &[signing, next].concat());
    };
    announce(&first);

    let settle = Duration::from_secs(1);
    let _replica = Replica::start(&fixture, Settings { settle, ..settings() }, true).await;
    until("the first is announced", async || {
        fixture.bundles().iter().all(|bundle| number_in(bundle) == 2)
    })
    .await;
    announce(&second);

    let announced = Instant::now();
    until("the second signs", async || fixture.secret("ca.crt").unwrap() == second.0.as_bytes())
        .await;
    assert!(announced.elapsed() >= settle, "after {:?}", announced.elapsed());
}

#[tokio::test]
async fn leaf_is_kept_until_bundles_trust_the_new_ca() {
    let fixture = Fixture::start();
    install(&fixture.api);
    let settings = Settings { leaf_life: Duration::from_secs(24), ..settings() };
    let leader = Replica::start(&fixture, settings.clone(), true).await;
    let replica = Replica::start(&fixture, settings, false).await;
    leader.until_good().await;
    replica.until_good().await;
    leader.stop.cancel();

    let (pem, key) = authority(OURS, SystemTime::now() - HOUR, SystemTime::now() + 9 * HOUR);
    put_secret(&fixture.api, &[("ca.crt", &pem), ("ca.key", &key)]);
    until("it is said", async || replica.state().contains("the old leaf is kept")).await;
    let leaf = replica.leaf().unwrap();
    assert!(fixture.bundles().iter().all(|bundle| trusts(bundle, &leaf)));
}

#[tokio::test]
async fn rotations_never_serve_an_untrusted_leaf() {
    let fixture = Fixture::start();
    install(&fixture.api);

    // Certificates expire by the system's clock, which a test can't stop. So each step has seconds
    // to spare.
    let settle = Duration::from_secs(2);
    let settings = Settings {
        ca_life: Duration::from_secs(20),
        leaf_life: Duration::from_secs(10),
        settle,
        ..settings()
    };

    let replicas = [
        Replica::start(&fixture, settings.clone(), true).await,
        Replica::start(&fixture, settings, false).await,
    ];
    until("both serve", async || replicas.iter().all(|replica| replica.leaf().is_some())).await;
    until("both are trusted", async || {
        replicas.iter().all(|replica| replica.status.state() == ReadyState::Good)
    })
    .await;

    let (mut announced, mut signing, mut rotations) =
        (None::<(Vec<u8>, Instant)>, fixture.secret("ca.crt").unwrap(), 0);
    let mut checked = Instant::now();
    until("three rotations", async || {
        tokio::time::sleep(10 * STEP).await;
        let checked_before = std::mem::replace(&mut checked, Instant::now());
        for replica in &replicas {
            let leaf = replica.leaf().unwrap();
            assert!(fixture.bundles().iter().all(|bundle| trusts(bundle, &leaf)), "not trusted");
        }

        if let Some(next) = fixture.secret("next.crt")
            && announced.as_ref().is_none_or(|(known, _)| *known != next)
        {
            announced = Some((next, checked_before));
        }

        if let Some(current) = fixture.secret("ca.crt")
            && current != signing
        {
            let (next, since) = announced.as_ref().expect("announced first");
            assert_eq!(*next, current, "what was announced signs");
            assert!(since.elapsed() >= settle, "after {:?}", since.elapsed());
            (signing, rotations) = (current, rotations + 1);
        }

        rotations == 3
    })
    .await;

    assert!(
        fixture.bundles().iter().all(|bundle| number_in(bundle) <= 3),
        "expired CAs are forgotten"
    );
    for replica in &replicas {
        assert!(replica.served.lock().unwrap().len() > 3, "leaves are renewed");
        replica.stop.cancel();
    }
}

#[tokio::test]
async fn two_keepers_at_once_leave_one_ca() {
    let fixture = Fixture::start();
    install(&fixture.api);
    let replicas = [
        Replica::start(&fixture, settings(), true).await,
        Replica::start(&fixture, settings(), true).await,
    ];
    until("both are well", async || {
        replicas.iter().all(|replica| replica.status.state() == ReadyState::Good)
    })
    .await;

    assert_eq!(fixture.api.writes("create /api/v1/namespaces/warden/secrets"), 1);
    for replica in &replicas {
        let leaf = replica.leaf().unwrap();
        assert!(
            fixture.bundles().iter().all(|bundle| trusts(bundle, &leaf) && number_in(bundle) == 1)
        );
    }
}

fn overwrite(api: &Api) {
    let mut object = api.get(VALIDATING).unwrap();
    object["webhooks"][0]["clientConfig"]["caBundle"] = json!(STANDARD.encode("overwritten"));
    object["metadata"]["managedFields"] = json!([{
        "manager": "argocd",
        "operation": "Apply",
        "apiVersion": "v1",
        "time": "2026-01-01T00:00:00Z",
        "fieldsType": "FieldsV1",
        "fieldsV1": {
            "f:webhooks": {"k:{\"name\":\"etcds\"}": {"f:clientConfig": {"f:caBundle": {}}}}
        }
    }]);
    api.put(VALIDATING, object);
}

#[tokio::test]
async fn overwritten_bundle_is_restored_and_manager_named() {
    let fixture = Fixture::start();
    install(&fixture.api);
    let replica = Replica::start(&fixture, settings(), true).await;
    replica.until_good().await;

    let right = fixture.bundles();
    for _ in 0..3 {
        overwrite(&fixture.api);
        until("it is put right", async || fixture.bundles() == right).await;
    }

    until("an event names the manager", async || {
        let events = fixture.api.below("/apis/events.k8s.io/v1/namespaces/default/events/");
        events.iter().any(|event| {
            event["note"].as_str().unwrap_or_default().contains("\"argocd\" (Apply)")
                && event["regarding"]["kind"] == "ValidatingWebhookConfiguration"
        })
    })
    .await;
    overwrite(&fixture.api);
    until("the fight is said", async || {
        replica.state().contains("again and again by field manager")
    })
    .await;

    assert_ne!(fixture.bundles(), right, "the fourth repair waits");
    until("it is put right later", async || fixture.bundles() == right).await;
    until("an event says so, beside the earlier ones", async || {
        let events = fixture.api.below("/apis/events.k8s.io/v1/namespaces/default/events/");
        events
            .iter()
            .any(|event| event["note"].as_str().unwrap_or_default().contains("again and again"))
    })
    .await;
}

#[tokio::test]
async fn webhooks_of_another_installation_are_left_alone() {
    let fixture = Fixture::start();
    install(&fixture.api);
    let mut object = fixture.api.get(VALIDATING).unwrap();
    object["webhooks"][1]["clientConfig"]["service"]["namespace"] = "elsewhere".into();
    fixture.api.put(VALIDATING, object.clone());

    let replica = Replica::start(&fixture, settings(), true).await;
    until("the other installation is named", async || {
        replica.state().contains("elsewhere/etcd-warden")
    })
    .await;
    assert_eq!(fixture.api.get(VALIDATING).unwrap()["webhooks"], object["webhooks"]);

    install(&fixture.api);
    replica.until_good().await;
}

#[tokio::test]
async fn deleted_configuration_is_reported_and_later_filled() {
    let fixture = Fixture::start();
    install(&fixture.api);
    let replica = Replica::start(&fixture, settings(), true).await;
    replica.until_good().await;
    fixture.api.delete(MUTATING);
    until("it is said", async || {
        replica.state().contains("Degraded")
            && replica.state().contains("MutatingWebhookConfiguration")
    })
    .await;
    install(&fixture.api);

    let leaf = replica.leaf().unwrap();
    until("both are filled", async || fixture.bundles().iter().all(|bundle| trusts(bundle, &leaf)))
        .await;
    replica.until_good().await;
}

#[tokio::test]
async fn missing_permission_is_named_and_the_rest_continues() {
    for (verb, plural, object) in [
        (
            "patch",
            "validatingwebhookconfigurations",
            "patch validatingwebhookconfigurations.admissionregistration.k8s.io \
             \\\"etcd-warden\\\"",
        ),
        ("get", "secrets", "get secrets \\\"etcd-warden-ca\\\" in namespace \\\"warden\\\""),
        ("create", "secrets", "create secrets \\\"etcd-warden-ca\\\" in namespace \\\"warden\\\""),
        (
            "watch",
            "mutatingwebhookconfigurations",
            "list and watch mutatingwebhookconfigurations.admissionregistration.k8s.io \
             \\\"etcd-warden\\\"",
        ),
    ] {
        let fixture = Fixture::start();
        install(&fixture.api);
        fixture.api.forbid(verb, plural);
        let replica = Replica::start(&fixture, settings(), true).await;
        until(object, async || replica.state().contains(object)).await;

        assert!(replica.state().contains("no permission: grant the verb"), "{}", replica.state());
        let mutating = || {
            fixture.api.get(MUTATING).unwrap()["webhooks"][0]["clientConfig"]["caBundle"].clone()
        };
        if verb == "patch" {
            until("the other is filled all the same", async || mutating().is_string()).await;
        }

        fixture.api.allow_all();
        until("it recovers", async || replica.status.state() == ReadyState::Good).await;
    }
}
