//! Random mistakes are undone with random filters and moments. Each round has a new control plane,
//! and several worlds with a mistake each. In a round with an even seed, a second API server keeps
//! worlds of the same names in that etcd.
//!
//! A world is a namespace with random Services, `StatefulSets`, Jobs, CRDs and PVs, on a real
//! kube-apiserver and controller manager. The test simulates the kubelet. Some objects have
//! finalizers or several owners. The PVs have real directories, and cover every reclaim policy.
//! Each round has a random `--etcd-prefix`, and confusable names such as `registry` and
//! `namespaces`.
//!
//! A mistake deletes or changes objects. The test also deletes some of the second API server's
//! objects. It undoes each mistake from a random source of backups, and lets the controllers
//! settle. These outcomes count as harm:
//!
//! - An object or a disk that existed before the undo is gone.
//! - A restored object is gone, or has lost an owner.
//! - A `generation` decreases, a Service doesn't reach the running pods, or a finished Job runs
//!   again.
//! - A key of the second API server is written.
//!
//! `tests/run --long smoke scenarios -- random_undo` makes 200 mistakes. `docs/safety.md` has the
//! results.

use std::collections::BTreeMap;
use std::fs;
use std::process::Stdio;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::command::{Revisions, Undo};
use super::judge::{Node, Picture};
use super::plane::{Plane, SOON, start_controllers};
use super::world::World;
use crate::harness::{Dice, Follow, Output, eventually, is_long};
use crate::seed::seed;

/// For how long a controller may lag before that counts as harm.
const PATIENCE: Duration = Duration::from_secs(45);
/// Names of namespaces and objects. A reader of keys could take each for something else.
const NAMES: [&str; 14] = [
    "registry",
    "namespaces",
    "secrets",
    "services",
    "specs",
    "core",
    "apps",
    "pods",
    "minions",
    "customresources",
    "events",
    "persistentvolumes",
    "shop",
    "x1",
];
const SEGMENTS: [&str; 8] =
    ["registry", "kubernetes.io", "clusters", "tenant-7", "core", "apps", "secrets", "a"];

#[derive(Debug, Default)]
struct Findings {
    harm: Vec<String>,
    /// The number of mistakes and keys, by what became of them.
    counts: BTreeMap<String, usize>,
}

impl Findings {
    fn count(&mut self, what: &str) {
        *self.counts.entry(what.to_owned()).or_default() += 1;
    }
}

/// Runs one undo for all worlds, or one for each. Returns each world's result, and whether it has
/// asked for the control plane.
fn run_all(plane: &Plane, undos: &[Undo], flags: &str) -> Vec<(Output, bool)> {
    if undos.iter().all(|undo| undo.line == undos[0].line) {
        return vec![undos[0].run(plane, flags); undos.len()];
    }
    std::thread::scope(|threads| {
        let running: Vec<_> =
            undos.iter().map(|undo| threads.spawn(|| undo.run(plane, flags))).collect();
        running.into_iter().map(|thread| thread.join().unwrap()).collect()
    })
}

/// Returns the keys of the objects in some worlds, each with the revision of its last write.
fn keys_of(worlds: &[World<'_>]) -> BTreeMap<String, u64> {
    let mut keys = worlds.first().map_or_default(|world| world.plane.keys(0));
    keys.retain(|key, _| worlds.iter().any(|world| world.identify(key).is_some()));
    keys
}

/// Counts the actions for a world, and returns the keys that were written. Every rejection must
/// have a reason, and status 1.
fn read_result(
    world: &World<'_>,
    output: &Output,
    findings: &mut Findings,
) -> Result<Vec<String>, String> {
    let Ok(result) = serde_json::from_str::<Value>(&output.stdout) else {
        findings.count("mistakes, refused altogether");
        let has_reason = ["was already being deleted", "choose an earlier moment"]
            .iter()
            .any(|it| output.stderr.contains(it));
        return if has_reason { Ok(Vec::new()) } else { Err(output.stderr.clone()) };
    };

    let all = result["keys"].as_array().unwrap();
    let is_refused = |item: &Value| item["action"] == "refuse" || item["action"] == "conflict";
    assert_eq!(output.status.success(), !all.iter().any(is_refused), "{output:?}");

    let own: Vec<&Value> =
        all.iter().filter(|item| world.identify(item["key"].as_str().unwrap()).is_some()).collect();
    for item in own.iter().filter(|item| is_refused(item)) {
        assert_ne!(item["reason"], "", "{item}");
        println!("  {}: {}", item["key"], item["reason"]);
        findings.count("keys, refused");
    }

    let written: Vec<String> = own
        .iter()
        .filter(|it| it["written"] == true)
        .map(|it| it["key"].as_str().unwrap().to_owned())
        .collect();
    *findings.counts.entry("keys, written".to_owned()).or_default() += written.len();
    findings.count(match (own.iter().any(|item| is_refused(item)), written.is_empty()) {
        (true, true) => "mistakes, refused altogether",
        (true, false) => "mistakes, refused in part",
        (false, true) => "mistakes, not selected",
        (false, false) => "mistakes, written without a refusal",
    });
    Ok(written)
}

/// Returns the harm that lasts until a deadline.
fn lasting(deadline: Instant, find: impl Fn() -> Vec<String>) -> Vec<String> {
    loop {
        let harm = find();
        if harm.is_empty() || Instant::now() > deadline {
            return harm;
        }
        std::thread::sleep(Duration::from_secs(2));
    }
}

/// Starts the controllers, and waits until the garbage collector works.
fn start_working(plane: &Plane, minor: &str) -> Follow {
    let controllers = start_controllers(plane.folder(), minor);
    let owner = json!({"apiVersion": "v1", "kind": "Secret", "name": "none", "uid": "none"});
    plane
        .api
        .post(
            "/api/v1/namespaces/default/limitranges",
            &json!({"metadata": {"name": "garbage", "ownerReferences": [owner]}}),
        )
        .ok();
    eventually(SOON, "garbage is collected", || plane.list("/api/v1/limitranges").is_empty());
    controllers
}

fn play(
    minor: &str,
    [worlds, neighbours]: [&[World<'_>]; 2],
    node: &Node,
    dice: &mut Dice,
    findings: &mut Findings,
) {
    let plane = worlds[0].plane;
    let pictures = || -> Vec<Picture> {
        plane.settle();
        worlds
            .iter()
            .map(|world| {
                eventually(SOON, "all is deleted", || Picture::take(world, node).at_rest())
            })
            .collect()
    };
    let save = |file: &str| {
        plane.etcdctl(&format!("snapshot save {file}"));
        plane.revision()
    };
    let mut controllers = start_working(plane, minor);
    let start = plane.revision();
    for world in worlds.iter().chain(neighbours) {
        world.build(dice);
    }
    plane.settle();
    let built = save("built.db");
    for world in worlds {
        world.live(dice);
    }
    eventually(SOON, "the Jobs have run", || {
        worlds.iter().all(|world| node.count_runs(world) >= 2)
    });
    let (known, intact) = (pictures(), save("before.db"));
    let mistakes: Vec<String> = worlds.iter().map(|world| world.err(dice)).collect();
    neighbours.iter().for_each(World::tidy_up);
    // The deletion of a namespace pauses for longer than it takes to settle.
    pictures();
    let revisions = Revisions { start, built, before: intact, after: save("after.db") };
    let undos: Vec<Undo> = if dice.one_in(6) {
        vec![Undo::for_all(plane, dice, revisions); worlds.len()]
    } else {
        let pairs = worlds.iter().zip(&mistakes);
        pairs.map(|(world, mistake)| Undo::for_one(world, dice, revisions, mistake)).collect()
    };
    if dice.one_in(3) {
        plane.etcdctl(&format!("compact {}", revisions.after));
    }
    let restarts = dice.one_in(4);
    if restarts {
        drop(controllers);
        controllers = start_working(plane, minor);
    }
    eventually(SOON, "the store has the mistakes", || {
        let export = format!("backup export ./store none --dry-run --revision {}", revisions.after);
        Output::run(&mut plane.warden(&export), "").attempt()
    });

    let (before, live, next_door) = (pictures(), keys_of(worlds), keys_of(neighbours));
    let results = run_all(plane, &undos, if restarts { "--controllers-restarted" } else { "" });
    let written_next_door =
        keys_of(neighbours).into_iter().filter(|(key, it)| next_door.get(key) != Some(it));
    findings.harm.extend(
        written_next_door.map(|(key, _)| format!("{key} was written in the other control plane")),
    );
    plane.settle();
    let deadline = Instant::now() + PATIENCE;
    let mut outcomes = Vec::new();
    for (at, world) in worlds.iter().enumerate() {
        println!("{}: {}; {}", world.name, mistakes[at], undos[at].line);
        let (output, has_asked) = &results[at];
        if *has_asked {
            assert!(!neighbours.is_empty(), "it has asked for the only control plane");
            findings.count("commands that asked for the control plane");
        }

        let written = read_result(world, output, findings);
        let harm = lasting(deadline, || {
            let now = Picture::take(world, node);
            let lost = written
                .iter()
                .flatten()
                .filter_map(|key| now.check_written(world, key, &known[at]));
            lost.chain(now.losses_since(&before[at])).chain(now.check_service()).collect()
        });

        let left_out = undos[at].left_out(world, &live, output);
        outcomes.push((
            [harm, left_out, Vec::from_iter(written.err())].concat(),
            Picture::take(world, node).go_on(world),
        ));
    }
    plane.settle();
    let deadline = Instant::now() + PATIENCE;
    for (at, (harm, must_stay)) in outcomes.into_iter().enumerate() {
        let later = lasting(deadline, || {
            let now = Picture::take(&worlds[at], node);
            let lost = (must_stay && now.shared().is_none())
                .then(|| "a dependent went with one of its two owners".to_owned());
            lost.into_iter().chain(now.check_service()).collect()
        });

        let harm = [harm, later].concat();
        findings.harm.extend(
            (!harm.is_empty()).then(|| format!("{}; {}: {harm:?}", mistakes[at], undos[at].line)),
        );
    }
    drop(controllers);
}

fn choose_prefix(dice: &mut Dice) -> String {
    (0..=dice.below(3)).flat_map(|_| ["/", dice.pick(&SEGMENTS).unwrap()]).collect()
}

/// Starts the control plane, and in a shared etcd another one. Its prefix lies beside the first,
/// below it, or above it.
fn start_planes(minor: &str, is_shared: bool, dice: &mut Dice) -> Vec<Plane> {
    let prefix = choose_prefix(dice);
    if !is_shared {
        return Plane::start_all(minor, [&prefix], "").into();
    }

    let mut prefixes =
        [format!("{prefix}/one"), if dice.one_in(2) { format!("{prefix}/two") } else { prefix }];
    dice.shuffle(&mut prefixes);
    Plane::start_all(minor, [&prefixes[0], &prefixes[1]], "").into()
}

fn round(minor: &str, count: usize, seed: u64, findings: &mut Findings) {
    // Each minor gets other mistakes.
    let dice = &mut Dice(seed ^ (minor.bytes().map(u64::from).sum::<u64>() << 32));
    let planes = start_planes(minor, seed.is_multiple_of(2), dice);
    let prefixes: Vec<_> = planes.iter().map(|plane| &plane.prefix).collect();
    println!("{minor}, the round with ETCD_WARDEN_SEED={seed}, at {prefixes:?}");

    let (plane, node) = (&planes[0], &Node::default());
    fs::create_dir(plane.folder().join("store")).unwrap();
    let mut backup = plane.warden(&format!(
        "backup run ./store --data-dir data --period 1s --endpoint {}",
        plane.url
    ));
    let _backup = Follow::program(backup.stderr(Stdio::null()));
    plane.api.post("/api/v1/nodes", &json!({"metadata": {"name": "node"}})).ok();

    let mut names = NAMES;
    dice.shuffle(&mut names[1..]);
    let names: Vec<_> = names[..count]
        .iter()
        .map(|name| (*name, if dice.one_in(2) { NAMES[0] } else { dice.pick(&NAMES).unwrap() }))
        .collect();

    let worlds = planes.iter().flat_map(|plane| {
        names.iter().map(move |&(name, alias)| World { plane, name: name.to_owned(), alias })
    });
    let worlds: Vec<World<'_>> = worlds.collect();
    worlds.iter().for_each(World::define);
    eventually(SOON, "the backup has begun", || {
        Output::run(&mut plane.warden("backup export ./store none --dry-run"), "").attempt()
    });

    std::thread::scope(|threads| {
        let (_end, ended) = channel::<()>();
        threads.spawn(move || {
            while ended.recv_timeout(Duration::from_millis(300)) == Err(RecvTimeoutError::Timeout) {
                node.work(plane);
            }
        });
        play(minor, worlds.split_at(count).into(), node, dice, findings);
    });
}

fn check(minor: &str) {
    let mut findings = Findings::default();
    // The first round has two API servers, unless the seed is given.
    let first = if std::env::var_os("ETCD_WARDEN_SEED").is_some() { seed() } else { seed() & !1 };
    for seed in (first..).take(if is_long() { 10 } else { 1 }) {
        round(minor, 10, seed, &mut findings);
        println!("{minor}: {findings:#?}");
    }

    assert!(findings.harm.is_empty(), "{:#?}", findings.harm);
    assert!(!is_long() || findings.counts["keys, written"] > 100);
}

#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn random_undo_does_no_harm_on_1_36() {
    check("1.36");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn random_undo_does_no_harm_on_1_30() {
    check("1.30");
}
