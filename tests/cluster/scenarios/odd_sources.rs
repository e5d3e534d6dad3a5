//! Moves from clusters that no operator has shaped, and the comparison of their members.

use std::process::Command;
use std::time::{Duration, Instant};

use etcd_warden::internal::member::{MEMBER_REPORT, TASK_REQUEST};
use serde_json::json;

use super::releases::install_release;
use crate::harness::{
    Container, Etcd, IMAGE_3_5, IMAGE_3_6, Installed, Namespace, Shell, Source, Writer, eventually,
    joining,
};

const IMAGE_3_4: &str = "docker.io/local/etcd:3.4";
const AS_ROOT: &str = "--user=root:secret";

/// Packs Debian's etcd with the libraries that it links.
fn load_3_4(installed: &Installed) {
    let folder = tempfile::tempdir().unwrap();
    let archive = folder.path().join("image.tar");
    let script = r#"etcd=$(./bed part debian-etcd-3.4)/etcd
        lib/image "$0" "$1" --busybox "$(./bed part busybox)/busybox" "$etcd:/usr/local/bin/etcd" \
          "$(./bed part etcd-3.6)/etcdctl:/usr/local/bin/etcdctl" $(ldd "$etcd" | grep -o '/[^ ]*' | sed 's/.*/&:&/')"#;
    let mut command = Command::new("sh");
    command.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster"));

    assert!(command.args(["-ec", script]).arg(&archive).arg(IMAGE_3_4).status().unwrap().success());
    installed.bed.load(&archive);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn source_of_3_4_with_a_password_and_dotted_names_moves() {
    let installed = Installed::with_controller();
    load_3_4(installed);
    let shop = installed.namespace();
    let source = Source::on_machines(&shop, "cp", 3, IMAGE_3_4);
    for words in
        ["put kept yes", "user add root:secret", "user grant-role root root", "auth enable"]
    {
        source.etcdctl(0, &words.split(' ').collect::<Vec<_>>());
    }
    shop.kubectl(&[
        "create",
        "secret",
        "generic",
        "main-password",
        "--from-literal=password=secret",
    ])
    .ok();
    let mut shell = Shell::new(&shop, IMAGE_3_5);
    shell.variables.extend([
        ("ETCDCTL_ENDPOINTS", source.endpoint()),
        ("ETCDCTL_USER", "root:secret".to_owned()),
    ]);

    shell.join();
    let main = Etcd::named(&shop, "main");
    main.until("MembersAgree", "True", "6 members agreed at revision 2");
    assert_eq!(
        main.object()["status"]["bootstrapWithExistingCluster"]["members"][0]["name"],
        "cp-0-example-org"
    );
    assert!(source.etcdctl(1, &[AS_ROOT, "member", "list"]).contains("cp-0.example.org"));
    assert!(main.shown().contains("6 members agreed at revision 2"), "{}", main.shown());

    source.etcdctl(2, &[AS_ROOT, "put", "kept", "too"]);
    shell.let_the_source_leave();
    main.until("MembersAgree", "True", "agreed at revision 3");
    source.end();
    main.until_ready();
    assert_eq!(
        shop.exec("main-0", &["etcdctl", AS_ROOT, "member", "list"]).ok().lines().count(),
        3
    );
    assert_eq!(shop.exec("main-2", &["etcdctl", AS_ROOT, "get", "kept"]).ok(), "kept\ntoo\n");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn diverged_source_stalls_and_moves_after_its_restore() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let source = Source::on_machines(&shop, "old", 1, IMAGE_3_5);
    source.etcdctl(0, &["put", "kept", "yes"]);
    source.while_stopped(0, "rm -r /data/member/wal");
    source.etcdctl(0, &["--command-timeout=1s", "put", "later", "too"]);
    let mut shell = Shell::new(&shop, IMAGE_3_5);
    shell.variables.push(("ETCDCTL_ENDPOINTS", source.endpoint()));
    shell.run("etcd-warden import main -n shop | kubectl apply -f -").ok();
    let main = Etcd::named(&shop, "main");
    main.until("Stalled", "True", "old-0.example.org at revision");
    println!("{}", main.shown());
    assert_eq!(source.voters(), ["old-0.example.org"]);

    let page = include_str!("../../../docs/migrate.md");
    let block = |words| {
        page.split("```").find(|block| block.starts_with("sh") && block.contains(words)).unwrap()
            [2..]
            .trim()
    };
    shell.run(block("kubectl delete etcd")).ok();
    shop.exec("old-0", &["sh", "-ec", block("snapshot save")]).ok();
    let restore = block("snapshot restore")
        .replace("/var/lib/etcd", "/data")
        .replace("old-0", "old-0.example.org");
    source.while_stopped(0, &restore.replace("10.0.0.1", &format!("old-0.old.{}.svc", shop.name)));
    source.etcdctl(0, &["get", "kept"]);

    shell.join();
    shell.let_the_source_leave();
    main.until("MembersAgree", "True", "4 members agreed");
    assert_eq!([main.get(0, "kept"), main.get(2, "later")], ["yes", "too"]);
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn join_that_0_4_0_began_completes_after_an_upgrade() {
    complete_join_of("0.4.0");
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn join_that_0_5_0_began_completes_after_an_upgrade() {
    complete_join_of("0.5.0");
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn join_that_0_6_0_began_completes_after_an_upgrade() {
    complete_join_of("0.6.0");
}

fn complete_join_of(version: &str) {
    let installed = install_release(version);
    let shop = installed.namespace();
    let source = Source::serving(&shop, "old", 3, IMAGE_3_6);
    let writer =
        Writer::start(&shop, &format!("{},http://main-client:2379", source.endpoint()), None);
    // The third new pod has to wait.
    shop.kubectl(&["create", "quota", "two", "--hard=persistentvolumeclaims=2"]).ok();
    let main = Etcd::create(&shop, "main", &joining(3, IMAGE_3_6, &source.bootstrap()));
    main.until("BootstrappedWithExistingCluster", "False", "2/3 joined");

    installed.apply("crd");
    installed.apply("standalone");
    installed.kubectl(&["rollout", "status", "deployment"]).ok();
    shop.kubectl(&["delete", "quota", "two"]).ok();
    // After its failures, the StatefulSet controller would otherwise wait for minutes.
    shop.kubectl(&["annotate", "statefulset/main", "example.com/retry=now"]).ok();
    main.until_joined();
    main.change(&json!({"etcd": {"bootstrapWithExistingCluster": null}}));
    main.until_within(Duration::from_mins(6), "SourcesLeft", "True", "");
    main.until("MembersAgree", "True", "members agreed");
    println!("{} acknowledged writes, none lost", writer.nothing_is_lost_by(&main, 0).0);
}

fn join_machines<'a>(shop: &'a Namespace<'a>) -> (Source<'a>, Etcd<'a>) {
    let source = Source::on_machines(shop, "old", 3, IMAGE_3_6);
    source.etcdctl(0, &["put", "kept", "value-that-may-rot"]);
    let mut shell = Shell::new(shop, IMAGE_3_6);
    shell.variables.push(("ETCDCTL_ENDPOINTS", source.endpoint()));
    shell.run("etcd-warden import main -n shop --replicas 1 | kubectl apply -f -").ok();

    let main = Etcd::named(shop, "main");
    main.until_joined();
    (source, main)
}

fn drop_last_source(main: &Etcd<'_>) {
    let patch =
        r#"--patch=[{"op":"remove","path":"/spec/etcd/bootstrapWithExistingCluster/members/2"}]"#;
    main.shop.kubectl(&["patch", "etcd/main", "--type=json", patch]).ok();
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn dropped_source_with_other_data_stays_until_it_is_named() {
    let shop = Installed::with_controller().namespace();
    let (source, main) = join_machines(&shop);
    let change = "sed -i s/value-that-may-rot/VALUE-that-may-rot/g /data/member/snap/db";
    source.while_stopped(2, change);
    assert!(source.etcdctl(2, &["get", "kept"]).contains("VALUE"));

    drop_last_source(&main);

    main.until("Stalled", "True", "different data");
    let found = Instant::now();
    while found.elapsed() < Duration::from_secs(45) {
        assert_eq!(source.voters().len(), 4);
        std::thread::sleep(Duration::from_secs(3));
    }
    shop.kubectl(&[
        "annotate",
        "etcd/main",
        "etcd-warden.dev/allow-source-removal=old-2.example.org",
    ])
    .ok();
    main.until("MembersAgree", "True", "3 members agreed");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn dropped_source_that_is_down_stays_for_five_minutes() {
    let shop = Installed::with_controller().namespace();
    let (source, main) = join_machines(&shop);
    shop.kubectl(&["annotate", "etcd/main", "etcd-warden.dev/compare=allow-pause"]).ok();
    let reason =
        r#"--for=jsonpath={.status.conditions[?(@.type=="MembersAgree")].reason}=EqualOnRequest"#;
    shop.kubectl(&["wait", "etcd/main", reason, "--timeout=2m"]).ok();
    shop.kubectl(&["annotate", "etcd/main", "etcd-warden.dev/compare-"]).ok();
    let stopped = Instant::now();
    shop.kubectl(&["delete", "pod/old-2", "--grace-period=1"]).ok();

    drop_last_source(&main);

    main.until_within(Duration::from_mins(8), "MembersAgree", "Unknown", "down for five minutes");
    assert!(stopped.elapsed() > Duration::from_secs(290));
    eventually(Duration::from_mins(1), "it has left", || source.voters().len() == 3);
    main.until("MembersAgree", "Unknown", "wasn't compared");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn comparison_outlasts_a_pause_of_its_member() {
    let shop = Installed::with_controller().namespace();
    let source = Source::serving(&shop, "old", 1, IMAGE_3_6);
    let mut wanted = joining(3, IMAGE_3_6, &source.bootstrap());
    wanted["etcd"]["quota"] = "256Mi".into();
    wanted["storageCapacity"] = "1Gi".into();
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_joined();
    main.until_ready();
    main.script(
        0,
        "for key in $(seq 60); do head -c 1000000 /dev/zero | etcdctl put $key || exit; done",
    )
    .ok();
    // However quick the program is, reading the source's keys now takes 12 s.
    Container::for_pod(&shop, "old-0").limit_bandwidth(40);
    let request_of = |ordinal| {
        main.pod(ordinal)["metadata"]["annotations"][TASK_REQUEST].as_str().map(str::to_owned)
    };

    main.change(&json!({"etcd": {"bootstrapWithExistingCluster": null}}));
    let (ordinal, request) =
        eventually(Duration::from_mins(3), "a comparison is requested", || {
            let mut requests = (0..3).filter_map(|ordinal| Some((ordinal, request_of(ordinal)?)));
            requests.find(|(_, request)| request.contains("compareMembers"))
        });
    eventually(Duration::from_mins(1), "the comparison has begun", || {
        main.pod(ordinal)["metadata"]["annotations"][MEMBER_REPORT]
            .to_string()
            .contains("comparing")
    });

    main.script(ordinal, "kill -STOP $(pidof etcd)").ok();
    let paused = Instant::now();
    while paused.elapsed() < Duration::from_secs(8) {
        assert_eq!(request_of(ordinal).as_ref(), Some(&request));
        std::thread::sleep(Duration::from_millis(200));
    }
    assert_eq!(source.voters().len(), 4, "the comparison ended before the pause");
    main.script(ordinal, "kill -CONT $(pidof etcd)").ok();

    eventually(Duration::from_mins(5), "the members agree", || {
        let is_requested = request_of(ordinal).as_ref() == Some(&request);
        let has_left = main.voters(ordinal).len() == 3;
        let agreement = main.condition("MembersAgree");
        assert!(
            is_requested || has_left || agreement.0 == "True",
            "the request is revoked: {agreement:?}"
        );
        has_left
    });
    main.until("MembersAgree", "True", "4 members agreed");
}
