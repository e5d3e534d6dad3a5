//! Any moment of any history can be recovered exactly.
//!
//! Random requests change a cluster in every way that etcd knows, while members restart, join and
//! leave. Now and then, a member is asked for the hash of all its keys. Then each of these moments
//! is recovered from the backup, and must have the same hash. `ETCD_WARDEN_SEED` repeats a history.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use etcd_warden::internal::backup::Tools;
use serde_json::{Value, json};

use super::cluster::{Cluster, Sample};
use super::dice::Dice;
use super::program::{Backup, fail, last_entry, succeed, until};
use super::seed::seed;

/// Number of requests in a history.
const REQUESTS: usize = 400;
/// Number of moments that are recovered.
const SAMPLES: usize = 8;

fn encoded(text: &str) -> String {
    STANDARD.encode(text)
}

/// A cluster that gets random requests. Etcd may reject them: that is part of a history, too.
struct Clients<'a> {
    cluster: &'a mut Cluster,
    dice: Dice,
    leases: Vec<Value>,
    users: usize,
    learner: Option<Value>,
}

impl Clients<'_> {
    fn ask(&mut self, path: &str, body: &Value) -> Option<Value> {
        let member = self.dice.below(3);
        self.cluster.ask(member, path, body)
    }

    fn key(&mut self) -> String {
        encoded(&format!("/registry/{}/{}", self.dice.below(4), self.dice.below(9)))
    }

    fn put(&mut self) -> Value {
        let value = encoded(&"x".repeat(self.dice.below(3000)));
        let lease = if self.dice.one_in(5) { self.dice.pick(&self.leases).cloned() } else { None };
        json!({"key": self.key(), "value": value, "lease": lease.unwrap_or_else(|| json!("0"))})
    }

    /// Writes on a condition, as API servers do. Some of them are meant to fail.
    fn transact(&mut self) {
        let key = self.key();
        let found = self.ask("/v3/kv/range", &json!({"key": key}));
        let found = found.map_or_default(|answer| answer["kvs"][0]["mod_revision"].clone());
        let revision = if found.is_null() || self.dice.one_in(5) { json!("0") } else { found };
        let write = if self.dice.one_in(3) {
            json!({"request_delete_range": {"key": key}})
        } else {
            json!({"request_put": {"key": key, "value": encoded("new")}})
        };

        self.ask(
            "/v3/kv/txn",
            &json!({
                "compare": [{
                    "key": key,
                    "target": "MOD",
                    "result": "EQUAL",
                    "mod_revision": revision
                }],
                "success": [write],
                "failure": [{"request_range": {"key": key}}],
            }),
        );
    }

    fn request(&mut self) {
        match self.dice.below(40) {
            0..20 => {
                let put = self.put();
                self.ask("/v3/kv/put", &put);
            }
            20..30 => self.transact(),
            30..32 => {
                let key = self.key();
                self.ask("/v3/kv/deleterange", &json!({"key": key}));
            }
            32 => {
                let (from, to) = (encoded("/registry/1/"), encoded("/registry/10"));
                self.ask("/v3/kv/deleterange", &json!({"key": from, "range_end": to}));
            }
            33..36 => {
                let ttl = [2, 3, 600][self.dice.below(3)];
                let granted = self.ask("/v3/lease/grant", &json!({"TTL": ttl}));
                self.leases.extend(granted.map(|granted| granted["ID"].clone()));
            }
            36 => {
                if let Some(id) = self.dice.pick(&self.leases).cloned() {
                    self.ask("/v3/lease/revoke", &json!({"ID": id}));
                }
            }
            37 => {
                self.users += 1;
                let name = format!("user-{}", self.users);
                self.ask("/v3/auth/user/add", &json!({"name": name, "password": "secret"}));
                self.ask("/v3/auth/role/add", &json!({"name": name}));
                self.ask("/v3/auth/user/grant", &json!({"user": name, "role": name}));
            }
            38 => {
                let status = self.ask("/v3/maintenance/status", &json!({})).unwrap_or_default();
                let revision: i64 =
                    status["header"]["revision"].as_str().map_or(0, |text| text.parse().unwrap());
                self.ask(
                    "/v3/kv/compaction",
                    &json!({"revision": (revision - 20).max(1).to_string()}),
                );
            }
            _ => self.disturb(),
        }
    }

    /// Restarts a member, or lets a learner join or leave.
    fn disturb(&mut self) {
        if let Some(id) = self.learner.take() {
            self.ask("/v3/cluster/member/remove", &json!({"ID": id}));
        } else if self.dice.one_in(2) {
            let learner = json!({"peerURLs": ["http://127.0.0.1:1"], "isLearner": true});
            self.learner = self
                .ask("/v3/cluster/member/add", &learner)
                .map(|added| added["member"]["ID"].clone());
        } else {
            let member = self.dice.below(3);
            self.cluster.kill(member);
            self.cluster.start_member(member);
            self.cluster.until_writable();
        }
    }
}

async fn every_moment_is_recovered(minor: &str) {
    let mut cluster = Cluster::start(minor, 3);
    let store = cluster.directory().join("store");
    std::fs::create_dir(&store).unwrap();
    let store = store.to_str().unwrap().to_owned();
    let mut dice = Dice(seed());

    // The member that is backed up restarts, too.
    let backup = Backup::start(&cluster, dice.below(3), &store, &["--full-every", "4s"]);
    until("there is a full snapshot", || backup.log().contains("uploads the log"));
    let mut clients =
        Clients { cluster: &mut cluster, dice, leases: Vec::new(), users: 0, learner: None };

    let mut samples = Vec::new();
    for _ in 0..SAMPLES {
        (0..REQUESTS / SAMPLES).for_each(|_| clients.request());
        until("a member answers", || {
            clients.cluster.ask(0, "/v3/kv/range", &json!({"key": "AA=="})).is_some()
        });
        samples.push(clients.cluster.sample(0).await);
    }

    let (users, leases) =
        (clients.cluster.ask(0, "/v3/auth/user/list", &json!({})), clients.leases.len());
    assert!(leases > 0);
    let last = samples.last().copied().unwrap();
    until("the last moment is in the store", || last_entry(store.as_ref()) >= last.index);
    println!("{}", backup.log());
    backup.stop();

    let search = std::env::join_paths([&cluster.etcd, &cluster.tools]).unwrap();
    let tools = Tools::find(&search).await.unwrap();
    let first = succeed(&cluster, &["list", &store]);
    println!("{first}");

    for (number, Sample { index, hash }) in samples.iter().enumerate() {
        let file = cluster.directory().join(format!("{number}.db"));
        let before = (index + 1).to_string();
        succeed(&cluster, &["export", &store, file.to_str().unwrap(), "--before", &before]);
        assert_eq!(
            tools.hash(&file, cluster.directory(), hash.revision).await.unwrap(),
            *hash,
            "sample {number}, entry {index}"
        );
    }

    // Some of the requests add no revision.
    for (number, revision) in
        [samples[0].hash.revision + 1, last.hash.revision - 1].into_iter().enumerate()
    {
        let (file, wanted) =
            (cluster.directory().join(format!("revision-{number}.db")), revision.to_string());
        let said =
            succeed(&cluster, &["export", &store, file.to_str().unwrap(), "--revision", &wanted]);
        assert!(said.contains(&format!("Recovered revision {revision}.")), "{said}");
    }

    let (file, later) =
        (cluster.directory().join("later.db"), (last.hash.revision + 1000).to_string());
    let error = fail(&cluster, &["export", &store, file.to_str().unwrap(), "--revision", &later]);
    assert!(error.contains("the backup ends with revision"), "{error}");
    assert!(succeed(&cluster, &["verify", &store]).contains("can be recovered"));

    let recovered = cluster.directory().join("recovered");
    let before = (last.index + 1).to_string();
    succeed(
        &cluster,
        &["restore", &store, recovered.to_str().unwrap(), "--before", &before, "--keep-revisions"],
    );
    cluster.replace_by(&recovered);

    assert_eq!(
        cluster.ask(0, "/v3/auth/user/list", &json!({})).map(|list| list["users"].clone()),
        users.map(|list| list["users"].clone())
    );
    assert_eq!(cluster.endpoint(0).hash(last.hash.revision).await.unwrap(), last.hash);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn every_moment_is_recovered_with_3_5() {
    every_moment_is_recovered("3.5").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn every_moment_is_recovered_with_3_6() {
    every_moment_is_recovered("3.6").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn every_moment_is_recovered_with_3_7() {
    every_moment_is_recovered("3.7").await;
}
