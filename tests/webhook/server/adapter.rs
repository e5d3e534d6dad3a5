//! Tests that the released `server::Rules` answers as the program does.
#![allow(deprecated, reason = "the adapter is what is tested")]

use std::sync::Arc;

use etcd_warden::admission::{Audited, Enforcement};
use etcd_warden::rules::Settings;
use etcd_warden::server::Rules;
use serde_json::{Value, json};

use crate::support::client::post;
use crate::support::serving::serve;
use crate::support::{accepted, rejected, start, until};

fn decisions(audit_log: &str) -> Vec<Value> {
    let mut decisions = Vec::new();
    for line in audit_log.lines() {
        let record: Value = serde_json::from_str(line).unwrap();
        decisions.push(json!([
            record["decision"],
            record["enforcement"],
            record["violations"][0]["rule"]
        ]));
    }
    decisions
}

#[tokio::test(flavor = "multi_thread")]
async fn adapter_decides_and_records_like_the_program() {
    for (enforcement, flag) in [(Enforcement::Deny, "deny"), (Enforcement::Warn, "warn")] {
        let rules = Rules { enforcement, ..Rules::new(Settings::default(), Audited::All) };
        let adapter = start(|config| config.validate = Arc::new(rules));
        let program = serve(&["--audit=all", "--enforcement", flag]);
        for (path, body) in
            [("/validate", accepted()), ("/mutate", rejected()), ("/validate", rejected())]
        {
            let answer = post(adapter.addresses.https, &adapter.ca, path, &body).await;
            let expected = post(program.addresses.https, &program.ca, path, &body).await;
            assert_eq!(answer.allowed(), expected.allowed(), "{flag}, {path}");
        }

        program.until_audited(3).await;
        until("the records are written", async || adapter.audit().matches('\n').count() >= 3).await;
        assert_eq!(decisions(&adapter.audit()), decisions(&program.audit()), "{flag}");
    }
}
