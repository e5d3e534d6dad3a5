//! A person interrupts `restore`, and requests another restore while the first one runs.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};
use std::time::Duration;

use jiff::Timestamp;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::backups::{backed_up, without_proxy};
use crate::harness::{Etcd, Installed, Output, eventually};

const SOON: Duration = Duration::from_mins(2);
/// After this time, a write belongs to every later moment of the backup.
const WRITE_IS_MARKED: Duration = Duration::from_secs(4);

/// What a command has printed until Ctrl-C ended it.
struct Interrupted {
    plan: String,
    task: String,
    stderr: String,
}

fn restore(main: &Etcd<'_>, flags: &[&str]) -> Command {
    let arguments = [&["restore", "main", "--namespace", &main.shop.name], flags].concat();
    without_proxy(main.program(&arguments))
}

fn read_index(plan: &str) -> u64 {
    let index = plan.lines().find_map(|line| line.strip_prefix("  index "));
    index.unwrap_or_else(|| panic!("no index: {plan}")).trim().parse().unwrap()
}

/// Writes blue and then red, and waits for the backup. Returns the flag for a moment of blue.
fn write_two_states(main: &Etcd<'_>) -> String {
    main.etcdctl(0, &["put", "color", "blue"]).ok();
    std::thread::sleep(WRITE_IS_MARKED);
    let earlier = format!("--at={:.0}", Timestamp::now());
    main.etcdctl(0, &["put", "color", "red"]).ok();

    let plan = |flags: &[&str]| Output::run(&mut restore(main, flags), "").attempt();
    eventually(SOON, "both states are backed up", || {
        let blue = plan(&["--dry-run", &earlier])?;
        let newest = plan(&["--dry-run"])?;
        if read_index(&newest) > read_index(&blue) { Ok(()) } else { Err(newest) }
    });
    earlier
}

/// Requests a restore, and sends SIGINT once the command has printed the first step.
fn interrupt_restore(main: &Etcd<'_>, moment: &str) -> Interrupted {
    let mut command = restore(main, &[moment, "--yes", "--timeout=1m"]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);

    let mut plan = Vec::new();
    let mut task = None;
    for line in &mut lines {
        if let Some(rest) = line.strip_prefix("EtcdOpsTask ") {
            task = rest.split(':').next().map(str::to_owned);
            break;
        }
        plan.push(line);
    }

    let has_begun = lines.next().is_some();
    if has_begun {
        kill_process(Pid::from_child(&child), Signal::INT).unwrap();
    }
    let stderr = String::from_utf8(child.wait_with_output().unwrap().stderr).unwrap();
    assert!(has_begun, "{plan:?} {stderr}");
    Interrupted { plan: plan.join("\n"), task: task.unwrap(), stderr }
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn second_restore_is_refused_and_names_the_first() {
    let shop = Installed::with_controller().namespace();
    let mut wanted = backed_up(&shop);
    wanted["replicas"] = 1.into();
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    main.until("BackupReady", "True", "every second from ");
    let cluster = main.members(0).0;
    let earlier = write_two_states(&main);

    // A restore replaces the pod, and so can't end while a finalizer keeps it.
    let set_finalizers = |finalizers: Value| {
        let patch = json!({"metadata": {"finalizers": finalizers}}).to_string();
        shop.kubectl(&["patch", "pod", "main-0", "--type=merge", "--patch", &patch]).ok();
    };
    set_finalizers(json!(["example.com/hold"]));
    let first = interrupt_restore(&main, &earlier);
    let dry_run = Output::run(&mut restore(&main, &["--dry-run"]), "");
    let second = Output::run(&mut restore(&main, &["--yes", "--no-wait"]), "");
    set_finalizers(Value::Null);

    let get = |path: &str| {
        shop.kubectl(&["get", "etcdopstask", &first.task, &format!("--output=jsonpath={path}")])
    };
    let stored = get("{.spec.config.restore.moment}").ok();
    let confirmed = format!("before {} of {cluster:x}, timeline 1", read_index(&first.plan) + 1);
    let says_sequel = first.stderr.contains("interrupted, and the operation continues");
    let is_refused = |it: &Output| !it.status.success() && it.stderr.contains(&first.task);
    let checks = [
        (says_sequel, format!("Ctrl-C has printed {:?}", first.stderr)),
        (stored == confirmed, format!("the task stores {stored:?}, and not {confirmed:?}")),
        (is_refused(&dry_run), format!("no refusal names the first: {dry_run:?}")),
        (is_refused(&second), format!("no refusal names the first: {second:?}")),
    ];
    let errors = checks.into_iter().filter(|(holds, _)| !holds).map(|(_, error)| error);
    let errors: Vec<String> = errors.collect();
    assert!(errors.is_empty(), "{}", errors.join("\n"));

    eventually(SOON, "the first restore succeeds", || {
        let state = get("{.status.state}: {.status.lastOperation.description}").attempt()?;
        if state.starts_with("Succeeded") { Ok(()) } else { Err(state) }
    });
    main.until_ready();
    assert_eq!(main.get(0, "color"), "blue");
    let tasks = shop.kubectl(&["get", "etcdopstasks", "--output=name"]).ok();
    assert_eq!(tasks.matches("main-restore-").count(), 1, "{tasks}");
}
