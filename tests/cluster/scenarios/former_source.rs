//! A source that changes after the join: it shrinks, grows, fills up, or is created again.

use std::time::Duration;

use serde_json::json;

use crate::harness::{Etcd, IMAGE_3_6, Installed, Namespace, Source, eventually, joining};

const SOON: Duration = Duration::from_mins(3);

fn join<'a>(shop: &'a Namespace<'a>, source: &Source<'_>, replicas: u32) -> Etcd<'a> {
    let main = Etcd::create(shop, "main", &joining(replicas, IMAGE_3_6, &source.bootstrap()));
    main.until_joined();
    main
}

fn drop_source(main: &Etcd<'_>) {
    main.change(&json!({"etcd": {"bootstrapWithExistingCluster": null}}));
}

/// Returns the entry of `--initial-cluster` for a source of one member.
fn initial_member(shop: &Namespace<'_>, source: &str) -> String {
    format!("{source}-0=http://{source}-0.{source}.{}.svc:2380", shop.name)
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn no_pod_is_evicted_while_the_last_of_three_source_members_is_down() {
    let shop = Installed::with_controller().namespace();
    let source = Source::serving(&shop, "old", 3, IMAGE_3_6);
    let main = join(&shop, &source, 3);
    let first = &source.bootstrap()["members"][0];
    main.change(&json!({"etcd": {"bootstrapWithExistingCluster": {"members": [first]}}}));
    eventually(SOON, "two have left", || {
        main.object()["status"]["otherVoters"] == json!(["old-0"])
    });
    eventually(SOON, "a drain may go on", || main.may_evict(0));

    source.stop(0);
    main.until("Ready", "True", "don't answer: old-0");

    eventually(Duration::from_secs(30), "drains wait", || main.may_evict(0).is_err());
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn member_without_data_ignores_a_new_cluster_at_the_former_address() {
    let shop = Installed::with_controller().namespace();
    let source = Source::serving(&shop, "old", 1, IMAGE_3_6);
    let main = join(&shop, &source, 1);
    drop_source(&main);
    main.until("SourcesLeft", "True", "");
    source.end();
    let stranger = Source::serving(&shop, "old", 1, IMAGE_3_6);

    shop.kubectl(&["delete", "pvc/main-main-0", "pod/main-0", "--wait=false"]).ok();

    eventually(SOON, "the loss is reported", || {
        assert_eq!(stranger.members().1.len(), 1, "a member has joined the other cluster");
        main.condition("DataVolumesReady").1.contains("every member of this Etcd has lost its data")
    });
    assert!(main.pod(0)["spec"].to_string().contains(&source.endpoint()));
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn alarm_of_a_source_names_its_quota_and_ends_with_it() {
    let shop = Installed::with_controller().namespace();
    let flags = vec![
        format!("--initial-cluster={}", initial_member(&shop, "old")),
        format!("--quota-backend-bytes={}", 16 << 20),
    ];
    let source = Source::discovering(&shop, "old", 1, IMAGE_3_6, flags);
    source.publish();
    source.until_ready();
    let main = join(&shop, &source, 1);
    let fill =
        "for key in $(seq 40); do head -c 1000000 /dev/zero | etcdctl put $key || exit 0; done";
    shop.exec("old-0", &["sh", "-c", fill]).ok();

    main.until("Writable", "False", "old-0, whose own quota is 16");
    drop_source(&main);
    main.until("SourcesLeft", "True", "");

    main.until_within(Duration::from_mins(1), "Writable", "True", "");
    main.etcdctl(0, &["put", "after", "yes"]).ok();
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn voter_that_the_source_has_added_leaves_by_the_advised_command() {
    let shop = Installed::with_controller().namespace();
    let source = Source::serving(&shop, "old", 1, IMAGE_3_6);
    let main = join(&shop, &source, 1);
    let entry = initial_member(&shop, "added");
    let url = format!("--peer-urls={}", entry.split_once('=').unwrap().1);
    let printed = source.etcdctl(0, &["member", "add", "added-0", &url]);
    let initial = printed.lines().find_map(|line| line.strip_prefix("ETCD_INITIAL_CLUSTER="));
    let flags = vec![
        format!("--initial-cluster={}", initial.unwrap().trim_matches('"')),
        "--initial-cluster-state=existing".to_owned(),
    ];
    Source::discovering(&shop, "added", 1, IMAGE_3_6, flags).until_ready();

    drop_source(&main);

    let message = eventually(SOON, "the voter is named", || {
        let (_, message) = main.condition("Stalled");
        if message.contains("and not added-0") { Ok(message) } else { Err(message) }
    });
    let command: Vec<&str> = message.rsplit_once(" -- ").unwrap().1.split(' ').collect();
    eventually(SOON, "it is removed", || main.etcdctl(0, &command).attempt());
    main.until("SourcesLeft", "True", "");
    main.until("Stalled", "False", "");
}

/// Asks etcd's metrics whether each of three members runs with the corruption check. A member that
/// doesn't answer gives `None`.
fn read_hash_checks(shop: &Namespace<'_>) -> [Option<bool>; 3] {
    [0, 1, 2].map(|ordinal| {
        let pod = format!("/api/v1/namespaces/{}/pods/main-{ordinal}", shop.name);
        let metrics = shop.kubectl(&["get", "--raw", &format!("{pod}:2381/proxy/metrics")]);
        let gauge = r#"etcd_server_feature_enabled{name="CompactHashCheck""#;
        let line = metrics.stdout.lines().find(|line| line.starts_with(gauge))?;
        Some(line.ends_with(" 1"))
    })
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn corruption_check_is_on_once_a_migration_has_ended() {
    let shop = Installed::with_controller().namespace();
    let source = Source::serving(&shop, "old", 1, IMAGE_3_6);
    source.etcdctl(0, &["put", "kept", "yes"]);
    let main = join(&shop, &source, 3);
    assert_eq!(read_hash_checks(&shop), [Some(false); 3], "its alarm would stop the source");

    drop_source(&main);
    main.until("SourcesLeft", "True", "");
    source.end();

    eventually(Duration::from_mins(2), "all members run with the check", || {
        let checks = read_hash_checks(&shop);
        if checks == [Some(true); 3] { Ok(()) } else { Err(format!("{checks:?}")) }
    });
    main.until_ready();
    assert_eq!(main.get(0, "kept"), "yes");
}
