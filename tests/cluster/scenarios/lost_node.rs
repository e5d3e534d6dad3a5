//! A node is lost, with the volumes that are bound to it. The test runs the manual's commands,
//! which the program must name too.

use std::time::{Duration, Instant};

use serde_json::json;

use super::emergencies::follow;
use super::operations::refused;
use super::repairs::assert_one_screen;
use super::surroundings::until_hindered;
use super::upkeep::asked;
use crate::harness::installed::{manifests, with_image};
use crate::harness::{
    Bed, Etcd, FOLDER, IMAGE_3_6, Installed, Namespace, Options, Shell, Writer, eventually, secure,
};

const SOON: Duration = Duration::from_mins(3);

/// Creates three members, of which the first has its volume on the first node, and the last on the
/// second.
fn spread<'a>(shop: &'a Namespace<'a>, second: &str) -> Etcd<'a> {
    spread_by(shop, "kubernetes.io/hostname", second)
}

/// Does the same by another label of the nodes, whose values are their names.
fn spread_by<'a>(shop: &'a Namespace<'a>, label: &str, second: &str) -> Etcd<'a> {
    for (ordinal, node) in ["node-1", second, "node-2"].into_iter().enumerate() {
        let (name, claim) = (format!("{}-{ordinal}", shop.name), format!("main-main-{ordinal}"));
        let term =
            json!({"matchExpressions": [{"key": label, "operator": "In", "values": [node]}]});
        let (modes, size) = (["ReadWriteOnce"], json!({"storage": "64Mi"}));
        let items = json!([
            {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": {
                "accessModes": modes,
                "capacity": size,
                "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}},
                "hostPath": {
                    "path": format!("/tmp/hostpath_pv/{name}"),
                    "type": "DirectoryOrCreate"
                }}},
            {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": claim}, "spec": {
                "accessModes": modes,
                "resources": {"requests": size},
                "storageClassName": "",
                "volumeName": name}},
        ]);
        shop.apply(&json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string());
    }
    Etcd::create(shop, "main", &secure(3, IMAGE_3_6))
}

/// Returns the rest of the line in which a command begins.
fn command(text: &str, begin: &str) -> Result<String, String> {
    text.find(begin)
        .and_then(|at| text[at..].lines().next())
        .map(str::to_owned)
        .ok_or_else(|| text.to_owned())
}

fn until_named(main: &Etcd<'_>, line: &str) {
    let line = line.trim().replace("shop", &main.shop.name);
    eventually(SOON, "status names the command", || command(&main.shown(), &line));
}

fn install_on_first_node() -> Installed {
    let installed = Installed::on(
        with_image(&Options { two_nodes: true, ..Options::default() }),
        &manifests("standalone"),
    );
    let bed = &installed.bed;
    bed.kubectl(&["cordon", "node-2"]).ok();
    installed.apply("crd");
    installed.apply_again();
    installed.validates();
    bed.kubectl(&["uncordon", "node-2"]).ok();
    installed
}

fn lose_second_node(bed: &Bed) {
    bed.stop("kubelet-2");
    let ctr = format!(
        "ctr --address {FOLDER}/{}/node-2/containerd.sock --namespace k8s.io task",
        bed.number
    );
    bed.exec(&[
        "sh",
        "-c",
        &format!("for task in $({ctr} ls -q); do {ctr} kill --signal SIGKILL $task; done; true"),
    ])
    .ok();
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_lost_node_leads_back_to_all_members() {
    let installed = install_on_first_node();
    let bed = &installed.bed;
    let shops = [installed.namespace(), installed.namespace()];
    let etcds = [spread(&shops[0], "node-1"), spread(&shops[1], "node-2")];
    etcds.iter().for_each(Etcd::until_ready);
    bed.kubectl(&["cordon", "node-2"]).ok();
    let (writers, [one, two]) = (etcds.each_ref().map(|etcd| Writer::for_etcd(etcd, 1)), &etcds);
    asked(one, &["lead", "main", "main-2"]);
    // A write that only the lost members have can't be recovered, and the leader has all.
    asked(two, &["lead", "main", "main-0"]);
    lose_second_node(bed);

    let early = eventually(SOON, "the survivor notices", || {
        let shown = two.shown();
        command(&shown, "there is no quorum")
            .or_else(|_| command(&shown, "down since"))
            .map(|_| shown)
    });
    assert!(early.contains("no member here proves"), "{early}");
    one.until("AllMembersReady", "False", "node node-2");
    let shown = one.shown();
    println!("{shown}");
    assert_eq!(shown.matches("this Etcd  leader ").count(), 1, "{shown}");
    assert_ne!(one.condition("DataVolumesReady").0, "True");
    assert!(refused(one, &["replace-member", "main", "main-2"]).contains("--delete-volume"));
    let replace = Shell::block("One node is lost", 0);
    assert!(Shell::new(one.shop, IMAGE_3_6).run(replace).rejected().contains("--yes"));
    until_named(one, replace);
    let mistyped = replace.replace("main-2", "main-1 --dry-run");
    assert!(follow(one, &mistyped).contains("main-1 is ready, and main-2 isn't"));
    follow(one, replace);

    let step = |number| Shell::block("Two nodes are lost", number).replace("NODE", "node-2");
    let survivor = two.pod_uid(0);
    until_named(two, step(1).trim().lines().last().unwrap());
    let shown = follow(two, Shell::block("First steps", 0));
    for part in ["main: down since", "#two-nodes-are-lost", "of main-0 in main.db"] {
        assert!(shown.contains(part), "{part}");
    }
    let taint = command(&Shell::new(two.shop, IMAGE_3_6).run(&step(1)).rejected(), "kubectl taint")
        .unwrap();
    assert_eq!((taint.trim(), two.pod_uid(0)), (step(0).lines().next().unwrap().trim(), survivor));
    for number in 0..3 {
        follow(two, &step(number));
    }
    for (etcd, writer) in etcds.iter().zip(writers) {
        etcd.until_ready();
        writer.nothing_is_lost_by(etcd, 2);
    }
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn repairs_wait_for_no_pod_on_a_lost_node() {
    let installed = install_on_first_node();
    let bed = &installed.bed;
    let shops = [installed.namespace(), installed.namespace()];
    let etcds = shops.each_ref().map(|shop| spread(shop, "node-1"));
    etcds.iter().for_each(Etcd::until_ready);
    bed.kubectl(&["cordon", "node-2"]).ok();
    let writers = etcds.each_ref().map(|etcd| Writer::for_etcd(etcd, 1));
    let [starved, replaced] = &etcds;
    for source in [format!("10.244.{}.128/25", bed.number), format!("10.200.{}.2", bed.number)] {
        bed.exec(&[
            "iptables",
            "-w",
            "-t",
            "mangle",
            "-A",
            "PREROUTING",
            "-s",
            &source,
            "-j",
            "DROP",
        ])
        .ok();
    }
    let lost_at = Instant::now();
    lose_second_node(bed);

    // The member is asked to leave before its loss is noticed. Only two minutes later do the other
    // members' lists prove that it hasn't left.
    let rejection =
        refused(replaced, &["replace-member", "main", "main-2", "--yes", "--timeout=3m"]);
    assert!(rejection.contains("--delete-volume"), "{rejection}");
    starved.until("AllMembersReady", "False", "node node-2");
    println!("the lost node is noticed after {:.0?}", lost_at.elapsed());
    asked(
        replaced,
        &["replace-member", "main", "main-2", "--yes", "--delete-volume", "--timeout=3m"],
    );

    // Kubernetes does this after five minutes.
    starved.shop.kubectl(&["delete", "pod", "main-2", "--wait=false"]).ok();
    let limit = |memory: &str| {
        starved.change(&json!({"etcd": {"resources": {"limits": {"memory": memory}}}}));
    };
    limit("48Mi");
    eventually(SOON, "the template has the limit", || {
        starved.shop.kubectl(&["get", "statefulset", "main", "--output=yaml"]).ok().contains("48Mi")
    });
    starved.shop.kubectl(&["delete", "pod", "main-0", "main-1", "--grace-period=1"]).ok();
    assert_one_screen(starved, "limits.memory");
    let written = writers[0].count();
    limit("512Mi");
    starved.until_within(SOON, "Ready", "True", "2 of 3");
    writers[0].until_more_than(written);
    for (etcd, writer) in etcds.iter().zip(writers) {
        writer.nothing_is_lost_by(etcd, 0);
    }
}

fn leave_a_gibibyte_on_second_node(shop: &Namespace<'_>) {
    let allocatable = shop
        .kubectl(&["get", "node/node-2", "--output=jsonpath={.status.allocatable.memory}"])
        .ok();
    let kibibytes: u64 = allocatable.trim_end_matches("Ki").parse().unwrap();
    let container = json!({
        "name": "filler",
        "image": IMAGE_3_6,
        "imagePullPolicy": "Never",
        "command": ["sleep", "600"],
        "resources": {"requests": {"memory": format!("{}Ki", kibibytes - (1 << 20))}},
    });

    let spec = json!({
        "nodeName": "node-2",
        "terminationGracePeriodSeconds": 0,
        "containers": [container]
    });
    shop.apply(
        &json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "filler"}, "spec": spec})
            .to_string(),
    );
    shop.kubectl(&["wait", "pod/filler", "--for=condition=Ready", "--timeout=2m"]).ok();
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn pod_that_requests_too_much_keeps_its_volume() {
    let installed = install_on_first_node();
    let shop = installed.namespace();
    let zone = "topology.kubernetes.io/zone";
    for node in ["node-1", "node-2"] {
        installed.bed.kubectl(&["label", "node", node, &format!("{zone}={node}")]).ok();
    }
    let main = spread_by(&shop, zone, "node-1");
    main.until_ready();
    let writer = Writer::for_etcd(&main, 1);
    leave_a_gibibyte_on_second_node(&shop);
    let request = |memory: &str| json!({"etcd": {"resources": {"requests": {"memory": memory}}}});

    // The annotation replaces the pods. A resize in place would first wait for five minutes.
    let mut too_much = request("1200Mi");
    too_much["annotations"] = json!({"example.com/release": "2"});
    main.change(&too_much);

    until_hindered(&main, "Insufficient memory");
    let message = main.condition("Stalled").1;
    let shown = main.shown();
    let wordings = ["volume node affinity conflict", "match PersistentVolume's node affinity"];
    assert!(wordings.iter().any(|words| message.contains(words)), "{message}");
    assert!(!shown.contains("--delete-volume"), "{shown}");
    assert!(message.contains("lower the memory"), "{message}");

    main.change(&request("64Mi"));
    main.until_within(SOON, "AllMembersUpdated", "True", "");
    main.until_ready();
    writer.nothing_is_lost_by(&main, 0);
}
