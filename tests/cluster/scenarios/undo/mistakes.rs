//! Random mistakes are undone with random filters and moments. Each round has a new control plane, and several worlds with a mistake each.

use std::collections::BTreeMap;
use std::fs;
use std::process::Stdio;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::judge::{Node, Picture};
use super::plane::{Plane, SOON, start_controllers};
use super::world::World;
use crate::harness::{Dice, Follow, Output, eventually, is_long};
use crate::seed::seed;

/// For how long a controller may lag before that counts as harm.
const PATIENCE: Duration = Duration::from_secs(45);
const KINDS: [&str; 8] = [
    "persistentvolumes",
    "pv,pvc",
    "all",
    "replicasets,secrets",
    "configmaps",
    "crd,wg",
    "statefulsets.apps,pvc",
    "jobs,cronjobs,services",
];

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

/// Returns the source, the moment and the options of an undo. The revisions are those at the start, and before and after the mistakes.
fn choose_undo(dice: &mut Dice, [start, before, after]: [usize; 3], mistake: &str) -> String {
    let from = [before, before, start + dice.below(before - start), before + dice.below(after - before)]
        [dice.below(4)];
    let source = match dice.below(6) {
        0 => "built.db".to_owned(),
        1 => "before.db".to_owned(),
        2 => format!("after.db --from revision:{from}"),
        _ => format!("./store --from revision:{from}"),
    };
    let options =
        [("--last-values", 2), ("--changed --to now", if mistake.contains("changes") { 1 } else { 3 })];
    let options = options.map(|(option, odds)| if dice.one_in(odds) { option } else { "" });
    format!("backup undo {source} {} --yes --output=json", options.join(" "))
}

fn choose_filter(dice: &mut Dice, world: &str, mistake: &str) -> String {
    match dice.below(6) {
        1..4 if mistake.contains("persistentvolume") => {
            format!("--prefix /registry/persistentvolumes/{world}-")
        }
        1..5 if mistake.contains("definitions") => format!("--kind widgets.{world}.example"),
        0 => format!("--in-namespace {world} --kind {}", dice.pick(&KINDS[1..]).unwrap()),
        _ => format!("--in-namespace {world}"),
    }
}

/// Runs an undo for each world, or one for all. Returns each world's command and result.
fn undo(
    worlds: &[World<'_>],
    mistakes: &[String],
    dice: &mut Dice,
    revisions: [usize; 3],
    flags: &str,
) -> Vec<(String, Output)> {
    let run = |line: String| {
        (line.clone(), Output::of(&mut worlds[0].plane.warden(&format!("{line} {flags}")), ""))
    };
    if dice.one_in(6) {
        let filter = dice.pick(&KINDS).filter(|_| dice.one_in(2)).map(|kinds| format!("--kind {kinds}"));
        return vec![
            run(format!("{} {}", choose_undo(dice, revisions, ""), filter.unwrap_or_default()));
            worlds.len()
        ];
    }
    let lines = worlds.iter().zip(mistakes).map(|(it, mistake)| {
        format!(
            "{} {} --save {}.jsonl",
            choose_undo(dice, revisions, mistake),
            choose_filter(dice, &it.name, mistake),
            it.name
        )
    });
    let lines: Vec<String> = lines.collect();
    std::thread::scope(|threads| {
        let running: Vec<_> = lines.into_iter().map(|line| threads.spawn(|| run(line))).collect();
        running.into_iter().map(|thread| thread.join().unwrap()).collect()
    })
}

/// Counts the actions for a world, and returns the keys that were written. Every refusal must have a reason, and status 1.
fn read_result(world: &World<'_>, output: &Output, findings: &mut Findings) -> Result<Vec<String>, String> {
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
        all.iter().filter(|item| item["key"].as_str().unwrap().contains(&world.name)).collect();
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

fn play(minor: &str, worlds: &[World<'_>], node: &Node, dice: &mut Dice, findings: &mut Findings) {
    let plane = worlds[0].plane;
    let pictures = || -> Vec<Picture> {
        plane.settle();
        worlds
            .iter()
            .map(|world| eventually(SOON, "all is deleted", || Picture::take(world, node).at_rest()))
            .collect()
    };
    let save = |file: &str| {
        plane.etcdctl(&format!("snapshot save {file}"));
        plane.revision()
    };
    let mut controllers = start_working(plane, minor);
    let start = plane.revision();
    for world in worlds {
        world.build(dice);
    }
    plane.settle();
    save("built.db");
    for world in worlds {
        world.live(dice);
    }
    eventually(SOON, "the Jobs have run", || worlds.iter().all(|world| node.count_runs(world) >= 2));
    let (known, intact) = (pictures(), save("before.db"));
    let mistakes: Vec<String> = worlds.iter().map(|world| world.err(dice)).collect();
    // The deletion of a namespace pauses for longer than it takes to settle.
    pictures();
    let revisions = [start, intact, save("after.db")];
    if dice.one_in(3) {
        plane.etcdctl(&format!("compact {}", revisions[2]));
    }
    let restarts = dice.one_in(4);
    if restarts {
        drop(controllers);
        controllers = start_working(plane, minor);
    }
    eventually(SOON, "the store has the mistakes", || {
        Output::of(
            &mut plane.warden(&format!("backup export ./store none --dry-run --revision {}", revisions[2])),
            "",
        )
        .attempt()
    });

    let before = pictures();
    let results =
        undo(worlds, &mistakes, dice, revisions, if restarts { "--controllers-restarted" } else { "" });
    plane.settle();
    let deadline = Instant::now() + PATIENCE;
    let mut outcomes = Vec::new();
    for (at, world) in worlds.iter().enumerate() {
        println!("{}: {}; {}", world.name, mistakes[at], results[at].0);
        let written = read_result(world, &results[at].1, findings);
        let harm = lasting(deadline, || {
            let now = Picture::take(world, node);
            let lost = written.iter().flatten().filter_map(|key| now.check_written(plane, key, &known[at]));
            lost.chain(now.losses_since(&before[at])).chain(now.check_service()).collect()
        });
        outcomes
            .push(([harm, Vec::from_iter(written.err())].concat(), Picture::take(world, node).go_on(world)));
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
        findings
            .harm
            .extend((!harm.is_empty()).then(|| format!("{}; {}: {harm:?}", mistakes[at], results[at].0)));
    }
    drop(controllers);
}

fn round(minor: &str, count: usize, seed: u64, findings: &mut Findings) {
    println!("{minor}, the round with ETCD_WARDEN_SEED={seed}");
    let (plane, node) = (&Plane::start(minor), &Node::default());
    fs::create_dir(plane.folder().join("store")).unwrap();
    let mut backup =
        plane.warden(&format!("backup run ./store --data-dir data --period 1s --endpoint {}", plane.url));
    let _backup = Follow::program(backup.stderr(Stdio::null()));
    plane.api.post("/api/v1/nodes", &json!({"metadata": {"name": "node"}})).ok();
    let worlds: Vec<World<'_>> =
        (0..count).map(|number| World { plane, name: format!("world{number}") }).collect();
    worlds.iter().for_each(World::define);
    eventually(SOON, "the backup has begun", || {
        Output::of(&mut plane.warden("backup export ./store none --dry-run"), "").attempt()
    });
    std::thread::scope(|threads| {
        let (_end, ended) = channel::<()>();
        threads.spawn(move || {
            while ended.recv_timeout(Duration::from_millis(300)) == Err(RecvTimeoutError::Timeout) {
                node.work(plane);
            }
        });
        // Each minor gets other mistakes.
        play(
            minor,
            &worlds,
            node,
            &mut Dice(seed ^ (minor.bytes().map(u64::from).sum::<u64>() << 32)),
            findings,
        );
    });
}

fn check(minor: &str) {
    let mut findings = Findings::default();
    for seed in (seed()..).take(if is_long() { 10 } else { 1 }) {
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
