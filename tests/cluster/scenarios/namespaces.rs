//! Namespaces that are deleted. The namespace controller deletes all objects in them at once,
//! whatever happens to an Etcd.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::{
    Etcd, IMAGE_3_6, Installed, Namespace, Output, Shell, Source, Webhook, Writer, eventually,
    joining, secure, spec,
};

const SOON: Duration = Duration::from_mins(2);
/// How often a busy agent changes its pod.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);

fn delete(shop: &Namespace<'_>) {
    shop.bed.kubectl(&["delete", "namespace", &shop.name, "--wait=false"]).ok();
}

#[track_caller]
fn until_gone(shop: &Namespace<'_>) {
    eventually(SOON, &format!("{} is gone", shop.name), || {
        let found = shop.bed.kubectl(&["get", "namespace", &shop.name, "--output=json"]);
        if found.stderr.contains("NotFound") { Ok(()) } else { Err(found.stdout) }
    });
}

/// Waits until the namespace controller has tried to delete all objects, and reports what is left.
#[track_caller]
fn until_held(shop: &Namespace<'_>, etcds: &[&str]) {
    let conditions = ["get", "namespace", &shop.name, "--output=json"];
    eventually(SOON, "the namespace says what it waits for", || {
        let found: Value = serde_json::from_str(&shop.bed.kubectl(&conditions).ok()).unwrap();
        let message = found["status"]["conditions"].to_string();
        let is_named = |etcd: &&str| message.contains(&format!("belongs to the Etcd {etcd}"));
        if etcds.iter().any(is_named) { Ok(()) } else { Err(message) }
    });
}

/// Returns the objects that a member can't do without, except for those that only Kubernetes itself
/// creates.
fn parts(shop: &Namespace<'_>) -> Vec<String> {
    let kinds = "persistentvolumeclaims,pods,statefulsets,services,configmaps,serviceaccounts,roles,rolebindings";
    let list =
        ["get", kinds, "--selector=app.kubernetes.io/managed-by=etcd-warden", "--output=json"];
    let list: Value = serde_json::from_str(&shop.kubectl(&list).ok()).unwrap();
    let mut parts: Vec<String> = list["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|item| {
            format!("{}/{} {}", item["kind"], item["metadata"]["name"], item["metadata"]["uid"])
        })
        .collect();
    parts.sort_unstable();
    parts
}

/// One Etcd is protected, and another Etcd has joined the other one. Neither may be deleted, and so
/// none of their objects may be.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_deleted_namespace_keeps_whole_what_may_not_be_deleted() {
    let installed = Installed::with_controller();
    let [shop, outside] = [installed.namespace(), installed.namespace()];
    let [kept, joined] =
        ["kept", "joined"].map(|name| Etcd::create(&shop, name, &spec(1, IMAGE_3_6)));
    kept.until_ready();
    joined.until_ready();
    shop.kubectl(&["annotate", "etcd", "kept", "etcd-warden.dev/deletion-protection=true"]).ok();
    let url = |host: &str| format!("http://{host}.{}.svc", shop.name);
    let other = Etcd::create(&outside, "other", &joining(1, IMAGE_3_6, &joined.as_source()));
    other.until_joined();
    eventually(SOON, "the source knows who has joined it", || {
        let others = joined.object()["status"]["otherVoters"].clone();
        if others == json!(["other-0"]) { Ok(()) } else { Err(others.to_string()) }
    });
    let writer = Writer::start(&outside, &(url("kept-client") + ":2379"), None);
    let before = parts(&shop);

    delete(&shop);
    until_held(&shop, &["kept", "joined"]);
    assert_eq!(parts(&shop), before, "everything is there");
    let (written, rejected) = writer.nothing_is_lost_by(&kept, 0);
    assert!(written > 0, "{written} writes; rejected: {rejected}");
    assert!(rejected.is_empty(), "{written} writes; rejected: {rejected}");
    assert_eq!(other.voters(0), ["joined-0", "other-0"]);

    // Once both Etcds may be deleted, the namespace is deleted.
    other.delete();
    other.until_gone();
    shop.kubectl(&[
        "annotate",
        "--overwrite",
        "etcd",
        "kept",
        "etcd-warden.dev/deletion-protection=false",
    ])
    .ok();
    until_gone(&shop);
}

/// The manual's way out of a deleted namespace needs the Etcd's certificates.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_protected_secure_cluster_is_saved_from_its_namespace() {
    let shop = Installed::with_controller().namespace();
    let main = Etcd::create(&shop, "main", &secure(1, IMAGE_3_6));
    main.until_ready();
    shop.kubectl(&["annotate", "etcd", "main", "etcd-warden.dev/deletion-protection=true"]).ok();
    let secrets =
        || shop.kubectl(&["get", "secrets", "--output=jsonpath={.items[*].metadata.uid}"]).ok();
    let before = secrets();

    delete(&shop);
    until_held(&shop, &["main"]);
    assert_eq!(secrets(), before);
    eventually(Duration::from_mins(2), "the list says what to do", || {
        let list = Output::run(&mut main.program(&["status", "--namespace", &shop.name]), "").ok();
        if list.contains("save the data") { Ok(()) } else { Err(list) }
    });
    Shell::new(&shop, IMAGE_3_6)
        .run("etcd-warden backup save main main.db -n shop; test -s main.db")
        .ok();

    shop.kubectl(&[
        "annotate",
        "--overwrite",
        "etcd",
        "main",
        "etcd-warden.dev/deletion-protection=false",
    ])
    .ok();
    until_gone(&shop);
}

/// Its members leave the cluster, which continues to serve, although no pod can be created in their
/// namespace any more.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_target_leaves_its_source_when_its_namespace_is_deleted() {
    let installed = Installed::with_controller();
    let [shop, new] = [installed.namespace(), installed.namespace()];
    let source = Source::serving(&shop, "src", 2, IMAGE_3_6);
    let before = source.members();
    let writer = Writer::start(&shop, "http://src:2379", None);
    let c2 = Etcd::create(&new, "c2", &joining(3, IMAGE_3_6, &source.bootstrap()));
    c2.until_joined();

    assert_eq!(source.voters().len(), 5);
    delete(&new);

    // The namespace controller backs off while the members leave, so its turn has a deadline of its
    // own.
    c2.until_gone();
    until_gone(&new);
    assert_eq!(source.members(), before, "the source has its own members, and no other");

    writer.until_more_than(10);
    writer.nothing_is_lost(|arguments| Ok(source.etcdctl(1, arguments)));
}

/// Kubernetes deletes the source first, by its name. One joiner needs the source's vote, and three
/// don't.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn namespace_with_source_and_joiner_is_deleted() {
    for joiners in [1, 3] {
        let shop = Installed::with_controller().namespace();
        let source = Etcd::create(&shop, "etcd", &spec(1, IMAGE_3_6));
        source.until_ready();
        let joiner =
            Etcd::create(&shop, "etcd-new", &joining(joiners, IMAGE_3_6, &source.as_source()));
        joiner.until_joined();
        eventually(SOON, "the source knows who has joined it", || {
            source.object()["status"]["otherVoters"][0].is_string()
        });
        delete(&shop);
        joiner.until_gone();
        source.until_gone();
        until_gone(&shop);
    }
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn namespace_goes_although_the_joiner_misses_its_removal() {
    let shop = Installed::with_controller().namespace();
    let source = Etcd::create(&shop, "etcd", &spec(1, IMAGE_3_6));
    source.until_ready();
    let joiner = Etcd::create(&shop, "etcd-new", &joining(1, IMAGE_3_6, &source.as_source()));
    joiner.until_joined();
    eventually(SOON, "the source knows who has joined it", || {
        source.object()["status"]["otherVoters"][0].is_string()
    });
    let container = joiner.pod(0)["status"]["containerStatuses"][0]["containerID"].take();
    let container = container.as_str().unwrap().trim_start_matches("containerd://");
    let freeze = format!(
        "agent=$(grep -l {container} /proc/[0-9]*/cgroup | cut -d/ -f3 | while read -r id; do
           ! grep -qP '^NSpid:.*\\t1$' /proc/$id/status || echo $id; done)
         timeout 120 kubectl logs etcd-new-0 -n shop -f |
           {{ grep -q 'removed member' && kill -STOP $agent && sleep 20 && kill -CONT $agent && echo frozen; }} &
         kubectl delete namespace {} --wait=false; wait",
        shop.name
    );

    assert!(Shell::new(&shop, IMAGE_3_6).run(&freeze).ok().contains("frozen"));

    until_gone(&shop);
}

/// Answers a removal request as the API server does if the pod has changed since the controller
/// read it. A dry run gets the same answer, which shows that the webhook is called.
fn answer_with_conflict(request: &Value) -> Value {
    let removal = &request["object"]["metadata"]["annotations"]["etcd-warden.dev/removal-request"];
    if removal.is_null() && request["dryRun"] != true {
        return json!({"allowed": true});
    }

    let message = "the object has been modified";
    json!({"allowed": false, "status": {"code": 409, "reason": "Conflict", "message": message}})
}

/// A webhook stands in for a controller that is slower than the agent's reports.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn namespace_goes_although_each_removal_request_conflicts() {
    let shop = Installed::with_controller().namespace();
    // Kubernetes deletes pods by name, until a deletion is rejected. So this source goes first.
    let source = Source::serving(&shop, "etcd", 1, IMAGE_3_6);
    let main = Etcd::create(&shop, "main", &joining(1, IMAGE_3_6, &source.bootstrap()));
    main.until_joined();
    eventually(SOON, "the source's voter is known", || {
        main.object()["status"]["otherVoters"] == json!(["etcd-0"])
    });

    let rules = json!([
        {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["UPDATE"], "resources": ["pods"]}
    ]);
    let _webhook = Webhook::validating(&shop, &rules, answer_with_conflict);
    let api = shop.bed.api();
    let touch_pod = |query: &str| {
        let path = format!("/api/v1/namespaces/{}/pods/main-0{query}", shop.name);
        let annotations = json!({"example.com/touched": jiff::Timestamp::now().to_string()});
        api.merge(&path, &json!({"metadata": {"annotations": annotations}}))
    };
    eventually(SOON, "the webhook is called", || {
        let answer = touch_pod("?dryRun=All");
        if answer.code == 409 { Ok(()) } else { Err(answer.body.to_string()) }
    });
    let mark = shop.bed.mark();

    delete(&shop);

    eventually(SOON, "the controller's request meets a conflict", || {
        let writes = shop.bed.writes_since(mark);
        let mut own = writes.iter().filter(|write| write.namespace() == shop.name);
        let has_failed = own.any(|write| {
            write.user().ends_with(":etcd-warden-controller")
                && write.resource() == "pods"
                && write.code() == 409
        });
        if has_failed { Ok(()) } else { Err(main.condition("Left").1) }
    });

    // Conflicts count as a failure after 30 s, and the controller then waits a minute.
    let mut statuses = String::new();
    eventually(SOON, "the controller gives the member up", || {
        std::thread::sleep(REPORT_INTERVAL);
        touch_pod("");
        let (has_left, message) = main.condition("Left");
        let object = main.object();
        statuses.push_str(&object["status"].to_string());
        if object.is_null() || has_left == "True" { Ok(()) } else { Err(message) }
    });
    assert!(!statuses.contains("is asked to leave"), "the status claims a request");
    assert!(statuses.contains("has changed before each attempt"), "no status names the failure");
    until_gone(&shop);
}
