//! The move from Bitnami's chart, by the commands of the manual.

use std::process::Command;
use std::time::Duration;

use serde_json::json;

use crate::harness::{Etcd, Follow, IMAGE_3_6, Installed, Output, Shell, Writer, eventually};

const SOON: Duration = Duration::from_mins(2);
const PAGE: &str = "Migrate from Bitnami's chart";
const ROOT: &str = "root:4fXq81LmZt";

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn clients_of_bitnami_s_chart_keep_their_service_and_password() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let key = Output::run(Command::new("openssl").args(["genrsa", "2048"]), "").ok();
    let secret = json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "etcd-jwt-token"},
        "stringData": {"jwt-token.pem": key}
    });
    shop.apply(&secret.to_string());
    shop.apply(include_str!("../manifests/bitnami.yaml"));
    shop.rolled_out("statefulset/etcd");
    for command in [&["etcdctl", "user", "add", ROOT][..], &["etcdctl", "auth", "enable"]] {
        shop.exec("etcd-0", command).ok();
    }
    let writer = Writer::as_user(&shop, "http://etcd:2379", ROOT);
    // This client keeps its connection and its token.
    let watch = Follow::start(
        &shop,
        &["exec", "writer", "--", "sh", "-c", "exec etcdctl watch moved 2>&1"],
    );
    let tunnel = Follow::start(&shop, &["port-forward", "service/etcd", ":2379"]);
    let address = eventually(SOON, "the tunnel is open", || {
        tunnel.said().split(' ').nth(2).map(str::to_owned)
    });
    let mut shell = Shell::new(&shop, IMAGE_3_6);
    shell.variables.push(("ETCDCTL_ENDPOINTS", address));
    shell.run(&[0, 1].map(|number| Shell::block(PAGE, number)).concat()).ok();
    shell.follow(PAGE, 2);

    let mut main = Etcd::named(&shop, "main");
    main.flags.push(format!("--user={ROOT}"));
    main.change(&json!({"etcd": {"bootstrapWithExistingCluster": null}}));
    main.until(
        "ScaleOperationComplete",
        "False",
        "etcd-2 would add itself again after its removal",
    );
    assert_eq!(main.voters(0).len(), 6);
    let term = || main.endpoint_status(0)["raftTerm"].as_u64().unwrap();
    let before = term();
    shell.follow(PAGE, 3);
    assert!(term() <= before + 1, "leadership has moved from one old member to the next");
    assert_eq!(
        shop.kubectl(&["get", "statefulset", "etcd", "--output=jsonpath={.spec.replicas}"]).ok(),
        "0"
    );
    shell.follow(PAGE, 4);
    main.until("AuthenticationReady", "True", "with the passwords in the Secrets");
    main.until_ready();
    assert_eq!(main.voters(0), ["main-0", "main-1", "main-2"]);
    writer.until_more_than(writer.count() + 3);
    println!("the longest pause was {:.1?}", writer.longest_pause());
    eventually(SOON, "the watch goes on", || {
        shop.exec("writer", &["etcdctl", "put", "moved", "yes"]).ok();
        if watch.said().contains("yes") { Ok(()) } else { Err(watch.said()) }
    });
    writer.nothing_is_lost_by(&main, 0);
}
