//! Clusters whose authentication was enabled by a person: a source, and an Etcd.

use std::time::{Duration, Instant};

use serde_json::json;

use super::backups::{backed_up, without_proxy};
use super::security::{etcdctl, set_value, until_password_is, value};
use super::upkeep::asked;
use crate::harness::certificates::{hosts, with_tls};
use crate::harness::{
    Etcd, IMAGE_3_5, IMAGE_3_6, Installed, Output, Shell, Source, Writer, eventually, joining, spec,
};
use crate::support::pem::{Authority, Pair};

const SOON: Duration = Duration::from_mins(2);

/// Bitnami's chart makes such sources.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_source_with_a_password_and_automatic_tls_is_joined_and_left() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let source = Source::with_auto_tls(&shop, "src", 1, IMAGE_3_5);
    for command in
        [&["put", "color", "blue"][..], &["user", "add", "root:secret"], &["auth", "enable"]]
    {
        source.etcdctl(0, command);
    }

    shop.kubectl(&[
        "create",
        "secret",
        "generic",
        "src",
        "--from-literal=etcd-root-password=mistyped",
    ])
    .ok();
    let mut wanted = joining(3, IMAGE_3_6, &source.bootstrap());
    wanted["etcd"]["authSecretRef"] = json!({"name": "src"});
    wanted["security"] =
        json!({"peerAutoTLS": true, "authentication": {"passwordKey": "etcd-root-password"}});

    let main = Etcd::create(&shop, "main", &wanted);
    main.until_held_up(&["the password isn't the one that the cluster has"]);
    set_value(&shop, "src", "etcd-root-password", "secret\n");
    main.until_joined();
    main.change(&json!({"etcd": {"bootstrapWithExistingCluster": null}}));
    main.until("SourcesLeft", "True", "");
    main.until("AuthenticationReady", "True", "with the passwords in the Secrets");

    let writer = Writer::for_etcd(&main, 1);
    main.lose_disk(1);
    main.until_ready();
    assert!(etcdctl(&main, &["get", "color"]).ok().contains("blue"));
    writer.nothing_is_lost(|arguments| etcdctl(&main, arguments).attempt());
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn authentication_by_hand_is_named_adopted_and_restored_with_the_present_password() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let mut wanted = backed_up(&shop);
    wanted["replicas"] = 1.into();
    wanted.as_object_mut().unwrap().remove("security");
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    for command in [&["user", "add", "root:first"][..], &["auth", "enable"]] {
        main.etcdctl(0, command).ok();
    }
    let enabled = Instant::now();
    main.until("AuthenticationReady", "False", "enabled by hand");
    println!("named after {:.0?}", enabled.elapsed());

    main.change(
        &json!({"etcd": {"authSecretRef": {"name": "root"}}, "security": {"clientAutoTLS": true}}),
    );
    main.until("AuthenticationReady", "False", "the Secret root doesn't exist");
    shop.kubectl(&["create", "secret", "generic", "root", "--from-literal=password=first"]).ok();
    main.until_ready();
    let put = etcdctl(&main, &["put", "color", "blue", "--write-out=fields"]).ok();
    let revision = put.lines().find_map(|line| line.strip_prefix("\"Revision\" : ")).unwrap();
    etcdctl(&main, &["put", "color", "red"]).ok();
    set_value(&shop, "root", "password", "second");
    until_password_is(&main, "second");
    asked(&main, &["defragment", "main"]);
    let run = |arguments: &[&str]| {
        Output::run(
            &mut without_proxy(main.program(&[arguments, &["--namespace", &shop.name]].concat())),
            "",
        )
        .ok()
    };
    run(&["backup", "now", "main"]);
    run(&["restore", "main", "--yes", "--revision", revision]);
    until_password_is(&main, "second");
    assert!(etcdctl(&main, &["get", "color"]).ok().contains("blue"));
    main.until("BackupReady", "True", "every second from ");
    assert_eq!(value(&shop, "root", "password"), "second");

    main.change(&json!({"etcd": {"authSecretRef": null}}));
    eventually(SOON, "the condition is gone", || {
        main.condition("AuthenticationReady").0.is_empty()
    });
    main.until_ready();
    assert!(etcdctl(&main, &["auth", "status"]).ok().contains("false"));
}

/// Kamaji's chart makes such sources.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn source_whose_root_has_no_password_moves_and_stays_closed() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let authority = Authority::new("ca");
    let server = authority.sign_hosts(&[hosts(&shop, "src"), hosts(&shop, "main")].concat());
    let root = authority.sign("root");
    let apply_secret = |name: &str, pair: &Pair| {
        let files = json!({"ca.crt": authority.pem, "tls.crt": pair.chain, "tls.key": pair.key});
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": files
        });
        shop.apply(&secret.to_string());
    };
    for name in ["ca", "server", "main-server"] {
        apply_secret(name, &server);
    }
    for name in ["client", "main-client"] {
        apply_secret(name, &root);
    }

    let mut wanted = with_tls(spec(1, IMAGE_3_6));
    wanted["etcd"].as_object_mut().unwrap().remove("peerUrlTls");
    let source = Etcd::create(&shop, "src", &wanted);
    source.until_ready();
    let enable = "etcdctl put color blue && etcdctl user add root --no-password && \
                  etcdctl user add etcd-warden-app --no-password && etcdctl auth enable";
    source.script(0, enable).ok();

    let folder = tempfile::tempdir().unwrap();
    for (file, text) in [("ca", &authority.pem), ("crt", &root.chain), ("key", &root.key)] {
        std::fs::write(folder.path().join(file), text).unwrap();
    }
    let import = "etcd-warden import main -n shop --replicas 1 --insecure-transport=false \
                  --endpoints src-client.shop.svc:2379 --cacert ca --cert crt --key key \
                  | kubectl apply -f -";
    let imported = Output::run(&mut Shell::new(&shop, IMAGE_3_6).command(&folder, import), "");
    assert!(imported.stderr.contains("root has no password"), "{imported:?}");
    imported.ok();

    let main = Etcd::named(&shop, "main");
    main.until_joined();
    main.change(&json!({"etcd": {"bootstrapWithExistingCluster": null}}));
    main.until("SourcesLeft", "True", "");
    eventually(SOON, "the source knows that it has left", || {
        shop.kubectl(&["delete", "etcd/src", "--wait=false"]).attempt()
    });
    source.until_gone();
    main.until_ready();
    let authentication = || etcdctl(&main, &["auth", "status"]).ok();
    assert!(authentication().contains("true"));

    main.change(&json!({"security": {"authentication": {}}}));
    main.until("AuthenticationReady", "False", "etcdctl user delete etcd-warden-app");
    etcdctl(&main, &["user", "delete", "etcd-warden-app"]).ok();
    main.until("AuthenticationReady", "True", "root has no password");
    main.until_ready();

    let status = main.object()["status"].to_string();
    assert!(!status.contains("has changed the password"), "{status}");
    assert!(status.contains("root stays without a password"), "{status}");
    assert!(authentication().contains("true"));
    let user = format!("--user=etcd-warden-app:{}", value(&shop, "main-binding", "password"));
    assert!(etcdctl(&main, &[&user, "get", "color"]).ok().contains("blue"));
}
