//! No foreign request fails while etcd-warden is installed, broken, upgraded or removed.

use std::time::Duration;

use super::api_server_restarts::install_other_crds;
use crate::harness::chart::{Chart, IMAGE, kustomized};
use crate::harness::installed::{HOME, manifests, with_image};
use crate::harness::{
    Bed, Bystander, Etcd, IMAGE_3_6, Installed, Namespace, Options, Output, Shell, eventually, spec,
};
use crate::support::process;

const SOON: Duration = Duration::from_mins(2);

/// Waits until the policies are in force, and can or can't read Etcds.
fn until_policies_read_etcds(shop: &Namespace<'_>, can_read: bool) {
    shop.apply(r#"{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "ours", "labels": {"app.kubernetes.io/managed-by": "etcd-warden"}}}"#);
    eventually(SOON, "the policies have noticed", || {
        let output = shop.kubectl(&["delete", "secret/ours", "--dry-run=server"]);
        if can_read {
            output.status.success()
        } else {
            output.stderr.contains("failed to configure")
        }
    });
}

fn create_protected_etcd<'a>(shop: &'a Namespace<'a>) -> Etcd<'a> {
    let main = Etcd::create(shop, "main", &spec(1, IMAGE_3_6));
    shop.kubectl(&["annotate", "etcd/main", "etcd-warden.dev/deletion-protection=true"]).ok();
    main.until_ready();
    main
}

#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn wrong_order_of_installation_harms_no_bystander() {
    let installed = Installed::on(with_image(&Options::default()), &manifests("standalone"));
    let shop = installed.namespace();
    let bystander = Bystander::start(&installed.bed, &[&shop.name]);

    installed.apply("next-to-druid");
    until_policies_read_etcds(&shop, false);
    bystander.is_unharmed("next-to-druid without the CRD");
    installed.bed.apply(&kustomized("next-to-druid", &["warn-only"]));
    bystander.is_unharmed("warn-only without the CRD");

    installed.apply_again();
    installed.apply_definition();
    until_policies_read_etcds(&shop, true);
    bystander.is_unharmed("policies before the CRD");

    installed.validates();
    create_protected_etcd(&shop);
    bystander.is_unharmed("next to a protected Etcd");
    installed.remove();
    bystander.is_unharmed("removal with kustomize");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn outage_and_careless_removal_harm_no_bystander() {
    let installed = Installed::on(with_image(&Options::default()), "");
    let bed = &installed.bed;
    let shop = installed.namespace();
    let bystander = Bystander::start(bed, &[&shop.name]);
    Chart::package().apply(bed, "install", &["--create-namespace", "--wait"]).ok();
    installed.rejects();
    create_protected_etcd(&shop);
    bystander.is_unharmed("helm install, then healthy");

    install_other_crds(bed);
    for _ in 0..3 {
        bed.restart_api_server();
        until_policies_read_etcds(&shop, true);
    }
    bystander.is_unharmed("three API server restarts");

    installed.kubectl(&["scale", "deployments", "--all", "--replicas=0"]).ok();
    eventually(SOON, "the pods are gone", || {
        installed.kubectl(&["get", "pods", "--output=name"]).ok().is_empty()
    });
    bystander.is_unharmed("server and controller down");

    bed.kubectl(&["delete", "namespace", HOME, "--timeout=3m"]).ok();
    // The Etcd's finalizer would keep the CRD.
    bed.kubectl(&["delete", "validatingwebhookconfiguration/etcd-warden"]).ok();
    eventually(SOON, "the finalizer is removed", || {
        shop.kubectl(&[
            "patch",
            "etcd/main",
            "--type=merge",
            r#"--patch={"metadata":{"finalizers":null}}"#,
        ])
        .attempt()
    });
    bed.kubectl(&[
        "annotate",
        "crd/etcds.druid.gardener.cloud",
        "etcd-warden.dev/allow-deletion=true",
    ])
    .ok();
    bed.kubectl(&["delete", "crd/etcds.druid.gardener.cloud", "--timeout=2m"]).ok();
    bystander.is_unharmed("our namespace deleted, then the CRD");

    bed.restart_api_server();
    until_policies_read_etcds(&shop, false);
    bystander.is_unharmed("the same, after an API server restart");
}

#[test]
#[ignore = "needs a test bed and Git's history: tests/run rollouts"]
fn chart_upgrade_and_uninstall_harm_no_bystander() {
    let bed = Bed::with_options(&Options { control_plane: true, ..Options::default() });
    let bystander = Bystander::start(&bed, &["default"]);
    let install = format!(
        "manifests/chart/package {IMAGE} target; helm install etcd-warden target/*.tgz -n {HOME} \
         --create-namespace"
    );
    Chart::sources_of("0.4.0").run(&install, Some(&bed)).ok();

    let chart = Chart::package();
    chart.apply(&bed, "upgrade", &["--reset-then-reuse-values"]).ok();
    bystander.is_unharmed("chart upgrade from 0.4.0");
    chart.run(&format!("helm uninstall etcd-warden -n {HOME}"), Some(&bed)).ok();
    bystander.is_unharmed("helm uninstall");
}

#[test]
#[ignore = "needs a test bed and Git's history: tests/run rollouts"]
fn no_policy_of_0_5_0_outlasts_an_apply() {
    let bed = Bed::with_options(&Options { control_plane: true, ..Options::default() });
    let shop = bed.namespace();
    shop.kubectl(&["create", "secret", "generic", "foreign"]).ok();
    let is_deletable =
        || shop.kubectl(&["delete", "secret/foreign", "--dry-run=server"]).status.success();
    Chart::sources_of("0.5.0").run("kubectl apply -k manifests/standalone", Some(&bed)).ok();
    eventually(SOON, "that release blocks the deletion", || !is_deletable());

    bed.kubectl(&["apply", "--kustomize", &manifests("standalone")]).ok();
    eventually(SOON, "the new policies are in force", is_deletable);
    Bystander::start(&bed, &[&shop.name]).is_unharmed("applied over 0.5.0, without the CRD");

    bed.kubectl(&["delete", "--kustomize", &manifests("standalone"), "--wait=false"]).ok();
    let left = bed.kubectl(&["get", "validatingadmissionpolicies", "--output=name"]).ok();
    assert!(!left.contains("etcd-warden"), "{left}");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn shared_namespace_is_left_as_it_was() {
    let installed = Installed::on(with_image(&Options::default()), "");
    let bed = &installed.bed;
    let platform = Namespace::new(bed, "platform".to_owned());
    let bystander = Bystander::start(bed, &["platform"]);
    let describe = || {
        let objects = "all,secrets,configmaps,serviceaccounts,roles,rolebindings,pdb,quota,leases";
        let names = platform.kubectl(&["get", objects, "--output=name"]).ok();
        let lasting: String = names.lines().filter(|name| !name.contains("round")).collect();
        lasting + &bed.kubectl(&["get", "namespace/platform", "--output=json"]).ok()
    };
    bystander.is_unharmed("before the installation");
    let before = describe();

    let sources = Chart::sources();
    let overlay = format!(
        "cat >kustomization.yaml <<Y
resources: [etcd-warden/manifests/standalone]
components: [etcd-warden/manifests/components/existing-namespace]
Y
{}",
        Shell::block("Install into another namespace", 0)
    );
    installed.apply_definition();
    sources
        .run(
            &format!("mkdir etcd-warden; mv manifests etcd-warden\n{overlay}kubectl apply -k ."),
            Some(bed),
        )
        .ok();
    installed.rejects();
    let shop = installed.namespace();
    Etcd::create(&shop, "main", &spec(1, IMAGE_3_6)).until_ready();
    let critical = r#"--overrides={"spec":{"schedulerName":"none","priorityClassName":"system-cluster-critical"}}"#;
    for number in 0..25 {
        platform.kubectl(&["run", &format!("round-{number}"), "--image", IMAGE_3_6, critical]).ok();
    }
    bystander.is_unharmed("in our namespace");

    sources.run(Shell::block("Uninstall with kustomize", 0), Some(bed)).ok();
    sources.run(Shell::block("Leave a shared namespace", 0), Some(bed)).ok();
    bystander.is_unharmed("after we have left");
    assert_eq!(describe(), before);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn webhook_alone_rejects_and_records() {
    let installed = Installed::on(with_image(&Options::default()), &manifests("webhook-only"));
    let shop = Namespace::new(&installed.bed, "shop".to_owned());
    installed.bed.install_etcd_crd();
    installed.apply_again();
    installed.validates();

    let stderr = shop
        .kubectl(&["apply", "--filename", &manifests("../examples/join-broken.yaml")])
        .rejected();

    assert!(stderr.contains("[bootstrap-peer-url-scheme]"), "{stderr}");
    eventually(SOON, "the audit log has the rejection", || {
        let list =
            ["audit", "list", "-", "--decision=rejected", "--rule=bootstrap-peer-url-scheme"];
        Output::run(process::program().args(list), &installed.logs()).stdout.contains("shop/orders")
    });
}
