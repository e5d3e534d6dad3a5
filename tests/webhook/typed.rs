//! Reviews as people type them: without what an API server adds, and with typos.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use etcd_warden::Stage;
use etcd_warden::admission::{Audited, Policy, review as ask};
use etcd_warden::lint::{Lint, Source, Stored};
use etcd_warden::rules::Settings;
use serde_json::{Value, json};

use crate::support::long::by_depth;
use crate::support::reviews::{create, joining, update};

/// The fields of a request that the others can stand for.
const DERIVABLE: [&str; 20] = [
    "/resource",
    "/resource/group",
    "/resource/version",
    "/resource/resource",
    "/requestResource",
    "/kind",
    "/kind/group",
    "/kind/version",
    "/kind/kind",
    "/requestKind",
    "/name",
    "/namespace",
    "/object/apiVersion",
    "/object/kind",
    "/object/metadata/name",
    "/object/metadata/namespace",
    "/oldObject/apiVersion",
    "/oldObject/kind",
    "/oldObject/metadata/name",
    "/oldObject/metadata/namespace",
];

fn respond(review: &Value, settings: &Settings) -> Value {
    let outcome = ask(
        Stage::Validate,
        review.to_string().as_bytes(),
        &Policy::new(settings.clone(), Audited::Nothing),
    );
    serde_json::from_slice::<Value>(&outcome.unwrap().body).unwrap()["response"].take()
}

fn answer(review: &Value) -> Value {
    respond(review, &Settings::default())
}

fn fixtures() -> Vec<(PathBuf, Value)> {
    let files =
        walkdir::WalkDir::new(concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures")).sort_by_file_name();
    let files = files.into_iter().map(|entry| entry.unwrap().into_path());
    let reviews = files.filter(|file| file.with_extension("answer.json").exists());
    reviews
        .filter_map(|file| {
            Some((file.clone(), serde_json::from_slice(&fs::read(file).ok()?).ok()?))
        })
        .collect()
}

fn without(review: &Value, fields: &[&str]) -> Value {
    let mut review = review.clone();
    for field in fields {
        let (parent, name) = field.rsplit_once('/').unwrap();
        if let Some(Value::Object(parent)) = review["request"].pointer_mut(parent) {
            parent.remove(name);
        }
    }
    review
}

/// Returns what the answer must name, if nothing in the review can stand for a field.
fn lost_field(review: &Value) -> Option<&'static str> {
    let values = |fields: &[&str]| -> Vec<&str> {
        fields
            .iter()
            .filter_map(|field| review["request"].pointer(field)?.as_str())
            .filter(|text| !text.is_empty())
            .collect()
    };

    let has_resource = !values(&["/resource/resource", "/requestResource/resource"]).is_empty();
    if !has_resource
        && values(&["/kind/kind", "/requestKind/kind", "/object/kind", "/oldObject/kind"])
            .contains(&"Scale")
    {
        Some("request.resource")
    } else if values(&["/namespace", "/object/metadata/namespace", "/oldObject/metadata/namespace"])
        .is_empty()
    {
        Some("request.namespace")
    } else if values(&["/name", "/object/metadata/name", "/oldObject/metadata/name"]).is_empty() {
        Some(if review["request"]["operation"] == "CREATE" {
            "metadata.name"
        } else {
            "request.name "
        })
    } else {
        None
    }
}

#[test]
fn verdict_stays_or_the_missing_field_is_named() {
    let seed = std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut random = fastrand::Rng::with_seed(seed);
    let mut kept = 0;
    let mut named = 0;

    let mut wrong = Vec::new();
    for (file, review) in fixtures() {
        let complete = answer(&review);
        // Such a review is only wrong as long as it has the wrong field.
        if complete["status"]["code"] == 400 {
            continue;
        }

        for _ in 0..by_depth(3, 30, 300) {
            let share = random.f32();
            let is_droppable = |field: &&str| {
                review["request"].pointer(field).is_some_and(|it| it.is_string() || it.is_object())
            };
            let mut removed: Vec<&str> = DERIVABLE.into_iter().filter(is_droppable).collect();
            removed.retain(|_| random.f32() < share);

            let short = without(&review, &removed);
            let response = answer(&short);
            if response["status"] == complete["status"] {
                kept += 1;
            } else if lost_field(&short).is_some_and(|field| response.to_string().contains(field)) {
                named += 1;
            } else {
                wrong.push(format!(
                    "{} without {removed:?}: {:.300}",
                    file.display(),
                    response.to_string()
                ));
            }
        }
    }

    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    println!("{kept} verdicts stayed, {named} answers named the field");
    assert!(kept > 1000, "{kept} {named}");
    assert!(named > 30, "{kept} {named}");
}

#[test]
fn one_field_that_names_another_resource_is_enough() {
    let short =
        without(&create(&joining()), &["/kind", "/resource", "/requestKind", "/requestResource"]);
    assert_eq!(answer(&short)["allowed"], true);
    for other in [
        json!({"resource": {"resource": "pods"}}),
        json!({"resource": {"group": ""}}),
        json!({"resource": "pods"}),
        json!({"requestResource": {"group": "etcd.example.com"}}),
        json!({"kind": {"kind": "Pod"}}),
        json!({"kind": "Pod"}),
        json!({"requestKind": {"version": "v1"}}),
        json!({"object": {"apiVersion": "operator.openshift.io/v1"}}),
        json!({"kind": {"kind": "Etcd"}, "object": {"kind": "EtcdCluster"}}),
    ] {
        let mut review = short.clone();
        json_patch::merge(&mut review["request"], &other);
        assert_eq!(answer(&review)["status"]["code"], 400, "{other}");
    }
}

/// Returns the review of an update with one more field in its request.
fn with_field(path: &str) -> Value {
    let mut etcd = joining();
    etcd["status"] = json!({});
    let mut review = update(&etcd, &etcd);
    let field =
        path.split('.').fold(&mut review["request"], |parent, name| match name.parse::<usize>() {
            Ok(index) => &mut parent[index],
            Err(_) => &mut parent[name],
        });
    *field = json!("x");
    review
}

#[test]
fn typo_gets_its_fix_from_the_server_and_from_lint() {
    for (path, fix) in [
        ("subresource", "write \"subResource\""),
        ("object.spec.etcd.bootstrap", "write \"bootstrapWithExistingCluster\""),
        ("object.spec.etcd.tls", "write \"clientUrlTls\" or \"peerUrlTls\""),
        ("user_info", "write \"userInfo\""),
        ("object.metadata.anotations", "write \"annotations\""),
        ("object.spec.etcd.peerUrlTLS", "write \"peerUrlTls\""),
        ("object.spec.etcd.peerTLS", "write \"peerUrlTls\""),
        ("object.spec.etcd.bootstrapWithExisting", "write \"bootstrapWithExistingCluster\""),
        (
            "object.spec.etcd.bootstrapWithExistingCluster.members.1.peerURLs",
            "write \"peerUrls\", with a list",
        ),
        ("oldObject.status.condition", "write \"conditions\", with a list"),
        (
            "object.spec.bootstrapWithExistingCluster",
            "move it to request.object.spec.etcd.bootstrapWithExistingCluster",
        ),
        ("object.spec.etcd.replicas", "move it to request.object.spec.replicas"),
        ("oldObject.spec.status", "move it to request.oldObject.status"),
        ("object.oldObject", "move it to request.oldObject"),
    ] {
        let review = with_field(path);
        let response = answer(&review);
        let warning = response["warnings"][0].as_str().unwrap_or_default();
        assert_eq!(response["allowed"], true, "{path}: {response}");
        assert!(warning.ends_with(&format!("{fix} [review-typo]")), "{path}: {response}");

        let text = review.to_string();
        let linted =
            Lint::default().text(Source::new("review.json", text.as_str()), &Stored::default());
        let [finding] = linted.report.findings.as_slice() else { panic!("{path}: {linted:?}") };
        assert_eq!(finding.help.as_deref(), Some(fix));
        assert!(path.ends_with(finding.place.unwrap().span.of(&text).trim_matches('"')), "{path}");
    }
}

#[test]
fn fields_of_newer_releases_get_no_warning() {
    for path in [
        "fieldManager",
        "object.spec.hibernate",
        "object.spec.hibernationPolicy",
        "object.spec.imagePullPolicy",
        "object.spec.backup.deltaSnapshotSchedule",
        "object.spec.etcd.quotaPolicy",
        "object.spec.labels.replica",
        "object.spec.etcd.clientService.enabled",
    ] {
        assert_eq!(answer(&with_field(path))["warnings"], Value::Null, "{path}");
    }

    // Only a CRD that has this field lets it through.
    let mut review = with_field("object.spec.backup.quota");
    review["request"]["object"]["metadata"]["managedFields"] = json!([{"manager": "kubectl"}]);
    assert_eq!(answer(&review)["warnings"], Value::Null);
}

#[test]
fn violation_for_only_one_operator_names_it() {
    let with_controller =
        Settings { controller_user: Some("controller".to_owned()), ..Settings::default() };
    let causes = |response: Value| {
        response["status"]["details"]["causes"].as_array().cloned().unwrap_or_default()
    };
    let text = |cause: &Value| cause["message"].as_str().unwrap().to_owned();
    let place = |cause: &Value| format!("{} {:?}", cause["field"], text(cause).rsplit('[').next());

    let mut of_one = BTreeSet::new();
    for (_, review) in fixtures() {
        let druid = causes(answer(&review));
        let warden = causes(respond(&review, &with_controller));
        for (own, other) in [(&druid, &warden), (&warden, &druid)] {
            let shared: BTreeSet<String> = other.iter().map(place).collect();
            of_one.extend(own.iter().filter(|cause| !shared.contains(&place(cause))).map(text));
        }
    }

    assert!(of_one.len() > 20, "{of_one:#?}");
    of_one.retain(|message| {
        !["etcd-druid", "etcd-warden ", "controller"].iter().any(|name| message.contains(name))
    });
    assert!(of_one.is_empty(), "{of_one:#?}");
}

#[test]
fn omitted_block_gets_the_verdict_of_an_empty_one() {
    let with_controller =
        Settings { controller_user: Some("controller".to_owned()), ..Settings::default() };
    let mut compared = 0;
    for (file, review) in fixtures() {
        for block in ["/object/spec/etcd", "/object/spec/backup"] {
            let mut emptied = review.clone();
            let Some(value) = emptied["request"].pointer_mut(block) else { continue };
            *value = json!({});
            if emptied["request"]["operation"] != "UPDATE" {
                continue;
            }

            let rules =
                |review: &Value| respond(review, &with_controller)["auditAnnotations"].take();
            assert_eq!(
                rules(&without(&review, &[block])),
                rules(&emptied),
                "{}: {block}",
                file.display()
            );
            compared += 1;
        }
    }

    assert!(compared > 100);
}

#[test]
fn review_without_a_user_is_not_the_controllers() {
    let mut new = joining();
    new["status"] = json!({"members": [{"name": "main-0"}]});
    let mut old = new.clone();
    old["metadata"]["finalizers"] = json!(["etcd-warden.dev/leave"]);

    let with_controller = Settings { controller_user: Some(String::new()), ..Settings::default() };
    let response = respond(&without(&update(&old, &new), &["/userInfo"]), &with_controller);
    assert_eq!(response["auditAnnotations"]["rules"], "leave-finalizer-held");
}
