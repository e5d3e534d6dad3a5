//! Issued certificates, and the switch of TLS and authentication on a running cluster.

use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use super::interrupted::while_killing;
use super::operations::refused;
use super::surroundings::pod_uids;
use super::upkeep::asked;
use crate::harness::certificates::{secrets, until_mounted, with_tls};
use crate::harness::{
    Etcd, FOLDER, IMAGE_3_5, IMAGE_3_6, IMAGE_3_7, Installed, Namespace, Output, Writer,
    eventually, is_long, secure, spec,
};
use crate::seed::seed;
use crate::support::pem::Authority;

const SOON: Duration = Duration::from_mins(2);
/// The deadline for two rounds of restarts, with crashes.
const IN_THE_END: Duration = Duration::from_mins(8);

pub(super) fn value(shop: &Namespace<'_>, secret: &str, key: &str) -> String {
    let secret: Value =
        serde_json::from_str(&shop.kubectl(&["get", "secret", secret, "--output=json"]).ok())
            .unwrap();
    String::from_utf8(
        BASE64_STANDARD.decode(secret["data"][key].as_str().unwrap_or_default()).unwrap(),
    )
    .unwrap()
}

pub(super) fn set_value(shop: &Namespace<'_>, secret: &str, key: &str, value: &str) {
    let patch = json!({"stringData": {key: value}}).to_string();
    shop.kubectl(&["patch", "secret", secret, "--type=merge", "--patch", &patch]).ok();
}

/// Runs `etcd-warden etcdctl`.
pub(super) fn etcdctl(etcd: &Etcd<'_>, arguments: &[&str]) -> Output {
    let mut command = etcd.program(
        &[&["etcdctl", &etcd.name, "--namespace", &etcd.shop.name, "--"], arguments].concat(),
    );
    command.env("PATH", format!("{FOLDER}/{}:/usr/bin:/bin", etcd.shop.bed.number));
    Output::run(command.env("KUBECACHEDIR", etcd.shop.bed.kubeconfig().with_extension("cache")), "")
}

/// Waits until root has this password.
#[track_caller]
pub(super) fn until_password_is(etcd: &Etcd<'_>, password: &str) {
    eventually(IN_THE_END, "root has the password", || {
        etcdctl(etcd, &["--user=root", &format!("--password={password}"), "auth", "status"])
            .attempt()
            .and_then(|status| if status.contains("true") { Ok(()) } else { Err(status) })
    });
}

/// Waits until the spec is carried out, and the writer has the Secret for it.
#[track_caller]
pub(super) fn settle(etcd: &Etcd<'_>) {
    until_carried_out(etcd);
    refresh_writer(etcd.shop);
}

#[track_caller]
fn until_carried_out(etcd: &Etcd<'_>) {
    eventually(IN_THE_END, "the spec is carried out", || {
        let object = etcd.object();
        let status = &object["status"];
        let is_done = status["observedGeneration"] == object["metadata"]["generation"]
            && status["ready"] == true
            && status["phase"] == "Running";
        if is_done { Ok(()) } else { Err(status.to_string()) }
    });
}

pub(super) fn refresh_writer(shop: &Namespace<'_>) {
    for key in ["uri", "tls.crt", "password"] {
        let value = value(shop, "main-binding", key);
        if !value.is_empty() {
            until_mounted(shop, "writer", &format!("/binding/{key}"), &value);
        }
    }
}

fn peer_schemes(etcd: &Etcd<'_>) -> Vec<String> {
    let list =
        eventually(SOON, "the members are listed", || etcdctl(etcd, &["member", "list"]).attempt());
    list.lines()
        .map(|line| line.split(", ").nth(3).unwrap().split(':').next().unwrap().to_owned())
        .collect()
}

/// Runs etcdctl in the writer's pod, without its Secret.
fn as_outsider(shop: &Namespace<'_>, arguments: &[&str]) -> Output {
    shop.exec(
        "writer",
        &[&["/usr/local/bin/etcdctl", "--command-timeout=2s", "--dial-timeout=1s"], arguments]
            .concat(),
    )
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn only_a_pod_with_the_secret_gets_in_and_no_password_shows() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &secure(3, IMAGE_3_6));
    main.until_ready();
    assert_eq!(main.object()["status"]["binding"]["name"], "main-binding");
    let writer = Writer::for_etcd(&main, 1);
    let (_, members) = main.members(0);
    let error = shop
        .exec("writer", &["etcdctl", "member", "remove", &format!("{:x}", members[0].id)])
        .rejected();
    assert!(error.contains("permission denied"), "{error}");
    for scheme in ["http", "https"] {
        as_outsider(
            &shop,
            &[
                &format!("--endpoints={scheme}://main-client:2379"),
                "--cacert=/binding/ca.crt",
                "get",
                "a",
            ],
        )
        .rejected();
    }
    // A peer's port rejects a client without a certificate, and one with that of an application.
    let address =
        format!("https://{}:2380/members", main.pod(0)["status"]["podIP"].as_str().unwrap());
    let files = tempfile::tempdir().unwrap();
    let ask_as = |secret: Option<&str>| {
        let mut curl = std::process::Command::new("curl");
        curl.args([
            "--silent",
            "--show-error",
            "--insecure",
            "--http1.1",
            "--noproxy",
            "*",
            "--max-time",
            "10",
            &address,
        ]);

        if let Some(secret) = secret {
            let path = files.path().join(secret);
            std::fs::write(
                &path,
                value(&shop, secret, "tls.crt") + &value(&shop, secret, "tls.key"),
            )
            .unwrap();
            curl.arg("--cert").arg(path);
        }
        Output::run(&mut curl, "").rejected()
    };
    for secret in [None, Some("main-binding")] {
        let error = ask_as(secret);
        // With TLS 1.3, the rejection follows the handshake, and can overtake curl's request.
        let rejections = [" alert ", "Connection reset", "endpoint is not connected"];
        assert!(rejections.iter().any(|rejection| error.contains(rejection)), "{error}");
    }

    let passwords =
        [("main-root", "password"), ("main-binding", "password"), ("main-token-key", "key")]
            .map(|(secret, key)| value(&shop, secret, key));
    until_password_is(&main, &passwords[0]);
    let shown = [
        installed.logs(),
        shop.kubectl(&["get", "etcd,pods,events,configmaps,statefulsets", "--output=yaml"]).ok(),
        shop.kubectl(&[
            "logs",
            "--selector=app.kubernetes.io/part-of=main",
            "--tail=-1",
            "--container=etcd",
        ])
        .ok(),
        shop.exec(
            "main-0",
            &["sh", "-c", "cat /proc/[0-9]*/cmdline /var/etcd/data/etcd.conf.yaml"],
        )
        .stdout,
    ]
    .concat();
    assert!(passwords.iter().all(|password| password.len() >= 32 && !shown.contains(password)));
    assert!(!shown.contains("PRIVATE KEY"));

    // The controller's own account can't write other Secrets.
    shop.kubectl(&["create", "secret", "generic", "other", "--from-literal=a=b"]).ok();
    let controller = "--as=system:serviceaccount:etcd-warden:etcd-warden-controller";
    assert!(
        shop.kubectl(&[
            "label",
            "secret",
            "other",
            "app.kubernetes.io/managed-by=etcd-warden",
            controller
        ])
        .rejected()
        .contains("only writes Secrets")
    );

    // Without the CA's key, members and clients are given the new CA first.
    let before = value(&shop, "main-peer-tls", "tls.crt");
    shop.kubectl(&["delete", "secret", "main-ca"]).ok();
    eventually(IN_THE_END, "a new CA has signed", || {
        refresh_writer(&shop);
        value(&shop, "main-peer-tls", "tls.crt") != before
    });
    settle(&main);
    writer.until_more_than(writer.count() + 5);
    writer.nothing_is_lost_by(&main, 0);
}

/// With two members, the restart of either would cost the quorum.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn secrets_of_an_earlier_etcd_restart_no_member() {
    let installed = Installed::with_controller();
    let [shop, earlier] = [installed.namespace(), installed.namespace()];
    let save = |shop: &Namespace<'_>| {
        let mut all: Value =
            serde_json::from_str(&shop.kubectl(&["get", "secrets", "--output=json"]).ok()).unwrap();
        all["items"].take().as_array().unwrap().clone()
    };
    let overwrite = |secrets: &[Value]| {
        for secret in secrets {
            let (name, patch) =
                (secret["metadata"]["name"].as_str().unwrap(), json!({"data": secret["data"]}));
            shop.kubectl(&["patch", "secret", name, "--type=merge", "--patch", &patch.to_string()])
                .ok();
        }
    };
    let main = Etcd::create(&shop, "main", &secure(2, IMAGE_3_6));
    Etcd::create(&earlier, "main", &secure(1, IMAGE_3_6)).until_ready();
    main.until_ready();
    main.etcdctl(0, &["put", "color", "red"]).ok();
    let (own, other, pods) = (save(&shop), save(&earlier), pod_uids(&main, 2));

    overwrite(&other);
    main.until("Stalled", "Unknown", "Put back the former Secrets");
    main.until("TLSReady", "False", "doesn't trust the CA");
    overwrite(&own);
    until_carried_out(&main);
    assert_eq!(main.get(0, "color"), "red");
    assert_eq!(pod_uids(&main, 2), pods);

    overwrite(&other);
    let (_, advice) = eventually(SOON, "the advice", || {
        Some(main.condition("Stalled"))
            .filter(|(_, it)| it.contains("kubectl delete"))
            .ok_or_else(String::new)
    });
    let words: Vec<&str> = advice.split_once("kubectl ").unwrap().1.split(' ').take(6).collect();
    shop.bed.kubectl(&words).ok();
    until_carried_out(&main);
    assert_eq!(main.get(1, "color"), "red");
}

/// The long form runs on each minor of etcd.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn security_is_switched_on_rotated_and_off_under_kills() {
    let installed = &Installed::start_with_controller();
    let images = if is_long() { &[IMAGE_3_5, IMAGE_3_6, IMAGE_3_7][..] } else { &[IMAGE_3_6] };
    std::thread::scope(|threads| {
        for image in images {
            threads.spawn(|| switch_on_and_off(installed, image));
        }
    });
}

fn switch_on_and_off(installed: &Installed, image: &str) {
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &spec(3, image));
    main.until_ready();
    let (formed, writer, began) = (main.members(0), Writer::for_etcd(&main, 1), Instant::now());
    let change = |security: Value| {
        main.change(&json!({"security": security}));
        settle(&main);
        writer.until_more_than(writer.count() + 3);
        println!(
            "{image}: {security} after {:.0?}, longest pause {:.1?}",
            began.elapsed(),
            writer.longest_pause()
        );
    };

    let killing = |offset, change: &dyn Fn()| {
        while_killing(installed, &main, seed() + offset, [30_000, 90_000], change);
    };
    killing(0, &|| {
        change(json!({"tls": {}, "plainClients": true}));
        assert_eq!(peer_schemes(&main), ["https"; 3]);
        eventually(SOON, "plain clients get in", || {
            as_outsider(&shop, &["--endpoints=http://main-client:2379", "get", "a"]).attempt()
        });
        change(json!({"plainClients": null}));
        as_outsider(&shop, &["--endpoints=http://main-client:2379", "get", "a"]).rejected();

        shop.exec("writer", &["cp", "-rL", "/binding", "/tmp/former"]).ok();
        asked(&main, &["rotate-ca", "main", "--overlap=10s"]);
        settle(&main);
        let with = |certificate: &str| {
            let files =
                [format!("--cert={certificate}/tls.crt"), format!("--key={certificate}/tls.key")];
            as_outsider(
                &shop,
                &[
                    "--endpoints=https://main-client:2379",
                    "--cacert=/tmp/former/ca.crt",
                    &files[0],
                    &files[1],
                    "get",
                    "a",
                ],
            )
        };
        eventually(SOON, "a client that only knows the former CA accepts the members", || {
            with("/binding").attempt()
        });
        with("/tmp/former").rejected();

        change(json!({"authentication": {}}));
        set_value(&shop, "main-root", "password", "another one\n");
        until_password_is(&main, "another one");
        change(json!({"plainClients": true}));
        main.change(&json!({"security": {"tls": null, "authentication": null}}));
        eventually(IN_THE_END, "one member has switched", || {
            refresh_writer(&shop);
            peer_schemes(&main).contains(&"http".to_owned())
        });
    });

    let pause = writer.longest_pause();
    shop.kubectl(&["delete", "pods", "main-0", "main-1", "main-2", "--grace-period=0", "--force"])
        .ok();
    killing(1, &|| change(Value::Null));
    assert_eq!((peer_schemes(&main), main.members(0)), (vec!["http".to_owned(); 3], formed));

    let (acknowledged, _) = writer.nothing_is_lost_by(&main, 0);
    println!(
        "{image}: {acknowledged} writes, longest pause {pause:.1?}, and {:.1?} with all members \
         stopped",
        writer.longest_pause()
    );
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn an_unusable_secret_is_named_and_reaches_no_member() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let authority = Authority::new("CA");
    secrets(&shop, "main", &authority);
    let main = Etcd::create(&shop, "main", &with_tls(spec(1, IMAGE_3_6)));
    main.until_ready();
    let (pod, key) = (main.pod_uid(0), value(&shop, "server", "tls.key"));
    assert!(refused(&main, &["rotate-ca", "main"]).contains("has no CA of the controller"));
    let name = |secret: &str| {
        main.change(&json!({"etcd": {"peerUrlTls": {"serverTLSSecretRef": {"name": secret}}}}));
    };
    for (secret, message) in [
        ("missing", "the Secret missing doesn't exist"),
        ("client", "the Secret client has a certificate "),
    ] {
        name(secret);
        main.until("TLSReady", "False", message);
    }
    name("server");
    main.until_ready();

    let other = authority.sign("other").key;
    set_value(&shop, "server", "tls.key", &other);
    until_mounted(&shop, "main-0", "/var/etcd/ssl/server/tls.key", &other);
    main.until(
        "TLSReady",
        "False",
        "the Secret server has a key that doesn't belong to its certificate",
    );
    main.change(&json!({"etcd": {"snapshotCount": 500}}));
    main.until("AllMembersUpdated", "False", "wouldn't return");
    main.etcdctl(0, &["put", "still", "serves"]).ok();
    assert_eq!(main.pod_uid(0), pod);
    set_value(&shop, "server", "tls.key", &key);
    main.until_ready();
}
