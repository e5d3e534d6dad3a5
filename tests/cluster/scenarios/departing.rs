//! Members that leave a cluster which goes on: when fewer are wanted, and at the end of a
//! migration.

use std::time::Duration;

use serde_json::json;

use crate::harness::{
    Etcd, IMAGE_3_6, IMAGE_3_7, Installed, Listed, Source, Writer, eventually, joining, secure,
};

const SOON: Duration = Duration::from_mins(3);
const SCALED: &str = "ScaleOperationComplete";

/// Scales the Etcd as a person does, and waits until its cluster has this size.
fn scale(etcd: &Etcd<'_>, replicas: usize) -> Vec<Listed> {
    let wanted = format!("--replicas={replicas}");
    etcd.shop.kubectl(&["scale", "etcd", &etcd.name, &wanted]).ok();
    eventually(SOON, &format!("{} has {replicas} members", etcd.name), || {
        let object = etcd.object();
        let status = &object["status"];
        let is_observed = status["observedGeneration"] == object["metadata"]["generation"];
        let is_done =
            is_observed && status["replicas"] == replicas && status["readyReplicas"] == replicas;
        if is_done && etcd.condition(SCALED).0 == "True" { Ok(()) } else { Err(status.to_string()) }
    });

    let members = etcd.members(0).1;
    assert_eq!(members.len(), replicas, "{members:?}");
    members
}

/// The leader goes too, and the controllers are killed meanwhile. Members that come back find the
/// volumes that they left.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn five_members_become_three_and_one_and_three_again_while_clients_write() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &secure(5, IMAGE_3_6));
    main.until_ready();
    let five = main.members(0).1;
    let urls: Vec<String> = (0..5).map(|ordinal| main.client_url(ordinal)).collect();
    main.lead(4, &urls);
    let writer = Writer::for_etcd(&main, 1);

    let three = scale(&main, 3);
    assert_eq!(three, five[..3], "the members that remain are the same");
    let left = shop.events("MemberLeft");
    assert!(left.iter().any(|text| text.contains("kubectl delete pvc main-main-4 -n")), "{left:?}");
    main.lead(1, &urls[..3]);
    shop.kubectl(&["scale", "etcd", "main", "--replicas=1"]).ok();
    installed.kill_controllers();
    let one = scale(&main, 1);
    assert_eq!(one, five[..1]);
    shop.kubectl(&["get", "pvc", "main-main-1"]).ok();

    let again = scale(&main, 3);
    assert_eq!(again[0], five[0]);
    assert!(
        again[1..].iter().all(|member| five.iter().all(|other| other.id != member.id)),
        "{again:?}"
    );
    writer.until_more_than(50);
    let (written, rejected) = writer.nothing_is_lost_by(&main, 2);
    println!(
        "{written} writes, the longest pause was {:.1?}; rejected: {rejected}",
        writer.longest_pause()
    );
}

/// Its namespace has no room for the pod of a member, and that is why a person wants fewer.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn member_without_a_pod_is_removed_by_the_others() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &secure(3, IMAGE_3_6));
    main.until_ready();
    let writer = Writer::for_etcd(&main, 1);
    shop.kubectl(&["create", "quota", "small", "--hard=pods=3"]).ok();
    shop.kubectl(&["delete", "pod", "main-2"]).ok();
    main.until("AllMembersReady", "False", "main-2 has no pod");
    let two = scale(&main, 2);
    assert_eq!(
        two.iter().map(|member| member.name.as_str()).collect::<Vec<_>>(),
        ["main-0", "main-1"]
    );

    // Its volume still has the data of the member that was removed.
    shop.kubectl(&["delete", "quota", "small"]).ok();
    scale(&main, 3);
    writer.until_more_than(20);
    writer.nothing_is_lost_by(&main, 2);
}

/// Three edits of one manifest: it joins, it goes on alone, and it gets the next minor. One member
/// of the source is dead by then. What several clients see all the time is linearizable.
#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn a_cluster_moves_to_an_etcd_and_leaves_its_former_members_behind() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let source = Source::serving(&shop, "src", 3, IMAGE_3_6);
    let writer = Writer::start_clients(&shop, "http://src:2379,http://c2-client:2379", None, 3);
    let c2 = Etcd::create(&shop, "c2", &joining(3, IMAGE_3_6, &source.bootstrap()));
    c2.until_joined();
    c2.until(SCALED, "True", "no member joins or leaves");
    let urls =
        [source.client_urls(), (0..3).map(|ordinal| c2.client_url(ordinal)).collect()].concat();
    // The leader is one of those that leave.
    c2.lead(0, &urls);
    let source_id = c2.members(0).1.into_iter().find(|member| member.name == "src-1").unwrap().id;
    c2.etcdctl(0, &["move-leader", &format!("{source_id:x}")]).ok();
    shop.kubectl(&["delete", "pod", "src-0", "--grace-period=0", "--force"]).ok();

    let alone = json!({"spec": {"etcd": {"bootstrapWithExistingCluster": null}}}).to_string();
    let patched = shop.kubectl(&["patch", "etcd", "c2", "--type=merge", "--patch", &alone]);
    let warnings = patched.stderr.clone();
    patched.ok();
    assert!(warnings.contains("leave the cluster one by one: src-0, src-1, src-2"), "{warnings}");
    c2.until(SCALED, "False", "allow-source-removal=src-0");
    shop.kubectl(&["annotate", "etcd/c2", "etcd-warden.dev/allow-source-removal=src-0"]).ok();
    c2.until("SourcesLeft", "True", "belongs to this Etcd alone");
    c2.until(SCALED, "True", "");
    assert_eq!(c2.voters(0), ["c2-0", "c2-1", "c2-2"]);
    let asked = shop.events("EvictionRequested");
    assert!(asked.len() >= 3, "{asked:?}");
    source.end();

    c2.change(&json!({"etcd": {"image": IMAGE_3_7}}));
    eventually(SOON, "all run the next minor", || {
        let versions = (0..3).map(|ordinal| c2.endpoint_status(ordinal)["version"].to_string());
        let versions: Vec<String> = versions.collect();
        if versions.iter().all(|version| version.contains("3.7")) {
            Ok(())
        } else {
            Err(versions.join(", "))
        }
    });
    c2.until_ready();
    writer.until_more_than(50);
    let (written, rejected) = writer.nothing_is_lost_by(&c2, 1);
    println!(
        "{written} writes, the longest pause was {:.1?}; rejected: {rejected}",
        writer.longest_pause()
    );
}
