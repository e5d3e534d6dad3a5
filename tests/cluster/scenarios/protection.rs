//! The policies about the deletion of PVCs and Secrets. Only an API server runs, so the tests write
//! the status.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::chart::{kustomized, objects};
use crate::harness::{
    Bed, Etcd, IMAGE_3_6, Installed, Namespace, Output, Shell, eventually, secure,
};

/// The API server looks for the CRD of a policy's parameters every 30 s.
const SOON: Duration = Duration::from_mins(2);
const PROTECTION: &str = "etcd-warden.dev/deletion-protection";
const TIME: &str = "2026-12-20T10:00:00Z";
const READY: [&str; 3] = ["Votes"; 3];

/// What the API server says to a deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Allowed,
    Warned,
    Rejected,
    /// Rejected, since a policy can't read Etcds.
    Unconfigured,
}
use Verdict::{Allowed, Rejected, Unconfigured, Warned};

/// The arguments of `report`, and the verdicts for the PVCs with these ordinals.
type Row<'a> = (&'a [&'a str], bool, &'a str, &'a [(u32, Verdict)]);

/// Applies the policies of an installation with these components, and nothing else of it.
fn install(bed: &Bed, components: &[&str]) {
    let all = objects(&kustomized("standalone", components));
    let policies = all.iter().filter(|(name, _)| name.starts_with("ValidatingAdmissionPolicy"));
    let items: Vec<&Value> = policies.map(|(_, object)| object).collect();
    bed.apply(&json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string());
}

/// Waits for a verdict, since the API server reads policies and Etcds from caches.
#[track_caller]
fn expect(shop: &Namespace<'_>, arguments: &str, expected: Verdict) {
    expect_of(shop, "delete", arguments, expected);
}

#[track_caller]
fn expect_of(shop: &Namespace<'_>, verb: &str, arguments: &str, expected: Verdict) {
    let command: Vec<&str> =
        [verb, "--dry-run=server"].into_iter().chain(arguments.split(' ')).collect();
    eventually(SOON, &format!("{arguments} is {expected:?}"), || {
        let output = shop.kubectl(&command);
        let verdict = match (output.status.success(), output.stderr.contains("Warning: ")) {
            (true, false) => Some(Allowed),
            (true, true) => Some(Warned),
            (false, _) if output.stderr.contains("failed to configure") => Some(Unconfigured),
            (false, _) => output.stderr.contains("the Etcd main").then_some(Rejected),
        };
        if verdict == Some(expected) { Ok(()) } else { Err(output.stderr) }
    });
}

fn protect(shop: &Namespace<'_>, value: &str) {
    shop.kubectl(&["annotate", "--overwrite", "etcd", "main", &format!("{PROTECTION}={value}")])
        .ok();
}

/// Writes a status from the reason of each member, and that of `DataVolumesReady`.
fn report(shop: &Namespace<'_>, reasons: &[&str], has_quorum: bool, volumes: &str) {
    let member = |(ordinal, reason): (usize, &&str)| {
        let status = if *reason == "Votes" { "Ready" } else { "NotReady" };
        json!({
            "name": format!("p-main-{ordinal}"),
            "status": status,
            "reason": reason,
            "lastTransitionTime": TIME
        })
    };
    let condition = |kind: &str, holds: bool, reason: &str| {
        let status = if holds { "True" } else { "False" };
        json!({
            "type": kind,
            "status": status,
            "reason": reason,
            "message": "",
            "lastTransitionTime": TIME,
            "lastUpdateTime": TIME
        })
    };

    let members: Vec<Value> = reasons.iter().enumerate().map(member).collect();
    let conditions =
        [condition("Ready", has_quorum, "Any"), condition("DataVolumesReady", false, volumes)];
    let patch = json!({"status": {"members": members, "conditions": conditions}}).to_string();
    shop.kubectl(&[
        "patch",
        "etcd",
        "main",
        "--subresource=status",
        "--type=merge",
        "--patch",
        &patch,
    ])
    .ok();
}

/// Creates a PVC without labels, as a person does for a restored volume.
fn create_claim(shop: &Namespace<'_>, name: &str, is_bound: bool) {
    let spec = json!({
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}},
        "volumeName": is_bound.then_some(name),
    });
    let claim = json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": name},
        "spec": spec
    });
    shop.apply(&claim.to_string());
}

/// Creates a Secret. With an Etcd, it has the labels of the controller.
fn create_secret(shop: &Namespace<'_>, name: &str, etcd: Option<&str>) {
    let labels = etcd.map(|etcd| {
        json!({
            "app.kubernetes.io/managed-by": "etcd-warden",
            "app.kubernetes.io/part-of": etcd
        })
    });
    shop.apply(
        &json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "labels": labels}})
            .to_string(),
    );
}

#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn policies_guard_the_data_and_nothing_else() {
    for minor in ["1.30", "1.36"] {
        let installed = Installed::on(Bed::control_plane(minor), "");
        let shop = installed.bed.namespace();
        install(&installed.bed, &[]);
        leftovers_need_the_manuals_step_without_the_crd(&shop);
        installed.apply_definition();
        install(&installed.bed, &[]);

        let named = |name: &str| json!({"name": name});
        let spec = json!({
            "replicas": 3, "memberNamePrefix": "p", "volumeClaimTemplate": "data",
            "security": {
                "tls": {"caSecretName": "old-ca"},
                "authentication": {"users": [{"name": "orders", "read": ["/"]}]}
            },
            "etcd": {
                "authSecretRef": named("old-root"),
                "peerUrlTls": {"tlsCASecretRef": named("ca"), "serverTLSSecretRef": named("peers")}
            },
            "backup": {
                "store": {
                    "provider": "aws",
                    "container": "backups",
                    "prefix": "main",
                    "secretRef": named("store")
                }
            },
        });

        Etcd::create(&shop, "main", &spec);
        protect(&shop, "true");
        claims_go_only_with_a_quorum_of_others(&shop);
        needed_secrets_stay(&shop);
        stateful_set_keeps_its_pods_and_pvcs(&shop);
        members_keep_the_labels_that_select_them(&shop);
        components_decide_who_is_protected(&shop);
        a_deleted_namespace_keeps_them_until_the_etcd_is_gone(&shop);
    }
}

fn create_stateful_set(shop: &Namespace<'_>, name: &str, manager: &str) {
    let labels = json!({"app.kubernetes.io/managed-by": manager});
    let template = json!({
        "metadata": {"labels": labels},
        "spec": {"containers": [{"name": "etcd", "image": IMAGE_3_6}]}
    });
    let spec = json!({
        "replicas": 3,
        "selector": {"matchLabels": labels},
        "updateStrategy": {"type": "OnDelete"},
        "template": template
    });
    let metadata = json!({"name": name, "labels": labels});

    shop.apply(
        &json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": metadata, "spec": spec})
            .to_string(),
    );
}

/// etcd-druid's Service has the annotations only after a hand-back, and they don't count then.
fn peer_service_protects_unlabelled_data(shop: &Namespace<'_>, manager: &str) {
    let labels = json!({
        "app.kubernetes.io/managed-by": manager,
        "app.kubernetes.io/part-of": "main",
        "app.kubernetes.io/component": "etcd-peer-service",
    });
    let annotations =
        json!({PROTECTION: "true", "etcd-warden.dev/needs": "pvc/data-main-0,secret/store"});
    let metadata = json!({"name": "main-peer", "labels": labels, "annotations": annotations});
    shop.apply(
        &json!({
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": metadata,
            "spec": {"clusterIP": "None"}
        })
        .to_string(),
    );
    create_stateful_set(shop, "main", manager);
    for (claim, secret) in [("data-main-0", "store"), ("other-0", "other")] {
        create_claim(shop, claim, true);
        create_secret(shop, secret, None);
    }
    let annotate = |annotation: &str| {
        shop.kubectl(&["annotate", "--overwrite", "service/main-peer", annotation]).ok()
    };
    let is_ours = manager == "etcd-warden";
    let if_listed = if is_ours { Rejected } else { Allowed };

    for (protection, verdict) in [("true", if_listed), ("false", Allowed)] {
        annotate(&format!("{PROTECTION}={protection}"));
        expect(shop, "pvc/data-main-0", verdict);
        expect(shop, "secret/store", verdict);
        expect_of(shop, "scale", "statefulset/main --replicas=0", verdict);
        expect(shop, "pvc/other-0 secret/other", Allowed);
    }
    annotate("etcd-warden.dev/uses-deleted-pvc=true");
    expect_of(shop, "scale", "statefulset/main --replicas=0", if_listed);

    shop.bed.kubectl(&["delete", "namespace", &shop.name, "--wait=false"]).ok();
    expect(shop, "pvc/data-main-0", Rejected);
    expect(shop, "secret/store", Rejected);
    expect(shop, "pvc/other-0", Allowed);
    expect(shop, "secret/other", if is_ours { Allowed } else { Rejected });
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn protected_etcd_holds_no_foreign_object_of_its_name() {
    let shop = Installed::with_controller().namespace();
    create_stateful_set(&shop, "main", "Helm");
    create_claim(&shop, "main-main-0", true);
    shop.kubectl(&["label", "pvc/main-main-0", "app=redis"]).ok();
    Etcd::create(&shop, "main", &secure(1, IMAGE_3_6));
    protect(&shop, "true");
    expect(&shop, "secret/main-ca", Rejected);

    expect_of(&shop, "scale", "statefulset/main --replicas=0", Allowed);
    expect_of(&shop, "patch", r#"statefulset/main --patch={"spec":{"replicas":2}}"#, Allowed);
    expect(&shop, "pvc/main-main-0", Allowed);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn foreign_service_takes_no_protection_from_a_pvc() {
    let shop = Installed::with_controller().namespace();
    shop.kubectl(&["create", "service", "clusterip", "main-peer", "--clusterip=None"]).ok();
    create_claim(&shop, "main-main-0", true);
    shop.kubectl(&["label", "pvc/main-main-0", "team=shop"]).ok();
    let main = Etcd::create(&shop, "main", &secure(1, IMAGE_3_6));
    main.until("Stalled", "Unknown", "isn't this Etcd's");

    protect(&shop, "true");

    expect(&shop, "pvc/main-main-0", Rejected);
}

fn stateful_set_keeps_its_pods_and_pvcs(shop: &Namespace<'_>) {
    create_stateful_set(shop, "main", "etcd-warden");
    create_stateful_set(shop, "other", "Helm");
    for spec in [
        json!({"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}),
        json!({"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}}),
        json!({"ordinals": {"start": 1}}),
        json!({"updateStrategy": {"type": "RollingUpdate"}}),
    ] {
        let patch = |name| {
            shop.kubectl(&[
                "patch",
                "statefulset",
                name,
                "--patch",
                &json!({"spec": spec}).to_string(),
            ])
        };
        assert!(patch("main").rejected().contains("of an Etcd"));
        patch("other").ok();
    }

    let set_finalizers = |all: &[&str]| {
        let patch = json!({"metadata": {"finalizers": all}}).to_string();
        shop.kubectl(&["patch", "etcd", "main", "--type=merge", "--patch", &patch]).ok();
    };
    expect_of(shop, "scale", "statefulset/main --replicas=0", Allowed);
    set_finalizers(&["etcd-warden.dev/leave"]);

    for (protection, verdict) in [("false", Warned), ("true", Rejected)] {
        protect(shop, protection);
        expect_of(shop, "scale", "statefulset/main --replicas=0", verdict);
        expect_of(shop, "patch", r#"statefulset/main --patch={"spec":{"replicas":2}}"#, verdict);
    }

    expect_of(shop, "scale", "statefulset/main --replicas=4", Allowed);
    expect_of(shop, "scale", "statefulset/other --replicas=0", Allowed);
    deleted_claim_keeps_its_pod_and_finalizer(shop);
    set_finalizers(&[]);
}

fn members_keep_the_labels_that_select_them(shop: &Namespace<'_>) {
    shop.kubectl(&["create", "serviceaccount", "a-b"]).ok();
    let metadata =
        json!({"name": "a-b-10", "labels": {"app.kubernetes.io/managed-by": "etcd-warden"}});
    let spec =
        json!({"serviceAccountName": "a-b", "containers": [{"name": "etcd", "image": IMAGE_3_6}]});
    shop.apply(
        &json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}).to_string(),
    );

    for (key, right) in [("part-of", "a-b"), ("component", "etcd-statefulset")] {
        let label = |change: &str| {
            shop.kubectl(&[
                "label",
                "--overwrite",
                "pod/a-b-10",
                &format!("app.kubernetes.io/{key}{change}"),
            ])
        };
        label("=wrong").ok();
        label(&format!("={right}")).ok();

        for change in ["=wrong", "-"] {
            assert!(label(change).rejected().contains("find its members"));
        }
    }

    shop.kubectl(&["label", "pod/a-b-10", "team=storage"]).ok();
}

fn deleted_claim_keeps_its_pod_and_finalizer(shop: &Namespace<'_>) {
    let drop_finalizer =
        |name: &str| format!(r#"pvc/{name} --patch={{"metadata":{{"finalizers":null}}}}"#);
    protect(shop, "false");
    report(shop, &READY, true, "ClaimDeleted");
    expect_of(shop, "scale", "statefulset/main --replicas=0", Rejected);
    expect_of(shop, "patch", &drop_finalizer("data-main-3"), Rejected);
    expect_of(shop, "patch", &drop_finalizer("other-0"), Allowed);
    expect_of(shop, "label", "pvc/data-main-3 pvc/data-main-0 a=b", Allowed);

    let kubernetes = "--as=system:kube-controller-manager --as-group=system:masters";
    expect_of(shop, "patch", &format!("{} {kubernetes}", drop_finalizer("data-main-3")), Allowed);
    protect(shop, "true");
    report(shop, &READY, true, "Any");
    expect_of(shop, "patch", &drop_finalizer("data-main-3"), Allowed);
}

/// Takes the manual's step for a cluster without the CRD.
pub(super) fn disable_policies(shop: &Namespace<'_>) {
    Shell::new(shop, IMAGE_3_6).follow("If a policy can't read Etcds", 0);
}

/// Without the CRD, the policies are in the same state as in an API server that has just started.
fn leftovers_need_the_manuals_step_without_the_crd(shop: &Namespace<'_>) {
    create_claim(shop, "other-0", true);
    create_secret(shop, "other", None);
    eventually(SOON, "the policies are heeded", || {
        let create = "create secret generic probe --dry-run=server \
                      --as=system:serviceaccount:etcd-warden:etcd-warden-controller \
                      --as-group=system:masters";
        shop.kubectl(&create.split(' ').collect::<Vec<_>>())
            .stderr
            .contains("ValidatingAdmissionPolicy")
    });
    create_claim(shop, "leftover-0", true);
    create_secret(shop, "leftover", Some("gone"));
    create_secret(shop, "release", None);
    shop.kubectl(&["label", "secret/release", "owner=helm"]).ok();
    let adopt = "pvc/leftover-0 app.kubernetes.io/managed-by=etcd-druid";
    expect(shop, "secret/leftover", Unconfigured);
    expect_of(shop, "label", adopt, Unconfigured);
    expect_of(shop, "label", "pvc/other-0 a=b", Allowed);
    expect(shop, "pvc/other-0 secret/other secret/release", Allowed);
    for manager in ["etcd-warden", "etcd-druid"] {
        peer_service_protects_unlabelled_data(&shop.bed.namespace(), manager);
    }
    install(shop.bed, &["warn-only"]);
    expect_of(shop, "label", adopt, Allowed);
    install(shop.bed, &[]);
    expect_of(shop, "label", adopt, Unconfigured);

    disable_policies(shop);
    expect_of(shop, "label", adopt, Allowed);
    shop.kubectl(&["label", "pvc/leftover-0", "app.kubernetes.io/managed-by=etcd-druid"]).ok();
    expect(shop, "pvc/other-0 pvc/leftover-0 secret/other secret/leftover", Allowed);
}

fn claims_go_only_with_a_quorum_of_others(shop: &Namespace<'_>) {
    for name in ["data-main-0", "data-main-1", "data-main-2", "data-main-3", "data-main-0-scratch"]
    {
        create_claim(shop, name, true);
    }
    create_claim(shop, "data-main-4", false);
    // Without a status, nothing shows another copy.
    expect(shop, "pvc/data-main-0", Rejected);
    expect(shop, "pvc/other-0 pvc/data-main-0-scratch pvc/data-main-4", Allowed);
    let controller =
        "--as=system:serviceaccount:etcd-warden:etcd-warden-controller --as-group=system:masters";
    expect(shop, &format!("pvc/data-main-0 {controller}"), Allowed);

    // Each row changes its first verdict, which shows that the API server has seen the status.
    let rows: [Row<'_>; 9] = [
        (&READY, true, "Any", &[(3, Allowed), (0, Rejected), (1, Rejected), (2, Rejected)]),
        (&["Hibernated"; 3], false, "Any", &[(3, Rejected), (0, Rejected)]),
        (
            &["Votes", "Votes", "DataLost"],
            true,
            "Any",
            &[(2, Allowed), (0, Rejected), (1, Rejected)],
        ),
        (&["Votes", "Votes", "DataLost"], true, "ClaimDeleted", &[(2, Rejected)]),
        (
            &["Votes", "Removed", "Removed"],
            true,
            "Any",
            &[(2, Allowed), (1, Allowed), (0, Rejected)],
        ),
        (&["Votes", "NoPod", "DataLost"], true, "Any", &[(2, Rejected), (1, Rejected)]),
        (
            &["Votes", "Votes", "NoPod", "NoPod", "Votes"],
            true,
            "Any",
            &[(2, Allowed), (3, Allowed)],
        ),
        (&["Votes", "Votes", "DataLost"], false, "Any", &[(2, Rejected)]),
        (&["Votes"], true, "Any", &[(1, Allowed), (0, Rejected)]),
    ];
    for (members, has_quorum, volumes, verdicts) in rows {
        report(shop, members, has_quorum, volumes);
        for (ordinal, verdict) in verdicts {
            expect(shop, &format!("pvc/data-main-{ordinal}"), *verdict);
        }
    }

    report(shop, &READY, true, "Any");
    expect(shop, "pvc/data-main-2", Rejected);
    shop.kubectl(&["delete", "pvc", "--all", "--wait=false"]).rejected();
    let collection = format!("/api/v1/namespaces/{}/persistentvolumeclaims", shop.name);
    assert!(!shop.bed.api().delete(&collection).is_ok());
    let deleted = "--output=jsonpath={.items[?(@.metadata.deletionTimestamp)].metadata.name}";
    assert_eq!(
        shop.kubectl(&["get", "pvc", deleted]).ok(),
        "data-main-0-scratch data-main-3 data-main-4 leftover-0 other-0"
    );
}

fn needed_secrets_stay(shop: &Namespace<'_>) {
    for (name, etcd, verdict) in [
        ("main-agent-tls", Some("main"), Rejected),
        ("main-binding", Some("main"), Rejected),
        ("main-binding-orders", Some("main"), Rejected),
        ("old-ca", Some("old"), Rejected),
        ("old-root", Some("old"), Rejected),
        ("ca", None, Rejected),
        ("peers", None, Rejected),
        ("store", None, Rejected),
        ("main-agent-cert", None, Rejected),
        ("main-binding-removed", Some("main"), Allowed),
        ("main-token-key", Some("main"), Allowed),
        ("old-agent-tls", Some("old"), Allowed),
        ("data-main-0", None, Allowed),
    ] {
        create_secret(shop, name, etcd);
        expect(shop, &format!("secret/{name}"), verdict);
    }
}

fn components_decide_who_is_protected(shop: &Namespace<'_>) {
    let both =
        |verdict| ["pvc/data-main-0", "secret/store"].map(|object| expect(shop, object, verdict));
    install(shop.bed, &["warn-only"]);
    both(Warned);
    eventually(SOON, "the CRD's deletion only warns", || {
        let output =
            shop.bed.kubectl(&["delete", "crd/etcds.druid.gardener.cloud", "--dry-run=server"]);
        output.status.success() && output.stderr.contains("delete every Etcd")
    });
    install(shop.bed, &[]);
    both(Rejected);
    shop.kubectl(&["annotate", "etcd", "main", &format!("{PROTECTION}-")]).ok();
    both(Warned);
    expect(shop, "secret/other", Allowed);
    install(shop.bed, &["deletion-protection"]);
    both(Rejected);
    shop.kubectl(&["annotate", "etcd", "main", "confirmation.gardener.cloud/deletion=true"]).ok();
    both(Warned);
    protect(shop, "true");
    both(Rejected);
    protect(shop, "false");
    both(Warned);
}

fn a_deleted_namespace_keeps_them_until_the_etcd_is_gone(shop: &Namespace<'_>) {
    let kept = ["pvc/data-main-0", "secret/store", "secret/old-ca", "secret/main-token-key"];
    shop.bed.kubectl(&["delete", "namespace", &shop.name, "--wait=false"]).ok();
    for object in kept {
        expect(shop, object, Rejected);
    }

    expect(shop, "secret/other", Allowed);
    install(shop.bed, &["warn-only"]);
    expect(shop, "secret/main-token-key", Allowed);
    expect(shop, "pvc/data-main-0", Warned);
    install(shop.bed, &[]);
    expect(shop, "pvc/data-main-0", Rejected);
    shop.kubectl(&["delete", "etcd", "main"]).ok();
    expect(shop, &kept.join(" "), Allowed);
}

/// The policies read the status that the controller really writes.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_protected_cluster_keeps_its_volumes_and_is_repaired() {
    let shop = Installed::with_controller().namespace();
    let main = Etcd::create(&shop, "main", &secure(3, IMAGE_3_6));
    main.until_ready();
    protect(&shop, "true");
    expect(&shop, "pvc/main-main-0", Rejected);
    let all = ["delete", "pvc", "--selector=app.kubernetes.io/part-of=main", "--wait=false"];
    assert_eq!(shop.kubectl(&all).rejected().matches("of a ready member").count(), 3);
    expect(&shop, "secret/main-ca", Rejected);

    let replace = |arguments: &[&str]| {
        Output::run(
            &mut main.program(&[&["replace-member", "main", "-n", &shop.name], arguments].concat()),
            "",
        )
        .ok()
    };
    replace(&["main-1", "--delete-volume", "--yes"]);
    main.until_ready();
    shop.kubectl(&["label", "pvc/main-main-2", "app.kubernetes.io/managed-by-"]).ok();
    replace(&["main-2", "--new-volume", "--no-wait"]);
    eventually(SOON, "the member is out", || {
        main.object()["status"]["operations"].to_string().contains("kubectl delete pvc")
    });
    expect(&shop, "pvc/main-main-2", Allowed);
    shop.kubectl(&["delete", "pvc/main-main-2", "pod/main-2"]).ok();
    eventually(SOON, "it votes again", || main.voters(0).len() == 3);
    main.until_ready();

    main.change(&json!({"replicas": 0}));
    main.until("Ready", "Unknown", "hibernated");
    assert_eq!(shop.kubectl(&all).rejected().matches("the only copy").count(), 3);

    // No pod would keep these PVCs, so they need no annotation.
    shop.kubectl(&["annotate", "etcd/main", "etcd-warden.dev/deletion-protection-"]).ok();
    expect(&shop, "secret/main-ca", Warned);
    expect(&shop, "pvc/main-main-0", Rejected);
    protect(&shop, "false");
    expect(&shop, "pvc/main-main-0", Warned);
    main.delete();
    main.until_gone();
    expect(&shop, "pvc,secrets --all", Allowed);
}
