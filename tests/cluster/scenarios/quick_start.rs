//! Runs the commands of the quick starts. A bed takes the place of kind.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::json;

use crate::harness::chart::IMAGE;
use crate::harness::installed::with_image;
use crate::harness::{Bed, FOLDER, IMAGE_3_6, Options, Output, druid, eventually, part};

/// Provides what kind has: the default image of etcd, and volumes that any user can write to.
fn equip_like_kind(bed: &Bed) {
    let controller = include_str!("../../../manifests/standalone/controller.yaml");
    let image = controller.split_whitespace().find(|word| word.contains("/etcd:v")).unwrap();
    bed.containerd(&["images", "tag", IMAGE_3_6, image]).ok();
    for number in 0..6 {
        let path = format!("/tmp/hostpath_pv/open-{number}");
        bed.exec(&["mkdir", "--mode=777", &path]).ok();
        let volume = json!({
            "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": format!("open-{number}")},
            "spec": {
                "capacity": {"storage": "100Gi"}, "accessModes": ["ReadWriteOnce"],
                "storageClassName": "standard", "hostPath": {"path": path},
            },
        });
        bed.apply(&volume.to_string());
    }
}

fn follow_quick_start(minor: &str) {
    let bed = with_image(&Options { kubernetes: Some(minor), ..Options::default() });
    assert!(bed.kubectl(&["version"]).ok().contains(&format!("Server Version: v{minor}.")));
    equip_like_kind(&bed);
    follow(&bed, include_str!("../../../docs/start.md"), "/usr/bin:/bin");
}

/// Runs the commands of a page with these programs, and compares what they print with what it shows.
fn follow(bed: &Bed, page: &str, programs: &str) {
    let program = Path::new(env!("CARGO_BIN_EXE_etcd-warden")).parent().unwrap();
    let path = format!("{FOLDER}/{}:{}:{programs}", bed.number, program.display());
    let blocks = page.split("```sh\n").skip(1).map(|rest| rest.split_once("```").unwrap());
    let mut compared = 0;
    for (commands, after) in blocks {
        if commands.starts_with("kind ") || commands.starts_with("manifests/image/build") {
            continue;
        }
        let mut shell = Command::new("timeout");
        shell.args(["6m", "bash", "-ec", commands]).current_dir(env!("CARGO_MANIFEST_DIR"));
        shell.env("PATH", &path).env("KUBECONFIG", bed.kubeconfig());
        let output = Output::of(shell.env("KUBECACHEDIR", bed.kubeconfig().with_extension("cache")), "");
        let shown = after.trim_start().strip_prefix("```text\n").and_then(|rest| rest.split("```").next());
        let shown = shown.unwrap_or_default();
        let printed = format!("{}{}", output.stderr, output.stdout);
        println!("{commands}{printed}");
        assert_eq!(output.status.success(), !shown.contains("is invalid"));
        for part in shown.split(['\n', '…']).map(str::trim).filter(|part| !part.is_empty()) {
            assert!(printed.contains(part), "the page shows {part:?}, but the output is:\n{printed}");
            compared += 1;
        }
    }
    assert!(compared > 8, "only {compared} parts of the output were compared");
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
    let file = |name: &str| druid::data().join(name).to_str().unwrap().to_owned();
    bed.kubectl(&["apply", "--server-side", "--filename", &file("crd-etcds.yaml")]).ok();
    let example = file("examples/druid_v1alpha1_etcd.yaml");
    eventually(Duration::from_secs(30), "an Etcd is stored", || {
        bed.kubectl(&["apply", "--filename", &example]).attempt()
    });
    let programs = format!("{}:/usr/bin:/bin", part("helm").display());
    follow(&bed, include_str!("../../../docs/start-druid.md"), &programs);
}
