//! Sends random requests, and records what the cluster contains by its answers.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::client::{Client, PASSWORD, State, number};
use crate::dice::Dice;

/// A state that the cluster had.
#[derive(Clone, Debug)]
pub struct Step {
    /// When the request was sent that led to it, and when it was acknowledged.
    pub sent: Timestamp,
    pub acknowledged: Timestamp,
    pub state: State,
    /// Indices that a member has reported while the cluster had this state.
    pub indices: Vec<u64>,
    /// Grows with each rewind and each recovery.
    pub branch: usize,
    /// Whether a request before it got no answer, so that states in between are unknown.
    pub follows_unknown: bool,
}

/// The clients of a cluster, and all that they were told.
pub struct Record {
    pub client: Client,
    pub steps: Vec<Step>,
    next_id: i64,
}

fn revision(answer: &Value) -> i64 {
    number(&answer["header"]["revision"])
}

impl Record {
    pub fn start(client: Client) -> Self {
        let mut record = Self { client, steps: Vec::new(), next_id: 1 };
        record.read(Timestamp::now(), 0, false);
        record
    }

    pub fn last(&self) -> &Step {
        self.steps.last().unwrap()
    }

    fn read(&mut self, sent: Timestamp, branch: usize, follows_unknown: bool) {
        let state = self.client.read();
        let acknowledged = Timestamp::now();
        self.steps.push(Step {
            sent,
            acknowledged,
            state,
            indices: Vec::new(),
            branch,
            follows_unknown,
        });
    }

    /// Reads the cluster after it was rewound or recovered, which began at `since`.
    pub fn branch(&mut self, since: Timestamp) {
        self.client.log_out();
        self.read(since, self.last().branch + 1, false);
    }

    /// Reads the cluster after another client's writes, which began at `since`.
    pub fn catch_up(&mut self, since: Timestamp) {
        self.read(since, self.last().branch, true);
    }

    /// Deletes the keys that begin with `/DIGIT/`.
    pub fn delete_folder(&mut self, digit: u8) {
        let prefix = format!("/{digit}/");
        let range = json!({
            "key": STANDARD.encode(&prefix),
            "range_end": STANDARD.encode(format!("/{digit}0"))
        });
        self.write("/v3/kv/deleterange", &range, |state, _| {
            state
                .keys
                .retain(|key, _| !STANDARD.decode(key).unwrap().starts_with(prefix.as_bytes()));
        });
    }

    /// Notes the index of the present state.
    pub fn note_index(&mut self) {
        let index = number(&self.client.status()["raftAppliedIndex"]);
        // A status can miss the entry that was just acknowledged. After a linearizable read, it
        // doesn't.
        self.steps.last_mut().unwrap().indices.push(index);
    }

    fn push(
        &mut self,
        (sent, acknowledged): (Timestamp, Timestamp),
        answer: &Value,
        change: impl FnOnce(&mut State),
    ) {
        let mut state = self.last().state.clone();
        state.revision = state.revision.max(revision(answer));
        change(&mut state);
        let branch = self.last().branch;

        self.steps.push(Step {
            sent,
            acknowledged,
            state,
            indices: Vec::new(),
            branch,
            follows_unknown: false,
        });
    }

    /// Finds out what a request without an answer has done. It can't take effect after a later one.
    fn resolve(&mut self, sent: Timestamp) {
        self.client
            .insist("/v3/kv/put", &json!({"key": STANDARD.encode("barrier"), "value": "eA=="}));
        self.read(sent, self.last().branch, true);
    }

    fn write(&mut self, path: &str, body: &Value, change: impl FnOnce(&mut State, &Value)) {
        let sent = Timestamp::now();
        match self.client.ask(path, body) {
            Ok(answer) => {
                self.push((sent, Timestamp::now()), &answer, |state| change(state, &answer));
            }
            Err(_) => self.resolve(sent),
        }
    }

    fn new_id(&mut self) -> i64 {
        self.next_id += 1;
        self.next_id
    }

    /// Sends one random request.
    pub fn request(&mut self, dice: &mut Dice) {
        let (key, id) =
            (STANDARD.encode(format!("/{}/{}", dice.below(3), dice.below(6))), self.new_id());
        let value = STANDARD.encode(format!("{id}{}", "x".repeat(dice.below(300))));
        let leases: Vec<i64> = self.last().state.leases.iter().copied().collect();
        let (lease, is_leased, is_stale) =
            (dice.pick(&leases).copied(), dice.one_in(3), dice.one_in(3));
        match (dice.below(20), lease) {
            (0..8, _) => {
                let lease = lease.filter(|_| is_leased).unwrap_or(0);
                self.write(
                    "/v3/kv/put",
                    &json!({"key": key, "value": value, "lease": lease}),
                    |state, answer| {
                        state.keys.insert(key.clone(), (value.clone(), lease, revision(answer)));
                    },
                );
            }
            (8..12, _) => {
                let expected = self.last().state.keys.get(&key).map_or(0, |found| found.2)
                    + i64::from(is_stale);
                let txn = json!({
                    "compare": [{
                        "key": key,
                        "target": "MOD",
                        "result": "EQUAL",
                        "mod_revision": expected
                    }],
                    "success": [
                        {"request_put": {"key": key, "value": value}},
                        {"request_delete_range": {"key": "Lw=="}}
                    ],
                });

                self.write("/v3/kv/txn", &txn, |state, answer| {
                    if answer["succeeded"] == true {
                        state.keys.insert(key.clone(), (value.clone(), 0, revision(answer)));
                    }
                });
            }
            (12..14, _) => self.write("/v3/kv/deleterange", &json!({"key": key}), |state, _| {
                drop(state.keys.remove(&key));
            }),
            (14, _) => self.delete_folder(1),
            (15, Some(lease)) => {
                self.write("/v3/lease/revoke", &json!({"ID": lease}), |state, _| {
                    state.leases.remove(&lease);
                    state.keys.retain(|_, found| found.1 != lease);
                });
            }
            (15..18, _) => {
                self.write("/v3/lease/grant", &json!({"ID": id, "TTL": 3600}), |state, _| {
                    state.leases.insert(id);
                });
            }
            (18, _) => self.add_user(&format!("user-{id}")),
            _ => {
                // It changes nothing that a client reads, and fails if an earlier one went as far.
                let _ = self
                    .client
                    .ask("/v3/kv/compaction", &json!({"revision": self.last().state.revision - 3}));
            }
        }

        if dice.one_in(2) {
            self.note_index();
        }
    }

    fn add_user(&mut self, name: &str) {
        self.write(
            "/v3/auth/user/add",
            &json!({"name": name, "password": PASSWORD}),
            |state, _| {
                state.users.insert(name.to_owned());
            },
        );
    }

    pub fn enable_authentication(&mut self) {
        while !self.last().state.users.contains("root") {
            self.add_user("root");
        }
        let _ = self.client.ask("/v3/auth/role/add", &json!({"name": "root"}));
        self.client.insist("/v3/auth/user/grant", &json!({"user": "root", "role": "root"}));
        self.client.insist("/v3/auth/enable", &json!({}));
    }

    /// Lets several clients write at the same time.
    pub fn burst(&mut self) {
        let (began, id) = (Timestamp::now(), self.new_id());
        let write = |writer: usize, mut client: Client| {
            let put = |number: usize| {
                let (key, value) = (
                    STANDARD.encode(format!("/burst/{writer}")),
                    STANDARD.encode(format!("{id}-{number}")),
                );
                let sent = Timestamp::now();
                let answer = client.ask("/v3/kv/put", &json!({"key": key, "value": value})).ok()?;
                Some(((sent, Timestamp::now()), answer, key, value))
            };
            (0..20).map(put).collect::<Option<Vec<_>>>()
        };

        let written: Option<Vec<_>> = std::thread::scope(|scope| {
            let client = &self.client;
            let writers: Vec<_> =
                (0..4).map(|writer| scope.spawn(move || write(writer, client.clone()))).collect();
            writers.into_iter().map(|writer| writer.join().unwrap()).collect()
        });

        let Some(mut written) = written.map(|written| written.concat()) else {
            return self.resolve(began);
        };
        written.sort_by_key(|(_, answer, ..)| revision(answer));
        for (times, answer, key, value) in written {
            self.push(times, &answer, |state| {
                drop(state.keys.insert(key, (value, 0, revision(&answer))));
            });
        }
    }
}
