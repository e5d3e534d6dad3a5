//! Recommendations, a Prometheus without its operator, and etcd's gRPC proxy.

use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use super::upkeep::asked;
use crate::harness::{
    Etcd, FOLDER, Follow, IMAGE_3_6, Installed, Output, Writer, eventually, part, secure,
};

const SOON: Duration = Duration::from_mins(2);

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn the_command_of_a_recommendation_carries_it_out() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &secure(2, IMAGE_3_6));
    main.until_ready();

    let writer = Writer::for_etcd(&main, 1);
    let find = |kind: &str| {
        let all: Vec<Value> =
            serde_json::from_str(&asked(&main, &["recommendations", "-A", "--output=json"]))
                .unwrap();
        all.into_iter().find(|item| item["namespace"] == *shop.name && item["type"] == kind)
    };

    for kind in ["EvenVoters", "Memory"] {
        let found = eventually(SOON, kind, || find(kind));
        let command = found["command"].as_str().unwrap();
        assert!(main.shown().contains(found["action"].as_str().unwrap()), "{found}");

        let mut shell = Command::new("sh");
        shell
            .env("PATH", format!("{FOLDER}/{}:/usr/bin:/bin", shop.bed.number))
            .env("KUBECONFIG", shop.bed.kubeconfig());
        Output::run(
            shell
                .env("KUBECACHEDIR", shop.bed.kubeconfig().with_extension("cache"))
                .args(["-c", command]),
            "",
        )
        .ok();
        main.until_ready();
        assert_eq!(find(kind), None, "after {command}");
    }

    assert!(asked(&main, &["recommendations", "main"]).contains("main-0, main-1, main-2 run on "));
    writer.nothing_is_lost_by(&main, 2);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn prometheus_finds_the_members_and_a_proxy_serves_them() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let mut wanted = secure(3, IMAGE_3_6);
    wanted["security"]["tls"] = json!({"extraNames": ["main-proxy"]});
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    let writer = Writer::for_etcd(&main, 1);

    let folder = tempfile::tempdir().unwrap();
    let outside =
        format!("role: endpoints\n    kubeconfig_file: {}", shop.bed.kubeconfig().display());
    let example =
        include_str!("../../../examples/prometheus.yaml").replace("role: endpoints", &outside);
    std::fs::write(folder.path().join("prometheus.yml"), example.replace("30s", "5s")).unwrap();
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let mut command = Command::new(part("prometheus").join("prometheus"));
    command.env_clear().current_dir(folder.path()).arg(format!("--web.listen-address={address}"));
    let _running = Follow::program(command.stderr(Stdio::null()));
    let query = format!(
        r#"query=sum(etcd_server_has_leader{{job="etcd",etcd="main",namespace="{}"}})"#,
        shop.name
    );
    eventually(SOON, "each member is scraped once", || {
        let mut curl = Command::new("curl");
        curl.args([
            "--silent",
            "--noproxy",
            "*",
            "--data-urlencode",
            &query,
            &format!("http://{address}/api/v1/query"),
        ]);
        let answer = Output::run(&mut curl, "").attempt()?;
        if answer.contains(r#","3"]"#) { Ok(()) } else { Err(answer) }
    });

    shop.apply(
        &include_str!("../../../examples/grpc-proxy.yaml")
            .replace("gcr.io/etcd-development/etcd:v3.6.18", IMAGE_3_6),
    );
    shop.rolled_out("deployment/main-proxy");
    let through_proxy = |arguments: &str| {
        let client = "cd /binding && /usr/local/bin/etcdctl --endpoints=https://main-proxy:2379 \
                      --cacert=ca.crt --cert=tls.crt --key=tls.key";
        shop.exec("writer", &["sh", "-c", &format!("{client} {arguments}")])
    };
    eventually(SOON, "the proxy accepts a write", || {
        through_proxy("--user=$(cat username):$(cat password) put by proxy").attempt()
    });
    assert_eq!(main.get(1, "by"), "proxy");
    let error = through_proxy("put by nobody").rejected();
    assert!(error.contains("permission denied"), "{error}");
    writer.nothing_is_lost_by(&main, 0);
}
