//! Moves random sources: `import`, the join, and then the source's leaving or a cancellation.
//! Either the data is equal at the end, or a message has named the true cause before a vote was
//! added. Meanwhile, no client loses a lease or an event.
//!
//! `tests/run sources` moves 40 random sources and eight named ones, with real etcd. `draw` lists
//! their properties. During a move, a client of each member writes, reads, watches, and renews a
//! lease of 5 s.
//!
//! `ETCD_WARDEN_DRAWS=7,12,cold` replays seeds and named sources, and `ETCD_WARDEN_PROGRAM` tests
//! another build.

mod client;
mod draw;
mod kubernetes;
mod source;
mod strain;

use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::sync::Mutex;
use std::{env, fs, thread};

use etcd_warden::internal::member::{
    ClusterRecord, EvictionRequest, MemberId, REMOVAL_REQUEST, RemovalRequest, Report, Role,
    Scheme, Source, TlsFiles, encode,
};
use serde_json::{Value, from_value};

use crate::certificates::{trust, within};
use crate::lasting::Lasting;
use crate::shop::etcd;
use draw::{Draw, NAMED, SourceFault, Tls};
use kubernetes::Kubernetes;
use source::Site;

/// Has the seed in the process that runs one draw, in its own network namespace.
const INSIDE: &str = "ETCD_WARDEN_INSIDE_DRAW";
const AT_ONCE: usize = 4;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run sources"]
async fn any_source_migrates_whole_or_its_fault_is_named() {
    if let Ok(seed) = env::var(INSIDE) {
        return println!("outcome: {}", migrate(Draw::new(&seed)).await);
    }

    let seeds: Vec<String> = if let Ok(list) = env::var("ETCD_WARDEN_DRAWS") {
        list.split(',').map(str::to_owned).collect()
    } else {
        (crate::seed::seed()..)
            .take(40)
            .map(|seed| seed.to_string())
            .chain(NAMED.map(str::to_owned))
            .collect()
    };

    Lasting::build();
    let queue = Mutex::new(seeds.into_iter());
    let work = || {
        std::iter::from_fn(|| queue.lock().unwrap().next())
            .filter(|seed| !passes(seed))
            .collect::<Vec<_>>()
    };
    let failed = thread::scope(|threads| {
        [(); AT_ONCE].map(|()| threads.spawn(work)).map(|worker| worker.join().unwrap())
    });
    assert_eq!(failed.concat(), [""; 0], "these seeds have failed");
}

fn passes(seed: &str) -> bool {
    let mut command = Command::new("unshare");
    command.arg("--net").arg(env::current_exe().unwrap()).args([
        "--ignored",
        "--nocapture",
        "any_source_migrates",
    ]);

    let output = command.gid(strain::TEST_GROUP).env(INSIDE, seed).output().unwrap();
    let said = String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned();
    let outcome = said.lines().find_map(|line| Some(line.split_once("outcome: ")?.1));
    println!("seed {seed}: {:?}\n  {}", Draw::new(seed), outcome.unwrap_or(&said));
    output.status.success() && outcome.is_some()
}

async fn migrate(draw: Draw) -> String {
    let mut site = Site::new(draw).await;
    let old: Vec<String> = site.client_urls();
    let new_url = |ordinal| site.draw.client_tls.url(&site.shop.config.host(ordinal), 2379);
    let new: Vec<String> = (0..site.draw.replicas).map(new_url).collect();
    let (stop, writer) = site.client.clone().keep_writing([&old[..], &new[..1]].concat());
    let strain = site.draw.strain;
    let mut kubernetes =
        strain.has_kubernetes.then(|| Kubernetes::start(&site, &[&old[..], &new].concat()));
    let mut clients = site.connect_clients();
    let _defragmenter =
        strain.defragments.then(|| site.client.clone().keep_defragmenting(old.clone()));

    site.chill();
    let imported = site.import(&old[0]);
    let mut noticed = site.assert_unnoticed(&clients, "import", &old[0]);
    if let Err(message) = imported {
        return site.assert_stopped("import", &message) + &noticed;
    }
    if site.draw.fault == Some(SourceFault::DivergedAfterImport) {
        drop(clients);
        site.restart(true);
        clients = site.connect_clients();
    }
    let before: Vec<_> = old.iter().map(|endpoint| site.client.content(endpoint)).collect();
    let dropped = site.strain_network().await;
    site.chill();
    let joined = site.join().await;
    noticed += &site.assert_unnoticed(&clients, "join", &old[0]);
    let source = match joined {
        Ok(source) => source,
        Err(message) => {
            let outcome = site.assert_stopped("the agent", &message);
            site.cancel().await;
            return outcome + &noticed + &site.assert_unnoticed(&clients, "end", &old[0]);
        }
    };
    site.assert_source_writes();
    // `import` can't compare such members either.
    let has_diverged =
        matches!(site.draw.fault, Some(SourceFault::Diverged | SourceFault::DivergedAfterImport));
    if has_diverged && site.draw.needs_consent() {
        return site.find_difference_with_consent().await + &noticed;
    }
    let assert_equal = |site: &Site, endpoint| {
        let content = site.client.content(endpoint);
        assert!(content.has_lease, "{endpoint} votes with other data");
        assert!(before.iter().all(|old| *old == content), "{endpoint} votes with other data");
    };
    for endpoint in &new {
        assert_equal(&site, endpoint);
    }
    let (outcome, remaining) = if site.draw.is_cancelled {
        site.cancel().await;
        ("cancelled", &old)
    } else {
        site.chill();
        site.compare(dropped).await;
        noticed += &site.assert_unnoticed(&clients, "comparison", &old[0]);
        clients.move_to(&new);
        site.remove(source).await;
        ("moved", &new)
    };
    drop(stop);
    let acknowledged = writer.join().unwrap();
    assert!(!acknowledged.is_empty());
    for endpoint in remaining {
        assert_equal(&site, endpoint);
        assert_eq!(site.client.members(endpoint).len(), remaining.len());
        let found = site.client.run(endpoint, "get written/ --prefix --keys-only");
        assert_eq!(acknowledged.iter().find(|key| !found.lines().any(|line| line == *key)), None);
    }
    if let Some(kubernetes) = &mut kubernetes {
        kubernetes.assert_leases_kept();
    }
    outcome.to_owned() + &noticed + &site.assert_unnoticed(&clients, "end", &remaining[0])
}

impl Site {
    /// Checks what the clients have noticed during a stage, and returns it in words.
    fn assert_unnoticed(&self, clients: &Lasting, stage: &str, endpoint: &str) -> String {
        let notes = clients.take();
        let failed = notes.failed.len();
        let summary = format!(
            "; {stage}: {failed} of {} writes failed, pause {:.1} s",
            notes.answered + failed as u64,
            notes.pause
        );

        assert_eq!(
            notes.lost,
            [""; 0],
            "clients have lost something{summary}: {:?}",
            notes.failed.last()
        );
        assert_eq!(self.client.run(endpoint, "alarm list"), "", "an alarm is raised{summary}");
        summary
    }

    /// Only a member whose client port is unreachable may stay uncompared, and the message must
    /// name it.
    async fn compare(&self, dropped: Option<u8>) {
        let result = self.shop.compare(0, "before the source leaves").await;
        let message = result["message"].as_str().unwrap();
        let unreachable =
            dropped.or_else(|| self.draw.needs_consent().then_some(self.draw.members));
        let is_named = unreachable.is_some_and(|number| message.contains(&self.draw.name(number)));
        assert!(
            result["verdict"] == "equal" || (message.starts_with("not compared") && is_named),
            "{result}"
        );
    }

    /// Checks that a difference behind private client ports keeps the source, and that a hash finds
    /// it.
    async fn find_difference_with_consent(&self) -> String {
        assert_eq!(self.shop.comparison(0)["verdict"], "noHash");
        assert_eq!(self.shop.compare(0, "before the source leaves").await["verdict"], "noHash");
        assert_eq!(
            self.shop.compare_by("hashMembers", 0, "with consent").await["verdict"],
            "different"
        );
        "not compared, and found different with consent".to_owned()
    }

    /// Runs `import`, and follows its manifest and its notes.
    #[allow(
        clippy::unwrap_in_result,
        reason = "the error is the answer of `import`, not a bug in the test"
    )]
    fn import(&mut self, endpoints: &str) -> Result<(), String> {
        let mut command = self.client.command(&self.shop.program);
        command.args(["import", "main", "-n", "shop", "--endpoints", endpoints]);
        let needs_certificate = self.draw.client_tls == Tls::Mutual;
        let is_needed = |flag: &&String| {
            needs_certificate || !flag.starts_with("--cert") && !flag.starts_with("--key")
        };
        command
            .arg(format!("--replicas={}", self.draw.replicas))
            .args(self.client.flags.iter().filter(is_needed));

        if self.draw.fault == Some(SourceFault::DeletedV2Keys) && self.draw.minor == "3.5" {
            command.arg("--image=etcd:v3.6.16");
        }

        let output = command.output().unwrap();
        let notes = String::from_utf8(output.stderr).unwrap();
        if !output.status.success() {
            let is_readable = !self.draw.hides_client_port;
            let names_key = notes.contains("or revision differs is kept/plain.");
            assert!(names_key || !(is_readable && notes.contains("different data")), "{notes}");
            return Err(notes);
        }
        if ["must reach the leader", "not compared"].iter().any(|note| notes.contains(note))
            && !endpoints.contains(',')
        {
            return self.import(&self.client_urls().join(","));
        }

        let manifest: Value = serde_saphyr::from_slice(&output.stdout).unwrap();
        self.configure(&manifest["spec"]);
        self.create_secrets(&notes);
        Ok(())
    }

    /// Does what the controller does with a spec.
    fn configure(&mut self, spec: &Value) {
        let shop = &mut self.shop;
        let text = |field: &str| spec["etcd"][field].as_str().unwrap();
        shop.etcd = etcd(&text("image").split_once(":v").unwrap().1[..3]);
        shop.config.etcd.quota_bytes =
            text("quota").trim_end_matches("Gi").parse::<u64>().unwrap() << 30;

        let endpoints = &mut shop.config.endpoints;
        for (port, scheme, flag) in [
            ("peer", &mut endpoints.peer_scheme, "--auto-tls=peers"),
            ("client", &mut endpoints.client_scheme, "--auto-tls=clients"),
        ] {
            let is_automatic = spec["security"][format!("{port}AutoTLS")] == true;
            shop.flags.extend(is_automatic.then_some(flag));
            if is_automatic || spec["etcd"][format!("{port}UrlTls")].is_object() {
                *scheme = Scheme::Https;
            }
        }

        shop.password_secret = spec["etcd"]["authSecretRef"].is_object().then_some("main-password");
        let source = &spec["etcd"]["bootstrapWithExistingCluster"];
        let member = |it: &Value| {
            (it["name"].as_str().unwrap().to_owned(), from_value(it["peerUrls"].clone()).unwrap())
        };
        shop.config.source = Some(Source {
            members: source["members"].as_array().unwrap().iter().map(member).collect(),
            client_endpoints: from_value(source["clientEndpoints"].clone()).unwrap(),
        });
        shop.render();
    }

    fn create_secrets(&self, notes: &str) {
        if notes.contains("create the Secret main-password") {
            self.shop.api.put_password("main-password", "secret");
        }
        for (secret, files) in [("main-peer", TlsFiles::PEER), ("main-server", TlsFiles::CLIENT)] {
            let Some(note) =
                notes.lines().find(|note| note.contains(&format!("create the Secret {secret}")))
            else {
                continue;
            };

            let named = note.split([' ', ',']).filter(|word| word.contains(".svc"));
            let mut hosts: Vec<String> = named.map(str::to_owned).collect();

            // On one machine, members see each other as through NAT.
            if note.contains("add the addresses that it sees") {
                hosts.extend(self.callers());
            }

            self.authority.issue(hosts, &within(&self.shop, files.server), false);
            fs::create_dir_all(within(&self.shop, files.ca)).unwrap();
            trust(&self.shop, &files, &[&self.authority]);
        }
    }

    /// Starts the pods, and records the join. Returns the source that the spec had, or the message
    /// that names its fault.
    async fn join(&mut self) -> Result<Source, String> {
        let ordinals = 0..self.draw.replicas;
        ordinals.clone().for_each(|ordinal| self.shop.start(ordinal));
        let cause = || {
            let mut messages = ordinals
                .clone()
                .filter_map(|ordinal| Some(self.shop.report(ordinal)?.waiting?.message));
            messages.find(|message| self.draw.is_explained_by(message))
        };

        let found = std::cell::OnceCell::new();
        for ordinal in ordinals.clone() {
            let has_ended = |report: &Report| {
                cause().is_some_and(|cause| found.set(cause).is_ok())
                    || report.role.is_some_and(|role| role != Role::Learner)
            };
            self.shop.until(ordinal, "voted, or named the fault", has_ended).await;

            if let Some(cause) = found.get() {
                return Err(cause.clone());
            }
        }

        let cluster = self.shop.until_voter(0).await.cluster.unwrap();
        self.shop.api.put_map(&ClusterRecord::name("main"), &ClusterRecord { cluster }.data());
        let source = self.shop.config.source.take().unwrap();
        self.shop.render();
        Ok(source)
    }

    fn assert_stopped(&self, by: &str, message: &str) -> String {
        assert!(
            self.draw.is_explained_by(message),
            "{by} refuses a source that it should move: {message}"
        );
        self.assert_source_writes();
        let endpoint = self.draw.client_url(1);
        let voters =
            self.client.members(&endpoint).into_iter().filter(|member| member["isLearner"] != true);
        assert_eq!(voters.count(), usize::from(self.draw.members));
        format!("stopped by {by}: {}", message.lines().last().unwrap())
    }

    async fn cancel(&mut self) {
        self.shop.config.ending = true;
        self.shop.render();
        for ordinal in 0..self.draw.replicas {
            let Some(member) = self.shop.report(ordinal).and_then(|report| report.id) else {
                continue;
            };
            self.shop.api.annotate(
                &self.shop.config.pod(ordinal),
                REMOVAL_REQUEST,
                &encode(&RemovalRequest { member }),
            );
            self.shop.until(ordinal, "left", |report| report.left).await;
        }

        self.assert_source_writes();
        assert_eq!(
            self.client.members(&self.draw.client_url(1)).len(),
            usize::from(self.draw.members)
        );
    }

    async fn remove(&self, source: Source) {
        let listed = self.client.members(&self.draw.client_url(1));
        for (name, peer_urls) in source.members {
            let has_url = |member: &&Value| {
                member["peerURLs"].as_array().unwrap().contains(&peer_urls[0].as_str().into())
            };
            let member = MemberId(listed.iter().find(has_url).unwrap()["ID"].as_u64().unwrap());
            self.shop.evict(&EvictionRequest { member, name, peer_urls }).await;
        }
    }
}
