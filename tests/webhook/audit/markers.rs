//! Plants a marker at every value of the CRD, and looks for it in the responses, in the log and its
//! pages, in Events and kept records, and in what `lint` prints.

use std::fs;

use etcd_warden::Stage;
use etcd_warden::admission::{self, Audited, Decision, Policy};
use etcd_warden::internal::audit::{ClusterLog, RejectionEvents};
use etcd_warden::internal::crd::{self, Cel, Strength};
use etcd_warden::rules::Settings;
use serde_json::{Value, json};

use super::credentials::{MARK, NUMBER, assert_no_secret, planted};
use super::logs::{Logged, fixtures, said};
use super::messages::told;
use crate::support::long::{at_most, stride};
use crate::support::process::command;
use crate::support::reviews::{create, delete, etcd, update};

type Path = Vec<String>;

/// Whether the manual's table lets a field keep any scalar: a member's name or URL, an image, a
/// number, a boolean, a quantity, a duration or a schedule.
fn keeps_any_scalar(path: &[String], schema: &Value) -> bool {
    let path = path.join(".");
    let ends = [
        "metadata.name",
        "metadata.namespace",
        "bootstrapWithExistingCluster.members.[].name",
        "URLs.members.[].name",
        ".memberName",
        ".image",
        "former-image",
        ".image.reference",
        "Schedule",
        "Period",
        "Timeout",
        "refreshInterval",
        "Duration",
        "Lifetime",
        "Retention",
        "maintenanceWindow.schedule",
        "maintenanceWindow.duration",
        "autoscaling.quota",
        "autoscaling.storageCapacity",
        "autoscaling.cpu",
        "autoscaling.memory",
    ];
    let lists = [".peerUrls", ".clientEndpoints", ".urls"];

    (ends.iter().any(|end| path.ends_with(end)) && !path.starts_with("spec.volumes.[].ephemeral"))
        || lists.iter().any(|end| path.trim_end_matches(".[]").ends_with(end))
        || ["integer", "boolean"].iter().any(|kind| schema["type"] == *kind)
        || schema["x-kubernetes-int-or-string"] == true
}

/// Returns the schema of an Etcd, with the parts that the CRD leaves open.
fn whole_schema() -> Value {
    let mut schema = crd::schema(Strength::Structural, Cel::Omitted).unwrap();
    let types: Value =
        serde_json::from_str(include_str!("../../../src/etcd/json/kubernetes.json")).unwrap();
    let text = json!({"type": "string"});
    let map = json!({"type": "object", "additionalProperties": text});
    let list = |item: &Value| json!({"type": "array", "items": item});

    let spec = &mut schema["properties"]["spec"]["properties"];
    spec["volumes"] = list(&types["Volume"]);
    spec["etcd"]["properties"]["settings"] = json!({"properties": {
        "log-level": text, "cipher-suites": list(&text), "election-timeout": text
    }});
    for container in ["etcd", "backup"] {
        spec[container]["properties"]["env"] = list(&types["EnvVar"]);
        spec[container]["properties"]["volumeMounts"] = list(&types["VolumeMount"]);
    }

    let own = etcd_warden::internal::etcd::ANNOTATIONS.iter().map(|annotation| annotation.name);
    let of_tools = [
        "gardener.cloud/operation",
        "meta.helm.sh/release-name",
        "helm.sh/hook",
        "argocd.argoproj.io/sync-options",
        "argocd.argoproj.io/tracking-id",
        "kubernetes.io/change-cause",
    ];
    let annotations: Value = own.chain(of_tools).map(|key| (key, text.clone())).collect();
    schema["properties"]["metadata"] = json!({"properties": {
        "uid": text, "resourceVersion": text, "creationTimestamp": text, "labels": map,
        "annotations": {"properties": annotations}, "finalizers": list(&text),
    }});
    schema
}

/// Lists each value of a schema. `[]` stands for an item, and `*` for an entry.
fn list_values<'s>(schema: &'s Value, path: &Path, found: &mut Vec<(Path, &'s Value)>) {
    let fields = schema["properties"].as_object().into_iter().flatten();
    let others = [("[]", &schema["items"]), ("*", &schema["additionalProperties"])];
    for (name, child) in fields.map(|(name, child)| (name.as_str(), child)).chain(others) {
        if child.is_object() {
            let below = [path.as_slice(), &[name.to_owned()]].concat();
            found.push((below.clone(), child));
            list_values(child, &below, found);
        }
    }
}

/// Returns a credential as people paste it. None is a valid name, key, label or enum.
fn credential(random: &mut fastrand::Rng) -> String {
    let forms = [
        format!("Pw!{MARK}"),
        format!("root:{MARK}"),
        format!("{MARK} \"{MARK}\" {MARK}\\"),
        format!("AccountName=shop;AccountKey={MARK}+{MARK}/A=="),
        format!("wJalr/{MARK}/K7MDENG/{MARK}"),
        format!("-----BEGIN KEY-----\n{}\n-----END KEY-----\n", format!("{MARK}A+").repeat(90)),
        format!("{{\"private_key\": \"{MARK}ä\u{1b}\"}}"),
    ];
    random.choice(forms).unwrap()
}

/// Returns the forms with a login or a label. No field keeps these, and no key.
fn labelled_credentials() -> [String; 7] {
    [
        format!("db-password:{MARK}"),
        format!("root-password={MARK}"),
        format!("https://root:{MARK}@db.example.com:2379"),
        format!("kim:{MARK}@harbor.example.com/etcd:v3.6.4"),
        format!("harbor.example.com/etcd:v3.6.4;password={MARK}"),
        format!(r#"{{"auths":{{"harbor.example.com":{{"auth":"{MARK}"}}}}}}"#),
        format!("token {MARK}"),
    ]
}

/// Returns the objects with a marker at one value of the schema, and next to that value.
fn plant(path: &Path, schema: &Value, random: &mut fastrand::Rng) -> Vec<Value> {
    let mut values = Vec::new();
    if !keeps_any_scalar(path, schema) {
        values.extend([json!(credential(random)), json!(NUMBER)]);
    }
    // In the wrong place, even a valid name is removed.
    if schema["type"] != "array" {
        values.push(json!([MARK, NUMBER]));
    }
    let key = if schema["additionalProperties"].is_object() { "root-password" } else { "other" };
    values.push(json!({key: MARK}));
    let labelled = random.choice(labelled_credentials()).unwrap();
    values.push(if schema["type"] == "object" { json!({labelled: ""}) } else { json!(labelled) });

    values.into_iter().map(|value| planted(path, value)).collect()
}

fn random() -> fastrand::Rng {
    let seed = std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().unwrap());
    fastrand::Rng::with_seed(seed)
}

/// Returns a creation for each marker, and an update, a write of the status or a deletion.
fn reviews_of_schema() -> Vec<Value> {
    let schema = whole_schema();
    let mut values = Vec::new();
    list_values(&schema, &Vec::new(), &mut values);
    assert!(values.len() > 800, "{}", values.len());

    let mut random = random();
    let mut reviews = Vec::new();
    for (path, schema) in values.into_iter().step_by(stride(11)) {
        let olds = plant(&path, schema, &mut random);
        for (new, old) in plant(&path, schema, &mut random).into_iter().zip(olds) {
            let mut of_status = update(&old, &new);
            of_status["request"]["subResource"] = json!("status");
            let others = [update(&old, &new), update(&old, &etcd()), of_status, delete(&old)];
            reviews.extend([create(&new), random.choice(others).unwrap()]);
        }
    }
    reviews
}

/// Lists the strings within a value that can't keep a credential, as JSON pointers.
fn list_strings(value: &Value, schema: &Value, path: &Path, at: &str, found: &mut Vec<String>) {
    let mut descend = |name: &str, token: &str, child: &Value, schema: &Value| {
        let below = [path.as_slice(), &[name.to_owned()]].concat();
        let token = token.replace('~', "~0").replace('/', "~1");
        list_strings(child, schema, &below, &format!("{at}/{token}"), found);
    };
    match value {
        Value::String(_) if !keeps_any_scalar(path, schema) => found.push(at.to_owned()),
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                descend("[]", &index.to_string(), item, &schema["items"]);
            }
        }
        Value::Object(fields) => {
            for (name, field) in fields.iter().filter(|(name, _)| *name != "generateName") {
                let known = schema["properties"].get(name);
                descend(
                    name,
                    name,
                    field,
                    known.unwrap_or_else(|| &schema["additionalProperties"]),
                );
            }
        }
        _ => {}
    }
}

/// Replaces one string of a fixture by a marker, wherever it occurs. The fixture's messages may
/// then quote the marker, also those about other fields.
fn plant_in_fixture(mut review: Value, schema: &Value, random: &mut fastrand::Rng) -> Value {
    let mut places = Vec::new();
    for object in ["/request/object", "/request/oldObject"] {
        let found = review.pointer(object).unwrap_or(&Value::Null);
        list_strings(found, schema, &Vec::new(), object, &mut places);
    }

    let Some(place) = random.choice(&places) else { return review };
    let former = review.pointer(place).unwrap().clone();
    let marker = json!(credential(random));
    for other in &places {
        let value = review.pointer_mut(other).unwrap();
        if other == place || (*value == former && random.bool()) {
            *value = marker.clone();
        }
    }
    review
}

/// Lists the entries of `before` at and below a JSON pointer, with their unfiltered values.
fn list_differences(path: &str, new: Option<&Value>, old: Option<&Value>) -> Vec<Value> {
    let below = |key: &str| format!("{path}/{}", key.replace('~', "~0").replace('/', "~1"));
    match (new, old) {
        _ if new == old => Vec::new(),
        (Some(Value::Object(new)), Some(Value::Object(old))) => {
            let keys = new.keys().chain(old.keys().filter(|key| !new.contains_key(*key)));
            keys.flat_map(|key| list_differences(&below(key), new.get(key), old.get(key))).collect()
        }
        (Some(Value::Array(new)), Some(Value::Array(old))) if new.len() == old.len() => (0..new
            .len())
            .flat_map(|at| list_differences(&format!("{path}/{at}"), new.get(at), old.get(at)))
            .collect(),
        (_, Some(old)) => vec![json!({"path": path, "value": old})],
        (_, None) => vec![json!({"path": path})],
    }
}

/// Returns a record as 0.6.0 would have written it: with the whole objects of the review.
fn unfiltered(mut record: Value, review: &Value, answer: &Value) -> Value {
    let old = review["request"]["oldObject"].clone();
    let new = Some(&review["request"]["object"]).filter(|new| !new.is_null()).unwrap_or(&old);
    record["manifest"] = new.clone();
    if record.get("before").is_some() {
        record["before"] = list_differences("", Some(new), Some(&old)).into();
    }

    let causes = answer["response"]["status"]["details"]["causes"].as_array().into_iter().flatten();
    let violations = causes.filter(|cause| cause["field"].is_string()).map(|cause| {
        json!({"rule": "any", "field": cause["field"], "cause": "", "message": cause["message"]})
    });
    record["violations"] = violations.collect();
    record["warnings"] = answer["response"].get("warnings").cloned().unwrap_or_else(|| json!([]));
    record
}

/// Checks every format of `lint`, for some of the reviews in JSON, and for their Etcds in YAML.
fn assert_lint_shows_nothing(log: &Logged, reviews: &[Value]) {
    const LINTED_MAX: usize = 40;

    let mut text = String::new();
    let step = stride(reviews.len().div_ceil(LINTED_MAX) | 1);
    for (number, review) in reviews.iter().step_by(step).enumerate() {
        let object = &review["request"]["object"];
        let is_manifest = object["kind"] == "Etcd" && number % 3 != 2;
        let document =
            if is_manifest { serde_saphyr::to_string(object).unwrap() } else { review.to_string() };
        text.extend(["---\n", &document, "\n"]);
    }

    fs::write(log.path("all.yaml"), text).unwrap();
    for format in ["text", "json", "sarif", "github"] {
        let arguments = ["lint", "--with-controller", "--output", format, "all.yaml"];
        let run = said(command(&log.path("")).args(arguments).output().unwrap());
        assert!(run.status < 2, "{}{}", run.out, run.err);
        assert_no_secret(&format!("lint's {format}"), &(run.out + &run.err));
    }
}

/// Checks what a server would write to the cluster: the kept records, and the Events.
fn assert_cluster_gets_nothing(reviews: &[Value]) {
    let policy = Policy::new(Settings::default(), Audited::Rejections);
    let mut events = Vec::new();
    let mut rejected = 0;
    for review in reviews.iter().step_by(stride(3)) {
        let mut review = review.clone();
        review["request"]["dryRun"] = json!(false);
        let outcome = admission::review(Stage::Validate, review.to_string().as_bytes(), &policy);
        let Some(record) = outcome.ok().and_then(|outcome| outcome.record) else { continue };

        let kept = ClusterLog::preview(&record, &serde_json::to_vec(&record).unwrap());
        assert_no_secret("the kept record", &String::from_utf8(kept).unwrap());
        events.extend(RejectionEvents::preview(&record));
        rejected += usize::from(record.decision == Decision::Rejected);
    }

    // A fixture may lack a valid namespace.
    assert!(events.len() >= rejected / 2, "{} Events for {rejected} rejections", events.len());
    for event in events {
        assert_no_secret("the Event", &json!(event).to_string());
    }
}

/// Sends reviews to both webhooks. Checks the responses with their warnings, the log, its replay,
/// `lint`, and the report of a log whose objects no filter has cleaned. Returns how many responses
/// have lost a quote.
async fn assert_nothing_is_shown(flags: &[&str], mut reviews: Vec<Value>) -> usize {
    let mut random = random();
    let mut bodies = Vec::new();
    for (number, review) in reviews.iter_mut().enumerate() {
        review["request"]["uid"] = json!(number.to_string());
        let hook = if random.u8(..4) == 0 { "/mutate" } else { "/validate" };
        bodies.push((hook, review.to_string().into_bytes()));
    }

    let log = Logged::new(&[&["--audit", "all"], flags].concat(), &bodies).await;
    let text = fs::read_to_string(log.path("audit.log")).unwrap();
    assert_no_secret("the log", &text);
    let answers: Vec<String> = log.answers.iter().map(Value::to_string).collect();
    assert_no_secret("the responses", &answers.join("\n"));
    assert_lint_shows_nothing(&log, &reviews);
    assert_cluster_gets_nothing(&reviews);
    super::replay::assert_is_replayed_as_before(&log, flags);

    let mut earlier = String::new();
    for line in text.lines() {
        let record: Value = serde_json::from_str(line).unwrap();
        let number: usize = record["uid"].as_str().unwrap().parse().unwrap();
        earlier += &(unfiltered(record, &reviews[number], &log.answers[number]).to_string() + "\n");
    }
    let lines: Vec<&str> = earlier.lines().collect();
    // A report has a limited size.
    for part in lines.chunks(1000) {
        let arguments = ["report", "--html=-", "--decision=rejected,warned,found,allowed", "-"];
        assert_no_secret("the report", &log.audit_of(&arguments, part.join("\n") + "\n").out);
    }

    log.answers.iter().filter(|answer| told(answer).concat().contains("(removed)")).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn marker_at_any_value_of_the_crd_is_in_no_output() {
    let servers = [&["--controller-user", "jane"][..], &["--enforcement", "warn"]];
    for flags in servers.into_iter().step_by(stride(2)) {
        let reviews = reviews_of_schema();
        let count = reviews.len();
        let quoted = assert_nothing_is_shown(flags, reviews).await;
        assert!(quoted > count / 50, "{quoted} of {count}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn marker_in_any_fixture_is_in_no_output() {
    let schema = whole_schema();
    let mut random = random();
    let mut quoted = 0;
    for (flags, bodies) in fixtures().into_iter().step_by(stride(5)) {
        let parsed =
            bodies.iter().step_by(stride(10)).flat_map(|body| serde_json::from_slice(body));
        let reviews = parsed
            .flat_map(|review: Value| vec![review; 3])
            .map(|review| plant_in_fixture(review, &schema, &mut random));
        let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
        quoted += assert_nothing_is_shown(&flags, reviews.collect()).await;
    }
    assert!(quoted > 20, "{quoted}");
}

/// Returns Etcds with the credentials that people have pasted into keys, images, URLs and
/// variables.
fn list_pasted() -> Vec<Value> {
    let at = |path: &str, value: Value| {
        planted(&path.split('.').map(str::to_owned).collect::<Vec<_>>(), value)
    };
    let mut objects = vec![
        at("spec.etcd.env", json!([format!("ROOT_PASSWORD={MARK}")])),
        at("spec.etcd.env", json!([{"name": "PIN", "value": NUMBER}])),
        at("spec.etcd.env", json!([{"name": "A", format!("ROOT_PASSWORD={MARK}"): null}])),
        at("spec.backup.store.secretAccessKey", json!(MARK)),
        at("spec.labels", json!({"auth": MARK, "pw": format!("{MARK} 1"), "creds": NUMBER})),
        at("metadata.name", json!(format!("root:{MARK}@db.example.com"))),
        at(
            "spec.etcd.bootstrapWithExistingCluster.clientEndpoints",
            json!([format!("{MARK} http://10.0.0.1:2379"), format!("http://a:pa${MARK}@b.c:1")]),
        ),
    ];

    let maps =
        ["metadata.annotations", "spec.labels", "spec.etcd.settings", "spec.etcd.resources.limits"];
    for text in labelled_credentials() {
        objects.push(at("spec.etcd.image", json!(text)));
        objects.extend(maps.map(|map| at(map, json!({&text: "1"}))));
    }
    objects
}

#[tokio::test(flavor = "multi_thread")]
async fn pasted_credential_is_in_no_output() {
    let objects = list_pasted();
    let mut reviews: Vec<Value> = objects.iter().map(create).collect();
    for object in &objects {
        // An edit of another field gets the warning about what is already stored.
        let mut edited = object.clone();
        edited["spec"]["priorityClassName"] = json!("high");
        reviews.extend([update(object, &edited), update(object, &etcd())]);
    }

    let quoted = assert_nothing_is_shown(&["--controller-user", "jane"], reviews).await;
    assert!(quoted > objects.len(), "{quoted}");
    for some in objects.chunks(21).take(at_most(1)) {
        assert_lint_shows_nothing(&Logged::of(""), &some.iter().map(create).collect::<Vec<_>>());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn changed_credential_is_no_stored_mistake() {
    let with = |password: &str| {
        let mut object = etcd();
        object["spec"]["etcd"]["image"] = json!(format!("kim:{password}@r.example/etcd:v3.6.4"));
        object["spec"]["labels"] = json!({format!("password={password}"): ""});
        object
    };
    let body = update(&with("one"), &with("two")).to_string().into_bytes();

    let record = Logged::new(&[], &[("/validate", body)]).await.records().remove(0);
    let violations = record["violations"].as_array().unwrap();
    let fields: Vec<&Value> = violations.iter().map(|violation| &violation["field"]).collect();
    assert_eq!(fields, ["spec.etcd.image", "spec.labels[password=(removed)]"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn ordinary_mistake_stays_readable_with_its_fix() {
    let endpoint =
        |url: &str| json!({"etcd": {"bootstrapWithExistingCluster": {"clientEndpoints": [url]}}});
    let cases = [
        (endpoint("etcd-client"), "write \"http://etcd-client:2379\""),
        (endpoint("http://10.0.0.1:23790000"), "has the port \"23790000\""),
        (endpoint("old"), "; write http://HOST:2379"),
        (json!({"etcd": {"image": "etcd@v3.6.4"}}), "\"etcd@v3.6.4\": is no reference"),
        (json!({"etcd": {"image": "quay.io/coreos/etcd: v3.6.4"}}), "etcd: v3.6.4\": is no"),
        (json!({"storageClass": "Fast_SSD"}), "\"Fast_SSD\": no object can have this name"),
        (json!({"labels": {"team": "Data Platform"}}), "\"Data Platform\": is no value"),
    ];
    let reviews = cases.each_ref().map(|(spec, _)| {
        let mut object = etcd();
        json_patch::merge(&mut object["spec"], spec);
        ("/validate", create(&object).to_string().into_bytes())
    });

    let log = Logged::new(&[], &reviews).await;
    for (((_, words), answer), record) in cases.iter().zip(&log.answers).zip(log.records()) {
        let message = told(answer).into_iter().find(|it| it.contains(words)).expect(words);
        let violations = record["violations"].as_array().unwrap();
        assert!(violations.iter().any(|violation| violation["message"] == message), "{record}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn values_of_the_manuals_table_are_recorded() {
    let mut object = etcd();
    json_patch::merge(
        &mut object,
        &json!({
            "metadata": {
                "labels": {"app.kubernetes.io/name": "Etcd_1"},
                "annotations": {
                    "etcd-warden.dev/deletion-protection": "Yes",
                    "etcd-warden.dev/lead": "main-0 2026-12-20T18:00:00Z",
                    "druid.gardener.cloud/operation": "reconcile",
                    "gardener.cloud/timestamp": "2026-12-20T18:00:00.123456789Z",
                    "meta.helm.sh/release-name": "orders",
                    "helm.sh/hook": "pre-install,pre-upgrade",
                    "argocd.argoproj.io/sync-wave": "-1",
                    "argocd.argoproj.io/sync-options": "Prune=false,ServerSideApply=true",
                    "argocd.argoproj.io/tracking-id": "orders:druid.gardener.cloud/Etcd:test/main",
                    "kustomize.toolkit.fluxcd.io/prune": "disabled",
                },
            },
            "spec": {
                "replicas": "three",
                "runAsRoot": "yes",
                "storageClass": "fast",
                "storageCapacity": "16 GB",
                "etcd": {
                    "image": "https://Registry/etcd:3.6",
                    "metrics": "verbose",
                    "etcdDefragTimeout": 15,
                    "defragmentationSchedule": "every night at 3",
                    "authSecretRef": {"name": "root-password"},
                    "settings": {"election-timeout": 2500, "log-level": "loud"},
                    "resources": {"limits": {"cpu": 0.5, "memory": "2 GB"}},
                    "env": [{"name": "A", "valueFrom": {"secretKeyRef": {"name": "s", "key": "K"}}}],
                    "bootstrapWithExistingCluster": {
                        "members": [{"name": "Old_0!", "peerUrls": "old-0:2380"}],
                        "clientEndpoints": ["ftp://old:99999/path", 2379],
                    },
                },
                "backup": {"store": {"provider": "S3", "container": "My_Bucket", "prefix": "a/b"}},
                "security": {"authentication": {"passwordKey": "root-password"}},
            },
        }),
    );

    let log = Logged::new(&[], &[("/validate", create(&object).to_string().into_bytes())]).await;
    let record = log.records().remove(0);
    assert_eq!(record["manifest"], object);
    assert!(!record.to_string().contains("(removed"), "{record}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_well_known_label_keeps_its_value() {
    let mut object = etcd();
    object["metadata"]["labels"] = json!({"db-pass": MARK, "auth": MARK, "k8s.io/token": MARK});
    object["spec"]["selector"] =
        json!({"matchExpressions": [{"key": "password", "operator": "In", "values": [MARK]}]});
    object["spec"]["schedulingConstraints"] =
        json!({"tolerations": [{"key": "creds", "value": MARK}]});
    object["spec"]["security"] = json!({"authentication": {"passwordKey": MARK}});
    assert_nothing_is_shown(&["--controller-user", "jane"], vec![create(&object); 4]).await;
}
