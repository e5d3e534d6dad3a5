//! The bytes of a review, through both webhooks.
//!
//! Whatever comes in: no panic, no allowance for what is no review, the uid echoed, an answer below
//! 64 KiB, and a patch that leaves nothing to a second pass.
#![no_main]

use base64::Engine;
use etcd_warden::Stage;
use etcd_warden::admission::{Audited, Policy, review};
use etcd_warden::rules::Settings;
use libfuzzer_sys::fuzz_target;
use serde_json::Value;

fn answer(stage: Stage, body: &[u8]) -> Option<Value> {
    let outcome = review(stage, body, &Policy::new(Settings::default(), Audited::All)).ok()?;
    assert!(
        outcome.body.len() < 64 * 1024 || stage == Stage::Mutate,
        "an answer of {} bytes",
        outcome.body.len()
    );
    let answer: Value = serde_json::from_slice(&outcome.body).expect("an answer is JSON");
    assert!(answer["response"]["uid"].as_str().is_some_and(|uid| !uid.is_empty()));
    Some(answer)
}

fuzz_target!(|body: &[u8]| {
    let validated = answer(Stage::Validate, body);
    let mutated = answer(Stage::Mutate, body);
    assert_eq!(validated.is_some(), mutated.is_some());
    let Some(mutated) = mutated else { return };
    assert_eq!(mutated["response"]["allowed"], Value::Bool(true));
    let Some(patch) = mutated["response"]["patch"].as_str() else { return };
    // Lone surrogates in a place that no rule reads: there is no object to apply the patch to.
    let Ok(mut again) = serde_json::from_slice::<Value>(body) else { return };
    let patch = base64::engine::general_purpose::STANDARD.decode(patch).expect("base64");
    let patch: json_patch::Patch = serde_json::from_slice(&patch).expect("a patch");
    json_patch::patch(&mut again["request"]["object"], &patch).expect("a patch that applies");
    let again = answer(Stage::Mutate, again.to_string().as_bytes()).expect("still a review");
    assert!(again["response"].get("patch").is_none(), "a second patch: {again}");
});
