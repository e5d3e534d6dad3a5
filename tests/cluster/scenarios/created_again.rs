//! An Etcd that is created again, with another spec than its volumes or its backups need.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::backups::{backed_up, without_proxy};
use super::surroundings::{count_written, until_hindered};
use crate::harness::{
    ALLOW_INSECURE, Etcd, IMAGE_3_6, Installed, Namespace, Output, Writer, eventually, secure, spec,
};

const ROLLOUTS: Duration = Duration::from_mins(6);
const SOON: Duration = Duration::from_secs(90);

fn create_again(main: &Etcd<'_>, spec: &Value) {
    main.delete();
    main.until_gone();
    Etcd::create(main.shop, "main", spec);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn security_that_was_forgotten_is_added_back() {
    let shop = Installed::with_controller().namespace();
    let main = Etcd::create(&shop, "main", &secure(1, IMAGE_3_6));
    main.until_ready();
    let writer = Writer::for_etcd(&main, 1);
    writer.until_more_than(5);
    create_again(&main, &spec(1, IMAGE_3_6));
    main.until("AuthenticationReady", "False", "");
    main.change(&secure(1, IMAGE_3_6));
    main.until_within(ROLLOUTS, "TLSReady", "True", "");
    main.until_ready();
    writer.nothing_is_lost_by(&main, 0);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn too_many_replicas_lose_nothing_by_the_advised_command() {
    let shop = Installed::with_controller().namespace();
    let main = Etcd::create(&shop, "main", &spec(1, IMAGE_3_6));
    main.until_ready();
    main.etcdctl(0, &["put", "kept", "yes"]).ok();
    create_again(&main, &spec(3, IMAGE_3_6));

    let advice = eventually(ROLLOUTS, "a command is advised", || {
        Some(main.object()["status"]["recommendations"][0].clone())
            .filter(|first| first["type"] == "QuorumLost")
    });
    assert!(!main.shown().contains("has lost its data"), "{}", main.shown());
    let mut dry_run = main.program(&["recover", "main", "--dry-run", "--namespace", &shop.name]);
    let rejection = Output::run(&mut dry_run, "").rejected();
    assert!(rejection.contains("has no cluster yet"), "{rejection}");
    assert!(rejection.contains("--replicas=1"), "{rejection}");
    let words: Vec<&str> =
        advice["command"].as_str().unwrap().strip_prefix("kubectl ").unwrap().split(' ').collect();
    shop.kubectl(&words).ok();

    main.until_ready();
    assert_eq!(main.get(0, "kept"), "yes");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn empty_volume_forms_no_cluster_next_to_the_pvcs_with_the_data() {
    let shop = Installed::with_controller().namespace();
    let main = Etcd::create(&shop, "main", &spec(3, IMAGE_3_6));
    main.until_ready();
    main.etcdctl(0, &["put", "kept", "yes"]).ok();
    shop.kubectl(&["delete", "pvc", &main.claim(0), "--wait=false"]).ok();
    create_again(&main, &spec(1, IMAGE_3_6));

    let advice = eventually(ROLLOUTS, "a command is advised", || {
        assert_ne!(main.condition("Ready").0, "True", "an empty cluster is ready");
        let (_, message) = main.condition("Stalled");
        Some(message.split_once("To keep that data: kubectl ")?.1.split_once(". ")?.0.to_owned())
    });
    shop.kubectl(&advice.split(' ').collect::<Vec<_>>()).ok();

    main.until_ready();
    assert_eq!(main.get(0, "kept"), "yes");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn too_few_replicas_are_named_with_the_number_to_write() {
    let shop = Installed::with_controller().namespace();
    let main = Etcd::create(&shop, "main", &spec(3, IMAGE_3_6));
    main.until_ready();
    let writer = Writer::for_etcd(&main, 1);
    main.change(&json!({"replicas": 5}));
    eventually(ROLLOUTS, "a fourth member votes", || {
        main.object()["status"]["readyReplicas"].as_u64() > Some(3)
    });
    create_again(&main, &spec(1, IMAGE_3_6));

    let message =
        main.until("AllMembersReady", "False", "its data lists the voters main-0, main-1, main-2");
    let replicas: u32 =
        message.split_once("set spec.replicas to ").unwrap().1[..1].parse().unwrap();
    main.change(&json!({"replicas": replicas}));
    main.until_ready();
    writer.nothing_is_lost_by(&main, 0);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn an_empty_cluster_over_the_backups_of_a_restored_one_is_never_green() {
    let shop = Installed::with_controller().namespace();
    let mut wanted = backed_up(&shop);
    wanted["replicas"] = 1.into();
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    main.until("BackupReady", "True", "");
    Output::run(
        &mut without_proxy(main.program(&["restore", "main", "--yes", "--namespace", &shop.name])),
        "",
    )
    .ok();
    main.until("BackupReady", "True", "");
    shop.kubectl(&["delete", "pvc", &main.claim(0), "--wait=false"]).ok();
    let backup = std::mem::replace(&mut wanted["backup"], json!({}));
    create_again(&main, &wanted);
    main.until_ready();
    main.change(&json!({"backup": backup}));

    eventually(ROLLOUTS, "the other backups are named", || {
        let (status, message) = main.condition("BackupReady");
        assert_ne!(status, "True", "{message}");
        message.contains("the store also has backups")
    });

    let (_, message) = main.condition("BackupReady");
    let advised: Vec<&str> = message.split_once("run etcd-warden ").unwrap().1.split(' ').collect();
    Output::run(&mut without_proxy(main.program(&advised)), "").ok();
    main.until("BackupReady", "True", "every second from ");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn imported_authentication_and_a_new_ca_are_told() {
    let shop = Installed::with_controller().namespace();
    let mut wanted = backed_up(&shop);
    wanted["replicas"] = 1.into();
    wanted["security"] = json!({"tls": {}});
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();

    // The agents' certificate names root, so only applications are locked out.
    main.etcdctl(0, &["put", "color", "blue"]).ok();
    main.etcdctl(0, &["user", "add", "root:first"]).ok();
    main.etcdctl(0, &["auth", "enable"]).ok();
    main.until("AuthenticationReady", "False", "the spec has no authentication");

    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("saved.db");
    let backup = |arguments: &[&str]| {
        let arguments = [&["backup"], arguments, &["--namespace", &shop.name]].concat();
        let output = without_proxy(main.program(&arguments)).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        [output.stdout, output.stderr].map(|text| String::from_utf8(text).unwrap())
    };
    backup(&["save", "main", file.to_str().unwrap()]);
    let [printed, warnings] = backup(&["import", file.to_str().unwrap(), "main"]);
    assert!(warnings.contains("needs spec.security.authentication"), "{warnings}");

    main.delete();
    main.until_gone();
    shop.kubectl(&["delete", "pvc", &main.claim(0)]).ok();
    let secrets = ["ca", "peer-tls", "server-tls", "agent-tls", "binding"];
    for secret in secrets {
        shop.kubectl(&["delete", "secret", &format!("main-{secret}"), "--ignore-not-found"]).ok();
    }
    let (_, moment) = printed.split_once("etcd-warden.dev/restore: ").unwrap();
    apply_manifest(&shop, &wanted, Some(moment.trim()));

    let advice = eventually(ROLLOUTS, "authentication is advised", || {
        let status = main.object()["status"].clone();
        assert_ne!(status["ready"], true, "{status}");
        Some(status["recommendations"][0].clone())
            .filter(|first| first["type"] == "AuthenticationNotInSpec")
    });
    let words = shlex::split(advice["command"].as_str().unwrap()).unwrap();
    shop.kubectl(&words.iter().skip(1).map(String::as_str).collect::<Vec<_>>()).ok();
    main.until_within(ROLLOUTS, "AuthenticationReady", "True", "");
    main.until_ready();

    assert!(main.shown().contains("give clients the new CA"), "{}", main.shown());
    assert_eq!(main.get(0, "color"), "blue");
    Writer::for_etcd(&main, 1).until_more_than(5);
}

/// Loses the Etcd with its volume, and applies a manifest with this value of the annotation.
fn apply_after_disaster(main: &Etcd<'_>, spec: &Value, restore: Option<&str>) {
    main.delete();
    main.until_gone();
    main.shop.kubectl(&["delete", "pvc", &main.claim(0)]).ok();
    apply_manifest(main.shop, spec, restore);
}

fn apply_manifest(shop: &Namespace<'_>, spec: &Value, restore: Option<&str>) {
    let mut annotations = json!({ALLOW_INSECURE: "true"});
    json_patch::merge(&mut annotations, &json!({"etcd-warden.dev/restore": restore}));
    let manifest = json!({
        "apiVersion": "druid.gardener.cloud/v1alpha1",
        "kind": "Etcd",
        "metadata": {"name": "main", "annotations": annotations},
        "spec": spec,
    });
    shop.apply(&manifest.to_string());
}

/// Waits for a stall with this cause, and runs the command of the way out at this position.
fn take_way_out(main: &Etcd<'_>, cause: &str, position: usize) {
    let message = eventually(ROLLOUTS, cause, || {
        assert_ne!(main.condition("Ready").0, "True", "a cluster has started");
        let (status, message) = main.condition("Stalled");
        (status == "True" && message.contains(cause)).then_some(message)
    });

    let command = message.split(": kubectl ").nth(position + 1).unwrap();
    let words = shlex::split(command.split(". To ").next().unwrap()).unwrap();
    main.shop.kubectl(&words.iter().map(String::as_str).collect::<Vec<_>>()).ok();
}

/// Waits for the cluster, checks its color, and backs up the next one.
fn repaint(main: &Etcd<'_>, expected: &str, next: &str) {
    main.until_ready();
    assert_eq!(main.get(0, "color"), expected);
    main.until("BackupReady", "True", "every second from ");

    main.etcdctl(0, &["put", "color", next]).ok();
    let now = main.program(&["backup", "now", "main", "--namespace", &main.shop.name]);
    Output::run(&mut without_proxy(now), "").ok();
}

/// Checks that `status` shows this origin of the data, and that one event has told it.
fn assert_origin(main: &Etcd<'_>, origin: &str) {
    let shown = main.shown();
    let line = shown.lines().find(|line| line.starts_with("data     since "));
    assert!(line.is_some_and(|line| line.contains(origin)), "{origin}: {shown}");

    let uid = main.object()["metadata"]["uid"].as_str().unwrap().to_owned();
    let selector = format!("--field-selector=reason=DataOrigin,involvedObject.uid={uid}");
    let events = main.shop.kubectl(&["get", "events", &selector, "--output=json"]).ok();
    let events: Value = serde_json::from_str(&events).unwrap();
    let [event] = &events["items"].as_array().unwrap()[..] else { panic!("{events}") };
    assert!(event["message"].as_str().unwrap().contains(origin), "{event}");
    assert!(event["series"].is_null(), "{event}");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn one_manifest_survives_three_disasters() {
    let shop = Installed::with_controller().namespace();
    let mut wanted = backed_up(&shop);
    wanted["replicas"] = 1.into();
    let main = Etcd::create(&shop, "main", &wanted);
    repaint(&main, "", "blue");
    assert_origin(&main, r#"started empty, since the prefix "shop/main" had no backup"#);

    for [expected, next] in ["blue", "red", "green", "grey"].array_windows() {
        let lost = main.members(0).0;
        let revision = main.endpoint_status(0)["header"]["revision"].clone();
        apply_after_disaster(&main, &wanted, Some("latest-or-empty"));
        eventually(ROLLOUTS, "the first backup is taken", || {
            let (status, message) = main.condition("BackupReady");
            assert_ne!(status, "False", "{message}");
            status == "True"
        });
        repaint(&main, expected, next);

        let backup = format!("cluster {lost:x}, timeline 1: revision {revision}, as of ");
        assert_origin(&main, &format!("restored from the backup of {backup}"));
    }

    let origin = main.object()["status"]["dataOrigin"].clone();
    let loss = r#"--patch=[{"op": "remove", "path": "/status"}]"#;
    shop.kubectl(&["patch", "etcd", "main", "--subresource=status", "--type=json", loss]).ok();
    main.until_ready();
    assert_eq!(main.object()["status"]["dataOrigin"], origin);
    assert_origin(&main, "restored from the backup of cluster ");

    // A named moment works only once.
    let named = format!("latest of {:x}", main.members(0).0);
    apply_after_disaster(&main, &wanted, Some(&named));
    repaint(&main, "grey", "white");
    apply_after_disaster(&main, &wanted, Some(&named));
    eventually(ROLLOUTS, "the Etcd waits", || {
        assert_ne!(main.condition("Ready").0, "True", "a cluster has started");
        main.shown().contains("has already been restored from there")
    });
    println!("{}", main.shown());
    shop.kubectl(&["annotate", "--overwrite", "etcd", "main", "etcd-warden.dev/restore=latest"])
        .ok();
    repaint(&main, "white", "black");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn copy_of_a_hibernated_etcd_replaces_nothing() {
    let installed = Installed::with_controller();
    let [shop, staging] = [installed.namespace(), installed.namespace()];
    let mut wanted = backed_up(&shop);
    wanted["replicas"] = 1.into();
    let main = Etcd::create(&shop, "main", &wanted);
    repaint(&main, "", "blue");
    let original = main.members(0).0;
    main.change(&json!({"replicas": 0}));
    shop.kubectl(&["wait", "--for=delete", "pod/main-0", "--timeout=3m"]).ok();

    let secret = shop.kubectl(&["get", "secret", "backups", "--output=json"]).ok();
    let mut secret: Value = serde_json::from_str(&secret).unwrap();
    secret["metadata"] = json!({"name": "backups"});
    staging.apply(&secret.to_string());
    apply_manifest(&staging, &wanted, Some("latest-or-empty"));
    let copy = main.in_namespace(&staging);
    copy.until("BackupReady", "False", &format!("also has backups of cluster {original:x}"));

    let list = main.program(&["backup", "list", "main", "--namespace", &shop.name]);
    let rejection = Output::run(&mut without_proxy(list), "").rejected();
    assert!(rejection.contains("competing timelines"), "{rejection}");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn replaced_encryption_key_shows_in_the_status() {
    let shop = Installed::with_controller().namespace();
    let set_keys = |keys: &str| {
        let patch = json!({"stringData": {"encryptionKey": keys}}).to_string();
        shop.kubectl(&["patch", "secret", "backups", "--patch", &patch]).ok();
    };
    let [former, new] = ["A", "B"].map(|letter| letter.repeat(42) + "A=");
    let mut wanted = backed_up(&shop);
    wanted["replicas"] = 1.into();
    set_keys(&former);
    let main = Etcd::create(&shop, "main", &wanted);
    main.until("BackupReady", "True", "every second from ");

    set_keys(&new);
    main.until_within(ROLLOUTS, "BackupReady", "False", "add the key of that time");
    set_keys(&format!("{new}\n{former}"));
    main.until_within(ROLLOUTS, "BackupReady", "True", "every second from ");

    // The manual's check whether the former key is still needed.
    let key_file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&key_file, &new).unwrap();
    let list = |flags: &[&str]| {
        let arguments = [&["backup", "list", "main", "--namespace", &shop.name], flags].concat();
        Output::run(&mut without_proxy(main.program(&arguments)), "")
    };
    list(&[]).ok();
    let rejection = list(&["--encryption-key", key_file.path().to_str().unwrap()]).rejected();
    assert!(rejection.contains("add the key of that time"), "{rejection}");
    let rejection = list(&["--credentials", "."]).rejected();
    assert!(rejection.contains("--credentials needs a store's URL"), "{rejection}");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn manifest_after_a_disaster_serves_no_wrong_data() {
    let shop = Installed::with_controller().namespace();
    let mut wanted = backed_up(&shop);
    wanted["replicas"] = 1.into();

    // The first day, with a wrong bucket at first.
    let mut mistyped = wanted.clone();
    mistyped["backup"]["store"]["container"] = "missing".into();
    let main = Etcd::create(&shop, "main", &mistyped);
    main.until_within(ROLLOUTS, "Stalled", "True", "can't be listed");
    apply_after_disaster(&main, &wanted, Some("latest-or-empty"));
    repaint(&main, "", "blue");

    apply_after_disaster(&main, &wanted, Some("latest-or-empty"));
    repaint(&main, "blue", "red");
    let replaced = format!("{:.0}", Timestamp::now() - Duration::from_secs(1));

    apply_after_disaster(&main, &wanted, None);
    main.until("Stalled", "Unknown", "no empty cluster starts");
    let shown = main.shown();
    assert!(shown.contains("has backups") && shown.contains("restore=latest"), "{shown}");
    take_way_out(&main, "no empty cluster starts", 0);
    repaint(&main, "red", "green");

    apply_after_disaster(&main, &wanted, Some(&replaced));
    take_way_out(&main, "may be outdated", 0);
    repaint(&main, "green", "grey");

    apply_after_disaster(&main, &wanted, None);
    take_way_out(&main, "no empty cluster starts", 1);
    repaint(&main, "", "white");
}

/// Looks for a condition about a change that the manifest lacks. The error has all conditions.
fn find_reverted_advice(main: &Etcd<'_>) -> Result<(), String> {
    let conditions = main.object()["status"]["conditions"].take();
    let mut messages = conditions.as_array().unwrap().iter().map(|it| it["message"].to_string());
    let is_found = messages.any(|text| text.contains("was removed") && text.contains("manifest"));
    if is_found { Ok(()) } else { Err(conditions.to_string()) }
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn annotation_that_is_removed_during_a_restore_is_named() {
    let shop = Installed::with_controller().namespace();
    let mut wanted = backed_up(&shop);
    wanted["replicas"] = 1.into();
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    main.script(0, "for key in 1 2 3 4 5; do etcdctl put written/$key yes || exit; done").ok();
    repaint(&main, "", "blue");
    apply_after_disaster(&main, &wanted, None);
    until_hindered(&main, "etcd-warden.dev/restore=latest");
    assert!(find_reverted_advice(&main).is_err(), "nothing was removed yet");

    // The restore can't end while the store is frozen.
    shop.signal("s3", "s3", "SIGSTOP").ok();
    let annotations = || main.pod(0)["metadata"]["annotations"].take();
    shop.kubectl(&["annotate", "etcd", "main", "etcd-warden.dev/restore=latest"]).ok();
    eventually(SOON, "the member restores", || {
        let found = annotations().to_string();
        if found.contains("recovers latest from ") { Ok(()) } else { Err(found) }
    });
    shop.kubectl(&["annotate", "etcd", "main", "etcd-warden.dev/restore-"]).ok();
    eventually(SOON, "the member's permit is revoked", || {
        annotations()["etcd-warden.dev/bootstrap-permit"].is_null()
    });
    shop.signal("s3", "s3", "SIGCONT").ok();

    eventually(SOON, "a condition says that the annotation was removed", || {
        assert_ne!(main.condition("Ready").0, "True", "a cluster has started");
        find_reverted_advice(&main)
    });

    apply_manifest(&shop, &wanted, Some("latest"));
    main.until_ready();
    assert_eq!((main.get(0, "color").as_str(), count_written(&main)), ("blue", 5));
    assert!(find_reverted_advice(&main).is_err(), "the message stays: {}", main.shown());
}
