//! Writes an Etcd in every way that kubectl has. The installed server must apply its rules to each
//! of them.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use serde_json::json;

use super::admission::{every_way_to_write_meets_the_rules, sound};
use crate::harness::{Installed, Namespace, Output};

#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn every_way_to_write_meets_the_rules_of_the_installed_server() {
    let installed = Installed::shared();
    let shop = installed.namespace();
    creations(&shop);
    every_way_to_write_meets_the_rules(&shop, "[bootstrap-replicas-frozen]");
    patches_that_kubectl_knows_and_custom_resources_don_t(&shop);
    an_edit(&shop);
}

fn creations(shop: &Namespace<'_>) {
    let mut broken = sound();
    broken["spec"]["labels"] = json!({"app": "not a label"});
    let (sound, broken) = (sound().to_string(), broken.to_string());
    for command in [
        &["create", "--filename", "-"][..],
        &["create", "--dry-run=server", "--filename", "-"],
        &["apply", "--filename", "-"],
        &["apply", "--dry-run=server", "--filename", "-"],
        &["apply", "--server-side", "--filename", "-"],
    ] {
        let error = shop.kubectl_with(command, &broken).rejected();
        assert!(
            error.contains("The Etcd \"sound\" is invalid: spec.labels[app]"),
            "{command:?}: {error}"
        );
        assert!(error.contains("[labels]"), "{command:?}: {error}");
    }

    let dry = ["create", "--dry-run=server", "--filename", "-"];
    assert_eq!(
        shop.kubectl_with(&dry, &sound).ok(),
        "etcd.druid.gardener.cloud/sound created (server dry run)\n"
    );

    shop.kubectl_with(&["create", "--filename", "-"], &sound).ok();
    // The object exists now, so the server validates an update.
    let apply = ["apply", "--dry-run=server", "--filename", "-"];
    let stderr = shop.kubectl_with(&apply, &broken).rejected();
    assert!(stderr.contains("[labels]"), "{stderr}");
}

/// Strategic merge patches are for built-in resources. The API server rejects them before it calls
/// a webhook.
fn patches_that_kubectl_knows_and_custom_resources_don_t(shop: &Namespace<'_>) {
    let patch =
        ["patch", "etcd", "sound", "--type=strategic", "--patch", r#"{"spec":{"labels":{}}}"#];
    let stderr = shop.kubectl(&patch).rejected();
    assert!(stderr.contains("strategic-merge-patch+json is not supported"), "{stderr}");
}

/// Changes the number of replicas in an editor, and leaves the editor when the change is rejected.
fn an_edit(shop: &Namespace<'_>) {
    let folder = tempfile::tempdir().unwrap();
    let edited = |from: &str, to: &str| edit(shop, folder.path(), from, to);
    let stderr = edited("replicas: 2", "replicas: 1").rejected();
    assert!(stderr.contains("is invalid"), "{stderr}");

    // kubectl opens the editor again, with the error message at the top.
    let again = fs::read_to_string(folder.path().join("seen-2")).unwrap();
    assert!(
        again
            .lines()
            .any(|line| line.starts_with('#') && line.contains("[bootstrap-replicas-frozen]")),
        "{again}"
    );
    assert_eq!(edited("app: etcd", "app: edited").ok(), "etcd.druid.gardener.cloud/sound edited\n");
}

fn edit(shop: &Namespace<'_>, folder: &Path, from: &str, to: &str) -> Output {
    let editor = folder.join("editor");
    let seen = folder.display();
    let script = format!(
        "#!/bin/sh\nn=1; while [ -e {seen}/seen-$n ]; do n=$((n + 1)); done\ncp \"$1\" \
         {seen}/seen-$n\n\
         sed -i 's/{from}/{to}/' \"$1\"\n"
    );

    fs::write(&editor, script).unwrap();
    fs::set_permissions(&editor, fs::Permissions::from_mode(0o755)).unwrap();
    let mut command =
        shop.bed.kubectl_command(&["--namespace", &shop.name, "edit", "etcd", "sound"]);
    Output::run(command.env("KUBE_EDITOR", editor), "")
}
