//! Volumes that are swapped, lost, rolled back, kept, or owned by another user. The tests check
//! etcd's member list and data, and that the status names the problem.

use std::time::Duration;

use serde_json::{Value, json};

use super::backups::{backed_up, without_proxy};
use super::forming::status_says_what_etcd_says;
use super::security::etcdctl;
use crate::harness::certificates::{secrets, with_tls};
use crate::harness::{
    ALLOW_INSECURE, Etcd, IMAGE_3_6, Installed, Listed, Namespace, Volume, eventually, secure, spec,
};
use crate::harness::{Output, part};
use crate::support::pem::Authority;

const SOON: Duration = Duration::from_mins(2);

/// Cluster id and members.
type Members = (u64, Vec<Listed>);

/// Bootstraps a cluster with three members, and writes a value.
fn three<'a>(shop: &'a Namespace<'a>, spec: fn(u32, &str) -> Value) -> (Etcd<'a>, Members) {
    let main = Etcd::create(shop, "main", &spec(3, IMAGE_3_6));
    main.until_ready();
    main.etcdctl(0, &["put", "color", "blue"]).ok();
    let formed = main.members(0);
    (main, formed)
}

#[track_caller]
fn goes_on(main: &Etcd<'_>, formed: &Members) {
    main.until_ready();
    assert_eq!(main.members(1), *formed);
    assert_eq!(main.get(2, "color"), "blue");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn swapped_and_lost_volumes_are_told_and_no_second_cluster_is_formed() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let (main, formed) = three(&shop, secure);
    let volumes = [0, 1, 2].map(|ordinal| Volume::for_member(&main, ordinal));

    volumes[1].swap(&volumes[2]);
    main.restart_pods(&[1, 2]);
    main.until(
        "AllMembersReady",
        "False",
        "main-1: the PVC of pod main-1 holds the data of main-2",
    );
    main.until(
        "AllMembersReady",
        "False",
        "main-2: the PVC of pod main-2 holds the data of main-1",
    );
    main.until(
        "Ready",
        "False",
        "give each pod its own PVC again; nothing was changed [ForeignData]",
    );
    volumes[1].swap(&volumes[2]);
    main.replace_pods(&[1, 2]);
    goes_on(&main, &formed);

    for volume in &volumes[1..] {
        volume.empty();
    }
    main.restart_pods(&[1, 2]);
    main.until("Ready", "False", "main-1: waits for https://main-client:2379");
    main.until("Ready", "False", "main-2: waits for https://main-client:2379");
    let read = ["get", "color", "--print-value-only", "--consistency=s"];
    assert_eq!(main.etcdctl(0, &read).ok().trim_end(), "blue", "the third has the data");
    nothing_is_begun(&volumes[1..]);
    for volume in &volumes[1..] {
        volume.put_back();
    }
    main.replace_pods(&[1, 2]);
    goes_on(&main, &formed);

    for volume in &volumes {
        volume.empty();
    }
    main.restart_pods(&[0, 1, 2]);
    for ordinal in 0..3 {
        let text = format!(
            "main-{ordinal}: every member of this Etcd has lost its data. Unless a retained PV or \
             a joined Etcd still has it, restore a backup"
        );
        main.until("Ready", "False", &text);
    }
    nothing_is_begun(&volumes);
    for volume in &volumes {
        volume.put_back();
    }
    main.replace_pods(&[0, 1, 2]);
    goes_on(&main, &formed);
    assert_eq!(main.object()["status"]["bootstrapAttempt"], 1, "one bootstrap permit was granted");
}

/// Returns the examples for snapshots without a store, adapted to the test's namespace, image and
/// storage.
fn documented(shop: &Namespace<'_>, snapshot: &str) -> Vec<String> {
    let blocks = [
        include_str!("../../../examples/snapshots.yaml"),
        include_str!("../../../examples/restore-by-hand.yaml"),
    ];
    let changes = [
        ("namespace: shop", format!("namespace: {}", shop.name)),
        (".shop.svc", format!(".{}.svc", shop.name)),
        ("gcr.io/etcd-development/etcd:v3.6.18", IMAGE_3_6.to_owned()),
        ("storage: 16Gi", "storage: 64Mi".to_owned()),
        // A bed's volumes belong to root.
        ("runAsNonRoot: true", "runAsNonRoot: false".to_owned()),
        ("runAsUser: 65532", "runAsUser: 0".to_owned()),
        ("SNAPSHOT", snapshot.to_owned()),
    ];

    let adapted = |block: &str| {
        changes.iter().fold(block.to_owned(), |text, (from, to)| text.replace(from, to))
    };
    blocks.map(adapted).into()
}

/// Waits until a Job is complete. Returns the name of its pod.
#[track_caller]
fn complete(shop: &Namespace<'_>, job: &str) -> String {
    let selector = format!("--selector=job-name={job}");
    eventually(SOON, &format!("{job} is complete"), || {
        let done = "--field-selector=status.phase=Succeeded";
        shop.kubectl(&[
            "get",
            "pods",
            &selector,
            done,
            "--output=jsonpath={.items[0].metadata.name}",
        ])
        .attempt()
    })
}

/// Does what the messages advise, as the documentation describes it.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_lost_cluster_is_restored_from_a_snapshot_as_documented() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let (main, formed) = three(&shop, spec);
    shop.apply(&documented(&shop, "")[0]);
    shop.kubectl(&["create", "job", "--from=cronjob/main-snapshot", "now"]).ok();
    let snapshot = complete(&shop, "now");
    main.etcdctl(0, &["put", "color", "after the snapshot"]).ok();
    for ordinal in 0..3 {
        Volume::for_member(&main, ordinal).empty();
    }
    main.restart_pods(&[0, 1, 2]);
    main.until(
        "Ready",
        "False",
        "every member of this Etcd has lost its data. Unless a retained PV or a joined Etcd still \
         has it, restore a backup",
    );

    shop.apply(&documented(&shop, &snapshot)[1]);
    eventually(SOON, "it is restored", || {
        let phase = shop
            .kubectl(&["get", "pod", "main-restore", "--output=jsonpath={.status.phase}"])
            .attempt()?;
        let logs = || shop.kubectl(&["logs", "main-restore"]).stdout;
        assert_ne!(phase, "Failed", "{}", logs());
        if phase == "Succeeded" { Ok(()) } else { Err(phase) }
    });
    let output = shop.kubectl(&["logs", "main-restore"]);
    assert!(
        (output.stdout.clone() + &output.stderr).contains("restored snapshot"),
        "{}",
        output.stdout
    );
    shop.kubectl(&["delete", "pod", "main-restore"]).ok();

    main.delete();
    main.until_gone();
    let mut restored = spec(1, IMAGE_3_6);
    restored["volumeClaimTemplate"] = json!("restored");
    let again = Etcd::create(&shop, "main", &restored);
    again.until_ready();
    assert_eq!(again.get(0, "color"), "blue");
    again.change(&json!({"replicas": 3}));
    again.until_ready();
    let (cluster, members) = again.members(2);
    assert_ne!(cluster, formed.0, "{members:?}");
    assert_eq!(members.len(), 3, "{members:?}");
    assert_eq!(again.get(2, "color"), "blue");
    let revision = again.endpoint_status(2)["header"]["revision"].as_u64();
    assert!(revision.is_some_and(|revision| revision > 1_000_000_000), "{revision:?}");
    again.replace_pods(&[0, 1, 2]);
    assert_eq!(again.members(0), (cluster, members));
    status_says_what_etcd_says(&again);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn snapshot_saved_without_a_quorum_is_imported_and_restored() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let mut spec = backed_up(&shop);
    let backup = std::mem::replace(&mut spec["backup"], json!({}));
    let main = Etcd::create(&shop, "main", &spec);
    main.until_ready();
    etcdctl(&main, &["put", "/colors/sky", "blue"]).ok();
    let folder = tempfile::tempdir().unwrap();
    let run = |line: &str| {
        let mut command = without_proxy(main.program(&line.split_whitespace().collect::<Vec<_>>()));
        Output::run(command.current_dir(&folder).env("PATH", part("kubernetes-1.36")), "").ok()
    };
    let namespace = &shop.name;
    run(&format!("backup save main first.db -n {namespace}"));
    etcdctl(&main, &["del", "/colors/sky"]).ok();
    assert!(
        run(&format!("backup undo first.db --etcd main -n {namespace} --yes"))
            .contains("Wrote 1 key.")
    );

    for ordinal in [0, 2] {
        Volume::for_member(&main, ordinal).empty();
    }
    main.restart_pods(&[0, 2]);
    main.until("Ready", "False", "");
    assert!(
        run(&format!("backup save main main.db -n {namespace}")).contains("of main-1 in main.db")
    );
    assert!(run(&format!("top main -n {namespace}")).contains("/colors/"));
    main.change(&json!({"backup": backup}));
    let imported = run(&format!("backup import main.db main -n {namespace}"));
    let restore = imported.lines().find_map(|line| line.strip_prefix("  etcd-warden ")).unwrap();
    run(&format!("{restore} --yes"));
    main.until_ready();
    assert_eq!(etcdctl(&main, &["get", "/colors/sky", "--print-value-only"]).ok().trim(), "blue");
    main.until("BackupReady", "True", "");
    assert!(run(&format!("top main -n {namespace}")).contains("/colors/"));

    etcdctl(&main, &["put", "/colors/sky", "grey"]).ok();
    main.delete();
    main.until_gone();
    let (annotation, moment) = imported.lines().last().unwrap().trim().split_once(": ").unwrap();
    json_patch::merge(
        &mut spec,
        &json!({"replicas": 1, "volumeClaimTemplate": "again", "backup": backup}),
    );
    let annotations = json!({annotation: moment, ALLOW_INSECURE: "true"});
    let metadata = json!({"name": "main", "annotations": annotations});
    shop.apply(
        &json!({
            "apiVersion": "druid.gardener.cloud/v1alpha1",
            "kind": "Etcd",
            "metadata": metadata,
            "spec": spec
        })
        .to_string(),
    );
    main.until_ready();
    assert_eq!(etcdctl(&main, &["get", "/colors/sky", "--print-value-only"]).ok().trim(), "blue");
}

#[track_caller]
fn nothing_is_begun(volumes: &[Volume<'_>]) {
    for volume in volumes {
        let holds = volume.holds();
        assert!(!holds.iter().any(|name| name == "new.etcd"), "{holds:?}");
    }
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_claim_of_an_older_copy_is_a_new_member_and_an_etcd_that_is_created_again_goes_on_with_its_claims()
 {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let (main, formed) = three(&shop, secure);
    let last = Volume::for_member(&main, 2);
    main.change(&json!({"replicas": 0}));
    eventually(SOON, "no pod is left", || (0..3).all(|ordinal| main.pod(ordinal).is_null()));
    last.copy();
    main.change(&json!({"replicas": 3}));
    main.until_ready();
    main.etcdctl(0, &["put", "color", "green"]).ok();
    eventually(SOON, "the controller has seen the second start", || {
        let path = r"--output=jsonpath={.data.starts\.json}";
        let seen = shop.kubectl(&["get", "configmap", "main-config", path]).attempt()?;
        let starts: Value =
            serde_json::from_str(&seen).map_err(|error| format!("{error}: {seen}"))?;
        if starts["members"]["main-2"]["starts"] == 2 { Ok(()) } else { Err(seen) }
    });

    last.put_back();
    main.replace_pods(&[2]);
    main.until_ready();
    let (cluster, members) = main.members(2);
    assert_eq!(
        (cluster, &members[..2]),
        (formed.0, &formed.1[..2]),
        "the others are who they were"
    );
    assert_ne!(members[2].id, formed.1[2].id, "who it was might vote twice");
    assert_eq!(main.get(2, "color"), "green", "written after the copy was taken");
    assert!(
        last.holds().iter().any(|name| name == "new.etcd.aside"),
        "the older copy is set aside"
    );
    status_says_what_etcd_says(&main);

    main.delete();
    main.until_gone();
    shop.kubectl(&["delete", "pvc", &main.claim(1)]).ok();
    let again = Etcd::create(&shop, "main", &secure(3, IMAGE_3_6));
    again.until_ready();
    let (cluster, kept) = again.members(1);
    assert_eq!((cluster, &kept[0], &kept[2]), (formed.0, &members[0], &members[2]));
    assert_ne!(kept[1].id, members[1].id, "a claim that is lost takes its member with it");
    assert_eq!(again.get(1, "color"), "green");
    assert!(
        again.object()["status"]["bootstrapAttempt"].is_null(),
        "no bootstrap permit was granted"
    );
}

/// A bed's volumes belong to root, as on storage that ignores `fsGroup`. The status names that and
/// the remedies. With the remedy that needs no root, the member runs as an ordinary user, and can
/// read its keys.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn without_root_a_member_runs_under_restricted_pod_security_once_its_volume_is_its_own() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let label = "pod-security.kubernetes.io/enforce=restricted";
    shop.bed.kubectl(&["label", "namespace", &shop.name, label]).ok();
    let rejected = eventually(SOON, "a pod that may be root is rejected", || {
        let output = shop.kubectl(&["run", "root", "--image=root", "--dry-run=server"]);
        if output.status.success() { Err(output.stdout) } else { Ok(output.stderr) }
    });
    assert!(rejected.contains("violates PodSecurity \"restricted"), "{rejected}");

    secrets(&shop, "main", &Authority::new("etcd's CA"));
    let mut spec = with_tls(spec(1, IMAGE_3_6));
    spec["runAsRoot"] = false.into();
    let main = Etcd::create(&shop, "main", &spec);
    let text =
        main.until("DataVolumesReady", "False", "user 65532 may not read and write /var/etcd/data");
    assert!(
        text.contains("set spec.runAsRoot: true, or give the volume's files to user 65532"),
        "{text}"
    );
    Volume::for_member(&main, 0).give_to("65532:65532");
    main.until_ready();
    let formed = main.members(0);
    main.etcdctl(0, &["put", "color", "blue"]).ok();
    main.replace_pods(&[0]);
    assert_eq!(main.members(0), formed);
    assert_eq!(main.get(0, "color"), "blue");

    let processes = shop.exec("main-0", &["sh", "-c", "cat /proc/[0-9]*/status || true"]).ok();
    let of = |field: &str| -> Vec<Vec<String>> {
        let lines =
            processes.lines().filter_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
        lines.map(|line| line.split_whitespace().map(str::to_owned).collect()).collect()
    };
    let names = of("Name").concat();
    assert!(
        ["etcd", "etcd-warden"].iter().all(|name| names.iter().any(|found| found == name)),
        "{names:?}"
    );
    for (field, value) in
        [("Uid", "65532"), ("Gid", "65532"), ("CapEff", "0000000000000000"), ("NoNewPrivs", "1")]
    {
        let found = of(field);
        assert!(found.iter().flatten().all(|found| found == value), "{field}: {found:?}");
        assert_eq!(found.len(), names.len(), "{field}");
    }
}
