//! Compares the two layers of validation with random objects: fixtures with parts of other fixtures
//! in them. CEL must reject nothing that the rules accept. What the full definition accepts may
//! only break rules that it can't check.

use std::collections::BTreeMap;

use etcd_warden::Stage;
use etcd_warden::admission::{Audited, Policy, review};
use etcd_warden::internal::crd::{Strength, TYPE_RULE};
use etcd_warden::internal::rules::RULES;
use etcd_warden::rules::Settings;
use serde_json::{Value, json};

use super::walls::{Wall, names_a_rule};
use crate::harness::cases::{Case, with_blocks};
use crate::harness::{Bed, Dice, is_long};

/// The rules that the CRD applies as if our controller didn't run. It allows no scale-in until the
/// status shows a controller, and only etcd-druid's syntax in the schedules that etcd-druid has.
const STRICT_AS_WITH_DRUID: [&str; 2] = ["replicas-no-shrink", "schedules"];

/// All values in the fixtures, by their path. The entries of a list share one path.
#[derive(Default)]
struct Pool(BTreeMap<String, Vec<Value>>);

impl Pool {
    fn of(cases: &[Case]) -> Self {
        let mut pool = Self::default();
        for object in cases.iter().flat_map(|case| [&case.object, &case.old]) {
            pool.take("spec", &object["spec"]);
        }
        pool
    }

    fn take(&mut self, place: &str, value: &Value) {
        let inner: Vec<(String, &Value)> = match value {
            Value::Object(object) => {
                object.iter().map(|(key, value)| (format!("{place}.{key}"), value)).collect()
            }
            Value::Array(items) => {
                items.iter().map(|value| (format!("{place}[]"), value)).collect()
            }
            _ => Vec::new(),
        };
        for (place, value) in inner {
            self.0.entry(place.clone()).or_default().push(value.clone());
            self.take(&place, value);
        }
    }

    /// Returns the fields directly below a path.
    fn fields(&self, place: &str) -> Vec<&str> {
        let begin = format!("{place}.");
        let names = self.0.keys().filter_map(|key| key.strip_prefix(&begin));
        names.filter(|name| !name.contains(['.', '['])).collect()
    }

    fn value(&self, place: &str, dice: &mut Dice) -> Option<Value> {
        dice.pick(self.0.get(place)?).cloned()
    }

    /// Changes a random value somewhere below a path.
    fn change(&self, place: &str, value: &mut Value, dice: &mut Dice) {
        match value {
            Value::Object(object) => {
                let keys: Vec<String> = object.keys().cloned().collect();
                let fields = self.fields(place);
                if dice.one_in(3) && !fields.is_empty() {
                    let field = (*dice.pick(&fields).unwrap()).to_owned();
                    let new = self.value(&format!("{place}.{field}"), dice).unwrap();
                    object.insert(field, new);
                } else if let Some(key) = dice.pick(&keys) {
                    if dice.one_in(10) {
                        object.remove(key);
                    } else {
                        self.change(&format!("{place}.{key}"), &mut object[key], dice);
                    }
                }
            }
            Value::Array(items) => {
                let at = dice.below(items.len());
                match dice.below(10) {
                    0 => items.extend(self.value(&format!("{place}[]"), dice)),
                    1 if !items.is_empty() => drop(items.remove(at)),
                    2 => items.reverse(),
                    _ if !items.is_empty() => {
                        self.change(&format!("{place}[]"), &mut items[at], dice);
                    }
                    _ => {}
                }
            }
            Value::String(text) if text.contains("://") && dice.one_in(2) => {
                *text = respelled(text, dice);
            }
            other => *other = self.value(place, dice).unwrap_or(Value::Null),
        }
    }
}

fn respelled(url: &str, dice: &mut Dice) -> String {
    match dice.below(4) {
        0 => url.to_uppercase(),
        1 => url.replace("http://", "https://"),
        2 => url.replace(":2380", ".:2380").replace(":2379", ".:2379"),
        _ => url.replace(":2380", ":2381"),
    }
}

/// The program's own answer to a change.
#[derive(Debug)]
struct Verdict {
    /// The ids of the broken rules.
    rules: Vec<String>,
    message: String,
}

impl Verdict {
    /// Returns a broken rule that the CRD claims to check completely.
    fn rule_of_the_crd(&self) -> Option<&str> {
        let complete = RULES.iter().filter(|rule| rule.beyond_crd.is_none());
        complete.map(|rule| rule.id).find(|id| self.rules.iter().any(|broken| broken == id))
    }
}

fn verdict(case: &Case, settings: &Settings) -> Verdict {
    let review_of = json!({
        "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
        "request": {
            "uid": "at-random",
            "kind": {"group": "druid.gardener.cloud", "version": "v1alpha1", "kind": "Etcd"},
            "resource": {
                "group": "druid.gardener.cloud",
                "version": "v1alpha1",
                "resource": "etcds"
            },
            "name": case.object["metadata"]["name"],
            "namespace": case.namespace,
            "operation": case.operation,
            "userInfo": {"username": "jane"},
            "object": with_blocks(&case.object),
            "oldObject": with_blocks(&case.old),
        },
    });

    let policy = Policy::new(settings.clone(), Audited::Rejections);
    let outcome = review(Stage::Validate, review_of.to_string().as_bytes(), &policy).unwrap();
    let answer: Value = serde_json::from_slice(&outcome.body).unwrap();
    let response = &answer["response"];
    let rules = response["auditAnnotations"]["rules"].as_str().unwrap_or_default();
    Verdict {
        rules: rules.split(',').filter(|id| !id.is_empty()).map(str::to_owned).collect(),
        message: response["status"]["message"].as_str().unwrap_or_default().to_owned(),
    }
}

/// Whether both layers can be compared on a fixture. That excludes values of a wrong type, which no
/// definition of the resource has ever accepted, and everything that the API server reads
/// differently.
fn comparable(case: &Case) -> bool {
    let odd = ["odd", "next-to-druid", TYPE_RULE].contains(&case.folder.as_str())
        || case.only_warns()
        || case.is_terminating();
    !odd && case.subresource.is_empty() && case.operation != "DELETE"
}

#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn both_walls_decide_alike_at_random() {
    let bed = Bed::control_plane("1.36");
    let wall = Wall::new(&bed, Some(Strength::Full));
    let cases: Vec<Case> = Case::all().into_iter().filter(comparable).collect();
    let accepted: Vec<&Case> = cases.iter().filter(|case| case.accepted).collect();
    let (pool, mut dice) = (Pool::of(&cases), Dice(1));
    let controller = Settings { controller_user: Some("controller".into()), ..Settings::default() };
    let (mut rejected, mut taken) = (0, 0);

    for round in 0..if is_long() { 4000 } else { 300 } {
        let mut case = (*dice.pick(&accepted).unwrap()).clone();
        // The rules leave some changes to etcd-druid's own CRD, which isn't the one under test.
        for object in [&mut case.old, &mut case.object] {
            if let Some(Value::Array(finalizers)) = object.pointer_mut("/metadata/finalizers") {
                finalizers.retain(|name| name != "druid.gardener.cloud/etcd-druid");
            }
        }

        for _ in 0..dice.below(3) {
            pool.change("spec", &mut case.old["spec"], &mut dice);
        }
        for _ in 0..=dice.below(3) {
            pool.change("spec", &mut case.object["spec"], &mut dice);
        }

        let Some(answer) = wall.validate(&case) else { continue };
        let with_druid = verdict(&case, &Settings::default());
        let with_controller = verdict(&case, &controller);
        let about = format!(
            "round {round}: {}\n{with_druid:?}\n{with_controller:?}\n{}\n{}",
            answer.message(),
            case.old,
            case.object
        );
        if answer.is_ok() {
            taken += 1;
            assert_eq!(with_controller.rule_of_the_crd(), None, "{about}");
            // Our CRD honours the fields that only our controller knows, such as `replaceVolumes`.
            if !with_druid.message.contains("(etcd-druid ignores spec.") {
                assert_eq!(with_druid.rule_of_the_crd(), None, "{about}");
            }
        } else {
            rejected += 1;
            let untyped = answer.message().contains("invalid data");
            let by_cel = names_a_rule(answer.message()) && !untyped;
            let by_rules = !with_controller.rules.is_empty()
                || with_druid.rules.iter().any(|id| STRICT_AS_WITH_DRUID.contains(&id.as_str()));
            assert!(!by_cel || by_rules, "{about}");
        }
    }

    assert!(rejected > 50, "{rejected} rejected, {taken} taken: nothing was compared");
    assert!(taken > 50, "{rejected} rejected, {taken} taken: nothing was compared");
}
