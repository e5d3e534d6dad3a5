//! What other people and tools do around an Etcd: they delete its PVCs, its StatefulSet or its
//! service account, and set quotas.

use std::time::Duration;

use serde_json::{Value, json};

use super::sizes::growing_volumes;
use crate::harness::{
    Etcd, IMAGE_3_6, Installed, Namespace, Output, Shell, Writer, eventually, joining, secure, spec,
};

const SOON: Duration = Duration::from_mins(2);

pub(super) fn pod_uids(etcd: &Etcd<'_>, members: u32) -> Vec<Value> {
    (0..members).map(|ordinal| etcd.pod_uid(ordinal)).collect()
}

/// Runs a command about an Etcd.
pub(super) fn command(etcd: &Etcd<'_>, name: &str, further: &[&str]) -> Output {
    let arguments = [&[name, &etcd.name], further, &["--namespace", &etcd.shop.name]].concat();
    Output::run(&mut etcd.program(&arguments), "")
}

pub(super) fn until_hindered(etcd: &Etcd<'_>, words: &str) {
    eventually(SOON, &format!("Stalled names {words}"), || {
        let (status, message) = etcd.condition("Stalled");
        if status != "False" && message.contains(words) { Ok(()) } else { Err(message) }
    });
}

/// Deletes all PVCs, asks for a change that would release them, and follows the manual.
fn rescue(members: u32, change: &Value, wait: &str, correction: &Value) {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &secure(members, IMAGE_3_6));
    main.until_ready();
    let (writer, pods) = (Writer::for_etcd(&main, 1), pod_uids(&main, members));
    shop.kubectl(&["delete", "pvc", "--all", "--wait=false"]).ok();
    main.until("DataVolumesReady", "False", "etcd-warden rescue-volumes main");
    assert_eq!(main.object()["status"]["ready"], false);
    eventually(SOON, "evictions are rejected", || match main.may_evict(0) {
        Err(error) if error.contains("disruption budget") => Ok(()),
        other => Err(format!("{other:?}")),
    });

    main.change(change);
    main.until(wait, "False", "deleted, and");
    writer.until_more_than(writer.count() + 10);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("saved.db");
    let save = ["backup", "save", "main", file.to_str().unwrap(), "--namespace", &shop.name];
    Output::run(&mut main.program(&save), "").ok();
    assert_eq!(pod_uids(&main, members), pods);
    main.change(correction);

    Shell::new(&shop, IMAGE_3_6).follow("A PVC was deleted", 0);
    main.until_ready();
    let claims = shop.kubectl(&["get", "pvc", "--no-headers"]).ok();
    assert_eq!(
        claims.lines().filter(|claim| claim.contains("Bound")).count(),
        claims.lines().count(),
        "{claims}"
    );
    assert_eq!((claims.lines().count(), main.voters(0).len()), (pods.len(), pods.len()));
    eventually(SOON, "evictions are allowed", || main.may_evict(0));
    main.replace_pods(&(0..members).collect::<Vec<_>>());
    writer.nothing_is_lost_by(&main, 0);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn deleted_pvc_of_a_single_member_is_rescued() {
    let update = json!({"etcd": {"settings": {"max-txn-ops": 256}}});
    rescue(1, &update, "AllMembersUpdated", &update);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn deleted_pvcs_of_three_members_are_rescued() {
    rescue(3, &json!({"replicas": 0}), "ScaleOperationComplete", &json!({"replicas": 3}));
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn orphaned_pods_keep_running_and_keep_their_affinity() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &spec(3, IMAGE_3_6));
    main.until_ready();

    let (writer, pods) = (Writer::for_etcd(&main, 1), pod_uids(&main, 3));
    let template = || {
        shop.kubectl(&["get", "statefulset", "main", "--output=jsonpath={.spec.template}"])
            .attempt()
    };
    let before = template().unwrap();
    assert!(before.contains("podAntiAffinity"));

    shop.kubectl(&["delete", "statefulset", "main", "--cascade=orphan"]).ok();
    assert_eq!(eventually(SOON, "it is created again", template), before);
    writer.until_more_than(writer.count() + 20);
    main.until_ready();

    assert_eq!(pod_uids(&main, 3), pods);
    writer.nothing_is_lost_by(&main, 0);
}

/// Lets an Etcd of three take the place of one with a single member. Returns the new one's manifest
/// before the move.
fn move_away<'a>(shop: &'a Namespace<'a>, old: &Etcd<'a>) -> (Etcd<'a>, Value) {
    let manifest = joining(3, IMAGE_3_6, &old.as_source());
    let main = Etcd::create(shop, "main", &manifest);
    main.until_joined();
    main.change(&json!({"etcd": {"bootstrapWithExistingCluster": null}}));
    main.until("SourcesLeft", "True", "");
    eventually(SOON, "the old Etcd is alone", || {
        let others = old.object()["status"]["otherVoters"].take();
        if others.as_array().is_none_or(Vec::is_empty) { Ok(()) } else { Err(others.to_string()) }
    });
    (main, manifest)
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn former_source_and_another_tenant_block_nothing() {
    let installed = Installed::with_controller();
    let [shop, tenant] = [installed.namespace(), installed.namespace()];
    let old = Etcd::create(&shop, "old", &spec(1, IMAGE_3_6));
    old.until_ready();
    let (main, mut manifest) = move_away(&shop, &old);
    let writer = Writer::for_etcd(&main, 1);
    old.change(&json!({"replicas": 0}));
    old.until("Ready", "Unknown", "hibernated");
    manifest["replicas"] = 1.into();
    Etcd::create(&tenant, "other", &manifest).until(
        "BootstrappedWithExistingCluster",
        "False",
        "0/1 joined",
    );

    command(&main, "restart", &["--timeout=4m"]).ok();
    let (written, _) = writer.nothing_is_lost_by(&main, 0);
    for ordinal in [1, 2] {
        shop.kubectl(&["delete", "pvc", &main.claim(ordinal), "--wait=false"]).ok();
    }
    main.restart_pods(&[1, 2]);
    main.until("Ready", "False", "");
    command(&main, "recover", &["--yes", "--timeout=4m"]).ok();
    assert!(count_written(&main) >= written);
}

/// Counts the keys of a [`Writer`].
pub(super) fn count_written(etcd: &Etcd<'_>) -> usize {
    let keys = eventually(SOON, "the keys are read", || {
        etcd.etcdctl(0, &["get", "written/", "--prefix", "--keys-only"]).attempt()
    });
    keys.split_whitespace().count()
}

/// A new service account has another UID, so the API server rejects the tokens that the pods have.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn status_stops_being_green_when_agents_cannot_report() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let [main, other] =
        ["main", "other"].map(|name| Etcd::create(&shop, name, &spec(1, IMAGE_3_6)));
    main.until_ready();
    other.until_ready();

    let since = other.object()["status"]["conditions"].take();
    let writer = Writer::for_etcd(&main, 1);
    shop.kubectl(&["delete", "serviceaccount", "main"]).ok();
    main.until_within(Duration::from_mins(8), "Writable", "Unknown", "");
    until_hindered(&main, "since its ServiceAccount was deleted");
    until_hindered(&main, "kubectl delete pod main-0");

    assert_eq!(main.object()["status"]["ready"], false);
    main.replace_pods(&[0]);
    main.until_ready();
    assert_eq!(
        other.object()["status"]["conditions"],
        since,
        "a report that is renewed stays valid"
    );
    writer.nothing_is_lost_by(&main, 0);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn member_without_room_to_return_stays() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let mut wanted = spec(3, IMAGE_3_6);
    wanted["storageClass"] = growing_volumes(&shop, 3, 320).into();
    wanted["storageCapacity"] = "320Mi".into();
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    let (writer, formed) = (Writer::for_etcd(&main, 1), main.members(0));
    main.script(
        0,
        "for key in 1 2 3 4 5 6 7 8; do head -c 1000000 /dev/zero | etcdctl put $key || exit; done",
    )
    .ok();
    let fill = "cd /var/etcd/data; head -c $(( ($(df -k . | awk 'END { print $4 }') - 12000) * \
                1024 )) /dev/zero >filler";
    main.script(2, fill).ok();
    eventually(SOON, "the member reports that", || {
        let report =
            main.pod(2)["metadata"]["annotations"]["etcd-warden.dev/member-report"].to_string();
        if report.contains("lacksRoom") { Ok(()) } else { Err(report) }
    });
    let error = command(&main, "replace-member", &["main-2"]).rejected();
    assert!(error.contains("--delete-volume"), "{error}");
    assert_eq!(main.members(0), formed);

    main.script(2, "rm /var/etcd/data/filler").ok();
    eventually(SOON, "it is replaced", || {
        command(&main, "replace-member", &["main-2", "--timeout=2m"]).attempt()
    });
    main.script(2, "ls /var/etcd/data/new.etcd.aside").ok();
    command(&main, "discard", &["--yes"]).ok();
    main.script(2, "ls /var/etcd/data/new.etcd.aside").rejected();
    writer.nothing_is_lost_by(&main, 0);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn api_servers_verdicts_about_quota_and_node_count() {
    // A default PriorityClass applies to all namespaces.
    let installed = Installed::start_with_controller();
    let shop = installed.namespace();
    let class = json!({
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": "usual"},
        "value": 1,
        "globalDefault": true
    });
    let quota = |name: &str, operator: &str, memory: &str| {
        let scope = json!({
            "matchExpressions": [{
                "scopeName": "PriorityClass",
                "operator": operator,
                "values": ["usual"]
            }]
        });
        let spec = json!({"hard": {"requests.memory": memory}, "scopeSelector": scope});
        json!({
            "apiVersion": "v1",
            "kind": "ResourceQuota",
            "metadata": {"name": name},
            "spec": spec
        })
    };
    for object in [class, quota("usual", "In", "100Mi"), quota("others", "NotIn", "0")] {
        shop.apply(&object.to_string());
    }
    let main = Etcd::create(&shop, "main", &spec(1, IMAGE_3_6));
    main.until_ready();
    command(&main, "restart", &["--timeout=2m"]).ok();
    let pod = main.pod_uid(0);
    main.change(
        &json!({"etcd": {"snapshotCount": 5000, "resources": {"requests": {"memory": "1Gi"}}}}),
    );
    until_hindered(&main, "the ResourceQuota usual lacks");
    assert_eq!(main.pod_uid(0), pod);
    main.change(&json!({"etcd": {"resources": {"requests": {"memory": "16Mi"}}}}));
    main.until_ready();

    let pod = main.pod_uid(0);
    main.change(&json!({"etcd": {"resources": {"requests": {"cpu": "1000"}}}}));
    until_hindered(&main, "can't be scheduled");
    assert_ne!(main.pod_uid(0), pod, "a new pod looks for a larger node");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn changed_ports_are_put_back() {
    let shop = Installed::with_controller().namespace();
    let main = Etcd::create(&shop, "main", &spec(1, IMAGE_3_6));
    main.until_ready();
    let pod = main.pod_uid(0);

    for (object, parent) in
        [("service/main-client", "/spec"), ("statefulset/main", "/spec/template/spec/containers/0")]
    {
        let read = || shop.kubectl(&["get", object, "--output=jsonpath={.spec}"]).ok();
        let before = read();
        let patch = json!([{
            "op": "replace",
            "path": format!("{parent}/ports/0/protocol"),
            "value": "UDP"
        }]);
        shop.kubectl(&["patch", object, "--type=json", "--patch", &patch.to_string()]).ok();
        eventually(SOON, "the port is as before", || read() == before);
    }

    main.until_ready();
    assert_eq!(main.pod_uid(0), pod);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn additions_to_own_entries_are_taken_out() {
    let shop = Installed::with_controller().namespace();
    let main = Etcd::create(&shop, "main", &spec(1, IMAGE_3_6));
    main.until_ready();
    let pod = main.pod_uid(0);
    let read = || shop.kubectl(&["get", "statefulset/main", "--output=jsonpath={.spec}"]).ok();
    let before = read();

    for (path, value) in [
        ("volumeMounts/0/subPath", json!("sub")),
        ("volumeMounts/0/readOnly", json!(true)),
        ("env/-", json!({"name": "POD_NAME", "value": "x"})),
        ("readinessProbe/httpGet/host", json!("127.0.0.2")),
        ("readinessProbe/initialDelaySeconds", json!(3000)),
        ("livenessProbe/terminationGracePeriodSeconds", json!(5)),
        ("livenessProbe", json!({"exec": {"command": ["true"]}})),
        ("readinessProbe/httpGet/httpHeaders", json!([{"name": "x", "value": "y"}])),
    ] {
        let pointer = format!("/spec/template/spec/containers/0/{path}");
        let patch = json!([{"op": "add", "path": pointer, "value": value}]);
        shop.kubectl(&["patch", "statefulset/main", "--type=json", "--patch", &patch.to_string()])
            .ok();
        eventually(SOON, path, || read() == before);
    }

    main.until_ready();
    assert_eq!(main.pod_uid(0), pod);
}
