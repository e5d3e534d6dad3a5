//! One etcd over two Kubernetes clusters, which have their own DNS and a link between them.

use std::fs;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::{
    Bed, Etcd, FOLDER, IMAGE_3_6, Installed, Namespace, Output, Shell, Writer, eventually, spec,
};

const SOON: Duration = Duration::from_mins(2);

/// Lets each bed reach the pods and the Services of the other.
fn link(beds: [&Bed; 2]) {
    let [one, other] =
        beds.map(|bed| fs::read_to_string(format!("{FOLDER}/{}/namespaces", bed.number)).unwrap());
    let pair = [
        "link",
        "add",
        "far",
        "netns",
        one.trim(),
        "type",
        "veth",
        "peer",
        "name",
        "far",
        "netns",
        other.trim(),
    ];

    Output::run(Command::new("ip").args(pair), "").ok();
    for (side, bed) in beds.into_iter().enumerate() {
        let (far, own, gateway) = (beds[1 - side].number, 1 + side, 2 - side);
        let script = format!(
            "ip address add 10.198.0.{own}/30 dev far; ip link set far up
             for network in 96 244; do ip route add 10.$network.{far}.0/24 via 10.198.0.{gateway}; done"
        );
        bed.exec(&["bash", "-euc", &script]).ok();
    }
}

/// Gives each member an address, as a load balancer would. Returns `additionalAdvertisePeerURLs`.
fn publish(shop: &Namespace<'_>, etcd: &str) -> Value {
    let entry = |ordinal: u32| {
        let (pod, address) =
            (format!("{etcd}-{ordinal}"), format!("10.96.{}.{}", shop.bed.number, 11 + ordinal));
        let spec = json!({
            "clusterIP": address, "publishNotReadyAddresses": true, "ports": [{"port": 2380}],
            "selector": {"statefulset.kubernetes.io/pod-name": pod},
        });

        shop.apply(
            &json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": pod}, "spec": spec})
                .to_string(),
        );
        json!({"memberName": pod, "urls": [format!("http://{address}:2380")]})
    };
    (0..3).map(entry).collect()
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_cluster_moves_to_another_bed_although_the_link_is_cut() {
    let (from, to) = (Installed::start_with_controller(), Installed::start_with_controller());
    link([&from.bed, &to.bed]);
    let (before, shop) = (from.namespace(), to.namespace());
    let mut wanted = spec(3, IMAGE_3_6);
    wanted["etcd"]["additionalAdvertisePeerURLs"] = publish(&before, "old");
    let old = Etcd::create(&before, "old", &wanted);
    old.until_ready();
    let (cluster, first) =
        (old.members(0).0, Writer::start(&before, "http://old-client:2379", None));
    let address = before
        .kubectl(&["get", "service", "old-client", "--output=jsonpath={.spec.clusterIP}"])
        .ok();
    let mut shell = Shell::new(&shop, IMAGE_3_6);
    shell.variables.push(("ETCDCTL_ENDPOINTS", format!("{address}:2379")));
    shell.spec["etcd"]["additionalAdvertisePeerURLs"] = publish(&shop, "main");

    let main = Etcd::named(&shop, "main");
    let filter = |action: &str| {
        for bed in [&from.bed, &to.bed] {
            bed.exec(&[
                "iptables",
                "--table",
                "raw",
                action,
                "PREROUTING",
                "--in-interface",
                "far",
                "--jump",
                "DROP",
            ])
            .ok();
        }
    };
    std::thread::scope(|threads| {
        let joining = threads.spawn(|| shell.join());
        eventually(2 * SOON, "the first member has joined", || {
            main.object()["status"]["join"] == "1/3 joined"
        });
        filter("--insert");
        eventually(SOON, "the new side has no quorum", || main.condition("Ready").0 != "True");
        first.until_more_than(first.count() + 50);

        assert!(!main.has_joined());
        filter("--delete");
        joining.join().unwrap();
    });
    println!(
        "the longest pause of the old side, with the cut link, was {:.1?}",
        first.longest_pause()
    );
    first.nothing_is_lost_by(&main, 0);
    // The next client writes the same keys.
    main.etcdctl(0, &["del", "", "--from-key"]).ok();

    let writer = Writer::start(&shop, "http://main-client:2379", None);
    shell.let_the_source_leave();
    eventually(SOON, "the old side knows that it has left", || {
        old.object()["status"]["otherVoters"] == json!([])
    });
    old.delete();
    old.until_gone();
    filter("--insert");
    writer.until_more_than(writer.count() + 3);
    assert_eq!(
        (main.members(0).0, main.voters(0)),
        (cluster, ["main-0", "main-1", "main-2"].map(str::to_owned).into())
    );
    println!("the longest pause while the old members left was {:.1?}", writer.longest_pause());
    writer.nothing_is_lost_by(&main, 0);
}
