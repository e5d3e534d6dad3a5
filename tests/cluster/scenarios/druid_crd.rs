//! Sends the cases of `tests/cluster/druid/cases.yaml` to each CRD of etcd-druid, without a
//! webhook. The CRD must reject a case for the very limit or rule that the case names.

use serde_json::Value;

use super::walls::Wall;
use crate::druid::cases::{Rejected, Request, list_accepted, list_rejected};
use crate::druid::facts::Facts;
use crate::harness::api::Answer;
use crate::harness::cases::Case;
use crate::harness::{Bed, druid};

fn send(wall: &Wall, Request { old, new }: &Request) -> Answer {
    let metadata = |field: &str| new["metadata"][field].as_str().unwrap().to_owned();
    let case = Case {
        folder: String::new(),
        name: String::new(),
        accepted: false,
        operation: if old.is_some() { "UPDATE" } else { "CREATE" }.to_owned(),
        subresource: String::new(),
        namespace: metadata("namespace"),
        object_name: metadata("name"),
        object: new.clone(),
        old: old.clone().unwrap_or_default(),
        user: Value::Null,
        orphans: false,
        flags: Vec::new(),
    };
    wall.validate(&case).expect("the old object is stored")
}

fn names_the_fact(answer: &Answer, case: &Rejected, facts: &Facts) -> bool {
    let mut causes = answer.body["details"]["causes"].as_array().into_iter().flatten();
    causes.any(|cause| {
        let message = cause["message"].as_str().unwrap_or_default();
        case.is_at_field(cause) && message.contains(facts.message_of(case.breaks))
    })
}

#[test]
#[ignore = "needs a test bed and etcd-druid's files: tests/run druid"]
fn each_crd_decides_the_cases_as_they_say() {
    let bed = Bed::control_plane("1.36");
    let mut wrong = Vec::new();
    for release in druid::releases() {
        let crd = release.crd();
        let facts = Facts::from_crd(&crd);
        let wall = Wall::replace(&bed, crd);

        for case in list_rejected().iter().filter(|case| facts.contains(case.breaks)) {
            let answer = send(&wall, &case.request);
            if !names_the_fact(&answer, case, &facts) {
                wrong.push(format!("{}: {}: {}", release.name, case.breaks, answer.body));
            }
        }

        for case in list_accepted().iter().filter(|case| release.is_at_least(case.since)) {
            let answer = send(&wall, &case.request);
            if !answer.is_ok() {
                wrong.push(format!("{}: {}: {}", release.name, case.request.new, answer.message()));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
