//! Tests all calls for one request together, in the order in which an API server makes them for the
//! shipped registration.
#![allow(clippy::unwrap_in_result, reason = "an `Err` is a rejection, which the tests expect")]

use std::fs;
use std::path::Path;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use etcd_warden::Stage;
use etcd_warden::admission::{Audited, Decision, Enforcement, Policy, Record, review};
use etcd_warden::rules::Settings;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use serde_json::{Value, json};

use crate::support::long::by_depth;
use crate::support::reviews::{create, etcd, joining, update};

/// The marks of this release and of 0.7.0.
const MARKS: [&str; 4] = [
    "etcd-warden.dev/found",
    "etcd-warden.dev/deferred",
    "etcd-warden.dev/counted",
    "etcd-warden.dev/recorded/00000000000000000000000000000000",
];

/// The reviews of the fixtures that create or update an object with a name.
static FIXTURES: LazyLock<Vec<Value>> = LazyLock::new(|| {
    let folders = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures")).unwrap();
    let files = folders.flat_map(|folder| fs::read_dir(folder.unwrap().path())).flatten();
    let mut paths: Vec<_> = files.map(|file| file.unwrap().path()).collect();
    paths.sort();

    let parse = |path| serde_json::from_slice::<Value>(&fs::read(path).ok()?).ok();
    let is_write = |fixture: &Value| {
        let request = &fixture["request"];
        let has_objects = request["operation"] == "CREATE"
            || (request["operation"] == "UPDATE" && request["oldObject"]["metadata"].is_object());
        has_objects
            && request["object"]["metadata"]["name"].is_string()
            && review(Stage::Validate, fixture.to_string().as_bytes(), &Policy::default()).is_ok()
    };
    paths.iter().filter_map(parse).filter(is_write).collect()
});

fn policy(enforcement: Enforcement) -> Policy {
    let mut policy = Policy::new(Settings::default(), Audited::Rejections);
    policy.audits_after_mutation = true;
    policy.enforcement = enforcement;
    policy
}

/// One request on its way through the API server.
struct Request<'p> {
    review: Value,
    policy: &'p Policy,
    records: Vec<Record>,
    /// The warnings that the client gets: each text once.
    warnings: Vec<String>,
}

impl<'p> Request<'p> {
    fn new(review: &Value, policy: &'p Policy) -> Self {
        Self { review: review.clone(), policy, records: Vec::new(), warnings: Vec::new() }
    }

    fn object(&mut self) -> &mut Value {
        &mut self.review["request"]["object"]
    }

    /// Calls a webhook, and applies its patch. Returns the response if it rejects.
    fn call(&mut self, stage: Stage) -> Result<(), Value> {
        let outcome = review(stage, self.review.to_string().as_bytes(), self.policy).unwrap();
        self.records.extend(outcome.record.map(|record| *record));
        let response = serde_json::from_slice::<Value>(&outcome.body).unwrap()["response"].take();
        for warning in response["warnings"].as_array().into_iter().flatten() {
            let text = warning.as_str().unwrap().to_owned();
            if !self.warnings.contains(&text) {
                self.warnings.push(text);
            }
        }

        if let Some(patch) = response["patch"].as_str() {
            let patch: json_patch::Patch =
                serde_json::from_slice(&BASE64_STANDARD.decode(patch).unwrap()).unwrap();
            json_patch::patch(self.object(), &patch).unwrap();
        }
        if response["allowed"] == true { Ok(()) } else { Err(response) }
    }

    /// Calls the mutating webhooks. `later` is one that follows ours.
    fn mutate(&mut self, later: impl Fn(&mut Value)) -> Result<(), Value> {
        self.call(Stage::Mutate)?;
        let after_first = self.object().clone();

        let mark = after_first["metadata"]["selfLink"].as_str().unwrap_or_default();
        if mark.starts_with("etcd-warden.dev/") {
            self.call(Stage::Mutate)?;
        }
        later(self.object());
        if *self.object() == after_first { Ok(()) } else { self.call(Stage::Mutate) }
    }

    /// Does what the API server does before it validates: `BeforeCreate` or `BeforeUpdate`.
    fn prepare(&mut self) {
        let subresource = self.review["request"]["subResource"].clone();
        let is_creation = self.review["request"]["operation"] == "CREATE";
        let old = self.review["request"]["oldObject"].clone();
        let object = self.object();

        if is_creation {
            object["status"] = Value::Null;
            let metadata = &mut object["metadata"];
            metadata["deletionTimestamp"] = Value::Null;
            if metadata["name"].as_str().is_none_or(str::is_empty)
                && let Some(stem) = metadata["generateName"].as_str()
            {
                metadata["name"] = format!("{stem}x7k2q").into();
                self.review["request"]["name"] = metadata["name"].clone();
            }
        } else if subresource == "status" {
            let status = object["status"].take();
            *object = old;
            object["status"] = status;
        } else if subresource == "scale" {
            object["metadata"] = old["metadata"].clone();
        } else {
            object["status"] = old["status"].clone();
            if old["metadata"]["deletionTimestamp"].is_string() {
                object["metadata"]["deletionTimestamp"] =
                    old["metadata"]["deletionTimestamp"].clone();
            }
        }
    }

    fn validate(&mut self) -> Result<(), Value> {
        self.prepare();
        self.call(Stage::Validate)
    }

    fn admit(&mut self) -> Result<(), Value> {
        self.mutate(|_| {})?;
        self.validate()
    }

    fn decisions(&self) -> Vec<Decision> {
        self.records.iter().map(|record| record.decision).collect()
    }
}

/// Checks the promises for one request, whose sender may write a mark.
fn check(sent: &Value, mark: Option<&str>, with_controller: bool) {
    let mut deny = policy(Enforcement::Deny);
    deny.rules.controller_user = with_controller.then(|| "controller".to_owned());
    let mut warn = deny.clone();
    warn.enforcement = Enforcement::Warn;

    // The authority: `/validate`, after a `/mutate` that never rejects.
    let mut plain = deny.clone();
    plain.audits_after_mutation = false;
    let mut authority = Request::new(sent, &plain);
    let expected = authority.admit();

    let mut marked = sent.clone();
    if let Some(mark) = mark {
        marked["request"]["object"]["metadata"]["selfLink"] = mark.into();
    }
    let mut request = Request::new(&marked, &deny);
    let result = request.admit();
    assert_eq!(result.is_ok(), expected.is_ok(), "{result:?} {expected:?} {marked}");
    let (Err(answer), Err(expected)) = (result, expected) else {
        assert!(request.records.iter().all(|record| !record.overrides.is_empty()), "{marked}");
        return;
    };

    assert_eq!(request.decisions(), [Decision::Rejected], "{marked}");
    let metadata = &sent["request"]["object"]["metadata"];
    let is_named = metadata["name"].as_str().is_some_and(|name| !name.is_empty());
    if is_named {
        assert_eq!(answer["status"], expected["status"], "{marked}");
    }

    let mut tolerated = Request::new(&marked, &warn);
    tolerated.admit().unwrap();
    let warned = tolerated.decisions().into_iter().filter(|one| *one == Decision::Warned).count();
    // A mark of the sender, or a mistake that shows only in the generated name, can add a record.
    let is_exact = mark.is_none() && is_named;
    assert!(warned == 1 || (!is_exact && warned == 2), "{warned} records of {marked}");
}

#[test]
fn each_fixture_gets_the_answer_of_validate_and_one_record() {
    assert!(FIXTURES.len() > 500, "{}", FIXTURES.len());
    for fixture in FIXTURES.iter() {
        check(fixture, None, false);
    }
}

/// Changes a fixture in the ways that the API server undoes or completes. `other` is any Etcd.
fn vary(fixture: &Value, other: &Value, changes: [bool; 5]) -> Value {
    let [generates_name, has_empty_name, has_other_status, has_other_rest, is_deleted] = changes;
    let mut varied = fixture.clone();
    let request = &mut varied["request"];

    if generates_name && request["operation"] == "CREATE" {
        request["name"] = Value::Null;
        let metadata = &mut request["object"]["metadata"];
        metadata["generateName"] = metadata["name"].take();
        if has_empty_name {
            metadata["name"] = "".into();
        }
    }
    if request["subResource"] == "status" && has_other_rest {
        request["object"]["spec"] = other["spec"].clone();
    }
    if request["subResource"].is_null() {
        if has_other_status {
            request["object"]["status"] = other["status"].clone();
        }
        if is_deleted {
            let side = if request["operation"] == "CREATE" { "object" } else { "oldObject" };
            request[side]["metadata"]["deletionTimestamp"] = "2027-01-01T00:00:00Z".into();
        }
    }
    varied
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(by_depth(400, 4_000, 40_000)))]

    #[test]
    fn mutate_rejects_only_what_validate_would(
        fixture: Index,
        other: Index,
        changes: [bool; 5],
        mark in proptest::option::of(select(&MARKS[..])),
        with_controller: bool,
    ) {
        let other = &other.get(&FIXTURES)["request"];
        let other = if other["oldObject"].is_object() { &other["oldObject"] } else { &other["object"] };
        check(&vary(fixture.get(&FIXTURES), other, changes), mark, with_controller);
    }
}

fn with_port(port: u32) -> Value {
    let mut object = etcd();
    object["spec"]["etcd"]["clientPort"] = port.into();
    object
}

#[test]
fn repaired_mistake_leaves_no_trace() {
    for enforcement in [Enforcement::Deny, Enforcement::Warn] {
        let policy = policy(enforcement);
        let mut request = Request::new(&create(&with_port(70_000)), &policy);

        request.mutate(|object| object["spec"]["etcd"]["clientPort"] = 2379.into()).unwrap();
        request.validate().unwrap();

        assert_eq!((request.decisions(), &request.warnings), (vec![], &vec![]));
        assert_eq!(request.object()["metadata"]["selfLink"], Value::Null);
    }
}

#[test]
fn outdated_update_is_left_to_the_conflict() {
    let mut stored = etcd();
    stored["spec"]["replicas"] = 3.into();
    stored["metadata"]["resourceVersion"] = "8".into();
    let policy = policy(Enforcement::Deny);

    for (version, is_rejected) in [("7", false), ("8", true)] {
        let mut sent = etcd();
        sent["metadata"]["resourceVersion"] = version.into();
        let mut request = Request::new(&update(&stored, &sent), &policy);

        assert_eq!(request.mutate(|_| {}).is_err(), is_rejected);
        assert_eq!(request.records.len(), usize::from(is_rejected));
    }
}

#[test]
fn violation_is_a_warning_before_the_crd_answers() {
    let mut without_flag = policy(Enforcement::Deny);
    without_flag.audits_after_mutation = false;

    for policy in [policy(Enforcement::Warn), without_flag] {
        let mut request = Request::new(&create(&with_port(70_000)), &policy);
        request.mutate(|_| {}).unwrap();
        assert!(request.warnings[0].ends_with("[ports]"), "{:?}", request.warnings);
        assert_eq!(request.records.len(), 1);

        if request.validate().is_ok() {
            assert_eq!(request.warnings.iter().filter(|text| text.ends_with("[ports]")).count(), 1);
        }
    }
}

#[test]
fn mark_of_another_request_avoids_no_record() {
    let policy = policy(Enforcement::Warn);
    let mut dry_run = create(&with_port(70_000));
    dry_run["request"]["dryRun"] = true.into();
    let mut dry_run = Request::new(&dry_run, &policy);
    dry_run.admit().unwrap();
    let printed = dry_run.object().clone();
    assert!(printed["metadata"]["selfLink"].is_string());

    let mut while_mutate_is_down = Request::new(&create(&printed), &policy);
    while_mutate_is_down.validate().unwrap();

    assert_eq!(while_mutate_is_down.decisions(), [Decision::Warned]);
}

#[test]
fn mistake_added_after_the_last_call_is_recorded() {
    let policy = policy(Enforcement::Warn);
    let mut request = Request::new(&create(&with_port(70_000)), &policy);
    request.mutate(|_| {}).unwrap();

    request.object()["spec"]["labels"]["app"] = "not a label".into();
    request.validate().unwrap();

    assert!(request.records[1].violations.iter().any(|violation| violation.rule == "labels"));
}

#[test]
fn accepted_request_is_one_record_if_all_are_audited() {
    let mut policy = policy(Enforcement::Deny);
    policy.audited = Audited::All;
    let mut request = Request::new(&create(&joining()), &policy);

    request.admit().unwrap();

    assert_eq!(request.decisions(), [Decision::Allowed]);
    assert_eq!(json!(request.records[0].stage), "validate");
}
