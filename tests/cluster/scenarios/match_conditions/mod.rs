//! Tests that the shipped match conditions skip a request only if the server has nothing to say
//! about it. A real API server evaluates them.

mod spies;
mod statuses;

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::api::{Answer, ETCDS};
use crate::harness::cases::Case;
use crate::harness::{Bed, Configurations, Dice, Options, Replay, eventually, is_long};
use crate::seed::seed;
use crate::support::reviews;
use spies::Spies;
use statuses::{JOINED, RECORD};

const SOON: Duration = Duration::from_secs(30);

const FINALIZERS: [&str; 3] =
    ["etcd-warden.dev/leave", "druid.gardener.cloud/etcd-druid", "example.com/held"];
const LABELS: [&str; 4] = [
    "etcd-warden.dev/deletion-protection",
    "velero.io/restore-name",
    "app.kubernetes.io/managed-by",
    "team",
];

fn start_bed() -> Bed {
    let bed = Bed::with_options(&Options { control_plane: true, ..Options::default() });
    bed.install_etcd_crd();
    bed
}

fn status_update(old: &Value, new: &Value) -> Case {
    let [old, new] = [old, new].map(|status| {
        let mut etcd = reviews::joining();
        etcd["status"] = status.clone();
        etcd
    });

    let mut review = reviews::update(&old, &new);
    review["request"]["subResource"] = json!("status");
    review["request"]["userInfo"] = Value::Null;
    Case::from_review(&review).unwrap()
}

#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn every_rejected_status_matches_the_conditions() {
    let bed = start_bed();
    let api = bed.api();
    let spies = Spies::register(&bed);
    let mut dice = Dice(seed());
    let mut broken_rules = BTreeSet::new();

    let stored_statuses = if is_long() { 2_000 } else { 80 };
    for _ in 0..stored_statuses {
        let old = statuses::draw(&mut dice);
        let routine = status_update(&old, &statuses::after_routine_write(&old));
        let replay = Replay::prepare(&api, &routine).unwrap();
        let calls = spies.check(&replay, &routine);
        assert!(calls.is_empty() || !statuses::has_usual_conditions(&old), "called for {old}");

        for _ in 0..6 {
            let new = statuses::edit(&old, &mut dice);
            broken_rules.extend(spies.check(&replay, &status_update(&old, &new)).broken_rules());
        }
    }

    let expected = BTreeSet::from(["status-bootstrap-sticky", "status-snapshot-write-once"]);
    assert_eq!(broken_rules, expected, "the cases must break each rule of the status");
}

/// Adds a label or a finalizer, changes it, or removes it.
fn edit_metadata(etcd: &Value, dice: &mut Dice) -> Value {
    let mut etcd = etcd.clone();
    let metadata = &mut etcd["metadata"];
    if dice.one_in(2) {
        let name = json!(dice.pick(&FINALIZERS));
        let mut names = metadata["finalizers"].as_array().cloned().unwrap_or_default();
        if names.contains(&name) {
            names.retain(|other| *other != name);
        } else {
            names.push(name);
        }
        metadata["finalizers"] = json!(names);
    } else {
        let key = *dice.pick(&LABELS).unwrap();
        let mut labels = metadata["labels"].as_object().cloned().unwrap_or_default();
        if labels.remove(key).is_none() || dice.one_in(2) {
            labels.insert(key.to_owned(), json!(dice.pick(&["true", "false"])));
        }
        metadata["labels"] = json!(labels);
    }
    etcd
}

/// Each rule has fixtures, so this notices a new rule that reads a further field.
#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn every_rejected_update_matches_the_conditions() {
    let bed = start_bed();
    let api = bed.api();
    let spies = Spies::register(&bed);
    let mut dice = Dice(seed());
    let mut broken_rules = BTreeSet::new();

    for mut case in Case::all().into_iter().filter(|case| case.operation == "UPDATE") {
        let changes_spec = case.subresource.is_empty() && case.object["spec"] != case.old["spec"];
        let is_drawn = !changes_spec || is_long() || dice.one_in(10);
        if !is_drawn || !case.object["metadata"].is_object() {
            continue;
        }

        case.user = Value::Null;
        let Ok(replay) = Replay::prepare(&api, &case) else { continue };
        let calls = spies.check(&replay, &case);
        assert!(case.accepted || !calls.skips_validation(), "{}/{}", case.folder, case.name);
        broken_rules.extend(calls.broken_rules());
        if case.subresource == "/status" {
            continue;
        }

        let unchanged = Case { object: case.old.clone(), ..case.clone() };
        assert!(spies.check(&replay, &unchanged).is_empty(), "{}/{}", case.folder, case.name);
        if case.subresource == "/scale" {
            continue;
        }

        for _ in 0..3 {
            let edited = Case { object: edit_metadata(&case.old, &mut dice), ..case.clone() };
            broken_rules.extend(spies.check(&replay, &edited).broken_rules());
        }
    }

    for rule in ["annotations", "leave-finalizer-held", "status-bootstrap-sticky"] {
        assert!(broken_rules.contains(rule), "no case broke {rule}: {broken_rules:?}");
    }
}

fn is_call_failure(answer: &Answer) -> bool {
    answer.message().contains("failed calling webhook \"validate.etcd-warden.dev\"")
}

/// The bed has no Service, so each call fails. The CRD has no rules, like etcd-druid's for the
/// record.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn joined_status_is_written_while_the_webhook_is_down() {
    let bed = start_bed();
    let api = bed.api();
    let joined = statuses::joined();
    Replay::prepare(&api, &status_update(&joined, &joined)).unwrap();
    let path = format!("{ETCDS}/v1alpha1/namespaces/test/etcds/main");
    let write = |status: &Value| api.merge(&format!("{path}/status"), &json!({"status": status}));

    // Either way to upgrade must replace the conditions of a release that sent every such status.
    let routine = statuses::after_routine_write(&joined);
    for way in ["--server-side=false", "--server-side"] {
        let apply = |configurations: Configurations| {
            bed.kubectl_with(&["apply", way, "--filename=-"], &configurations.to_list()).ok();
        };
        let kinds = "mutatingwebhookconfigurations,validatingwebhookconfigurations";
        bed.kubectl(&["delete", kinds, "--all"]).ok();
        apply(Configurations::of_release("0.8.0"));
        eventually(SOON, "0.8.0 rejects the status", || is_call_failure(&write(&joined)));
        apply(Configurations::shipped());
        eventually(SOON, "the status is written", || write(&routine).is_ok());
    }

    // Without its limit on their number, this many conditions would exceed the cost limit of CEL.
    let too_many = vec![json!({}); 200_000];
    for change in [
        json!({RECORD: null}),
        json!({RECORD: {"joinedAt": "2027-02-01T00:00:00Z"}}),
        json!({RECORD: {"members": []}}),
        json!({"conditions": [{"type": JOINED, "status": "False"}]}),
        json!({"conditions": []}),
        json!({"conditions": too_many}),
    ] {
        let answer = write(&change);
        assert!(is_call_failure(&answer), "{:.80}: {}", change.to_string(), answer.message());
    }
    assert_eq!(api.get(&path).ok()["status"], routine);

    let finalize = |name: &str| api.merge(&path, &json!({"metadata": {"finalizers": [name]}}));
    let [leave, druid, foreign] = FINALIZERS.map(finalize);
    assert!(is_call_failure(&leave) && is_call_failure(&druid), "{leave:?} {druid:?}");
    foreign.ok();
}
