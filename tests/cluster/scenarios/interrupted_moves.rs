//! A move meets a source that has changed or is still in use, a hibernation, or the deletion of its
//! namespace.

use std::time::Duration;

use serde_json::json;

use crate::harness::{Etcd, IMAGE_3_5, IMAGE_3_6, Installed, Source, eventually, joining};

const SOON: Duration = Duration::from_mins(4);

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn join_completes_without_a_removed_member_and_ends_after_waking() {
    let shop = Installed::with_controller().namespace();
    let source = Source::serving(&shop, "old", 2, IMAGE_3_6);
    source.etcdctl(0, &["put", "kept", "yes"]);
    let mut bootstrap = source.bootstrap();
    let removed = json!({"name": "removed", "peerUrls": ["http://removed.old:2380"]});
    bootstrap["members"].as_array_mut().unwrap().push(removed);

    let main = Etcd::create(&shop, "main", &joining(1, IMAGE_3_6, &bootstrap));
    main.until_joined();
    let recorded = main.object()["status"]["bootstrapWithExistingCluster"]["members"].take();
    assert_eq!(recorded, source.bootstrap()["members"]);

    main.change(&json!({"replicas": 0}));
    main.until("Ready", "Unknown", "hibernated");
    main.change(&json!({"etcd": {"bootstrapWithExistingCluster": null}}));
    let stall = main.until_within(SOON, "Stalled", "True", "old-0, old-1");
    let command = stall.split_once(": kubectl ").unwrap().1;
    shop.bed.kubectl(&command.split(' ').collect::<Vec<_>>()).ok();

    main.until_within(SOON, "SourcesLeft", "True", "");
    assert_eq!(main.voters(0), ["main-0"]);
    assert_eq!(main.get(0, "kept"), "yes");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn status_shows_whether_the_source_can_go() {
    let shop = Installed::with_controller().namespace();
    let source = Source::serving(&shop, "old", 1, IMAGE_3_5);
    let main = Etcd::create(&shop, "main", &joining(1, IMAGE_3_6, &source.bootstrap()));
    main.until_joined();
    let until_shown = |text: &str| {
        eventually(SOON, text, || {
            let shown = main.shown().split_whitespace().collect::<Vec<_>>().join(" ");
            if shown.contains(text) { Ok(()) } else { Err(shown) }
        });
    };
    until_shown("old-0 the source leader yes 3.5.");
    until_shown("open watches of clients: 0 at old-0");

    shop.exec("old-0", &["sh", "-c", "etcdctl watch kept </dev/null >/dev/null 2>&1 &"]).ok();
    until_shown("open watches of clients: 1 at old-0");

    main.change(&json!({"etcd": {"bootstrapWithExistingCluster": null}}));
    until_shown("the source's members have left");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn namespace_with_an_etcd_and_its_source_is_deleted() {
    let shop = Installed::with_controller().namespace();
    // Kubernetes deletes pods in the order of their names, so the source goes first.
    let source = Source::serving(&shop, "legacy", 1, IMAGE_3_6);
    let main = Etcd::create(&shop, "main", &joining(1, IMAGE_3_6, &source.bootstrap()));
    main.until_joined();

    shop.bed.kubectl(&["delete", "namespace", &shop.name, "--wait=false"]).ok();

    eventually(SOON, "the namespace is gone", || {
        shop.bed.kubectl(&["get", "namespace", &shop.name, "--ignore-not-found"]).ok().is_empty()
    });
}
