//! The directories that dead members leave, and the advice for each.

use std::fs::{self, File};
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::json;

use super::client::{Client, PASSWORD};
use super::cluster::Cluster;
use super::damage::{PAGE, fill, pages, serve, word, zero_leaves};
use super::druid::etcdctl;
use super::etcds::etcd;
use super::files::{alone, get, save};
use super::program::{command, until};
use super::rescue::said;
use super::undo::{assert_fails, contents, delete, empty, put, run};

#[track_caller]
fn shell(directory: &Path, script: &str) -> Vec<u8> {
    let output = Command::new("sh").args(["-ec", script]).current_dir(directory).output().unwrap();
    assert!(output.status.success(), "{script}: {}", said(&output));
    output.stdout
}

/// Copies a member's data directory to `./etcd`, and returns its `member`.
pub fn copy_member(cluster: &Cluster, member: usize) -> PathBuf {
    shell(cluster.directory(), &format!("rm -rf etcd; cp -a --sparse=always data-{member} etcd"));
    cluster.directory().join("etcd/member")
}

/// Returns the `.wal` or the `.snap` files of a member, the oldest first.
pub fn files(member: &Path, kind: &str) -> Vec<PathBuf> {
    let all = fs::read_dir(member.join(kind)).unwrap().map(|entry| entry.unwrap().path());
    let mut files: Vec<_> =
        all.filter(|file| file.extension().is_some_and(|it| it == kind)).collect();
    files.sort();
    files
}

/// Reads the first member's database between two commits, without the space that etcd has reserved.
pub fn read_database(cluster: &Cluster) -> Vec<u8> {
    let read = |length: usize| {
        let mut start = vec![0; length];
        File::open(cluster.data(0).join("member/snap/db")).unwrap().read_exact(&mut start).unwrap();
        start
    };
    loop {
        let metas = read(2 * PAGE);
        let database = read(PAGE * word(&metas, 56).max(word(&metas, PAGE + 56)));
        if read(2 * PAGE) == metas {
            return database;
        }
    }
}

/// Gives a cluster keys that aren't in its WAL, as every old one has.
pub fn age(cluster: &mut Cluster) {
    fill(&mut Client::new(cluster.client(0)), 20);
    cluster.rewind(&save(cluster, "aged.db"));
    cluster.until_writable();
}

/// Runs a command line that writes `salvaged.db`, with etcd in `PATH`. It must not change `./etcd`.
fn follow(cluster: &Cluster, line: &str) -> (Output, PathBuf) {
    let snapshot = cluster.directory().join("salvaged.db");
    let _ = fs::remove_file(&snapshot);
    let list = || shell(cluster.directory(), "find . -path './etcd/*' -printf '%p %s %T@ %C@\\n'");
    let before = list();
    let output = run(
        cluster,
        &line.strip_prefix("etcd-warden backup ").unwrap().split(' ').collect::<Vec<_>>(),
    );

    assert!(list() == before);
    (output, snapshot)
}

pub fn salvage(cluster: &Cluster, arguments: &str) -> (Output, PathBuf) {
    follow(cluster, &format!("etcd-warden backup salvage {arguments} salvaged.db"))
}

#[track_caller]
fn assert_succeeds((output, _): &(Output, PathBuf), words: &str) {
    assert!(output.status.success(), "{}", said(output));
    assert!(said(output).contains(words), "{}", said(output));
}

/// What etcd prints, what causes it, and the status of the manual's command.
const MESSAGES: &[(&str, &str, i32)] = &[
    ("snapshot file doesn't exist", "cp ../../older.db snap/db", 0),
    ("failed to recover v3 backend from snapshot", ": > snap/db", 0),
    ("invalid database", "dd if=/dev/zero of=snap/db bs=4096 count=2 conv=notrunc", 0),
    ("Page expected to be", "dd if=/dev/zero of=snap/db bs=4096 seek=2 count=99 conv=notrunc", 0),
    ("SIGBUS", "truncate -s 8192 snap/db", 0),
    (
        "walpb: crc mismatch",
        "printf ? | dd of=$(ls wal/*.wal) bs=1 conv=notrunc seek=$(grep -abom1 /k/007 wal/*.wal | \
         cut -d: -f1)",
        1,
    ),
    ("cannot use none as id", "truncate -s 0 wal/*.wal", 1),
];

/// Returns the command that the manual's table has for a message.
fn command_for(message: &str) -> &'static str {
    let row = table().find(|row| row.contains(&format!("`{message}`"))).unwrap();
    row.split('`').find(|code| code.starts_with("etcd-warden ")).unwrap()
}

fn table() -> impl Iterator<Item = &'static str> {
    let lines = include_str!("../../docs/damaged.md").lines();
    lines.skip_while(|line| !line.starts_with("| `")).take_while(|line| line.starts_with('|'))
}

const OF_ALARM: &str = "corrupt cluster";
const OF_SNAPSHOTS: [&str; 2] = ["expected sha256", "snapshot missing hash"];

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn each_message_of_etcd_leads_to_a_command_that_helps() {
    let listed =
        table().flat_map(|row| row.split('|').nth(1).unwrap().split('`').skip(1).step_by(2));
    let tested = MESSAGES.iter().map(|it| it.0).chain([OF_ALARM]).chain(OF_SNAPSHOTS);
    assert_eq!(listed.collect::<Vec<_>>(), tested.collect::<Vec<_>>());

    let mut cluster = Cluster::start_with("3.6", 1, &["--snapshot-count=20"]);
    let (mut client, directory) = (empty(&cluster), &cluster.directory().to_owned());
    fs::write(directory.join("older.db"), read_database(&cluster)).unwrap();
    let expected = fill(&mut client, 70);
    let whole = fs::read(save(&cluster, "file.db")).unwrap();
    cluster.kill(0);
    for (message, cause, status) in MESSAGES {
        shell(&copy_member(&cluster, 0), cause);
        cluster.inspect(&directory.join("etcd"));
        until(message, || {
            fs::read_to_string(directory.join("etcd-0.log")).unwrap().contains(message)
        });
        cluster.kill(0);

        let (output, _) = follow(&cluster, command_for(message));
        assert_eq!(output.status.code(), Some(*status), "{message}: {}", said(&output));
        assert!(get(directory, "salvaged.db") == expected, "{message}");
    }

    let mut flipped = whole.clone();
    *flipped.last_mut().unwrap() ^= 1;
    for (message, content) in
        OF_SNAPSHOTS.iter().zip([flipped, [b"Defaulted container\n", &whole[..]].concat()])
    {
        fs::write(directory.join("snapshot.db"), content).unwrap();
        let mut etcdutl = Command::new(cluster.tools.join("etcdutl"));
        etcdutl.current_dir(directory).args([
            "snapshot",
            "restore",
            "snapshot.db",
            "--data-dir",
            &message.len().to_string(),
        ]);

        assert_fails(&etcdutl.output().unwrap(), message);
        follow(&cluster, command_for(message));
        assert!(get(directory, "salvaged.db") == expected, "{message}");
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn other_database_of_the_member_is_used() {
    let mut cluster =
        Cluster::start_with("3.6", 1, &["--snapshot-count=20", "--backend-batch-limit=1"]);
    age(&mut cluster);
    let (mut client, directory) = (Client::new(cluster.client(0)), &cluster.directory().to_owned());
    fs::write(directory.join("older.db"), read_database(&cluster)).unwrap();
    (0..50).for_each(|it| _ = put(&mut client, format!("/new/{it}").as_bytes(), &[b'x'; 300]));
    let expected = contents(&mut client);
    cluster.kill(0);
    for (cause, used) in [
        ("cp ../../older.db snap/db.tmp.123; : > snap/db", "db.tmp.123"),
        ("cp ../../older.db snap/0000000000000003.snap.db; rm snap/db", ".snap.db"),
    ] {
        shell(&copy_member(&cluster, 0), cause);
        let advice = said(&alone(directory, "backup get ./etcd"));
        assert_succeeds(&follow(&cluster, advice.rsplit_once("run ").unwrap().1.trim()), used);
        assert!(get(directory, "salvaged.db") == expected);
    }

    shell(
        &copy_member(&cluster, 0),
        "mv snap/db snap/db.tmp.1; cp ../../older.db snap/db; rm -r wal",
    );
    assert_fails(&alone(directory, "top ./etcd"), "db.tmp.1 shows that the member had reached");
    assert_fails(&salvage(&cluster, "./etcd").0, "has no WAL");
    assert!(get(directory, "salvaged.db") == expected);

    let member = copy_member(&cluster, 0);
    let mut damaged = read_database(&cluster);
    zero_leaves(&mut damaged, b"/k/010");
    fs::write(member.join("snap/db"), damaged).unwrap();
    shell(&member, "cp ../../older.db snap/db.tmp.1; rm -r wal");
    assert_fails(
        &salvage(&cluster, "./etcd").0,
        "salvage a copy of the directory without ./etcd/member/snap/db",
    );
    shell(&member, "mv snap/db ../../damaged.db");
    assert_fails(&salvage(&cluster, "./etcd").0, "has no WAL");
    assert!(get(directory, "salvaged.db") == get(directory, "older.db"));

    // A later database with damage doesn't replace an intact one.
    shell(&member, "mv snap/db.tmp.1 snap/db; mv ../../damaged.db snap/db.tmp.2");
    assert_fails(&salvage(&cluster, "./etcd").0, "db.tmp.2 shows");
    assert!(get(directory, "salvaged.db") == get(directory, "older.db"));
    assert_fails(
        &alone(directory, "backup salvage ./etcd etcd/member/snap/new.db"),
        "give a file elsewhere",
    );

    // The WAL of a restored member begins with entry 1, too.
    shell(&copy_member(&cluster, 0), ": > snap/db");
    let (output, snapshot) = salvage(&cluster, "./etcd");
    assert_fails(&output, "Use the data directory of another member");
    assert!(!snapshot.exists());
    assert_fails(&output, "If you have a recent snapshot, salvage that, with --wal-dir");
    assert_succeeds(
        &salvage(&cluster, "older.db --wal-dir ./etcd/member/wal"),
        "etcd has replayed",
    );
    assert!(get(directory, "salvaged.db") == expected);

    assert_fails(
        &salvage(&cluster, "aged.db --wal-dir ./etcd/member/wal").0,
        "with no restore in between",
    );
    cluster.restore_data(0, &directory.join("aged.db"));
    assert_fails(&salvage(&cluster, "./data-0 --wal-dir ./etcd/member/wal").0, "has a WAL too");
    shell(directory, "cp data-0/member/snap/db etcd/member/snap/db");
    assert_succeeds(&salvage(&cluster, "./etcd"), "etcd has replayed");
    assert!(get(directory, "salvaged.db") == expected);

    let mut other = Cluster::start("3.6", 1);
    fill(&mut empty(&other), 90);
    other.kill(0);
    shell(&copy_member(&cluster, 0), "rm -r snap/db wal");
    let (output, snapshot) =
        salvage(&cluster, &format!("./etcd --wal-dir {}", other.data(0).display()));
    assert_fails(&output, "of the same cluster");
    assert!(!snapshot.exists());
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn wal_of_several_files_in_another_directory_is_replayed() {
    let mut cluster =
        Cluster::start_with("3.6", 1, &["--wal-dir=DIRECTORY/wal", "--backend-batch-interval=1h"]);
    let (mut client, directory) = (empty(&cluster), &cluster.directory().to_owned());
    fill(&mut client, 5);
    save(&cluster, "snapshot.db");
    let filler = format!(
        "head -c 1000000 /dev/zero | tr '\\0' x | {}/etcdctl --endpoints {} put /k/000 --lease 7",
        cluster.tools.display(),
        cluster.url(0)
    );
    // etcd logs these requests, and then rejects them.
    shell(directory, &format!("for _ in $(seq 66); do ! {filler}; done"));
    let expected = fill(&mut client, 9);
    cluster.kill(0);
    assert_fails(&salvage(&cluster, "./data-0").0, "if etcd ran with --wal-dir, give that flag");
    let advice = said(&alone(directory, "top ./data-0 --wal-dir wal"));
    let line = advice.split_once("too, run ").unwrap().1.lines().next().unwrap();
    for line in [line, "etcd-warden backup salvage snapshot.db salvaged.db --wal-dir wal"] {
        assert_succeeds(&follow(&cluster, line), "etcd has replayed");
        assert!(get(directory, "salvaged.db") == expected);
    }
    let mut older = command(&[&etcd("3.5"), &cluster.tools]);
    older.current_dir(directory).args(["salvage", "data-0", "new.db", "--wal-dir", "wal"]);
    assert_fails(&older.output().unwrap(), "give the directory of etcd 3.6 or later");

    fs::remove_file(&files(directory, "wal")[1]).unwrap();
    assert_fails(&salvage(&cluster, "./data-0 --wal-dir wal").0, "or the next file is lost");

    // A cluster with the same flags has the same ids.
    shell(directory, "rm -r wal data-0");
    cluster.start_member(0);
    until("it serves", || client.range().is_ok());
    (0..30).for_each(|it| _ = put(&mut client, b"/other", &[it]));
    cluster.kill(0);
    assert_fails(
        &salvage(&cluster, "snapshot.db --wal-dir wal").0,
        "doesn't continue the database",
    );
    assert_eq!(get(directory, "salvaged.db").len(), 5);
    replace(&directory.join("snapshot.db"), b"\x0a\x06/k/001", b"\xff\xff");
    assert_fails(
        &salvage(&cluster, "snapshot.db --wal-dir wal").0,
        "doesn't continue the database",
    );
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn outdated_last_leaf_shows_although_its_last_put_repeats() {
    let mut cluster = Cluster::start_with("3.6", 1, &["--backend-batch-limit=1"]);
    age(&mut cluster);
    let (mut client, directory) = (Client::new(cluster.client(0)), &cluster.directory().to_owned());

    // These split the last leaf, so that it has room for the rest.
    fill(&mut client, 2);
    let mut databases = Vec::new();
    for job in [b"/job/1", b"/job/2"] {
        put(&mut client, job, b"");
        put(&mut client, b"/state", b"idle");
        // After these commits, both meta pages lead to the same leaf.
        (0..2).for_each(|_| _ = client.insist("/v3/lease/grant", &json!({"TTL": 600})));
        databases.push(read_database(&cluster));
    }

    cluster.kill(0);
    let last_leaf = |file: &[u8]| {
        let count = |leaf: &std::ops::Range<usize>| {
            memchr::memmem::find_iter(&file[leaf.clone()], b"idle").count()
        };
        pages(file, 2).into_iter().max_by_key(count).unwrap().start
    };

    let mut file = databases[1].clone();
    let (from, to) = (last_leaf(&databases[0]), last_leaf(&file));
    file[to + 8..to + PAGE].copy_from_slice(&databases[0][from + 8..from + PAGE]);
    fs::write(copy_member(&cluster, 0).join("snap/db"), file).unwrap();

    assert_fails(&alone(directory, "backup get ./etcd"), "as after a lost page write");
    assert_fails(&salvage(&cluster, "./etcd").0, "as after a lost page write");
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn rejected_requests_stay_rejected_and_contradict_nothing() {
    let mut cluster =
        Cluster::start_with("3.6", 1, &["--backend-batch-limit=1", "--bcrypt-cost=4"]);
    age(&mut cluster);
    let mut client = Client::new(cluster.client(0));
    for user in ["root", "guest"] {
        etcdctl(&cluster, &["user", "add", &format!("{user}:{PASSWORD}")]);
    }

    let mut databases = Vec::new();
    for action in ["ACTIVATE", "DEACTIVATE"] {
        client.insist(
            "/v3/maintenance/alarm",
            &json!({"action": action, "memberID": 7, "alarm": "NOSPACE"}),
        );
        databases.push(read_database(&cluster));
        if action == "ACTIVATE" {
            assert_fails(&cluster.etcdctl(0, &["put", "full", "1"]), "space exceeded");
        }
    }

    etcdctl(&cluster, &["auth", "enable"]);
    assert_fails(
        &cluster.etcdctl(0, &["put", "denied", "1", "--user", &format!("guest:{PASSWORD}")]),
        "permission denied",
    );

    delete(&mut client, b"/k/003", b"");
    let expected = client.read();
    cluster.terminate(0);
    databases.push(read_database(&cluster));

    for database in databases {
        fs::write(copy_member(&cluster, 0).join("snap/db"), database).unwrap();
        let salvaged = salvage(&cluster, "./etcd");
        assert_succeeds(&salvaged, "Saved revision");

        serve(&mut cluster, &salvaged.1, &salvaged.0);
        let mut client = Client::new(cluster.client(0));
        assert_eq!(client.read().keys, expected.keys);

        put(&mut client, b"no alarm is left", b"");
        assert_fails(&cluster.etcdctl(0, &["get", "begin"]), "user name is empty");
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn alarm_corrupt_is_named_with_its_member() {
    let mut cluster = Cluster::start_with("3.6", 3, &["--corrupt-check-time=1s"]);
    let (mut client, directory) = (empty(&cluster), &cluster.directory().to_owned());
    put(&mut client, b"/order", b"price=1042");
    fill(&mut client, 3);
    Client::new(cluster.client(2)).read();
    cluster.terminate(2);
    cluster.until_writable();
    replace(&cluster.data(2).join("member/snap/db"), b"price=1042", b"price=9042");
    cluster.start_member(2);
    until("etcd notices it", || said(&cluster.etcdctl(2, &["alarm", "list"])).contains("CORRUPT"));
    assert_fails(&cluster.etcdctl(0, &["put", "a", "b"]), OF_ALARM);
    (0..3).for_each(|member| cluster.kill(member));

    copy_member(&cluster, 2);
    for line in
        [command_for(OF_ALARM), "etcd-warden backup get ./etcd", "etcd-warden top ./etcd --salvage"]
    {
        assert_fails(
            &alone(directory, line.strip_prefix("etcd-warden ").unwrap()),
            "CORRUPT for member m2",
        );
    }
    assert_fails(&salvage(&cluster, "./etcd").0, "CORRUPT for member m2");
    let salvaged = salvage(&cluster, "./data-0");
    assert_succeeds(&salvaged, "This data is another member's");
    serve(&mut cluster, &salvaged.1, &salvaged.0);
    assert_eq!(contents(&mut client)[&b"/order"[..]], b"price=1042");

    delete(&mut client, b"/k/001", b"");
    let undo = format!("backup undo ./etcd -y --prefix /k/ --endpoints {}", cluster.url(0));
    assert_fails(&alone(directory, &undo), "to use these values anyway, add --salvage");
    let output = alone(directory, &format!("{undo} --salvage"));
    assert!(contents(&mut client).contains_key(&b"/k/001"[..]), "{}", said(&output));
}

fn replace(file: &Path, old: &[u8], new: &[u8]) {
    let mut content = fs::read(file).unwrap();
    while let Some(at) = memchr::memmem::find(&content, old) {
        content[at..at + new.len()].copy_from_slice(new);
    }
    fs::write(file, content).unwrap();
}
