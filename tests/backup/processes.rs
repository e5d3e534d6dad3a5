//! An interrupted recovery leaves nothing, and no end of a pod's backup process ends its container.

use std::fs;
use std::path::Path;
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process};

use super::bad_luck::{put_and_wait, store_in};
use super::cluster::Cluster;
use super::exact::start_backup;
use super::program::{Backup, command, succeed, until};
use super::stores::fill;

/// Returns the processes that have all these texts in their arguments.
fn find_processes(texts: &[&str]) -> Vec<Pid> {
    let has = |path: &Path| {
        let arguments = fs::read_to_string(path.join("cmdline")).unwrap_or_default();
        texts.iter().all(|text| arguments.contains(text))
    };
    let processes = fs::read_dir("/proc").unwrap().flatten().filter(|entry| has(&entry.path()));
    processes.filter_map(|entry| Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)).collect()
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn interrupted_recovery_leaves_no_child_and_no_file() {
    let cluster = Cluster::start("3.6", 1);
    let (_, store) = store_in(&cluster);
    let backup = start_backup(&cluster, &store, &[]);
    fill(&cluster, 10);
    backup.stop();

    let place = cluster.directory().join("place");
    fs::create_dir(&place).unwrap();
    let (target, within) = (place.join("data"), format!("{}/.etcd-warden", place.display()));
    let left = || fs::read_dir(&place).unwrap().count();

    for signal in [Signal::INT, Signal::TERM, Signal::KILL] {
        let mut restore = command(&[&cluster.etcd, &cluster.tools]);
        let mut restore =
            restore.args(["restore", &store]).arg(&target).stderr(Stdio::null()).spawn().unwrap();
        let replaying = || find_processes(&[&within, "/etcd\0--pre-vote"]);
        until("etcd replays", || {
            replaying().iter().any(|etcd| {
                // It has taken the launcher's place. Stopped, it can't finish before the signal.
                find_processes(&[&within, "backup\0exec"]).is_empty()
                    && kill_process(*etcd, Signal::STOP).is_ok()
            })
        });
        kill_process(Pid::from_child(&restore), signal).unwrap();

        assert!(!restore.wait().unwrap().success());
        until("etcd has ended", || replaying().is_empty());
        assert_eq!(left(), usize::from(signal == Signal::KILL), "{signal:?}");
    }

    succeed(&cluster, &["restore", &store, target.to_str().unwrap()]);
    assert_eq!(left(), 1, "the next recovery deletes what a killed one has left");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn container_outlives_bad_flags_and_a_killed_backup() {
    let cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let pod = ["--report", "--pod-name=main-0", "--pod-namespace=shop", "--pod-uid=u"];
    let invalid = Backup::start(&cluster, 0, &text, &[&pod[..], &["--keep-log=2 days"]].concat());
    until("it was tried again", || {
        invalid.log().matches("the backup process can't run: invalid value").count() > 1
    });
    drop(invalid);

    let mut backup = start_backup(&cluster, &text, &pod);
    let children = format!("/proc/{0}/task/{0}/children", backup.pid().as_raw_nonzero());
    let child =
        Pid::from_raw(fs::read_to_string(children).unwrap().trim().parse().unwrap()).unwrap();
    kill_process(child, Signal::KILL).unwrap();
    until("it has started again", || backup.log().matches("uploads the log").count() > 1);
    put_and_wait(&cluster, &store, "afterwards").await;
    assert!(backup.is_running());
}
