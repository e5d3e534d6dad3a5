//! Applies the manifests with pods whose image doesn't exist. No server answers the webhooks, so
//! the API server rejects exactly the writes for which it calls them.

use std::time::Duration;

use serde_json::json;

use crate::harness::{Bed, Namespace, Output, eventually, fixture};

const SOON: Duration = Duration::from_secs(30);
const SERVER: &str = "system:serviceaccount:etcd-warden:etcd-warden";
const CONTROLLER: &str = "system:serviceaccount:etcd-warden:etcd-warden-controller";

fn folder(name: &str) -> String {
    format!("{}/manifests/{name}", env!("CARGO_MANIFEST_DIR"))
}

/// Installs the manifests, and waits until the API server heeds the webhook configurations and the
/// policies.
fn install(bed: &Bed, shop: &Namespace<'_>) {
    bed.kubectl(&["apply", "--kustomize", &folder("standalone")]).ok();
    eventually(SOON, "the registration is heeded", || asked(&annotate(shop, "alone", "note=1")));
    eventually(SOON, "the policies are heeded", || {
        let pod = pod("probe", "default");
        let annotated =
            pod.replace("labels:", "annotations: {etcd-warden.dev/bootstrap-permit: x}\n  labels:");
        let create = ["create", "--dry-run=server", "--filename", "-"];
        shop.kubectl_with(&create, &annotated).stderr.contains("ValidatingAdmissionPolicy")
    });
}

/// Whether the API server called the webhook and got no answer.
fn asked(output: &Output) -> bool {
    output.stderr.contains("failed calling webhook \"validate.etcd-warden.dev\"")
}

fn annotate(shop: &Namespace<'_>, etcd: &str, annotation: &str) -> Output {
    shop.kubectl(&["annotate", "--overwrite", "etcd", etcd, annotation])
}

fn patch(
    shop: &Namespace<'_>,
    etcd: &str,
    subresource: Option<&str>,
    patch: &serde_json::Value,
) -> Output {
    let (patch, subresource) =
        (patch.to_string(), subresource.map(|subresource| format!("--subresource={subresource}")));
    let mut arguments = vec!["patch", "etcd", etcd, "--type=merge", "--patch", &patch];
    arguments.extend(subresource.as_deref());
    shop.kubectl(&arguments)
}

/// Creates an Etcd that has joined no cluster, and one that has.
fn etcds(shop: &Namespace<'_>) {
    for name in ["alone", "joined"] {
        let mut etcd = fixture("bootstrap-members/accepted-one-member.json");
        etcd["metadata"]["name"] = json!(name);
        shop.kubectl_with(&["create", "--filename", "-"], &etcd.to_string()).ok();
    }

    let record =
        json!({"members": [{"name": "c1-0", "peerUrls": ["http://c1-0.c1-peer.old.svc:2380"]}]});
    patch(
        shop,
        "joined",
        Some("status"),
        &json!({"status": {"bootstrapWithExistingCluster": record}}),
    )
    .ok();
}

fn pod(name: &str, account: &str) -> String {
    format!(
        "apiVersion: v1\nkind: Pod\nmetadata:\n  name: {name}\n  labels: \
         {{app.kubernetes.io/managed-by: etcd-warden}}\n\
         spec:\n  serviceAccountName: {account}\n  containers: [{{name: etcd, image: \
         nowhere/etcd:1}}]\n"
    )
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn what_is_held_up_without_a_server_and_what_is_not() {
    let bed = Bed::start();
    bed.install_etcd_crd();
    let shop = bed.namespace();
    etcds(&shop);
    install(&bed, &shop);

    only_what_has_rules_is_asked_about(&shop);
    nothing_else_is_held_up(&shop);
    the_servers_pods_are_let_in(&bed);
    each_may_do_what_it_does_and_no_more(&bed);
    annotations_are_written_by_whose_they_are(&shop);
    the_way_out_lets_a_namespace_go(&bed);
    removal_leaves_the_etcds(&bed, &shop);
}

fn only_what_has_rules_is_asked_about(shop: &Namespace<'_>) {
    for etcd in ["alone", "joined"] {
        let rejected = [
            ("an annotation", annotate(shop, etcd, "note=2")),
            (
                "a finalizer",
                patch(shop, etcd, None, &json!({"metadata": {"finalizers": ["example.com/held"]}})),
            ),
            ("spec", patch(shop, etcd, None, &json!({"spec": {"labels": {"tier": "storage"}}}))),
            ("scale", shop.kubectl(&["scale", "etcd", etcd, "--replicas=5"])),
            ("deletion", shop.kubectl(&["delete", "etcd", etcd])),
        ];

        for (what, output) in rejected {
            assert!(asked(&output), "{what} of {etcd}: {output:?}");
        }
        shop.kubectl(&["label", "etcd", etcd, "team=storage"]).ok();
    }

    let status = json!({"status": {"currentReplicas": 1}});
    patch(shop, "alone", Some("status"), &status).ok();
    assert!(
        asked(&patch(shop, "joined", Some("status"), &status)),
        "the record of a join is guarded"
    );
}

fn nothing_else_is_held_up(shop: &Namespace<'_>) {
    for create in [["create", "configmap", "free"], ["create", "serviceaccount", "free"]] {
        shop.kubectl(&create).ok();
    }

    shop.kubectl_with(&["create", "--filename", "-"], &pod("free", "default")).ok();
    shop.kubectl(&["label", "pod", "free", "team=storage"]).ok();
    shop.kubectl(&["annotate", "pod", "free", "note=1"]).ok();
    shop.kubectl(&["delete", "pod", "free", "--now"]).ok();
}

/// The namespace enforces the restricted Pod Security Standard, and a quota admits the priority
/// class.
fn the_servers_pods_are_let_in(bed: &Bed) {
    eventually(SOON, "two servers and two controllers are created", || {
        let pods = ["--namespace=etcd-warden", "get", "pods", "--output=name"];
        let pods = bed.kubectl(&pods).ok();
        if pods.lines().count() == 4 { Ok(()) } else { Err(pods) }
    });
}

/// Verb, resource and namespace. An empty namespace means all of them.
type Asked = (&'static str, &'static str, &'static str);

const OWN: &str = "etcd-warden";
const OTHER: &str = "kube-system";

const OF_THE_SERVER: [Asked; 5] = [
    ("update", "secrets/etcd-warden-ca", OWN),
    ("update", "leases.coordination.k8s.io/etcd-warden", OWN),
    ("patch", "validatingwebhookconfigurations/etcd-warden", ""),
    ("watch", "mutatingwebhookconfigurations/etcd-warden", ""),
    ("patch", "mutatingwebhookconfigurations/etcd-warden", ""),
];

const OF_THE_CONTROLLER: [Asked; 23] = [
    ("list", "secrets", OWN),
    ("delete", "etcdopstasks.druid.gardener.cloud", OTHER),
    ("patch", "etcdopstasks.druid.gardener.cloud/status", OTHER),
    ("get", "etcds.druid.gardener.cloud", OTHER),
    ("patch", "etcds.druid.gardener.cloud", OTHER),
    ("patch", "etcds.druid.gardener.cloud/status", OTHER),
    ("create", "statefulsets.apps", OTHER),
    ("patch", "statefulsets.apps", OTHER),
    ("create", "roles.rbac.authorization.k8s.io", OTHER),
    ("create", "rolebindings.rbac.authorization.k8s.io", OTHER),
    ("create", "configmaps", OTHER),
    ("patch", "pods", OTHER),
    ("create", "pods", OWN),
    ("list", "resourcequotas", OTHER),
    ("delete", "pods", OTHER),
    ("patch", "pods/resize", OTHER),
    ("patch", "persistentvolumeclaims", OTHER),
    ("update", "leases.coordination.k8s.io/etcd-warden-loop", OWN),
    ("create", "secrets", OWN),
    ("get", "secrets/another", OWN),
    ("get", "secrets/etcd-warden-ca", OTHER),
    ("delete", "persistentvolumeclaims", OTHER),
    ("create", "events.events.k8s.io", OTHER),
];

const OF_NEITHER: [Asked; 12] = [
    ("update", "etcds.druid.gardener.cloud", ""),
    ("delete", "etcds.druid.gardener.cloud", ""),
    ("delete", "secrets/etcd-warden-ca", OWN),
    ("create", "leases.coordination.k8s.io", OTHER),
    ("update", "leases.coordination.k8s.io/another", OWN),
    ("patch", "validatingwebhookconfigurations/another", ""),
    ("delete", "validatingwebhookconfigurations/etcd-warden", ""),
    ("create", "mutatingwebhookconfigurations", ""),
    ("create", "clusterrolebindings.rbac.authorization.k8s.io", ""),
    ("escalate", "roles.rbac.authorization.k8s.io", OTHER),
    ("bind", "roles.rbac.authorization.k8s.io", OTHER),
    ("create", "serviceaccounts/token", OWN),
];

/// The admission server reads untrusted input, and has none of the controller's rights. The
/// controller can't change what is the server's.
fn each_may_do_what_it_does_and_no_more(bed: &Bed) {
    let check = |user: &str, rights: &[Asked], expected: bool| {
        for (verb, resource, place) in rights {
            let namespace = format!("--namespace={place}");
            let place = if place.is_empty() { "--all-namespaces" } else { &namespace };
            let (resource, subresource) = match resource.split_once('/') {
                Some((resource, part @ ("resize" | "status" | "token"))) => {
                    (resource, format!("--subresource={part}"))
                }
                _ => (*resource, "--subresource=".to_owned()),
            };

            let asked = ["auth", "can-i", "--as", user, verb, resource, &subresource, place];
            let may = bed.kubectl(&asked).stdout.trim() == "yes";
            assert_eq!(may, expected, "{user}: {verb} {resource} {subresource} {place}");
        }
    };

    let both = [
        ("get", "secrets/etcd-warden-ca", OWN),
        ("create", "leases.coordination.k8s.io", OWN),
        ("list", "etcds.druid.gardener.cloud", ""),
        ("watch", "etcds.druid.gardener.cloud", ""),
    ];

    for (user, own, others) in [
        (SERVER, &OF_THE_SERVER[..], &OF_THE_CONTROLLER[..]),
        (CONTROLLER, &OF_THE_CONTROLLER, &OF_THE_SERVER),
    ] {
        check(user, &both, true);
        check(user, own, true);
        check(user, others, false);
        check(user, &OF_NEITHER, false);
    }

    let pod = json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"generateName": "a"},
        "spec": {"containers": [{"name": "a", "image": "a"}]}
    });
    let create = |dry_run| {
        bed.kubectl_with(
            &["create", "--as", CONTROLLER, "--namespace=default", dry_run, "--filename=-"],
            &pod.to_string(),
        )
    };

    eventually(Duration::from_secs(30), "the policy applies", || {
        create("--dry-run=none").stderr.contains("only as a dry run")
    });
    create("--dry-run=server").ok();
}

/// Checks which annotations each client may write: a member, the member next to it, the controller,
/// the admission server and an administrator.
fn annotations_are_written_by_whose_they_are(shop: &Namespace<'_>) {
    let role = "apiVersion: rbac.authorization.k8s.io/v1\nkind: Role\nmetadata: {name: c1}\n\
                rules: [{apiGroups: [''], resources: [pods, pods/status], verbs: [get, patch]}]\n";
    shop.kubectl(&["create", "serviceaccount", "c1"]).ok();
    shop.apply(role);
    let account = format!("{}:c1", shop.name);
    shop.kubectl(&["create", "rolebinding", "c1", "--role=c1", "--serviceaccount", &account]).ok();
    for name in ["c1-0", "c1-1"] {
        shop.kubectl_with(&["create", "--filename", "-"], &pod(name, "c1")).ok();
    }
    let bound = ["create", "token", "c1", "--bound-object-kind=Pod", "--bound-object-name=c1-0"];
    let (own, unbound) = (shop.kubectl(&bound).ok(), shop.kubectl(&["create", "token", "c1"]).ok());
    let with = |token: &str, arguments: &[&str]| {
        let token = format!("--token={token}");
        shop.kubectl(&[&[token.as_str()], arguments].concat())
    };
    let annotate = |token: &str, pod: &str, annotation: &str| {
        with(token, &["annotate", "pod", pod, annotation])
    };

    annotate(&own, "c1-0", "etcd-warden.dev/member-report=report").ok();
    for rejected in [
        annotate(&own, "c1-1", "etcd-warden.dev/member-report=report"),
        annotate(&unbound, "c1-0", "etcd-warden.dev/member-report-"),
        annotate(&own, "c1-0", "etcd-warden.dev/bootstrap-permit=word"),
        annotate(&own, "c1-0", "etcd-warden.dev/removal-request=word"),
        annotate(&own, "c1-0", "note=1"),
        with(&own, &["label", "pod", "c1-0", "app.kubernetes.io/managed-by-"]),
        with(&own, &["patch", "pod", "c1-0", "--type=json", "--patch", OTHER_IMAGE]),
        with(&own, &["patch", "pod", "c1-0", "--subresource=status", "--patch", OTHER_STATUS]),
        shop.kubectl(&["annotate", "pod", "c1-0", "etcd-warden.dev/bootstrap-permit=word"]),
        shop.kubectl(&["annotate", "pod", "c1-1", "etcd-warden.dev/member-report=report"]),
        // Without the label, the policy wouldn't see the annotations.
        shop.kubectl(&["label", "pod", "c1-0", "app.kubernetes.io/managed-by-"]),
        shop.kubectl(&["label", "pod", "c1-0", "--overwrite", "app.kubernetes.io/managed-by=me"]),
    ] {
        let command = rejected.command.clone();
        let stderr = rejected.rejected();
        assert!(stderr.contains("ValidatingAdmissionPolicy 'etcd-warden-"), "{command}: {stderr}");
    }
    annotate(&own, "c1-0", "etcd-warden.dev/member-report-").ok();
    shop.kubectl(&["annotate", "pod", "c1-0", "note=1"]).ok();

    // A pod of something else can have any annotation, and never becomes a member.
    let other =
        pod("other", "default").replace("app.kubernetes.io/managed-by: etcd-warden", "app: other");
    shop.kubectl_with(&["create", "--filename", "-"], &other).ok();
    shop.kubectl(&["annotate", "pod", "other", "etcd-warden.dev/bootstrap-permit=word"]).ok();
    let stderr = shop
        .kubectl(&["label", "pod", "other", "app.kubernetes.io/managed-by=etcd-warden"])
        .rejected();
    assert!(stderr.contains("ValidatingAdmissionPolicy 'etcd-warden-annotations'"), "{stderr}");
    let binding = json!({
        "apiVersion": "v1", "kind": "Binding", "target": {"kind": "Node", "name": "node-1"},
        "metadata": {"name": "c1-1", "annotations": {"etcd-warden.dev/bootstrap-permit": "word"}},
    });
    let stderr = shop.kubectl_with(&["create", "--filename", "-"], &binding.to_string()).rejected();
    assert!(stderr.contains("ValidatingAdmissionPolicy 'etcd-warden-bindings'"), "{stderr}");

    // Even with the right to write pods, the admission server can't write the controller's
    // annotations.
    let by = |user| {
        shop.kubectl(&[
            "--as",
            user,
            "annotate",
            "pod",
            "c1-0",
            "etcd-warden.dev/bootstrap-permit=word",
        ])
    };
    let server = [
        "create",
        "rolebinding",
        "server",
        "--role=c1",
        "--serviceaccount=etcd-warden:etcd-warden",
    ];
    shop.kubectl(&server).ok();
    let stderr = by(SERVER).rejected();
    assert!(stderr.contains("ValidatingAdmissionPolicy 'etcd-warden-annotations'"), "{stderr}");
    by(CONTROLLER).ok();
}

const OTHER_IMAGE: &str =
    r#"[{"op": "replace", "path": "/spec/containers/0/image", "value": "other"}]"#;
const OTHER_STATUS: &str = r#"{"status": {"message": "other"}}"#;

/// A namespace with an Etcd can't be deleted while no server validates the deletion. It is deleted
/// once the webhook's failure policy is `Ignore`.
fn the_way_out_lets_a_namespace_go(bed: &Bed) {
    let ignore = |policy: &str| {
        let patch =
            json!([{"op": "replace", "path": "/webhooks/0/failurePolicy", "value": policy}])
                .to_string();
        let arguments = [
            "patch",
            "validatingwebhookconfiguration",
            "etcd-warden",
            "--type=json",
            "--patch",
            &patch,
        ];
        bed.kubectl(&arguments).ok();
    };

    ignore("Ignore");
    let going = bed.namespace();
    eventually(SOON, "an Etcd is let in without a validate", || {
        going
            .kubectl_with(
                &["apply", "--filename", "-"],
                &fixture("bootstrap-members/accepted-one-member.json").to_string(),
            )
            .attempt()
    });
    ignore("Fail");
    eventually(SOON, "Etcds are held up again", || {
        let etcds = going.kubectl(&["annotate", "--overwrite", "etcds", "--all", "note=1"]);
        asked(&etcds)
    });
    bed.kubectl(&["delete", "namespace", &going.name, "--wait=false"]).ok();

    let conditions = ["get", "namespace", &going.name, "--output=jsonpath={.status.conditions}"];
    eventually(SOON, "the namespace says why it can't go", || {
        let found = bed.kubectl(&conditions).ok();
        if found.contains("failed calling webhook") { Ok(()) } else { Err(found) }
    });
    ignore("Ignore");
    eventually(Duration::from_mins(2), "the namespace is gone", || {
        bed.kubectl(&["get", "namespace", &going.name]).stderr.contains("NotFound")
    });
    ignore("Fail");
}

fn removal_leaves_the_etcds(bed: &Bed, shop: &Namespace<'_>) {
    bed.kubectl(&["delete", "--kustomize", &folder("standalone"), "--timeout=120s"]).ok();
    let left =
        ["get", "validatingwebhookconfigurations,mutatingwebhookconfigurations", "--output=name"];
    assert!(!bed.kubectl(&left).ok().contains("etcd-warden"));
    for etcd in ["alone", "joined"] {
        eventually(SOON, "Etcds are written again", || annotate(shop, etcd, "note=3").attempt());
    }
}
