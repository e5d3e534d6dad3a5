//! A cluster with backups, and what goes wrong with them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::Tally;
use super::record::Record;
use crate::client::{Client, PASSWORD, number};
use crate::cluster::Cluster;
use crate::dice::Dice;
use crate::program::{Backup, run, until};
use crate::s3::{Mode, S3, URL};

/// Elections are quick, and passwords cheap.
const ETCD_FLAGS: [&str; 3] =
    ["--heartbeat-interval=100", "--election-timeout=700", "--bcrypt-cost=4"];

pub struct World {
    pub dice: Dice,
    pub record: Record,
    pub tally: Tally,
    /// Whether an object was deleted or changed.
    pub is_damaged: bool,
    /// Whether a backup has uploaded everything at the end.
    pub is_complete: bool,
    /// Whether a second history has begun, which nothing may prove to replace the first.
    pub has_forked: bool,
    /// The ids of the clusters that were restored as copies.
    pub copies: Vec<String>,
    /// What has happened when, for a failed test.
    events: Vec<String>,
    backups: Vec<Option<Backup>>,
    /// The keys that were ever used, the newest first. Empty without encryption.
    keys: Vec<String>,
    /// A snapshot that etcdctl has saved.
    saved: Option<PathBuf>,
    minor: String,
    /// A staging copy with the same prefix, and its backup.
    copy: Option<(Backup, Cluster)>,
    pub s3: S3,
    pub cluster: Cluster,
}

impl World {
    pub fn start(minor: &str, seed: u64) -> Self {
        let mut dice = Dice(seed);
        let cluster = Cluster::start_with(minor, if dice.one_in(2) { 3 } else { 1 }, &ETCD_FLAGS);
        fs::write(cluster.directory().join("password"), PASSWORD).unwrap();
        let mut world = Self {
            record: Record::start(Client::new(cluster.client(0))),
            tally: Tally::default(),
            is_damaged: false,
            is_complete: false,
            has_forked: false,
            copies: Vec::new(),
            events: Vec::new(),
            backups: (0..cluster.count()).map(|_| None).collect(),
            keys: Vec::new(),
            saved: None,
            minor: minor.to_owned(),
            copy: None,
            s3: S3::start(Mode::Sound),
            cluster,
            dice,
        };

        if world.dice.one_in(3) {
            world.rotate_key(true);
        }

        world.write(4);
        let backed_up = if world.dice.one_in(2) { world.cluster.count() } else { 1 };
        (0..backed_up).for_each(|member| world.start_backup(member));
        until("there is a snapshot", || {
            world.backups[0].as_ref().unwrap().log().contains("uploads the log")
        });
        world
    }

    fn path(&self, name: &str) -> String {
        self.cluster.directory().join(name).to_str().unwrap().to_owned()
    }

    /// Returns the flags with which every object can be decrypted.
    pub fn key_flags(&self) -> Vec<String> {
        if self.keys.is_empty() {
            Vec::new()
        } else {
            vec!["--encryption-key".to_owned(), self.path("all-keys")]
        }
    }

    fn start_backup(&mut self, member: usize) {
        let mut dice = Dice(self.dice.below(1 << 30) as u64);
        self.backups[member] = Some(self.back_up(&self.cluster, member, &mut dice));
    }

    fn back_up(&self, cluster: &Cluster, member: usize, dice: &mut Dice) -> Backup {
        let (password, key) = (self.path("password"), self.path("key"));
        let mut flags = self.s3.flags();
        flags.extend(["--user", "root", "--password-file", &password, "--hash-every", "2s"]);
        flags.extend([
            "--full-every",
            ["6s", "1h"][dice.below(2)],
            "--period",
            ["1s", "3s"][dice.below(2)],
        ]);

        if dice.one_in(4) {
            flags.extend(["--keep", "2", "--keep-log", "8s"]);
        }
        if !self.keys.is_empty() {
            flags.extend(["--encryption-key", &key]);
        }
        Backup::start(cluster, member, URL, &flags)
    }

    pub fn note(&mut self, event: &str) {
        self.events.push(format!("{} {event}", Timestamp::now()));
    }

    pub fn describe(&self) -> String {
        let logs =
            fs::read_dir(self.cluster.directory()).unwrap().flatten().map(|entry| entry.path());
        let logs =
            logs.filter(|path| path.file_name().unwrap().to_string_lossy().starts_with("backup-"));
        let logs =
            logs.map(|path| format!("{}\n{}", path.display(), fs::read_to_string(&path).unwrap()));
        let objects =
            files(&self.s3.directory()).into_iter().map(|path| path.display().to_string());
        self.events.iter().cloned().chain(logs).chain(objects).collect::<Vec<_>>().join("\n")
    }

    fn write(&mut self, requests: usize) {
        for _ in 0..requests {
            self.record.request(&mut self.dice);
        }
    }

    /// Writes now and then, for so many tenths of a second.
    fn write_for(&mut self, tenths: usize) {
        let (began, requests) = (Instant::now(), tenths / 4 + 1);
        for request in 1..=requests {
            self.write(1);
            let due = Duration::from_millis((tenths * 100 * request / requests) as u64);
            std::thread::sleep(due.saturating_sub(began.elapsed()));
        }
    }

    pub fn run_phase(&mut self) {
        let (has_peers, tenths) = (self.cluster.count() > 1, 15 + self.dice.below(45));
        let (name, fault): (&str, fn(&mut Self, usize)) = match self.dice.below(21) {
            0 => ("pause", |_, tenths| {
                std::thread::sleep(Duration::from_millis(tenths as u64 * 100));
            }),
            1 | 2 => ("burst", |world, _| world.record.burst()),
            3 => ("store down", |world, tenths| world.fail_store(Mode::Down, tenths)),
            4 => ("store slow", |world, tenths| {
                world.fail_store(Mode::Slow(Duration::from_millis(1500)), tenths);
            }),
            5 => ("store lies", |world, tenths| {
                let mode =
                    [Mode::Conflicts, Mode::NoConditions, Mode::AppendOnly][world.dice.below(3)];
                world.fail_store(mode, tenths);
            }),
            6 | 7 => ("uploader killed", Self::kill_backup),
            8 if has_peers => ("member cut off", |world, tenths| world.cut_off(tenths, false)),
            9 if has_peers && self.dice.one_in(2) => {
                ("new cluster forced", |world, tenths| world.cut_off(tenths, true))
            }
            8..=10 => ("leader killed", |world, _| world.kill_leader()),
            16 | 17 => ("undo", |world, _| world.undo()),
            18 | 19 if self.copy.is_none() => ("copy", |world, _| world.start_copy()),
            11 | 18..=20 => ("rewind", |world, _| world.rewind()),
            12 => ("recovery", |world, _| (0..=world.dice.below(2)).for_each(|_| world.recover())),
            13 if !self.keys.is_empty() => ("key rotated", |world, _| {
                let keeps_former = world.dice.one_in(2);
                world.rotate_key(keeps_former);
            }),
            14 if self.dice.one_in(2) => ("object damaged", |world, _| world.damage()),
            _ => ("authentication on", |world, _| world.record.enable_authentication()),
        };

        self.note(name);
        self.tally.count(format!("phase: {name}"));
        fault(self, tenths);
        self.write_for(8);

        if self.saved.is_none() || self.dice.one_in(4) {
            self.save();
        }
    }

    fn save(&mut self) {
        let file = self.path(&format!("saved-{}.db", self.events.len()));
        let save = |flags: &[&str]| {
            self.cluster
                .etcdctl(0, &[&["snapshot", "save", &file], flags].concat())
                .status
                .success()
        };
        if save(&[]) || save(&[&format!("--user=root:{PASSWORD}")]) {
            self.saved = Some(file.into());
        }
    }

    fn fail_store(&mut self, mode: Mode, tenths: usize) {
        self.s3.set(mode);
        self.write_for(tenths);
        self.s3.set(Mode::Sound);
    }

    fn kill_backup(&mut self, tenths: usize) {
        let member = self.dice.below(self.cluster.count());
        self.backups[member] = None;
        self.write_for(tenths);
        self.start_backup(member);
    }

    fn kill_leader(&mut self) {
        let leader = self.record.client.status()["leader"].clone();
        let leads = |member: &usize| {
            Client::new(self.cluster.client(*member)).status()["header"]["member_id"] == leader
        };
        let member = (0..self.cluster.count()).find(leads).unwrap_or(0);
        self.cluster.kill(member);
        self.cluster.start_member(member);
        Client::new(self.cluster.client(member)).status();
        self.record.client.status();
    }

    /// Cuts the first member off while the others accept writes. Then it returns, or goes on alone
    /// with what it has.
    fn cut_off(&mut self, tenths: usize, goes_on_alone: bool) {
        let id = number(&self.record.client.status()["header"]["member_id"]);
        self.cluster.cut_off(0, id);
        self.record.client.address = self.cluster.client(1);
        until("the others have a leader", || {
            number::<u64>(&self.record.client.status()["leader"]) != id
        });
        self.write_for(tenths);
        self.record.client.address = self.cluster.client(0);

        if goes_on_alone {
            let since = Timestamp::now();
            self.cluster.force_new_cluster();
            self.has_forked = true;
            self.backups.truncate(1);
            self.record.branch(since);
        }

        self.cluster.reconnect();
        self.record.client.status();
    }

    fn rewind(&mut self) {
        let (Some(saved), since) = (self.saved.clone(), Timestamp::now()) else { return };
        self.cluster.rewind(&saved);
        self.record.branch(since);
        self.has_forked = true;

        // The new history soon has more entries than the old one.
        if self.dice.one_in(2) {
            self.record.burst();
        }
    }

    /// Replaces the cluster by a recovery of a random time, and writes a little.
    fn recover(&mut self) {
        self.keep_if_asked();
        let (data, since) = (self.path("next"), Timestamp::now());
        let (store, peer, keys) = (self.s3.directory(), self.cluster.peer_url(0), self.key_flags());
        let time = self.dice.pick(&self.record.steps).unwrap().acknowledged.to_string();
        let restore = [
            "restore",
            store.to_str().unwrap(),
            &data,
            "--name=m0",
            "--initial-advertise-peer-urls",
            &peer,
        ];

        let restore = [&restore[..], &keys.iter().map(String::as_str).collect::<Vec<_>>()].concat();
        if ![&["--at", &time][..], &[]]
            .iter()
            .any(|moment| run(&self.cluster, &[&restore, *moment].concat()).status.success())
        {
            return;
        }

        let highest = self.record.steps.iter().map(|step| step.state.revision).max().unwrap();
        self.cluster.recover_in_place(Path::new(&data));
        // Only a backup process that has seen the swap knows that the writes until then are given
        // up.
        self.has_forked = true;
        self.backups.truncate(1);
        self.record.branch(since);

        let revision = self.record.last().state.revision;
        if revision <= highest {
            self.tally.wrong.push(format!(
                "a recovery starts at revision {revision}, and clients have seen {highest}"
            ));
        }
        self.write(12);
    }

    /// Runs a command with the store's directory and its keys.
    fn run_with_store(&self, name: &str, arguments: &[&str]) -> Output {
        let (store, keys) = (self.s3.directory(), self.key_flags());
        let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
        run(&self.cluster, &[&[name, store.to_str().unwrap()], arguments, &keys].concat())
    }

    /// Writes until something holds, for 20 seconds at most. Returns whether it holds.
    fn write_until(&mut self, holds: impl Fn(&Self) -> bool) -> bool {
        let deadline = Instant::now() + Duration::from_secs(20);
        while !holds(self) && Instant::now() < deadline {
            self.write_for(8);
        }
        holds(self)
    }

    fn write_until_backed_up(&mut self) -> bool {
        let since = Timestamp::now() + Duration::from_secs(1);
        self.write_until(|world| {
            let listed = world.run_with_store("list", &["--output=json"]).stdout;
            let listed: Value = serde_json::from_slice(&listed).unwrap_or_default();
            listed["newest"].as_str().is_some_and(|newest| newest.parse().ok() > Some(since))
        })
    }

    /// Restores the newest state as a second cluster, which gets a key of its own and the same
    /// prefix. The first cluster is backed up at that time.
    fn start_copy(&mut self) {
        if !self.write_until_backed_up() {
            return;
        }

        let mut copy = Cluster::start_with(&self.minor, 1, &ETCD_FLAGS);
        let data = copy.directory().join("restored");
        let peer = format!("--initial-advertise-peer-urls={}", copy.peer_url(0));
        let restored =
            self.run_with_store("restore", &[data.to_str().unwrap(), "--name=m0", &peer]);
        // Unless the original uploads again, nothing distinguishes a copy from a successor.
        if !restored.status.success() || !self.write_until_backed_up() {
            return;
        }

        copy.recover_in_place(&data);
        self.has_forked = true;
        Client::new(copy.client(0)).insist("/v3/kv/put", &json!({"key": STANDARD.encode("copy")}));
        self.copies.push(crate::heads::id(&copy));
        self.copy = Some((self.back_up(&copy, 0, &mut Dice(0)), copy));
        self.tally.count("copy: runs with the same prefix");
        self.write_for(30);
    }

    /// Gives the copy its chance, now that the first cluster is silent. No default restore may
    /// return its key.
    fn end_copy(&mut self) {
        let Some((backup, copy)) = self.copy.take() else { return };
        drop(backup);
        let backup = self.back_up(&copy, 0, &mut Dice(0));
        until("the copy has tried", || {
            ["uploads the log", "interrupted"].iter().any(|line| backup.log().contains(line))
        });
        if backup.log().contains("uploads the log") {
            self.tally.count("copy: has become a second head");
        }
    }

    /// Deletes some keys, and undoes that with default flags, from a snapshot or from the store.
    fn undo(&mut self) {
        self.write(12);
        let before = self.record.last().clone();
        self.record.delete_folder(2);
        if self.dice.one_in(3) {
            let revision = self.record.last().state.revision;
            let _ = self.record.client.ask("/v3/kv/compaction", &json!({"revision": revision}));
        }

        let branch: Vec<_> =
            self.record.steps.iter().filter(|step| step.branch == before.branch).cloned().collect();
        let from = format!("--from=revision:{}", self.dice.pick(&branch).unwrap().state.revision);
        let (url, user) = (self.cluster.url(0), format!("--user=root:{PASSWORD}"));
        let scratch = format!("--scratch-dir={}", self.path(""));
        let mut flags = vec!["--prefix=/2/", "--yes", "--endpoints", &url, &scratch];
        flags.extend(before.state.users.contains("root").then_some(user.as_str()));

        let (since, takes_file) = (Timestamp::now(), self.dice.one_in(2));
        let output = match &self.saved {
            Some(file) if takes_file => {
                run(&self.cluster, &[&["undo", file.to_str().unwrap()], &flags[..]].concat())
            }
            _ => self.run_with_store("undo", &[&flags[..], &[&from]].concat()),
        };
        self.record.catch_up(since);

        let now = &self.record.last().state.keys;
        let is_selected = |key: &&String| STANDARD.decode(key).unwrap().starts_with(b"/2/");
        let last = |key: &String| branch.iter().rev().find_map(|step| step.state.keys.get(key));
        let is_outdated = |key: &&String| last(key).is_some_and(|last| last.0 != now[*key].0);
        // A key with a lease is skipped.
        let is_missing = |key: &&String| before.state.keys[*key].1 == 0 && !now.contains_key(*key);
        let mut wrong: Vec<_> = now.keys().filter(is_selected).filter(is_outdated).collect();
        if output.status.success() {
            wrong.extend(before.state.keys.keys().filter(is_selected).filter(is_missing));
        }

        let has_stopped = String::from_utf8_lossy(&output.stderr).contains("--earlier-if-unknown");
        match (wrong.is_empty(), output.status.success(), has_stopped) {
            (false, ..) => self.tally.wrong.push(format!("WRONG KEYS {wrong:?}: {output:?}")),
            (_, true, _) => self.tally.count("undo: exact"),
            (.., true) => self.tally.count("undo: stopped, since a last value is unknown"),
            _ => self.tally.count("undo: refused for another reason"),
        }
    }

    fn rotate_key(&mut self, keeps_former: bool) {
        self.keys.insert(0, STANDARD.encode([u8::try_from(self.keys.len()).unwrap(); 32]));
        for (name, count) in
            [("all-keys", self.keys.len()), ("key", if keeps_former { self.keys.len() } else { 1 })]
        {
            fs::write(self.path("new-keys"), self.keys[..count].join("\n")).unwrap();
            fs::rename(self.path("new-keys"), self.path(name)).unwrap();
        }
    }

    /// Deletes an object, cuts it off, changes a bit, or gives it the content of another one.
    fn damage(&mut self) {
        let all = files(&self.s3.directory());
        let (Some(path), Some(other)) = (self.dice.pick(&all), self.dice.pick(&all)) else {
            return;
        };

        // It may have expired just now.
        let mut content = fs::read(path).unwrap_or_default();
        let (at, kind) = (self.dice.below(content.len()), self.dice.below(4));
        self.is_damaged = true;
        self.note(&format!("damage {kind} at {at} of {}", path.display()));

        match kind {
            0 => content.truncate(at),
            1 if !content.is_empty() => content[at] ^= 1,
            2 => content = fs::read(other).unwrap_or_default(),
            _ => return drop(fs::remove_file(path)),
        }
        let _ = fs::write(path, content);
    }

    /// Ends the history: by a sudden loss of everything, or in order.
    pub fn end(&mut self) {
        self.write_for(20);
        if self.dice.one_in(2) {
            self.note("orderly end");
            self.record.client.insist("/v3/kv/range", &json!({"key": "AA=="}));
            let backups: Vec<Backup> = self.backups.drain(..).flatten().collect();

            // One that is interrupted, or has just started, may have nothing to upload yet.
            let is_uploading = |backup: &Backup| {
                let log = backup.log();
                let last = log
                    .lines()
                    .rfind(|line| line.contains("uploads the log") || line.contains("interrupted"));
                last.is_some_and(|line| line.contains("uploads the log"))
            };

            let before: Vec<(bool, usize)> =
                backups.iter().map(|backup| (is_uploading(backup), backup.log().len())).collect();
            backups.iter().for_each(Backup::terminate);
            for (mut backup, (was_uploading, length)) in backups.into_iter().zip(before) {
                until("the backup has ended", || !backup.is_running());
                self.is_complete |=
                    was_uploading && backup.log()[length..].contains("everything is uploaded");
            }
        }

        self.backups.clear();
        self.end_copy();
        (0..self.cluster.count()).for_each(|member| self.cluster.kill(member));
        if self.dice.one_in(4) {
            self.damage();
        }
    }
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let found = walkdir::WalkDir::new(directory).sort_by_file_name().into_iter().flatten();
    found.filter(|entry| entry.file_type().is_file()).map(walkdir::DirEntry::into_path).collect()
}
