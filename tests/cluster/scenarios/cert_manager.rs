//! Certificates that the real controllers of cert-manager issue.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::operations::refused;
use super::security::{refresh_writer, set_value, settle, until_password_is, value};
use super::users::{Application, CERTIFICATE, until_orders_can_write};
use crate::harness::certificates::until_mounted;
use crate::harness::{
    Bed, Etcd, Follow, IMAGE_3_6, Installed, Namespace, Writer, eventually, part, secure,
};

const SOON: Duration = Duration::from_mins(2);

/// Installs cert-manager's CRDs, and runs its controllers until the result is dropped.
pub(super) fn run_cert_manager(bed: &Bed) -> Follow {
    let built = part("cert-manager");
    bed.kubectl(&["apply", "--server-side", "--filename", built.to_str().unwrap()]).ok();
    eventually(SOON, "its resources are served", || {
        bed.kubectl(&["get", "certificates,certificaterequests,issuers,clusterissuers"]).attempt()
    });
    let mut program = Command::new(built.join("cert-manager"));
    Follow::program(program.env_clear().env("KUBECONFIG", bed.kubeconfig()).stderr(Stdio::null()))
}

/// Creates an Issuer with a CA of its own, as cert-manager's documentation describes it, and waits
/// for the CA.
fn issuer(shop: &Namespace<'_>, name: &str) {
    let object = |kind: &str, name: &str, spec: Value| {
        json!({
            "apiVersion": "cert-manager.io/v1",
            "kind": kind,
            "metadata": {"name": name},
            "spec": spec
        })
    };
    let items = [
        object("Issuer", "self-signed", json!({"selfSigned": {}})),
        object(
            "Certificate",
            name,
            json!({
                "isCA": true,
                "commonName": name,
                "secretName": name,
                "issuerRef": {"name": "self-signed"}
            }),
        ),
        object("Issuer", name, json!({"ca": {"secretName": name}})),
    ];
    shop.apply(&json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string());
    until_issued(shop, name);
}

fn until_issued(shop: &Namespace<'_>, secret: &str) {
    eventually(SOON, &format!("cert-manager has issued {secret}"), || {
        shop.kubectl(&["get", "secret", secret]).attempt()
    });
}

/// Checks that the former and the new binding both work during the overlap, and only the new one
/// after it.
fn change_source(main: &Etcd<'_>, issuer: &Value) {
    let shop = main.shop;
    let overlap = |end: &str| {
        shop.kubectl(&["annotate", "etcd/main", &format!("etcd-warden.dev/client-ca-overlap{end}")])
            .ok()
    };
    let (former, certificate) =
        (Application::with(shop, "main-binding"), value(shop, "main-binding", "tls.crt"));
    main.change(&json!({"security": {"tls": {"issuerRef": issuer}}}));
    main.until_within(2 * SOON, "TLSReady", "False", "clients have until");
    eventually(SOON, "applications have another certificate", || {
        value(shop, "main-binding", "tls.crt") != certificate
    });
    refresh_writer(shop);

    let new = Application::with(shop, "main-binding");
    for application in [&former, &new] {
        application.etcdctl(CERTIFICATE, "put during overlap").ok();
    }

    overlap("=0s");
    settle(main);
    overlap("-");
    new.etcdctl(CERTIFICATE, "put after overlap").ok();
    former
        .etcdctl(&format!("{CERTIFICATE} --insecure-skip-tls-verify"), "put after overlap")
        .rejected();
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn cert_manager_issues_renews_and_is_replaced_under_writes() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let mut wanted = secure(3, IMAGE_3_6);
    wanted["security"]["tls"] =
        json!({"issuerRef": {"name": "clients"}, "peerIssuerRef": {"name": "peers"}});
    wanted["security"]["authentication"]["users"] =
        json!([{"name": "orders", "readWrite": ["/orders/"]}]);
    wanted["etcd"]["enableGRPCGateway"] = true.into();
    let main = Etcd::create(&shop, "main", &wanted);
    main.until("TLSReady", "False", "cert-manager");

    let _running = run_cert_manager(&installed.bed);
    main.until("TLSReady", "False", "cert-manager hasn't issued the Certificate");
    issuer(&shop, "clients");
    issuer(&shop, "peers");
    main.until_ready();
    assert_eq!(value(&shop, "main-binding", "ca.crt"), value(&shop, "clients", "tls.crt"));
    until_orders_can_write(&shop);
    assert!(refused(&main, &["rotate-ca", "main"]).contains("has no CA of the controller"));
    let (writer, pods) =
        (Writer::for_etcd(&main, 1), [0, 1, 2].map(|ordinal| main.pod_uid(ordinal)));

    let selector = "--selector=app.kubernetes.io/part-of=main";
    let names = shop
        .kubectl(&["get", "certificates", selector, "--output=jsonpath={.items[*].metadata.name}"])
        .ok();
    let renewed: Vec<(&str, String)> = names
        .split(' ')
        .map(|name| {
            let before = value(&shop, name, "tls.crt");
            renew(&shop, name);
            let renewed = || Some(value(&shop, name, "tls.crt")).filter(|after| *after != before);
            (name, eventually(SOON, "it is renewed", renewed))
        })
        .collect();
    assert_eq!(renewed.len(), 6, "{names}");
    let of = |part: &str| &renewed.iter().find(|(name, _)| name.contains(part)).unwrap().1;
    eventually(SOON, "applications have it", || {
        value(&shop, "main-binding", "tls.crt") == *of("-app-cert")
    });
    until_mounted(&shop, "main-0", "/var/etcd/ssl/server/tls.crt", of("-server"));
    let address = format!("{}:2379", main.pod(0)["status"]["podIP"].as_str().unwrap());
    eventually(SOON, "the member presents it", || {
        let shown =
            Command::new("openssl").args(["s_client", "-connect", &address]).output().unwrap();
        String::from_utf8_lossy(&shown.stdout).contains(of("-server").trim_end())
    });
    settle(&main);
    assert_eq!([0, 1, 2].map(|ordinal| main.pod_uid(ordinal)), pods);

    // The peers' CA gets a new key, and signs their certificate.
    let former = value(&shop, "peers", "tls.crt");
    shop.kubectl(&["delete", "secret", "peers"]).ok();
    until_issued(&shop, "peers");
    let peers = names.split(' ').find(|name| name.contains("-peer")).unwrap();
    shop.kubectl(&["delete", "secret", peers]).ok();
    let authority = value(&shop, "peers", "tls.crt");
    assert_ne!(authority, former);
    eventually(5 * SOON, "the peers trust only the new CA", || {
        assert_eq!(main.condition("Ready").0, "True");
        value(&shop, "main-peer-bundle", "ca.crt") == authority
    });
    settle(&main);

    // The peers move to another issuer.
    issuer(&shop, "new-peers");
    main.change(&json!({"security": {"tls": {"peerIssuerRef": {"name": "new-peers"}}}}));
    eventually(5 * SOON, "the peers trust only the new issuer", || {
        assert_eq!(main.condition("Ready").0, "True");
        value(&shop, "main-peer-bundle", "ca.crt") == value(&shop, "new-peers", "tls.crt")
    });
    settle(&main);

    // Applications move to another issuer, and then to the controller's CA.
    issuer(&shop, "others");
    for issuer in [json!({"name": "others"}), Value::Null] {
        change_source(&main, &issuer);
    }
    writer.until_more_than(writer.count() + 5);
    println!("the longest pause of writes was {:.1?}", writer.longest_pause());
    writer.nothing_is_lost_by(&main, 0);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn idle_etcd_notices_a_renewal_and_a_password() {
    // Without a watch, an idle Etcd would wait minutes for its member's next report.
    const WATCHED: Duration = Duration::from_secs(30);
    // Until then, the controller follows up on its last change.
    const UNTIL_IDLE: Duration = Duration::from_secs(20);
    let installed = Installed::start_with_controller();
    let shop = installed.namespace();
    let _running = run_cert_manager(&installed.bed);
    issuer(&shop, "clients");
    let mut wanted = secure(1, IMAGE_3_6);
    wanted["security"]["tls"] = json!({"issuerRef": {"name": "clients"}});
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    main.until("AuthenticationReady", "True", "");

    std::thread::sleep(UNTIL_IDLE);
    let before = value(&shop, "main-binding", "tls.crt");
    let began = Instant::now();
    renew(&shop, "main-app-cert");
    eventually(WATCHED, "applications have the certificate", || {
        value(&shop, "main-binding", "tls.crt") != before
    });
    println!("a renewed certificate was noticed after {:.1?}", began.elapsed());

    std::thread::sleep(UNTIL_IDLE);
    let applied = || main.object()["status"]["authenticationRevision"].take();
    let before = applied();
    let began = Instant::now();
    set_value(&shop, "main-root", "password", "another");
    eventually(WATCHED, "the members are to get the password", || {
        main.condition("AuthenticationReady").0 != "True" || applied() != before
    });
    println!("a changed password was noticed after {:.1?}", began.elapsed());
    until_password_is(&main, "another");
}

/// Writes what `cmctl renew` does.
fn renew(shop: &Namespace<'_>, certificate: &str) {
    let issuing = json!([{
        "op": "add",
        "path": "/status/conditions/-",
        "value": {"type": "Issuing", "status": "True"}
    }]);
    shop.kubectl(&[
        "patch",
        "certificate",
        certificate,
        "--subresource=status",
        "--type=json",
        &format!("--patch={issuing}"),
    ])
    .ok();
}
