//! An Etcd that is created again, with another spec than its volumes or its backups need.

use std::time::Duration;

use serde_json::{Value, json};

use super::backups::{backed_up, without_proxy};
use crate::harness::{Etcd, IMAGE_3_6, Installed, Output, Writer, eventually, secure, spec};

const ROLLOUTS: Duration = Duration::from_mins(6);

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
    let refusal = Output::run(&mut dry_run, "").rejected();
    assert!(refusal.contains("has no cluster yet"), "{refusal}");
    assert!(refusal.contains("--replicas=1"), "{refusal}");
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
    create_again(&main, &wanted);

    eventually(ROLLOUTS, "the other backups are named", || {
        let (status, message) = main.condition("BackupReady");
        assert_ne!(status, "True", "{message}");
        message.contains("this cluster began empty")
    });
}
