//! Target Etcds whose name or peer URL belongs to another member of the source cluster.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::{
    Etcd, IMAGE_3_6, Installed, Namespace, Shell, Source, Writer, eventually, joining,
};

const SOON: Duration = Duration::from_mins(2);

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_peer_url_and_a_name_that_are_taken_stop_a_target_and_are_named() {
    let installed = Installed::with_controller();
    let (shop, elsewhere) = (installed.namespace(), installed.namespace());
    let source = Source::serving(&shop, "src", 1, IMAGE_3_6);
    let writer = Writer::start(&shop, "http://src:2379", None);
    let (cluster, before) = source.members();
    let spec = joining(1, IMAGE_3_6, &source.bootstrap());
    whose_url_a_source_member_holds(&shop, &source, &spec);

    let [first, second] = two_of_one_name([&shop, &elsewhere], &spec);
    let theirs = format!("http://c2-0.c2-peer.{}.svc:2380", first.shop.name);
    second.until_held_up(&[
        "its name c2-0 is that of c2-0 (",
        &theirs,
        "memberNamePrefix",
        "[Collision]",
    ]);
    let members = first.members(0);
    second.delete();
    second.until_gone();
    assert_eq!(first.members(0), members, "who never was a member takes nobody out");
    let mut prefixed = spec.clone();
    prefixed["memberNamePrefix"] = json!("second");
    let second = Etcd::create(second.shop, "c2", &prefixed);
    second.until_joined();

    assert_eq!(first.voters(0), ["c2-0", "c3-0", "second-c2-0", "src-0"]);
    let (of_all, members) = second.members(0);
    assert_eq!((of_all, first.members(0)), (cluster, source.members()));
    assert!(before.iter().all(|member| members.contains(member)), "{members:?}");
    writer.until_more_than(10);
    writer.nothing_is_lost_by(&second, 0);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn etcd_with_the_name_of_its_source_is_told_to_take_another() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let source = Source::serving(&shop, "src", 1, IMAGE_3_6);
    shop.kubectl(&["create", "serviceaccount", "src"]).ok();
    let before = source.members();

    let import = format!("etcd-warden import src -n shop --endpoints {}", source.endpoint());
    let mut shell = Shell::new(&shop, IMAGE_3_6);
    shell.spec["memberNamePrefix"] = json!("new");
    let rejected = shell.run(&import);
    assert_eq!((rejected.status.code(), &*rejected.stdout), (Some(1), ""));
    assert!(rejected.stderr.contains("give another name"), "{rejected:?}");

    // The webhook would recognize the name of the Service.
    let mut bootstrap = source.bootstrap();
    let address = shop.kubectl(&["get", "pod", "src-0", "-o=jsonpath={.status.podIP}"]);
    bootstrap["clientEndpoints"] = json!([format!("http://{}:2379", address.ok())]);
    let mut spec = joining(1, IMAGE_3_6, &bootstrap);
    spec["memberNamePrefix"] = json!("new");
    let same_name = Etcd::create(&shop, "src", &spec);
    let status = eventually(SOON, "the status names the source", || {
        let status = same_name.object()["status"].to_string();
        if status.contains("may be the source's") { Ok(status) } else { Err(status) }
    });
    for command in status.split("kubectl delete ").skip(1) {
        assert!(command.starts_with("etcd src "), "{status}");
    }

    same_name.delete();
    same_name.until_gone();
    shop.kubectl(&["get", "serviceaccount/src", "service/src-client"]).ok();
    assert_eq!(source.members(), before);
    Etcd::create(&shop, "next", &spec).until_joined();
}

/// Checks that the Etcd stops before it is added, and joins once the URL is free again.
fn whose_url_a_source_member_holds(shop: &Namespace<'_>, source: &Source<'_>, spec: &Value) {
    let before = source.members();
    let id = format!("{:x}", before.1[0].id);
    let bootstrap = source.bootstrap();
    let own = bootstrap["members"][0]["peerUrls"][0].as_str().unwrap();
    let taken = format!("http://c3-0.c3-peer.{}.svc:2380", shop.name);
    let advertise =
        |urls: &str| source.etcdctl(0, &["member", "update", &id, &format!("--peer-urls={urls}")]);
    advertise(&format!("{own},{taken}"));

    let c3 = Etcd::create(shop, "c3", spec);
    let remedy = format!("etcdctl member update {id}");
    c3.until_held_up(&[
        &format!("its peer URL {taken} is that of src-0 ({id}"),
        &remedy,
        "[Collision]",
    ]);
    assert_eq!(source.members(), before);

    advertise(own);
    c3.until_joined();
    assert_eq!(c3.voters(0), ["c3-0", "src-0"]);
}

/// Creates two Etcds of the same name at the same time. Returns them in the order in which they
/// join.
fn two_of_one_name<'a>(shops: [&'a Namespace<'a>; 2], spec: &Value) -> [Etcd<'a>; 2] {
    let [one, other] = shops.map(|shop| Etcd::create(shop, "c2", spec));
    let is_one = eventually(SOON, "one of the two has joined", || {
        match (one.has_joined(), other.has_joined()) {
            (false, false) => Err("neither has".to_owned()),
            (is_one, is_other) => {
                assert_ne!(is_one, is_other, "both have, under one name");
                Ok(is_one)
            }
        }
    });

    let both = if is_one { [one, other] } else { [other, one] };
    both[0].until_ready();
    both
}
