//! A cluster goes back by one minor of etcd.

use std::time::Duration;

use serde_json::json;

use super::backups::{backed_up, without_proxy};
use super::forming::version;
use super::interrupted::while_killing;
use crate::harness::{
    Etcd, IMAGE_3_5, IMAGE_3_6, IMAGE_3_7, Installed, Output, Writer, eventually,
};
use crate::seed::seed;

const IN_THE_END: Duration = Duration::from_mins(8);

/// Waits until all members run the minor, and a snapshot was taken before and after that.
fn until_back_at(main: &Etcd<'_>, minor: &str) {
    eventually(IN_THE_END, "the downgrade has succeeded", || {
        let tasks = main.shop.kubectl(&["get", "etcdopstasks", "--no-headers"]).ok();
        let has = |name: &str| {
            tasks.lines().any(|line| line.contains(name) && line.contains("Succeeded"))
        };
        let is_done = has(&format!("before-etcd-{minor}")) && has("after-downgrade");
        if is_done { Ok(()) } else { Err(main.object()["status"].to_string()) }
    });
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_cluster_goes_back_to_3_5_under_kills_and_is_restored() {
    let installed = &Installed::start_with_controller();
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &backed_up(&shop));
    main.until_ready();
    main.until("BackupReady", "True", "every second from ");
    let (writer, formed) = (Writer::for_etcd(&main, 1), main.members(0));
    main.change(&json!({"etcd": {"image": IMAGE_3_5, "allowDowngrade": true}}));
    while_killing(installed, &main, seed(), [10_000, 30_000], || until_back_at(&main, "3.5"));
    main.until_ready();
    assert!((0..3).all(|ordinal| version(&main, ordinal).starts_with("3.5.")));
    assert_eq!(main.members(0), formed);
    println!("the longest pause of writes was {:.1?}", writer.longest_pause());
    writer.nothing_is_lost_by(&main, 0);

    for command in [&["backup", "now", "main"][..], &["restore", "main", "--yes"]] {
        Output::run(
            &mut without_proxy(main.program(&[command, &["--namespace", &shop.name]].concat())),
            "",
        )
        .ok();
    }
    writer.nothing_is_lost_by(&main, 0);
}

/// It has no peer that could tell it the cluster's version.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_single_member_goes_back_from_3_7() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let mut wanted = backed_up(&shop);
    (wanted["replicas"], wanted["etcd"]["image"]) = (1.into(), IMAGE_3_7.into());
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    let writer = Writer::for_etcd(&main, 1);
    main.until("BackupReady", "True", "");
    writer.until_more_than(writer.count() + 20);
    let before = format!("--at={:.0}", jiff::Timestamp::now());
    main.change(&json!({"etcd": {"image": IMAGE_3_6, "allowDowngrade": true}}));
    until_back_at(&main, "3.6");
    assert!(version(&main, 0).starts_with("3.6."));
    writer.nothing_is_lost_by(&main, 0);

    let restore = |flag| {
        Output::run(
            &mut without_proxy(main.program(&[
                "restore",
                "main",
                &before,
                flag,
                "--namespace",
                &shop.name,
            ])),
            "",
        )
    };
    let rejection = restore("--dry-run").rejected();
    assert!(rejection.contains("Name an image of etcd 3.7"), "{rejection}");
    main.change(&json!({"etcd": {"image": IMAGE_3_7}}));
    main.until_ready();
    restore("--yes").ok();
}
