//! The source of a join under etcd-druid, and the sizes that its status doesn't show. The objects
//! follow those of `recording/selection.jsonl`.

use etcd_warden::Stage;
use etcd_warden::admission::{Audited, Policy};
use etcd_warden::internal::admission::review_with_stored;
use etcd_warden::rules::Settings;
use serde_json::{Value, json};

use crate::support::reviews::{apply_patch, delete, update};
use crate::support::stored::Known;

const ALLOW_LOSS: &str = "etcd-warden.dev/allow-quorum-loss";
const NOTED_SIZE: &str = "etcd-warden.dev/hibernated-replicas";

/// Returns an Etcd that etcd-druid has reconciled.
fn running(namespace: &str, name: &str, replicas: usize) -> Value {
    let members: Vec<Value> =
        (0..replicas).map(|n| json!({"name": format!("{name}-{n}")})).collect();
    json!({
        "apiVersion": "druid.gardener.cloud/v1alpha1",
        "kind": "Etcd",
        "metadata": {
            "name": name,
            "namespace": namespace,
            "generation": 2,
            "finalizers": ["druid.gardener.cloud/etcd-druid"],
        },
        "spec": {"replicas": replicas, "labels": {}, "etcd": {}, "backup": {}},
        "status": {"observedGeneration": 2, "currentReplicas": replicas, "members": members},
    })
}

/// Returns the members of `shop/old`, as its guide lists them.
fn old_members(count: usize) -> Value {
    let member = |n| {
        let url = format!("http://old-{n}.old-peer.shop.svc:2380");
        json!({"name": format!("old-{n}"), "peerUrls": [url]})
    };
    (0..count).map(member).collect()
}

fn joined(namespace: &str, name: &str, replicas: usize, sources: &Value) -> Value {
    let source =
        json!({"members": sources, "clientEndpoints": ["http://old-client.shop.svc:2379"]});
    let changes = json!({
        "spec": {"etcd": {"bootstrapWithExistingCluster": source}},
        "status": {
            "conditions": [{"type": "BootstrappedWithExistingCluster", "status": "True"}],
            "bootstrapWithExistingCluster": {"joinedAt": "2027-01-09T16:02:54Z", "members": sources},
        },
    });
    with(&running(namespace, name, replicas), &changes)
}

fn with(etcd: &Value, changes: &Value) -> Value {
    let mut etcd = etcd.clone();
    json_patch::merge(&mut etcd, changes);
    etcd
}

fn annotated(etcd: &Value, key: &str) -> Value {
    with(etcd, &json!({"metadata": {"annotations": {key: "true"}}}))
}

fn scale(etcd: &Value, replicas: usize) -> Value {
    update(etcd, &with(etcd, &json!({"spec": {"replicas": replicas}})))
}

fn delete_with_namespace(etcd: &Value) -> Value {
    let mut review = delete(etcd);
    review["request"]["userInfo"]["username"] =
        json!("system:serviceaccount:kube-system:namespace-controller");
    review
}

fn call(stage: Stage, review: &Value, stored: &[&Value]) -> Value {
    let stored = Known(stored.iter().copied().cloned().collect());
    let body = review.to_string();
    let outcome = review_with_stored(stage, body.as_bytes(), &Policy::default(), Some(&stored));
    serde_json::from_slice::<Value>(&outcome.unwrap().body).unwrap()["response"].take()
}

/// Returns the rules that reject a request, "warned" for `named-as-source`, or else "free".
fn verdict(review: &Value, stored: &[&Value]) -> String {
    let answer = call(Stage::Validate, review, stored);
    if answer["allowed"] == false {
        return answer["auditAnnotations"]["rules"].as_str().unwrap().to_owned();
    }
    let is_warned = answer["warnings"].to_string().contains("[named-as-source]");
    if is_warned { "warned" } else { "free" }.to_owned()
}

/// Returns the verdicts on a deletion, a hibernation and a scale-in.
fn verdicts(source: &Value, stored: &[&Value]) -> [String; 3] {
    [delete(source), scale(source, 0), scale(source, 1)].map(|review| verdict(&review, stored))
}

const PROTECTED: [&str; 3] = ["joined-delete", "joined-hibernate", "joined-scale-in"];

#[test]
fn source_is_protected_from_any_namespace() {
    let old = running("shop", "old", 3);
    for namespace in ["shop", "blog"] {
        let new = joined(namespace, "new", 3, &old_members(3));
        assert_eq!(verdicts(&old, &[&old, &new]), PROTECTED, "{namespace}");
        assert_eq!(verdicts(&annotated(&old, ALLOW_LOSS), &[&new]), ["free"; 3]);
        assert_eq!(verdict(&scale(&old, 5), &[&new]), "free");
    }
}

#[test]
fn source_may_stop_if_the_joined_members_are_a_quorum() {
    let old = running("shop", "old", 2);
    let three = joined("shop", "new", 3, &old_members(2));
    assert_eq!(verdicts(&old, &[&three]), ["free", "free", "joined-scale-in"]);

    let two = joined("shop", "new", 2, &old_members(2));
    let one = joined("blog", "third", 1, &old_members(2));
    assert_eq!(verdict(&delete(&old), &[&two]), "joined-delete");
    assert_eq!(verdict(&delete(&old), &[&two, &one]), "free");

    let shrinking = with(&three, &json!({"spec": {"replicas": 1}}));
    assert_eq!(verdict(&delete(&old), &[&shrinking]), "joined-delete");
}

#[test]
fn hibernated_joiner_needs_its_source_to_wake() {
    let old = running("shop", "old", 3);
    let new = joined("shop", "new", 0, &old_members(3));
    assert_eq!(verdicts(&old, &[&new]), ["joined-delete", "free", "joined-scale-in"]);
}

#[test]
fn scale_subresource_of_a_source_is_checked() {
    let old = running("shop", "old", 3);
    let new = joined("blog", "new", 2, &old_members(3));
    let scale = |replicas| {
        let metadata = json!({"name": "old", "namespace": "shop"});
        json!({"apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": metadata,
               "spec": {"replicas": replicas}})
    };

    for (replicas, expected) in [(0, "joined-hibernate"), (1, "joined-scale-in"), (5, "free")] {
        let mut review = update(&scale(3), &scale(replicas));
        review["request"]["subResource"] = json!("scale");
        review["request"]["kind"] =
            json!({"group": "autoscaling", "version": "v1", "kind": "Scale"});
        assert_eq!(verdict(&review, &[&old, &new]), expected);
    }
}

#[test]
fn only_a_status_proves_a_join() {
    let old = running("shop", "old", 3);
    let new = joined("blog", "new", 3, &old_members(3));
    assert_eq!(verdicts(&old, &[&with(&new, &json!({"status": null}))]), ["warned"; 3]);

    let unfinished = json!({"conditions": null, "bootstrapWithExistingCluster": null});
    assert_eq!(verdicts(&old, &[&with(&new, &json!({"status": unfinished}))]), PROTECTED);

    // The record counts until etcd-druid has pruned it, whatever the spec says.
    let ending = with(&new, &json!({"spec": {"etcd": {"bootstrapWithExistingCluster": null}}}));
    assert_eq!(verdicts(&old, &[&ending]), PROTECTED);
    assert_eq!(verdicts(&old, &[&with(&ending, &json!({"status": unfinished}))]), ["free"; 3]);
}

#[test]
fn source_is_free_once_the_joiner_says_so_or_goes() {
    let old = running("shop", "old", 3);
    let new = joined("shop", "new", 3, &old_members(3));
    let deleted = with(&new, &json!({"metadata": {"deletionTimestamp": "2027-01-09T17:00:00Z"}}));
    for new in [annotated(&new, "etcd-warden.dev/sources-removed"), deleted] {
        assert_eq!(verdicts(&old, &[&new]), ["free"; 3]);
    }
}

#[test]
fn source_is_recognised_by_its_peer_urls() {
    const POD: &str = "http://old-0.old-peer.shop.svc:2380";
    const OUTSIDE: &str = "http://192.0.2.7:32380";

    let plain = running("shop", "old", 3);
    let members = json!([{"name": "old-0", "urls": [OUTSIDE]}]);
    let advertised = json!({"additionalAdvertisedURLs": {"peerURLs": {"members": members}}});
    let advertising = with(&plain, &json!({"spec": {"etcd": advertised}}));
    let addresses = json!({"externallyManagedMemberAddresses": ["192.0.2.7", "a.example", "::2"]});
    let external = with(&plain, &json!({"spec": addresses}));

    for (source, namespace, urls, expected) in [
        (
            &plain,
            "blog",
            &["http://OLD-0.old-peer.shop.svc.cluster.local.:2380"][..],
            "joined-delete",
        ),
        (&plain, "shop", &["http://old-0.old-peer:2380"], "joined-delete"),
        (&plain, "blog", &["http://old-0.old-peer:2380"], "free"),
        (&plain, "shop", &["http://old-0.old-peer.blog.svc:2380"], "free"),
        (&plain, "shop", &["http://old-0.old-peer.shop.svc.clusterset.local:2380"], "free"),
        (&plain, "shop", &[OUTSIDE], "free"),
        (&plain, "shop", &[POD, OUTSIDE], "joined-delete"),
        (&advertising, "shop", &[POD, OUTSIDE], "joined-delete"),
        (&advertising, "blog", &[OUTSIDE], "joined-delete"),
        (&advertising, "blog", &["http://old-0.old-peer.blog.svc:2380", OUTSIDE], "free"),
        (&external, "blog", &["http://192.0.2.7:2380"], "joined-delete"),
        (&external, "blog", &["http://[::2]:2380"], "joined-delete"),
        (&external, "blog", &[OUTSIDE], "free"),
    ] {
        let new = joined(namespace, "new", 1, &json!([{"name": "old-0", "peerUrls": urls}]));
        assert_eq!(verdict(&delete(source), &[&new]), expected, "{urls:?} in {namespace}");
    }
}

#[test]
fn namespace_with_the_whole_cluster_can_be_deleted() {
    let old = running("shop", "old", 1);
    let mut members = old_members(1);
    members[0]["peerUrls"].as_array_mut().unwrap().push(json!("http://192.0.2.7:2380"));
    let inside = joined("shop", "new", 1, &members);
    for etcd in [&old, &inside] {
        assert_eq!(verdict(&delete_with_namespace(etcd), &[&old, &inside]), "free");
        assert_eq!(verdict(&delete(etcd), &[&old, &inside]), "joined-delete");
    }

    let outside = joined("blog", "third", 1, &old_members(1));
    for etcd in [&old, &outside] {
        let review = delete_with_namespace(etcd);
        assert_eq!(verdict(&review, &[&old, &inside, &outside]), "joined-delete");
    }
}

#[test]
fn members_in_two_records_count_once() {
    let member = |n| {
        let url = format!("http://new-{n}.new-peer.shop.svc:2380");
        json!({"name": format!("new-{n}"), "peerUrls": [url]})
    };
    let new = joined("shop", "new", 3, &old_members(3));
    let old = joined("shop", "old", 3, &(0..3).map(member).collect());
    for etcd in [&old, &new] {
        assert_eq!(verdict(&delete(etcd), &[&old, &new]), "joined-delete");
    }
}

#[test]
fn members_of_a_hibernated_source_are_no_quorum() {
    let awake = running("shop", "old", 1);
    let asleep = running("shop", "old", 0);
    let new = joined("shop", "new", 1, &old_members(1));
    let members = json!([
        old_members(1)[0],
        {"name": "new-0", "peerUrls": ["http://new-0.new-peer.shop.svc:2380"]},
    ]);
    let third = joined("shop", "third", 1, &members);
    for etcd in [&new, &third] {
        assert_eq!(verdict(&scale(etcd, 0), &[&awake, &new, &third]), "free");
        assert_eq!(verdict(&scale(etcd, 0), &[&asleep, &new, &third]), "joined-hibernate");
    }
}

#[test]
fn edit_after_the_join_cant_name_another_source() {
    let new = joined("blog", "new", 1, &old_members(1));
    let replace = |url: &str| {
        let source = json!({"members": [{"name": "main-0", "peerUrls": [url]}]});
        with(&new, &json!({"spec": {"etcd": {"bootstrapWithExistingCluster": source}}}))
    };
    let foreign = replace("http://main-0.main-peer.bank.svc:2380");
    assert_eq!(verdict(&update(&new, &foreign), &[]), "bootstrap-member-renamed");
    assert_eq!(
        verdict(&update(&new, &replace("http://old-7.old-peer.shop.svc:2380")), &[]),
        "free"
    );

    let pruned = with(&foreign, &json!({"status": {"bootstrapWithExistingCluster": null}}));
    assert_eq!(verdict(&delete(&running("bank", "main", 1)), &[&pruned]), "warned");
}

#[test]
fn source_may_undo_a_scale_out_that_wasnt_applied() {
    let raised = scale_unreconciled(&running("shop", "old", 3), &[5]).unwrap();
    let new = joined("shop", "new", 2, &old_members(3));
    assert_eq!(verdict(&scale(&raised, 3), &[&new]), "free");
    assert_eq!(verdict(&scale(&raised, 2), &[&new]), "joined-scale-in");

    let asleep = scale_unreconciled(&raised, &[3, 0]).unwrap();
    assert_eq!(asleep["metadata"]["annotations"][NOTED_SIZE], "3");
}

#[test]
fn reconciliation_that_removes_joiners_gets_a_warning() {
    let plain = running("shop", "old", 3);
    let shrunk = scale_unreconciled(&plain, &[2]).unwrap();
    let addresses = json!({"externallyManagedMemberAddresses": ["192.0.2.7"]});
    let external = with(&running("shop", "old", 1), &json!({"spec": addresses}));
    let at_address = json!([{"name": "old-0", "peerUrls": ["http://192.0.2.7:2380"]}]);

    let request = json!({"metadata": {"annotations": {"gardener.cloud/operation": "reconcile"}}});
    for (old, members, is_warned) in [
        (plain, old_members(3), false),
        (shrunk, old_members(3), true),
        (external, at_address, true),
    ] {
        let new = joined("shop", "new", 2, &members);
        let answer = call(Stage::Validate, &update(&old, &with(&old, &request)), &[&new]);
        assert_eq!(answer["warnings"].to_string().contains("shop/new"), is_warned, "{answer}");
    }
}

#[test]
fn outdated_note_gets_a_warning_at_the_hibernation() {
    for (noted, is_warned) in [("1", true), ("3", false), ("5", true)] {
        let note = json!({"metadata": {"annotations": {NOTED_SIZE: noted}}});
        let answer =
            call(Stage::Validate, &scale(&with(&running("shop", "nap", 3), &note), 0), &[]);
        assert_eq!(answer["warnings"].to_string().contains("[druid-hibernation]"), is_warned);
    }
}

#[test]
fn overriding_the_protection_of_a_source_is_recorded() {
    let old = annotated(&running("shop", "old", 3), ALLOW_LOSS);
    let stored = Known(vec![joined("blog", "new", 2, &old_members(3))]);
    let policy = Policy::new(Settings::default(), Audited::Rejections);
    let body = delete(&old).to_string();
    let outcome = review_with_stored(Stage::Validate, body.as_bytes(), &policy, Some(&stored));
    let record = serde_json::to_string(&outcome.unwrap().record.unwrap()).unwrap();
    assert!(record.contains("joined-delete"), "{record}");
}

#[test]
fn source_members_that_may_have_left_are_no_quorum() {
    let new = joined("shop", "new", 2, &old_members(3));
    assert_eq!(verdict(&delete(&new), &[]), "free");

    let source = json!({"bootstrapWithExistingCluster": {"members": old_members(2)}});
    let removing = with(&new, &json!({"metadata": {"generation": 3}, "spec": {"etcd": source}}));
    assert_eq!(verdict(&delete(&removing), &[]), "joined-delete");
}

/// Applies new numbers of replicas, and lets etcd-druid write its status after each without
/// reconciling. Returns the Etcd, or the rules that reject a number.
fn scale_unreconciled(etcd: &Value, numbers: &[usize]) -> Result<Value, String> {
    let noted = etcd["metadata"]["annotations"][NOTED_SIZE].as_str().and_then(|it| it.parse().ok());
    let size = noted.unwrap_or(0).max(etcd["status"]["members"].as_array().map_or(0, Vec::len));
    let mut etcd = etcd.clone();
    for &replicas in numbers {
        let mut review = scale(&etcd, replicas);
        let response = call(Stage::Mutate, &review, &[]);
        apply_patch(&mut review["request"]["object"], &response);
        let verdict = verdict(&review, &[]);
        if verdict != "free" {
            return Err(verdict);
        }

        etcd = review["request"]["object"].take();
        etcd["metadata"]["generation"] =
            json!(etcd["metadata"]["generation"].as_i64().unwrap() + 1);
        // The Leases outlast a hibernation.
        etcd["status"]["members"] =
            running("shop", "nap", replicas.min(size))["status"]["members"].take();
    }
    Ok(etcd)
}

/// The number of pods stays, as it does in the first status after a reconciliation.
fn reconcile(etcd: &Value) -> Value {
    let status = json!({
        "observedGeneration": etcd["metadata"]["generation"],
    });
    with(etcd, &json!({"status": status}))
}

#[test]
fn size_is_kept_until_etcd_druid_has_applied_the_spec() {
    // During a rollout, and for members outside of pods, the status counts too few pods.
    for pods in [3, 0] {
        let etcd = with(&running("shop", "nap", 3), &json!({"status": {"currentReplicas": pods}}));
        let asleep = reconcile(&scale_unreconciled(&etcd, &[2, 1, 0]).unwrap());
        assert_eq!(asleep["metadata"]["annotations"][NOTED_SIZE], "3");

        for numbers in [&[1][..], &[3, 1], &[3, 0, 1], &[5, 2]] {
            let result = scale_unreconciled(&asleep, numbers);
            assert_eq!(result.unwrap_err(), "replicas-no-shrink", "{numbers:?}");
        }
        assert!(scale_unreconciled(&asleep, &[5, 3]).is_ok());
        assert!(scale_unreconciled(&etcd, &[1, 3, 2]).is_ok());
    }
}

#[test]
fn applied_scale_in_lowers_the_size() {
    let one = reconcile(&scale_unreconciled(&running("shop", "nap", 3), &[1]).unwrap());
    let one = with(&one, &json!({"status": {"currentReplicas": 1}}));
    let asleep = reconcile(&scale_unreconciled(&one, &[0]).unwrap());
    assert_eq!(asleep["metadata"]["annotations"][NOTED_SIZE], "1");

    let awake = reconcile(&scale_unreconciled(&asleep, &[1]).unwrap());
    let awake = with(&awake, &json!({"status": {"members": [{"name": "nap-0"}]}}));
    let later = scale_unreconciled(&awake, &[1]).unwrap();
    assert!(later["metadata"]["annotations"][NOTED_SIZE].is_null());
}

#[test]
fn unreconciled_scale_in_keeps_a_joined_etcd_protected() {
    let new = joined("shop", "new", 2, &old_members(2));
    let patched = scale_unreconciled(&new, &[1]).unwrap();
    let by_kubectl_scale = with(&patched, &json!({"metadata": {"annotations": null}}));
    let without_pods = with(&patched, &json!({"status": {"currentReplicas": null}}));
    for etcd in [&by_kubectl_scale, &without_pods] {
        assert_eq!(verdict(&delete(etcd), &[]), "joined-delete");
        assert_eq!(verdict(&scale(etcd, 0), &[]), "joined-hibernate");
    }
    assert_eq!(verdict(&delete(&reconcile(&patched)), &[]), "free");
}
