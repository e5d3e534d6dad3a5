//! A person does one ordinary thing at the wrong moment of a move.

use std::time::Duration;

use serde_json::{Value, json};

use super::forming::version;
use super::releases::install_release;
use crate::harness::{
    Etcd, IMAGE_3_5, IMAGE_3_6, IMAGE_3_7, Installed, Namespace, Source, Writer, eventually,
    joining, spec,
};

const SOON: Duration = Duration::from_mins(3);
const RECORD: &str = "/var/etcd/data/etcd-warden.json";

/// Does what `kubectl apply --force` does with an edit that is rejected.
fn create_again(main: &Etcd<'_>, spec: &Value) {
    main.delete();
    main.until_gone();
    Etcd::create(main.shop, "main", spec);
}

fn end_move(main: &Etcd<'_>) {
    main.change(&json!({"etcd": {"bootstrapWithExistingCluster": null}}));
    main.until("SourcesLeft", "True", "");
}

fn try_image(main: &Etcd<'_>, image: &str) -> Result<String, String> {
    let patch = json!({"spec": {"etcd": {"image": image}}}).to_string();
    main.shop.kubectl(&["patch", "etcd", "main", "--type=merge", "--patch", &patch]).attempt()
}

fn read_record(main: &Etcd<'_>) -> Value {
    serde_json::from_str(&main.shop.exec("main-0", &["cat", RECORD]).ok()).unwrap()
}

/// Lets a member of 3.6 join a source of 3.5, and writes until a snapshot has taken the place of
/// the entries of 3.5.
fn join_older_source<'a>(shop: &'a Namespace<'a>) -> (Source<'a>, Etcd<'a>, Writer<'a>) {
    let source = Source::serving(shop, "old", 1, IMAGE_3_5);
    let mut wanted = joining(1, IMAGE_3_6, &source.bootstrap());
    wanted["etcd"]["snapshotCount"] = 50.into();
    let main = Etcd::create(shop, "main", &wanted);
    main.until_joined();

    let writer = Writer::for_etcd(&main, 1);
    writer.until_more_than(120);
    (source, main, writer)
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn upgrade_during_a_move_waits_for_its_end() {
    let shop = Installed::with_controller().namespace();
    let (source, main, writer) = join_older_source(&shop);

    let answer = try_image(&main, IMAGE_3_7);
    main.until_ready();
    source.stop(0);
    source.run(0, IMAGE_3_5);

    writer.until_more_than(writer.count() + 20);
    assert!(version(&main, 0).starts_with("3.6."), "it runs next to 3.5");
    assert!(answer.unwrap_err().contains("a voter still runs etcd 3.5"));

    end_move(&main);
    eventually(SOON, "the upgrade is accepted", || try_image(&main, IMAGE_3_7));
    eventually(SOON, "the cluster has 3.7", || main.object()["status"]["clusterVersion"] == "3.7");
    main.until_ready();
    assert!(version(&main, 0).starts_with("3.7."));
    assert!(try_image(&main, IMAGE_3_6).unwrap_err().contains("allowDowngrade"));
    writer.nothing_is_lost_by(&main, 0);
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn upgrade_that_0_7_0_let_through_is_taken_back() {
    let installed = install_release("0.7.0");
    let shop = installed.namespace();
    let (source, main, writer) = join_older_source(&shop);
    try_image(&main, IMAGE_3_7).unwrap();
    main.until_ready();
    source.stop(0);
    source.run(0, IMAGE_3_5);
    main.until("AllMembersReady", "False", "[Version]");

    installed.apply("crd");
    installed.apply("standalone");
    eventually(2 * SOON, "the former minor is accepted", || try_image(&main, IMAGE_3_6));

    main.until_ready();
    assert!(version(&main, 0).starts_with("3.6."));
    writer.until_more_than(writer.count() + 5);
    writer.nothing_is_lost_by(&main, 0);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn member_goes_back_to_the_minor_of_its_source() {
    let shop = Installed::with_controller().namespace();
    let (_source, main, writer) = join_older_source(&shop);
    let before = main.members(0);

    try_image(&main, IMAGE_3_5).unwrap();

    main.until_ready();
    assert!(version(&main, 0).starts_with("3.5."));
    assert_eq!(main.members(0), before);
    assert!(try_image(&main, IMAGE_3_6).unwrap_err().contains("until the source has left"));
    writer.nothing_is_lost_by(&main, 0);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn mistaken_join_is_taken_back_with_the_data() {
    let shop = Installed::with_controller().namespace();
    let source = Source::serving(&shop, "old", 1, IMAGE_3_6);
    let alone = spec(1, IMAGE_3_6);
    let main = Etcd::create(&shop, "main", &alone);
    main.until_ready();
    main.etcdctl(0, &["put", "kept", "yes"]).ok();
    let before = (source.members(), main.members(0));
    let record = read_record(&main);
    let mistake = joining(1, IMAGE_3_6, &source.bootstrap());

    create_again(&main, &mistake);
    main.until_held_up(&["nothing was changed", "[ForeignData]"]);
    create_again(&main, &mistake);
    main.until_held_up(&["nothing was changed", "[ForeignData]"]);
    assert_eq!(read_record(&main), record, "the join or its deletion has written the volume");

    create_again(&main, &alone);
    main.until_ready();
    assert_eq!(main.get(0, "kept"), "yes");
    assert_eq!((source.members(), main.members(0)), before);

    // 0.7.0 has recorded this when it gave the join up.
    create_again(&main, &mistake);
    main.until_held_up(&["[ForeignData]"]);
    let mut wrong = read_record(&main);
    let id = wrong["life"]["running"]["id"].clone();
    wrong["life"] = json!({"left": {"id": id, "cluster": format!("{:x}", before.0.0)}});
    shop.exec("main-0", &["sh", "-c", &format!("echo '{wrong}' > {RECORD}")]).ok();

    create_again(&main, &alone);
    main.until_ready();
    assert_eq!(main.get(0, "kept"), "yes");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn first_manifest_starts_the_cluster_after_the_move() {
    let shop = Installed::with_controller().namespace();
    let source = Source::serving(&shop, "old", 1, IMAGE_3_6);
    let first = joining(1, IMAGE_3_6, &source.bootstrap());
    let main = Etcd::create(&shop, "main", &first);
    main.until_joined();
    let writer = Writer::for_etcd(&main, 1);
    end_move(&main);
    source.end();
    main.replace_pods(&[0]);
    writer.until_more_than(writer.count() + 5);
    let before = main.members(0);

    create_again(&main, &first);

    main.until_ready();
    assert_eq!(main.members(0), before);
    writer.until_more_than(writer.count() + 5);
    let shown = main.shown();
    assert!(shown.contains("the spec still names it") && !shown.contains("step 2 of 4"), "{shown}");

    let pod = main.pod_uid(0);
    end_move(&main);
    main.until_ready();
    assert!(!main.shown().contains("the spec still names it"));
    assert_eq!(main.pod_uid(0), pod);
    writer.nothing_is_lost_by(&main, 0);
}
