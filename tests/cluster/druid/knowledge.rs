//! Tests that etcd-warden knows every field, default, limit and CEL rule of each release's CRD.
//!
//! A fact counts as known if our own CRD has it too, if a case shows that one of our rules rejects
//! its violation, or if `cases.yaml` excuses it. The scenario `druid_crd` shows that the real CRD
//! rejects each case for the fact that the case names.

use std::collections::BTreeSet;

use etcd_warden::Stage;
use etcd_warden::admission::{Audited, Policy, review};
use etcd_warden::internal::crd::Strength;
use etcd_warden::internal::druid::{LIMITED_LISTS, REPLACED_FIELDS};
use etcd_warden::lint::{Level, Lint, Source};
use etcd_warden::rules::Settings;
use serde_json::Value;

use super::cases::{Request, list_accepted, list_excused, list_rejected};
use super::facts::{Fact, Facts};
use crate::harness::druid::{Release, releases};

fn read_releases() -> Vec<(Release, Facts)> {
    let read = |release: Release| {
        let facts = Facts::from_crd(&release.crd());
        (release, facts)
    };
    releases().into_iter().map(read).collect()
}

#[track_caller]
fn assert_none(what: &str, found: &[String]) {
    assert!(found.is_empty(), "{what}:\n{}", found.join("\n"));
}

#[test]
#[ignore = "needs etcd-druid's files: tests/run druid"]
fn every_fact_of_each_crd_is_known() {
    let ours = Facts::from_own_crd(Strength::Full);
    let proved: BTreeSet<&Fact> = list_rejected().iter().map(|case| case.breaks).collect();
    let is_excused =
        |fact: &Fact| !fact.is_rule() && list_excused().any(|path| fact.is_within(path));
    let releases = read_releases();

    let mut unknown = Vec::new();
    for (release, facts) in &releases {
        for fact in facts.all() {
            if !ours.contains(fact) && !proved.contains(fact) && !is_excused(fact) {
                unknown.push(format!("{}: {fact}  {}", release.name, facts.message_of(fact)));
            }
        }
    }
    assert_none("declare these, or add them to tests/cluster/druid/cases.yaml", &unknown);

    let all: BTreeSet<&Fact> = releases.iter().flat_map(|(_, facts)| facts.all()).collect();
    let mut outdated: Vec<String> = proved.difference(&all).map(ToString::to_string).collect();
    let is_unused = |path: &&str| !all.iter().any(|fact| fact.is_within(path));
    outdated.extend(list_excused().filter(is_unused).map(str::to_owned));
    assert_none("no release has these entries of cases.yaml", &outdated);
}

#[test]
#[ignore = "needs etcd-druid's files: tests/run druid"]
fn our_crds_prune_no_field_of_any_release() {
    let releases = read_releases();
    let mut pruned = Vec::new();
    for strength in [Strength::Structural, Strength::Full] {
        let ours = Facts::from_own_crd(strength);
        let keeps_all = |fact: &&Fact| fact.keyword == "x-kubernetes-preserve-unknown-fields";
        let open: Vec<&Fact> = ours.all().filter(keeps_all).collect();

        for (release, facts) in &releases {
            for field in facts.all().filter(|fact| fact.keyword == "field") {
                if !ours.contains(field) && !open.iter().any(|open| field.is_within(&open.path)) {
                    pruned.push(format!("{strength:?}: {} of {}", field.path, release.name));
                }
            }
        }
    }
    assert_none("a takeover would erase these fields", &pruned);
}

#[test]
#[ignore = "needs etcd-druid's files: tests/run druid"]
fn limits_and_replaced_fields_have_their_releases() {
    for (release, facts) in read_releases() {
        for list in LIMITED_LISTS {
            let limit = Fact::new(list.path, "maxItems", &list.entries_max.to_string());
            let has_field = release.is_at_least(list.first_minor());
            assert_eq!(facts.has_field(list.path), has_field, "{}: {list:?}", release.name);
            assert_eq!(facts.contains(&limit), has_field, "{}: {list:?}", release.name);
        }

        for field in REPLACED_FIELDS {
            let is_replaced = release.is_at_least(field.first_minor());
            let is_removed = is_replaced && field.is_removed;
            assert_eq!(
                facts.has_field(field.successor),
                is_replaced,
                "{}: {field:?}",
                release.name
            );
            assert_eq!(facts.has_field(field.path), !is_removed, "{}: {field:?}", release.name);
        }
    }
}

/// Returns the webhook's response, and whether the request has an audit record.
fn validate(request: &Request) -> (Value, bool) {
    let policy = Policy::new(Settings::default(), Audited::Rejections);
    let body = request.to_review().to_string();
    let outcome = review(Stage::Validate, body.as_bytes(), &policy).unwrap();
    let answer: Value = serde_json::from_slice(&outcome.body).unwrap();
    (answer["response"].clone(), outcome.record.is_some())
}

/// Returns the rules of the errors that `lint` finds.
fn lint(request: &Request) -> Vec<String> {
    let lint = Lint::default();
    let old = request.old.as_ref().map_or_default(Value::to_string);
    let stored = lint.stored(Source::new("old", old)).0;
    let findings = lint.text(Source::new("new", request.new.to_string()), &stored).report.findings;
    let errors = findings.into_iter().filter(|finding| finding.level == Level::Error);
    errors.map(|error| error.rule).collect()
}

#[test]
#[ignore = "belongs to the tests of etcd-druid's CRDs: tests/run druid"]
fn webhook_and_lint_decide_each_case_like_the_crd() {
    let mut wrong = Vec::new();
    for case in list_rejected() {
        let (response, is_recorded) = validate(&case.request);
        let id = format!("[{}]", case.rule);
        let mut causes = response["status"]["details"]["causes"].as_array().into_iter().flatten();
        let is_named = causes.any(|cause| {
            case.is_at_field(cause) && cause["message"].as_str().unwrap().ends_with(&id)
        });

        if !is_named || !is_recorded {
            wrong.push(format!("{} needs {id} and a record: {response}", case.breaks));
        }
        if !lint(&case.request).iter().any(|rule| rule == case.rule) {
            wrong.push(format!("{} needs {id} from lint", case.breaks));
        }
    }

    for case in list_accepted() {
        let (response, _) = validate(&case.request);
        let errors = lint(&case.request);
        if response["allowed"] != true || !errors.is_empty() {
            wrong.push(format!("{} is rejected: {response}, {errors:?}", case.request.new));
        }
    }
    assert_none("these cases get another answer", &wrong);
}
