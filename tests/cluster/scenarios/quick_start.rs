//! Runs the commands of the quick starts and of the tutorial. A bed takes the place of kind.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::harness::chart::IMAGE;
use crate::harness::installed::{image, with_image};
use crate::harness::{Bed, FOLDER, Options, Output, druid, eventually, part};

const QUICK_START: &str = include_str!("../../../docs/start.md");

/// Provides what kind has: the default image of etcd, and volumes that any user can write to.
fn equip_like_kind(bed: &Bed) {
    let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/bed"));
    Output::run(command.args(["like-kind", &bed.number.to_string()]), "").ok();
}

fn follow_quick_start(minor: &str) {
    let bed = with_image(&Options { kubernetes: Some(minor), ..Options::default() });
    assert!(bed.kubectl(&["version"]).ok().contains(&format!("Server Version: v{minor}.")));
    equip_like_kind(&bed);
    follow(&bed, QUICK_START, "/usr/bin:/bin");
}

/// Replaces ids and times, and ignores how words are aligned or wrapped.
fn normalize(text: &str) -> String {
    text.split_whitespace().map(mask_id_or_time).collect::<Vec<_>>().join(" ")
}

fn mask_id_or_time(word: &str) -> &str {
    let bare = word.trim_end_matches(',');
    if bare.len() >= 8 && bare.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        "<id>"
    } else if bare.parse::<jiff::Timestamp>().is_ok() {
        "<time>"
    } else {
        word
    }
}

/// Runs the commands of a page with these programs, and compares what they print with what it
/// shows. Returns the output of each block.
pub(super) fn follow(bed: &Bed, page: &str, programs: &str) -> Vec<String> {
    let program = Path::new(env!("CARGO_BIN_EXE_etcd-warden")).parent().unwrap();
    let path = format!("{FOLDER}/{}:{}:{programs}", bed.number, program.display());
    let blocks = page.split("```sh\n").skip(1).map(|rest| rest.split_once("```").unwrap());
    let scratch = tempfile::tempdir().unwrap();
    let mut outputs = Vec::new();
    let mut missing = Vec::new();

    let mut compared = 0;
    for (commands, after) in blocks {
        if commands.starts_with("kind ") || commands.starts_with("docker ") {
            continue;
        }

        let mut shell = Command::new("timeout");
        shell.args(["6m", "bash", "-ec", commands]).current_dir(env!("CARGO_MANIFEST_DIR"));
        shell.env("PATH", &path).env("KUBECONFIG", bed.kubeconfig()).env("TMPDIR", scratch.path());
        let output =
            Output::run(shell.env("KUBECACHEDIR", bed.kubeconfig().with_extension("cache")), "");
        let shown =
            after.trim_start().strip_prefix("```text\n").and_then(|rest| rest.split("```").next());
        let shown = shown.unwrap_or_default();
        let printed = format!("{}{}", output.stderr, output.stdout);
        println!("{commands}{printed}");

        assert_eq!(output.status.success(), !shown.contains("is invalid"), "{commands}{printed}");
        let actual = normalize(&printed);
        for part in shown.split(['\n', '…']).map(str::trim).filter(|part| !part.is_empty()) {
            if !actual.contains(&normalize(part)) {
                missing.push(part);
            }
            compared += 1;
        }

        outputs.push(printed);
    }

    assert!(missing.is_empty(), "the page shows what its commands didn't print: {missing:#?}");
    assert!(compared > 8, "only {compared} parts of the output were compared");
    outputs
}

#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn quick_start_works_on_kubernetes_1_30() {
    follow_quick_start("1.30");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn quick_start_works_on_kubernetes_1_36() {
    follow_quick_start("1.36");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn join_tutorial_moves_a_running_etcd() {
    let bed = with_image(&Options::default());
    equip_like_kind(&bed);
    let (installation, _) = QUICK_START.split_once("## See a manifest rejected").unwrap();
    let page = [installation, include_str!("../../../docs/join.md")].concat();
    let outputs = follow(&bed, &page, "/usr/bin:/bin");
    let members = outputs.iter().rfind(|output| output.contains("started, main-0")).unwrap();
    assert!(!members.contains("legacy-0"), "{members}");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn demo_shows_a_join_and_leaves_nothing() {
    let scratch = tempfile::tempdir().unwrap();
    let own_kubeconfig = scratch.path().join("config");
    std::fs::write(&own_kubeconfig, "unreadable").unwrap();
    let mut demo = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/examples/demo"));
    demo.arg("--bed").env("TMPDIR", scratch.path()).env("ETCD_WARDEN_BED_IMAGE", image());
    demo.env("KUBECONFIG", &own_kubeconfig).env("ETCD_WARDEN_KUBECONFIG", &own_kubeconfig);

    let printed = Output::run(&mut demo, "").ok();
    for part in
        ["BootstrappedWithExistingCluster True", "started, main-2", "The cluster is deleted."]
    {
        assert!(printed.contains(part), "{printed}");
    }

    assert_eq!(std::fs::read_to_string(own_kubeconfig).unwrap(), "unreadable");
    assert_eq!(std::fs::read_dir(scratch.path()).unwrap().count(), 1);
}

#[test]
#[ignore = "needs a test bed and etcd-druid's files: tests/run druid"]
fn quick_start_works_next_to_etcd_druid() {
    let bed = with_image(&Options::default());
    bed.containerd(&[
        "images",
        "tag",
        &format!("docker.io/library/{IMAGE}"),
        &format!("registry.example/{IMAGE}"),
    ])
    .ok();

    let [_, newest] = druid::oldest_and_newest();
    bed.kubectl_with(&["apply", "--server-side", "--filename=-"], &newest.crd_text()).ok();
    let example = druid::examples().join("druid_v1alpha1_etcd.yaml");
    eventually(Duration::from_secs(30), "an Etcd is stored", || {
        bed.kubectl(&["apply", "--filename", example.to_str().unwrap()]).attempt()
    });
    let programs = format!("{}:/usr/bin:/bin", part("helm").display());
    follow(&bed, include_str!("../../../docs/start-druid.md"), &programs);
}
