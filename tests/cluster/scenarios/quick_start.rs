//! Runs the commands of `docs/start.md`. A bed takes the place of kind.

use std::path::Path;
use std::process::Command;

use serde_json::json;

use crate::harness::installed::with_image;
use crate::harness::{Bed, FOLDER, IMAGE_3_6, Options, Output};

const PAGE: &str = include_str!("../../../docs/start.md");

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
    let program = Path::new(env!("CARGO_BIN_EXE_etcd-warden")).parent().unwrap();
    let path = format!("{FOLDER}/{}:{}:/usr/bin:/bin", bed.number, program.display());
    let blocks = PAGE.split("```sh\n").skip(1).map(|rest| rest.split_once("```").unwrap());
    let mut compared = 0;
    for (commands, after) in blocks {
        if commands.starts_with("kind ") || commands.starts_with("manifests/image/build") {
            continue;
        }
        let mut shell = Command::new("timeout");
        shell.args(["6m", "bash", "-ec", commands]).current_dir(env!("CARGO_MANIFEST_DIR"));
        shell.env("PATH", &path).env("KUBECONFIG", bed.kubeconfig());
        let output = Output::of(shell.env("KUBECACHEDIR", bed.kubeconfig().with_extension("cache")), "");
        let printed = if commands.contains("broken") { output.rejected() } else { output.ok() };
        println!("{commands}{printed}");
        let shown = after.trim_start().strip_prefix("```text\n").and_then(|rest| rest.split("```").next());
        for part in
            shown.unwrap_or_default().split(['\n', '…']).map(str::trim).filter(|part| !part.is_empty())
        {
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
