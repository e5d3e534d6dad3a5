//! Kills etcd under recorded writes, damages its directory at random, and compares what is salvaged
//! with what the client was told.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::client::{Client, State, number};
use super::cluster::Cluster;
use super::damage::{PAGE, serve};
use super::dead_member::{age, copy_member, files, read_database, salvage};
use super::dice::Dice;
use super::rescue::said;
use super::seed::seed;

/// What the client was told, and what the disk had meanwhile.
#[derive(Default)]
struct Recording {
    /// The last state of each revision.
    states: BTreeMap<i64, State>,
    /// The state if the write that got no answer has taken effect.
    unanswered: State,
    /// The database after each commit.
    databases: Vec<Vec<u8>>,
}

fn request(state: &State, step: usize, dice: &mut Dice) -> (&'static str, Value) {
    let key = STANDARD.encode(format!("/k/{:02}", dice.below(40)));
    let value = STANDARD.encode(format!("{step}{}", "x".repeat(dice.below(400))));
    let lease =
        state.leases.iter().nth(dice.below(state.leases.len())).copied().unwrap_or_default();
    let user = format!("user-{:0100}", dice.below(20));

    match dice.below(20) {
        0..4 => ("/v3/kv/put", json!({"key": key, "value": value})),
        4 => ("/v3/kv/put", json!({"key": key, "value": value, "lease": lease})),
        5..11 => {
            // As an API server writes. Some conditions fail.
            let seen = state.keys.get(&key).map_or(0, |it| it.2) + i64::from(dice.one_in(5));
            let compare = json!([{"key": key, "target": "MOD", "mod_revision": seen}]);
            (
                "/v3/kv/txn",
                json!({
                    "compare": compare,
                    "success": [{"request_put": {"key": key, "value": value}}]
                }),
            )
        }
        11..13 => ("/v3/kv/deleterange", json!({"key": key})),
        13..16 => ("/v3/lease/grant", json!({"TTL": 3000})),
        16 => ("/v3/lease/revoke", json!({"ID": lease})),
        17 => ("/v3/auth/user/delete", json!({"name": user})),
        _ => ("/v3/auth/user/add", json!({"name": user, "options": {"no_password": true}})),
    }
}

impl Recording {
    fn take(cluster: &mut Cluster, compacts: bool, dice: &mut Dice) -> Self {
        let mut client = Client::new(cluster.client(0));
        let mut recording = Self::default();

        // So many leases have pages of their own.
        (0..30).for_each(|_| _ = client.insist("/v3/lease/grant", &json!({"TTL": 3000})));
        let mut state = client.read();
        for step in 0..120 {
            recording.states.insert(state.revision, state.clone());
            let (path, body) = request(&state, step, dice);

            // A rejected request is in the WAL, too.
            let _ = client.ask(path, &body);
            if compacts && step == 70 {
                client.insist(
                    "/v3/kv/compaction",
                    &json!({"revision": state.revision, "physical": true}),
                );
            }

            state = client.read();
            // The first ones can be from before the first recorded state.
            recording.databases.extend((step > 20).then(|| read_database(cluster)));
        }

        recording.databases.dedup();
        let delay = Duration::from_micros(dice.below(20_000) as u64);
        std::thread::scope(|scope| {
            scope.spawn(|| recording.write_until_killed(&mut client, state));
            std::thread::sleep(delay);
            cluster.signal(0, Signal::KILL);
        });
        cluster.kill(0);
        recording
    }

    fn write_until_killed(&mut self, client: &mut Client, mut state: State) {
        loop {
            self.states.insert(state.revision, state.clone());
            state.revision += 1;
            let text = STANDARD.encode(format!("/late/{}", state.revision));
            state.keys.insert(text.clone(), (text.clone(), 0, state.revision));
            let Ok(answer) = client.ask("/v3/kv/put", &json!({"key": text, "value": text})) else {
                break;
            };
            assert_eq!(number::<i64>(&answer["header"]["revision"]), state.revision);
        }
        self.unanswered = state;
    }

    fn last(&self) -> &State {
        self.states.values().last().unwrap()
    }

    fn is_whole(&self, found: &State) -> bool {
        [self.last(), &self.unanswered]
            .iter()
            .any(|it| State { revision: it.revision, ..found.clone() } == **it)
    }

    /// Checks that a report covers every difference.
    fn check_report(&self, found: &State, report: &str, case: &str) {
        let expected = self.last();
        let gaps = gaps_in(report);
        let is_lost =
            |revision: i64| gaps.iter().any(|(first, last)| (*first..=*last).contains(&revision));
        for key in found.keys.keys().chain(expected.keys.keys()) {
            let version = found.keys.get(key);
            if [expected, &self.unanswered].iter().all(|state| state.keys.get(key) != version) {
                let differs = |state: &&State| state.keys.get(key) != expected.keys.get(key);
                let last_change =
                    self.states.values().rfind(differs).map(|before| before.revision + 1);
                let mut revisions =
                    [last_change, version.map(|it| it.2), expected.keys.get(key).map(|it| it.2)]
                        .into_iter()
                        .flatten();
                assert!(revisions.any(is_lost), "{case}: {key} differs");
            }
        }

        let parts =
            report.lines().find(|line| line.contains("these may be missing")).unwrap_or_default();
        assert!(found.leases == expected.leases || parts.contains("leases"), "{case}");
        assert!(found.users == expected.users || parts.contains("users"), "{case}");

        if let Some(exact) = numbers_after(report, "exact up to revision ").first()
            && numbers_after(report, "Saved revision ") == [*exact]
            && let Some(then) = self.states.get(exact)
        {
            assert_eq!(found.keys, then.keys, "{case}");
        }
    }
}

fn sentence_after<'a>(report: &'a str, words: &str) -> &'a str {
    report.split_once(words).and_then(|(_, rest)| rest.split('.').next()).unwrap_or_default()
}

fn numbers_after(report: &str, words: &str) -> Vec<i64> {
    sentence_after(report, words).split(' ').flat_map(str::parse).collect()
}

/// Reads `3, 5 to 7, and at 9 and later`.
fn gaps_in(report: &str) -> Vec<(i64, i64)> {
    let gap = |text: &str| {
        let numbers = numbers_after(text, "");
        Some((*numbers.first()?, if text.ends_with("later") { i64::MAX } else { *numbers.last()? }))
    };
    sentence_after(report, "can be missing at revision ").split(',').filter_map(gap).collect()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Damage {
    OlderDatabase,
    LostPageWrite,
    HoledWal,
    CutWal,
    EmptyWal,
    MissingSnap,
}

impl Damage {
    const ALL: [Self; 6] = [
        Self::OlderDatabase,
        Self::LostPageWrite,
        Self::HoledWal,
        Self::CutWal,
        Self::EmptyWal,
        Self::MissingSnap,
    ];

    /// `earlier` are the databases before the present one.
    fn apply(self, member: &Path, earlier: &mut &[Vec<u8>], dice: &mut Dice) {
        let database = member.join("snap/db");
        let wal = File::options().read(true).write(true).open(&files(member, "wal")[0]).unwrap();
        let mut start = vec![0; 1 << 20];
        let read = wal.read_at(&mut start, 0).unwrap();
        let used = start[..read].iter().rposition(|byte| *byte != 0).unwrap_or_default();

        match self {
            Self::OlderDatabase => {
                let chosen = 2 + dice.below(earlier.len() - 2);
                fs::write(database, &earlier[chosen]).unwrap();
                *earlier = &earlier[..chosen];
            }
            Self::LostPageWrite => {
                let mut now = fs::read(&database).unwrap();
                let pages = earlier.iter().rev().flat_map(|file| file.chunks(PAGE).enumerate());
                let rewritten: Vec<_> = pages
                    .filter(|(at, old)| now.chunks(PAGE).nth(*at) != Some(old))
                    .take(15)
                    .collect();
                let (at, old) = dice.pick(&rewritten).unwrap();
                now[at * PAGE..][..PAGE].copy_from_slice(old);
                fs::write(database, now).unwrap();
            }
            // A hole that includes the last record can look like a WAL that ends earlier.
            Self::HoledWal => {
                wal.write_all_at(&[0; 512], dice.below(used / 512) as u64 * 512).unwrap();
            }
            Self::CutWal => wal.set_len(dice.below(used) as u64 / 8 * 8).unwrap(),
            Self::EmptyWal => wal.set_len(0).unwrap(),
            Self::MissingSnap => {
                for file in files(member, "snap") {
                    fs::remove_file(file).unwrap();
                }
            }
        }
    }
}

fn salvage_is_whole_or_says_what_is_missing(minor: &str) {
    let mut dice = Dice(seed() ^ u64::from(minor.as_bytes()[2]));
    let count = if std::env::var_os("ETCD_WARDEN_LONG").is_some() { 40 } else { 4 };

    // The WAL of a young member has every write, and so hides any damage of its database.
    for is_young in [false, true] {
        let flags =
            ["--snapshot-count=40", "--backend-batch-limit=3", "--backend-batch-interval=1h"];
        let mut cluster = Cluster::start_with(minor, 1, &flags);
        if !is_young {
            age(&mut cluster);
        }

        // Nothing shows a lost write of a compaction.
        let recording = Recording::take(&mut cluster, is_young && dice.one_in(2), &mut dice);
        let mut cases = vec![vec![Damage::OlderDatabase]];
        for _ in 0..count {
            let first = if dice.one_in(3) {
                Damage::LostPageWrite
            } else {
                *dice.pick(&Damage::ALL).unwrap()
            };
            let second =
                dice.pick(&Damage::ALL).copied().filter(|it| *it != first && !dice.one_in(3));
            cases.push([Some(first), second].into_iter().flatten().collect());
        }

        for mut damages in cases {
            damages.sort_unstable();
            let member = copy_member(&cluster, 0);
            let mut earlier = recording.databases.as_slice();
            for damage in &damages {
                damage.apply(&member, &mut earlier, &mut dice);
            }

            let (output, snapshot) = salvage(&cluster, "./etcd");
            let report = said(&output);
            let case =
                format!("{minor}, young: {is_young}, {damages:?}, {}:\n{report}", output.status);
            println!("{case}");
            serve(&mut cluster, &snapshot, &output);

            let found = Client::new(cluster.client(0)).read();
            if output.status.success() {
                assert!(recording.is_whole(&found), "{case}");
            } else {
                let is_harmless =
                    |it: &Damage| matches!(it, Damage::OlderDatabase | Damage::MissingSnap);
                assert_eq!(output.status.code(), Some(1), "{case}");
                assert!(!damages.iter().all(is_harmless), "{case}");
                recording.check_report(&found, &report, &case);
            }
        }
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn salvage_is_whole_or_says_what_is_missing_with_3_5() {
    salvage_is_whole_or_says_what_is_missing("3.5");
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn salvage_is_whole_or_says_what_is_missing_with_3_6() {
    salvage_is_whole_or_says_what_is_missing("3.6");
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn salvage_is_whole_or_says_what_is_missing_with_3_7() {
    salvage_is_whole_or_says_what_is_missing("3.7");
}
