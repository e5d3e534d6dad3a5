//! Compares `render` with the running controller, and the audit log with what kubectl printed.

use std::fmt::Write as _;

use serde_json::{Value, json};

use crate::harness::{
    ALLOW_INSECURE, Etcd, IMAGE_3_6, Installed, Namespace, Output, Source, eventually, joining,
    secure, spec,
};
use crate::support::process;

const SOON: std::time::Duration = std::time::Duration::from_mins(3);
const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures");
const KINDS: &str = "etcds,pods,pvc,statefulsets,configmaps,secrets,services,serviceaccounts,roles,rolebindings,pdb";

fn render(input: &Value) -> Value {
    let flags =
        ["render", "-", "--output=json", "--member-drain-time=1s", "--client-reconnect-time=0s"];
    serde_json::from_str(&Output::run(process::program().args(flags), &input.to_string()).ok())
        .unwrap()
}

fn observe(shop: &Namespace<'_>) -> Value {
    serde_json::from_str(&shop.kubectl(&["get", KINDS, "--output=json"]).ok()).unwrap()
}

fn find<'l>(list: &'l Value, kind: &str, name: &str) -> &'l Value {
    let mut items = list["items"].as_array().unwrap().iter();
    items
        .find(|item| item["kind"] == kind && item["metadata"]["name"] == name)
        .unwrap_or(&Value::Null)
}

fn create(shop: &Namespace<'_>, spec: &Value) -> Value {
    let etcd = json!({
        "apiVersion": "druid.gardener.cloud/v1alpha1",
        "kind": "Etcd",
        "metadata": {"name": "main", "annotations": {ALLOW_INSECURE: "true"}},
        "spec": spec
    });
    serde_json::from_str(
        &shop.kubectl_with(&["create", "--filename=-", "--output=json"], &etcd.to_string()).ok(),
    )
    .unwrap()
}

fn summarize(etcd: &Value) -> Value {
    let conditions = etcd["status"]["conditions"].as_array().into_iter().flatten();
    let conditions: Value =
        conditions.map(|it| json!([it["type"], it["status"], it["reason"]])).collect();
    json!([etcd["status"]["phase"], conditions])
}

/// Returns what differs. The annotation `applied` is a hash of the whole object.
fn compare(rendered: &Value, live: &Value) -> Result<(), String> {
    for object in rendered["objects"].as_array().unwrap() {
        let found = find(
            live,
            object["kind"].as_str().unwrap(),
            object["metadata"]["name"].as_str().unwrap(),
        );
        let hash = "/metadata/annotations/etcd-warden.dev~1applied";

        // Such an object is compared later, with the controller's own Secrets.
        let is_random = object.pointer(hash) == Some(&json!("(random)"));
        if found.is_null() || (found.pointer(hash) != object.pointer(hash) && !is_random) {
            return Err(format!("rendered {object}\nfound {found}"));
        }
    }

    let [rendered, live] = [&rendered["etcd"], find(live, "Etcd", "main")].map(summarize);
    if rendered == live { Ok(()) } else { Err(format!("rendered {rendered}\nfound {live}")) }
}

fn assert_same_as_controller(shop: &Namespace<'_>, spec: &Value) {
    // Without pods, the controller rests where `render` does.
    shop.kubectl(&["create", "quota", "none", "--hard=pods=0"]).ok();
    let rendered = render(&create(shop, spec));
    assert!(rendered["objects"].as_array().unwrap().len() >= 9, "{rendered}");
    eventually(SOON, "the new objects are the rendered ones", || {
        compare(&rendered, &observe(shop))
    });

    shop.kubectl(&["delete", "quota", "none"]).ok();
    shop.kubectl(&["annotate", "statefulset", "main", "try=again"]).ok();
    Etcd::named(shop, "main").until_ready();
    eventually(SOON, "render derives the controller's status, and changes no object", || {
        let mut live = observe(shop);
        let status = live["items"][0]["status"].clone();
        json_patch::merge(
            &mut live["items"][0]["status"],
            &json!({"ready": false, "readyReplicas": 0}),
        );
        let next = render(&live);
        let is_same = next["etcd"]["status"] == status && next["objects"] == json!([]);
        if is_same { Ok(()) } else { Err(format!("rendered {next}\nfound {status}")) }
    });
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn plain_etcd_is_rendered_as_the_controller_does() {
    assert_same_as_controller(&Installed::with_controller().namespace(), &spec(1, IMAGE_3_6));
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn secure_etcd_is_rendered_as_the_controller_does() {
    assert_same_as_controller(&Installed::with_controller().namespace(), &secure(1, IMAGE_3_6));
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn joining_etcd_is_rendered_as_the_controller_does() {
    let shop = Installed::with_controller().namespace();
    let source = Source::serving(&shop, "old", 1, IMAGE_3_6);
    assert_same_as_controller(&shop, &joining(2, IMAGE_3_6, &source.bootstrap()));
}

/// Checks the condition of the join in a state. With `BLESS`, it also saves that state as a
/// fixture.
fn record(name: &str, observed: &Value, condition: &str) {
    let now = format!("{:.0}", jiff::Timestamp::now());
    let mut text = format!(
        "# A recording of a real join, for etcd-warden render: see docs/render.md.\n\
         apiVersion: v1\nkind: List\nrecordedAt: \"{}\"\nitems:\n",
        observed["recordedAt"].as_str().unwrap_or(&now)
    );
    for mut item in observed["items"].as_array().unwrap().clone() {
        if !item["metadata"]["name"].as_str().unwrap().contains("main") {
            continue;
        }

        if item["kind"] == "Pod" {
            item["spec"] = json!({"nodeName": item["spec"]["nodeName"], "containers": []});
        }

        // The Etcd is there to be read.
        let is_etcd = item["kind"] == "Etcd";
        let written =
            if is_etcd { serde_saphyr::to_string(&item).unwrap() } else { item.to_string() };
        writeln!(text, "- {}", written.trim_end().replace('\n', "\n  ")).unwrap();
    }

    let summary = summarize(&render(&serde_saphyr::from_str(&text).unwrap())["etcd"]).to_string();
    assert!(
        summary.contains(&format!(r#""BootstrappedWithExistingCluster","{condition}""#)),
        "{name}: {summary}"
    );
    if std::env::var_os("BLESS").is_some() {
        std::fs::write(format!("{FIXTURES}/recorded-join/{name}.yaml"), text).unwrap();
    }
}

fn scale_controller(installed: &Installed, replicas: usize) {
    installed
        .kubectl(&["scale", "deployment/etcd-warden-controller", &format!("--replicas={replicas}")])
        .ok();
    eventually(SOON, "the controller is scaled", || {
        installed.kubectl(&["get", "pods", "--output=name"]).ok().matches("controller").count()
            == replicas
    });
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn recorded_join_is_completed_by_render() {
    let installed = Installed::start_with_controller();
    scale_controller(&installed, 0);
    installed
        .kubectl(&[
            "set",
            "env",
            "deployment/etcd-warden-controller",
            "ETCD_WARDEN_MEMBER_DRAIN_TIME=5s",
        ])
        .ok();
    let shop = Namespace::new(&installed.bed, "shop".to_owned());
    let source = Source::start(&shop, "old", 1, IMAGE_3_6);
    let main = Etcd::create(&shop, "main", &joining(2, IMAGE_3_6, &source.bootstrap()));
    record("1-created", &observe(&shop), "False");

    scale_controller(&installed, 1);
    eventually(SOON, "both pods exist", || !find(&observe(&shop), "Pod", "main-1").is_null());
    scale_controller(&installed, 0);
    source.publish();
    let learner = eventually(SOON, "a learner reports", || {
        Some(observe(&shop)).filter(|all| all.to_string().contains(r#"role\":\"learner"#))
    });
    record("2-learner", &learner, "False");

    shop.ready("pod/main-0");
    shop.ready("pod/main-1");
    let mut joined = eventually(SOON, "no report lists a learner", || {
        Some(observe(&shop)).filter(|all| render(all)["etcd"]["status"]["ready"] == true)
    });
    scale_controller(&installed, 1);
    main.until_joined();
    // That state has lasted until the controller saw it.
    joined["recordedAt"] =
        main.object()["status"]["bootstrapWithExistingCluster"]["joinedAt"].clone();
    record("3-joined", &joined, "True");

    main.until_ready();
    scale_controller(&installed, 0);
    shop.kubectl(&["delete", "pod", "main-1"]).ok();
    record("4-restarted", &observe(&shop), "True");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn five_violations_are_five_rejections_in_the_audit_log() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    shop.kubectl(&["create", "quota", "none", "--hard=pods=0"]).ok();
    let rules = ["create-only", "frozen", "members", "member-name", "peer-url-scheme"]
        .map(|it| format!("bootstrap-{it}"));
    for rule in &rules {
        let text =
            std::fs::read_to_string(format!("{FIXTURES}/{rule}/rejected-short.json")).unwrap();
        let review: Value =
            serde_json::from_str(&text.replace("main", rule).replace("shop", &shop.name)).unwrap();
        let as_open = |object: &Value| {
            let mut object = object.clone();
            object["metadata"]["annotations"][ALLOW_INSECURE] = "true".into();
            object.to_string()
        };
        if let Some(old) = review["request"].get("oldObject") {
            shop.apply(&as_open(old));
        }
        shop.kubectl_with(&["apply", "--filename=-"], &as_open(&review["request"]["object"]))
            .rejected();
    }

    eventually(SOON, "each rejection is listed once", || {
        let logs = installed.logs();
        let list = [
            "audit",
            "list",
            "-",
            "--decision=rejected",
            "--output=json",
            "--namespace",
            &shop.name,
        ];
        let listed = Output::run(process::program().args(list), &logs).stdout;
        let records = listed.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        let mut records: Vec<Value> = records.collect();
        // If the controller writes an Etcd meanwhile, the API server tries the update again on the
        // new version.
        records.dedup_by(|later, earlier| {
            let version =
                |record: &Value| record["manifest"]["metadata"]["resourceVersion"].clone();
            later["violations"] == earlier["violations"] && version(later) != version(earlier)
        });
        let found: Value = records.iter().map(|it| it["violations"][0]["rule"].clone()).collect();
        if found == json!(rules) { Ok(()) } else { Err(found.to_string()) }
    });
}
