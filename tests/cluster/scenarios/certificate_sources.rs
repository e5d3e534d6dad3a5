//! Helm changes the source of the server's certificate, and its network, while a client creates
//! Etcds.

use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use super::cert_manager::run_cert_manager;
use crate::harness::chart::Chart;
use crate::harness::installed::with_image;
use crate::harness::{Installed, Load, Options};
use crate::support::pem::Authority;

const PACE: Duration = Duration::from_millis(100);

fn install(chart: &Chart, options: &Options<'_>) -> Installed {
    let installed = Installed::on(with_image(options), "");
    installed.apply_definition();
    chart
        .apply(
            &installed.bed,
            "install",
            &["--create-namespace", "--set=nextToDruid=true", "--wait"],
        )
        .ok();
    installed.rejects();
    installed
}

/// Upgrades to these values, and runs the commands that the chart names if it refuses. Returns the
/// chart's notes.
fn upgrade(installed: &Installed, chart: &Chart, values: &Value) -> String {
    let mut all = json!({"nextToDruid": true, "server": {"flags": {"drain-time": "5s"}}});
    json_patch::merge(&mut all, values);
    let all =
        all.as_object().unwrap().iter().map(|(key, value)| format!("--set-json={key}={value}"));
    let arguments: Vec<String> = all.chain(["--wait".to_owned()]).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let revision =
        || installed.kubectl(&["get", "secrets", "--selector=owner=helm", "--output=name"]).ok();

    for _ in 0..3 {
        let before = revision();
        let rejection = match chart.apply(&installed.bed, "upgrade", &arguments).attempt() {
            Ok(notes) => {
                installed.rolled_out();
                return notes;
            }
            Err(rejection) => rejection,
        };

        assert!(rejection.contains("repeat this upgrade"), "{rejection}");
        assert_eq!(revision(), before, "{rejection}");
        for command in rejection.lines().filter(|line| line.starts_with("  ")) {
            chart.run(&format!("cd target; {command}"), Some(&installed.bed)).ok();
        }
    }

    panic!("the chart keeps refusing {values}");
}

fn change_in_every_direction(chart: &Chart, helm: &str) {
    let installed = install(chart, &Options::default());
    let _cert_manager = run_cert_manager(&installed.bed);
    let authority = Authority::new("own CA");
    let directory = tempfile::tempdir().unwrap();
    let (certificate, key) =
        authority.sign_host("etcd-warden.etcd-warden.svc").write(directory.path(), "own");
    let pair = ["--cert", certificate.to_str().unwrap(), "--key", key.to_str().unwrap()];
    installed.kubectl(&[&["create", "secret", "tls", "own"], &pair[..]].concat()).ok();

    let values = json!({
        "self-managed": {"server": {"flags": {"ca-settle-time": "3s"}}},
        "cert-manager": {"certManager": true},
        "files": {"webhooks": {"caBundle": authority.pem}, "server": {
            "flags": {
                "certificates": "files",
                "tls-cert": "/own/tls.crt",
                "tls-key": "/own/tls.key"
            },
            "volumes": [{"name": "own", "secret": {"secretName": "own"}}],
            "volumeMounts": [{"name": "own", "mountPath": "/own"}]}},
    });

    for source in ["files", "cert-manager", "self-managed", "cert-manager", "files", "self-managed"]
    {
        let shop = installed.namespace();
        let load = Load::paced(&shop, PACE);
        let notes = upgrade(&installed, chart, &values[source]);
        assert_eq!(notes.contains("NEXT STEP"), source != "self-managed", "{notes}");

        // The second one is like any later upgrade.
        for _ in 0..2 {
            assert!(!upgrade(&installed, chart, &values[source]).contains("NEXT STEP"));
        }

        load.ended().said(&format!("{helm} changes to {source}")).nothing_failed();
        for kind in ["validatingwebhookconfiguration", "mutatingwebhookconfiguration"] {
            let configuration = installed.registration(kind);
            let is_injected =
                configuration["metadata"]["annotations"]["cert-manager.io/inject-ca-from"]
                    .is_string();
            assert_eq!(is_injected, source == "cert-manager");

            for webhook in configuration["webhooks"].as_array().unwrap() {
                let bundle = BASE64_STANDARD
                    .decode(webhook["clientConfig"]["caBundle"].as_str().unwrap())
                    .unwrap();
                let authorities = String::from_utf8(bundle).unwrap().matches("BEGIN").count();
                assert_eq!(authorities, if source == "self-managed" { 2 } else { 1 }, "{source}");
            }
        }
    }
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn helm_3_changes_the_certificates_source() {
    change_in_every_direction(&Chart::package().with_helm_3(), "Helm 3");
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn helm_4_changes_the_certificates_source() {
    change_in_every_direction(&Chart::package(), "Helm 4");
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn host_network_survives_a_rollout_on_two_nodes() {
    let chart = Chart::package();
    let installed = install(&chart, &Options { two_nodes: true, ..Options::default() });
    let shop = installed.namespace();
    let load = Load::paced(&shop, PACE);

    for round in [1, 2] {
        upgrade(
            &installed,
            &chart,
            &json!({"hostNetwork": true, "server": {"podAnnotations": {"round": round}}}),
        );
    }

    load.ended().said("two rollouts in the nodes' network").nothing_failed();
    assert_eq!(
        installed.kubectl(&["get", "pods", "--output=jsonpath={.items[*].spec.hostNetwork}"]).ok(),
        "true true"
    );
}
