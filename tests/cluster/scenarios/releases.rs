//! Upgrades from earlier releases, and to a later one and back.

use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};

use super::quorum::{WILDCARD, join_a_chart_of_one, name_peer_certificate};
use super::security::{until_password_is, value};
use super::successors::{limit_memory, request};
use super::upkeep::asked;
use super::users::{Application, CERTIFICATE, PASSWORD, until_orders_can_write, with_orders};
use crate::harness::installed::with_image;
use crate::harness::{
    Bed, Bystander, Etcd, IMAGE_3_5, IMAGE_3_6, Installed, Options, Shell, Source, Writer,
    eventually, joining, secure, spec,
};
use crate::support::pem::Authority;
use crate::support::releases::Release;

const SOON: Duration = Duration::from_mins(3);

/// The release that `tests/cluster/later-image` builds. Everything that it stores and sends has a
/// field that this release doesn't know.
const LATER: &str = "0.99.0";

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn a_later_release_and_the_way_back_keep_every_member_and_every_write() {
    let image = Path::new(env!("CARGO_MANIFEST_DIR")).join("target/image/later.tar");
    let installed = Installed::start_with_controller();
    assert!(image.exists(), "there is no {}: run tests/cluster/later-image", image.display());

    installed.bed.load(&image);
    let shop = installed.namespace();
    let etcds = [("alone", 1), ("main", 3)]
        .map(|(name, size)| Etcd::create(&shop, name, &spec(size, IMAGE_3_6)));
    for etcd in &etcds {
        etcd.until_ready();
        etcd.etcdctl(0, &["put", "kept", "yes"]).ok();
    }

    let before = [0, 1].map(|at: usize| etcds[at].members(0));
    let writer = Writer::start(&shop, "http://main-client:2379", None);
    for (release, is_later) in [(LATER, true), (env!("CARGO_PKG_VERSION"), false)] {
        let image = format!("docker.io/library/etcd-warden:{release}");
        run(&installed, &image);
        for (etcd, size) in etcds.iter().zip([1, 3]) {
            eventually(SOON, &format!("{} has agents of {release}", etcd.name), || {
                has_agents_of(etcd, size, &image)
            });
            etcd.until_ready();

            let report =
                etcd.pod(0)["metadata"]["annotations"]["etcd-warden.dev/member-report"].to_string();
            assert_eq!(report.contains("added_later"), is_later, "{report}");
            assert_eq!(etcd.get(0, "kept"), "yes");
        }

        assert_eq!([0, 1].map(|at: usize| etcds[at].members(0)), before, "{release}");
    }

    writer.until_more_than(20);
    writer.nothing_is_lost_by(&etcds[1], 0);
}

/// Starts a bed that also has the image of a release.
pub(super) fn load_release(version: &str) -> Bed {
    let archive = format!("target/image/release-{version}.tar");
    let image = Path::new(env!("CARGO_MANIFEST_DIR")).join(archive);
    assert!(image.exists(), "there is no {}: run tests/cluster/earlier-images", image.display());
    let bed = with_image(&Options::default());
    bed.load(&image);
    bed
}

/// Starts a bed with the image and the manifests of a release.
pub(super) fn install_release(version: &str) -> Installed {
    let manifests = format!("{}/target/earlier/{version}/manifests", env!("CARGO_MANIFEST_DIR"));
    let installed = Installed::on(load_release(version), &format!("{manifests}/standalone"));
    installed.bed.kubectl(&["apply", "--kustomize", &format!("{manifests}/crd")]).ok();
    installed.apply_again();
    installed.validates();
    installed
}

/// Runs clusters with a release, and upgrades as the manual says while a client writes. Then
/// limits the controller.
fn upgrade_from(version: &str) {
    let installed = install_release(version);
    let shop = installed.namespace();
    let etcds = [("alone", 1), ("main", 3)]
        .map(|(name, size)| (Etcd::create(&shop, name, &spec(size, IMAGE_3_6)), size));
    let before = etcds.each_ref().map(|(etcd, size)| {
        shop.kubectl(&[
            "wait",
            "etcd",
            &etcd.name,
            "--for=condition=AllMembersReady",
            "--timeout=180s",
        ])
        .ok();
        has_agents_of(etcd, *size, &Release::named(version).image()).unwrap();
        etcd.etcdctl(0, &["put", "kept", "yes"]).ok();
        etcd.members(0)
    });
    let writer = Writer::start(&shop, "http://main-client:2379", None);
    writer.until_more_than(20);
    let bystander = Bystander::start(&installed.bed, &[&shop.name]);

    installed.apply("crd");
    installed.apply("standalone");
    for ((etcd, size), members) in etcds.iter().zip(before) {
        eventually(2 * SOON, &format!("{} has this release's agents", etcd.name), || {
            has_agents_of(etcd, *size, concat!("etcd-warden:", env!("CARGO_PKG_VERSION")))
        });
        etcd.until_ready();

        assert_eq!((etcd.members(0), etcd.get(0, "kept").as_str()), (members, "yes"));
        let map = shop
            .kubectl(&["get", "configmap", &format!("{}-config", etcd.name), "--output=json"])
            .ok();
        assert!(map.contains("etcd-warden.dev/status-record"), "{map}");
    }
    let (alone, main) = (&etcds[0].0, &etcds[1].0);
    let containers = || {
        [0, 1, 2].map(|ordinal| {
            main.pod(ordinal)["status"]["containerStatuses"][0]["containerID"].take()
        })
    };
    let upgraded = containers();
    installed.limit_to(&[&shop.name]);
    alone.change(&json!({"replicas": 2}));
    alone.until_ready();
    main.until("AllMembersUpdated", "True", "");
    assert_eq!(containers(), upgraded, "limiting the controller has restarted a member");
    bystander.is_unharmed("during the upgrade");
    let (written, _) = writer.nothing_is_lost_by(main, 0);
    println!("{version}: {written} acknowledged writes, none lost");
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn upgrade_from_0_1_0_alpha_1_keeps_every_write() {
    upgrade_from("0.1.0-alpha.1");
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn upgrade_from_0_1_0_alpha_2_keeps_every_write() {
    upgrade_from("0.1.0-alpha.2");
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn upgrade_from_0_1_0_keeps_every_write() {
    upgrade_from("0.1.0");
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn upgrade_from_0_2_0_keeps_every_write() {
    upgrade_from("0.2.0");
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn upgrade_from_0_3_0_keeps_every_write() {
    upgrade_from("0.3.0");
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn upgrade_from_0_4_0_keeps_every_write() {
    upgrade_from("0.4.0");
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn upgrade_from_0_5_0_keeps_every_write() {
    upgrade_from("0.5.0");
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn upgrade_from_0_6_0_keeps_every_write() {
    upgrade_from("0.6.0");
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn upgrade_from_0_7_0_keeps_every_write() {
    upgrade_from("0.7.0");
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn upgrade_from_0_8_0_keeps_every_write() {
    upgrade_from("0.8.0");
}

/// That release took open Etcds without an annotation.
#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn etcds_of_0_7_0_stay_usable_under_the_new_defaults() {
    let installed = install_release("0.7.0");
    // Each writer needs a namespace of its own.
    let [shop, second, third] = [(); 3].map(|()| installed.namespace());
    let source = Source::serving(&third, "old", 1, IMAGE_3_6);
    let open = Etcd::create(&second, "open", &spec(1, IMAGE_3_6));
    let asleep = Etcd::create(&shop, "asleep", &spec(1, IMAGE_3_6));
    let joined = Etcd::create(&third, "joined", &joining(2, IMAGE_3_6, &source.bootstrap()));
    let closed = Etcd::create(&shop, "main", &secure(3, IMAGE_3_6));
    let all = [&open, &asleep, &joined, &closed];
    joined.until_joined();
    for etcd in all {
        etcd.until_ready();
        let annotations = etcd.object()["metadata"]["annotations"].take();
        assert!(!annotations.to_string().contains("allow-insecure"), "{annotations}");
    }

    asleep.etcdctl(0, &["put", "kept", "yes"]).ok();
    asleep.change(&json!({"replicas": 0}));
    shop.kubectl(&["wait", "pod/asleep-0", "--for=delete", "--timeout=180s"]).ok();
    let running = [(&open, 1), (&joined, 2)];
    let writers = running.map(|(etcd, _)| Writer::for_etcd(etcd, 1));

    upgrade_keeps_secrets(&installed, &closed, "0.7.0");
    for ((etcd, size), writer) in running.into_iter().zip(writers) {
        until_upgraded(etcd, size, &writer);
    }

    for etcd in all {
        let patch = r#"--patch={"spec": {"etcd": {"defragmentationSchedule": "0 3 * * 0"}}}"#;
        etcd.shop.kubectl(&["patch", "etcd", &etcd.name, "--type=merge", patch]).ok();
    }
    shop.kubectl(&["scale", "etcd", "asleep", "--replicas=1"]).ok();
    asleep.until_ready();
    assert_eq!(asleep.get(0, "kept"), "yes");
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn move_that_0_6_0_ended_keeps_its_writes_after_an_upgrade() {
    let installed = install_release("0.6.0");
    let shop = installed.namespace();
    let source = Source::serving(&shop, "old", 1, IMAGE_3_6);
    let main = Etcd::create(&shop, "main", &joining(3, IMAGE_3_6, &source.bootstrap()));
    main.until_joined();
    let writer = Writer::start(&shop, "http://main-client:2379", None);
    main.change(&json!({"etcd": {"bootstrapWithExistingCluster": null}}));
    main.until("SourcesLeft", "True", "");

    installed.apply("crd");
    installed.apply("standalone");
    eventually(2 * SOON, "the agents are of this release", || {
        has_agents_of(&main, 3, concat!("etcd-warden:", env!("CARGO_PKG_VERSION")))
    });
    main.until_ready();

    main.until("MembersAgree", "True", "members agreed");
    let map = shop.kubectl(&["get", "configmap", "main-config", "--output=json"]).ok();
    assert!(map.contains("sources-left"), "{map}");
    println!("{} acknowledged writes, none lost", writer.nothing_is_lost_by(&main, 0).0);
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn upgrade_from_0_1_0_keeps_cas_and_passwords() {
    let installed = install_release("0.1.0");
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &secure(3, IMAGE_3_6));
    main.until_ready();
    upgrade_keeps_secrets(&installed, &main, "0.1.0");
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn upgrade_from_0_2_0_keeps_declared_users() {
    let installed = install_release("0.2.0");
    let shop = installed.namespace();
    let mut wanted = with_orders(secure(3, IMAGE_3_6));
    wanted["etcd"]["enableGRPCGateway"] = true.into();

    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    until_orders_can_write(&shop);

    // It has a copy of the Secret from before the upgrade.
    let orders = Application::with(&shop, "main-binding-orders");
    upgrade_keeps_secrets(&installed, &main, "0.2.0");
    for login in [CERTIFICATE.to_owned(), format!("{CERTIFICATE} {PASSWORD}")] {
        assert_eq!(orders.etcdctl(&login, "get /orders/1 --print-value-only").ok(), "a\n");
        orders.is_denied(&login, "put /billing/1 b");
    }
}

/// Upgrades a ready Etcd of three members with TLS and authentication, while a client writes.
fn upgrade_keeps_secrets(installed: &Installed, main: &Etcd<'_>, version: &str) {
    let shop = main.shop;
    has_agents_of(main, 3, &Release::named(version).image()).unwrap();
    let password = value(shop, "main-root", "password");
    until_password_is(main, &password);
    let read_secrets = || {
        ["ca", "peer-tls", "server-tls", "agent-tls", "root", "token-key", "binding"].map(|name| {
            let secret =
                shop.kubectl(&["get", "secret", &format!("main-{name}"), "--output=json"]).ok();
            (name, serde_json::from_str::<Value>(&secret).unwrap()["data"].take())
        })
    };
    let (secrets, members) = (read_secrets(), main.members(0));
    let writer = Writer::for_etcd(main, 1);
    writer.until_more_than(20);

    installed.apply("crd");
    installed.apply("standalone");
    eventually(2 * SOON, "main has this release's agents", || {
        has_agents_of(main, 3, concat!("etcd-warden:", env!("CARGO_PKG_VERSION")))
    });
    main.until_ready();
    main.until("TLSReady", "True", "");
    main.until("AuthenticationReady", "True", "");
    until_password_is(main, &password);
    assert_eq!((read_secrets(), main.members(0)), (secrets, members));
    writer.until_more_than(writer.count() + 5);
    writer.nothing_is_lost_by(main, 0);
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn upgrade_from_0_1_0_completes_a_rollout_and_an_operation() {
    let installed = install_release("0.1.0");
    let shops = [installed.namespace(), installed.namespace()];
    let etcds = shops.each_ref().map(|shop| Etcd::create(shop, "main", &spec(3, IMAGE_3_5)));
    etcds.iter().for_each(Etcd::until_ready);
    let (writers, [rolling, operating]) =
        (etcds.each_ref().map(|etcd| Writer::for_etcd(etcd, 1)), &etcds);
    let updated = || {
        (0..3)
            .filter(|ordinal| rolling.pod(*ordinal)["spec"]["containers"][0]["image"] == IMAGE_3_6)
            .count()
    };
    let operation = || operating.object()["status"]["operations"][0].clone();
    rolling.change(&json!({"etcd": {"image": IMAGE_3_6}}));
    eventually(SOON, "one pod is replaced", || updated() > 0);
    asked(operating, &["replace-member", "main", "main-1", "--no-wait"]);
    eventually(SOON, "the member is being removed", || operation()["stage"].is_string());
    installed.kubectl(&["delete", "deployment/etcd-warden-controller"]).ok();
    installed.kill_controllers();
    assert!(updated() < 3, "{}", operation());
    assert!(operation()["endedAt"].is_null(), "{}", operation());

    installed.apply("crd");
    installed.apply("standalone");
    for (etcd, writer) in etcds.iter().zip(writers) {
        until_upgraded(etcd, 3, &writer);
    }
    assert_eq!((updated(), &operation()["state"]), (3, &json!("Succeeded")));
}

fn until_upgraded(etcd: &Etcd<'_>, size: u32, writer: &Writer<'_>) {
    eventually(3 * SOON, "it is ready with this release's agents", || {
        has_agents_of(etcd, size, concat!("etcd-warden:", env!("CARGO_PKG_VERSION")))?;
        let status = etcd.object()["status"].take();
        if status["ready"] == true { Ok(()) } else { Err(status.to_string()) }
    });
    println!("{} acknowledged writes, none lost", writer.nothing_is_lost_by(etcd, 0).0);
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn clusters_that_0_1_0_has_broken_come_back() {
    let installed = install_release("0.1.0");
    let shops = [(); 4].map(|()| installed.namespace());
    let split = [(0, IMAGE_3_5), (1, IMAGE_3_6)]
        .map(|(at, image)| Etcd::create(&shops[at], "main", &spec(3, image)));
    limit_memory(&shops[2]);
    let (limited, moved) =
        (Etcd::create(&shops[2], "main", &spec(1, IMAGE_3_6)), join_a_chart_of_one(&shops[3]));
    let all = [(&split[0], 3), (&split[1], 3), (&limited, 1), (&moved, 2)];
    let writers = all.map(|(etcd, _)| {
        etcd.until_ready();
        Writer::for_etcd(etcd, 1)
    });
    request(&limited, "1Gi", 5000);
    moved.change(&json!({"etcd": {"bootstrapWithExistingCluster": null}}));
    for etcd in &split {
        name_peer_certificate(etcd, &Authority::new("CA"), "peer", &WILDCARD[..1]);
    }
    for etcd in split.iter().chain([&moved]) {
        etcd.until_within(3 * SOON, "Ready", "False", "no member answers");
    }
    assert!(limited.pod(0).is_null());

    installed.apply("crd");
    installed.apply("standalone");
    installed.validates();
    for etcd in &split {
        etcd.change(&json!({"etcd": {"peerUrlTls": null}}));
    }
    limited.until("AllMembersUpdated", "False", "memory limit");
    request(&limited, "16Mi", 5000);
    let advice = moved.until("ScaleOperationComplete", "False", "kubectl scale");
    Shell::new(moved.shop, IMAGE_3_6).run(&advice[advice.find("kubectl scale").unwrap()..]).ok();
    moved.until_within(SOON, "ScaleOperationComplete", "False", "Raise spec.replicas");
    moved.change(&json!({"replicas": 2}));
    for ((etcd, size), writer) in all.into_iter().zip(writers) {
        until_upgraded(etcd, size, &writer);
    }
    moved.until("SourcesLeft", "True", "");
}

/// Runs the controller and the admission server of a release, and gives its agents to the members.
fn run(installed: &Installed, image: &str) {
    let agents = format!("ETCD_WARDEN_AGENT_IMAGE={image}");
    installed.kubectl(&["set", "env", "deployment/etcd-warden-controller", &agents]).ok();
    let all = format!("*={image}");
    installed
        .kubectl(&[
            "set",
            "image",
            "deployment/etcd-warden-controller",
            "deployment/etcd-warden",
            &all,
        ])
        .ok();
    installed.rolled_out();
}

pub(super) fn has_agents_of(etcd: &Etcd<'_>, size: u32, image: &str) -> Result<(), String> {
    for ordinal in 0..size {
        let pod = etcd.pod(ordinal);
        let agent = &pod["spec"]["initContainers"][0]["image"];
        if agent != image {
            return Err(format!("{} has {agent}", etcd.pod_name(ordinal)));
        }
    }
    Ok(())
}
