//! Tests that alerts and dashboards only use metrics that exist. A test of the agent does that for
//! etcd's own metrics.

use super::yaml::{documents, list, object, path, text};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;

/// Metrics of the API server. All others come from this program.
const OF_THE_API_SERVER: [&str; 2] = [
    "apiserver_admission_webhook_rejection_count",
    "apiserver_admission_webhook_admission_duration_seconds",
];

/// Selects the metrics of members.
const OF_MEMBERS: &str = "job=\"etcd\"";

const ALERTS: &str = "components/monitoring/alerts.yaml";

fn documented() -> BTreeSet<String> {
    let text = fs::read_to_string(path("docs/metrics.md")).expect("docs/metrics.md");
    text.lines()
        .filter_map(|line| Some(line.strip_prefix("| `")?.split('`').next()?.to_owned()))
        .collect()
}

/// Returns the metrics in a `PromQL` expression. Their prefixes distinguish them from labels and
/// functions.
fn metrics(expression: &str) -> Vec<&str> {
    let of_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let begins = ["etcd_warden_", "controller_runtime_", "certwatcher_", "apiserver_"];
    let words = expression
        .split(|c| !of_word(c))
        .filter(|word| begins.iter().any(|begin| word.starts_with(begin)));
    words.map(|word| word.strip_suffix("_bucket").unwrap_or(word)).collect()
}

fn assert_known(expression: &str) {
    let known = documented();
    let found = metrics(expression);
    assert!(!found.is_empty(), "{expression} asks for nothing");
    for metric in found {
        assert!(
            known.contains(metric) || OF_THE_API_SERVER.contains(&metric),
            "{metric} in {expression}"
        );
    }
}

fn alerts() -> Vec<Value> {
    let rules = object(ALERTS, "PrometheusRule");
    list(&rules["spec"]["groups"]).iter().flat_map(|group| list(&group["rules"])).cloned().collect()
}

#[test]
fn alerts_use_existing_metrics() {
    for alert in alerts() {
        let expression = text(&alert["expr"]);
        if !expression.contains(OF_MEMBERS) {
            assert_known(expression);
        }
    }
}

#[test]
fn dashboard_uses_existing_metrics() {
    let dashboard =
        fs::read_to_string(path("manifests/components/monitoring/dashboard.json")).expect("a file");
    let dashboard: Value = serde_json::from_str(&dashboard).expect("JSON");
    let panels = list(&dashboard["panels"]).iter().filter(|panel| panel["type"] != "row");
    let expressions: Vec<&str> = panels
        .flat_map(|panel| list(&panel["targets"]))
        .map(|target| text(&target["expr"]))
        .collect();
    assert!(expressions.len() > 10, "{expressions:?}");

    for expression in expressions {
        assert_known(expression);
    }
}

/// `tests/alerts/run` runs the test cases. This test checks that every alert has them.
#[test]
fn every_alert_is_tested_silent_and_firing() {
    let cases = fs::read_to_string(path("tests/alerts/cases.yaml")).expect("a file");
    let cases = documents(&cases);
    let test_cases: Vec<&Value> =
        list(&cases[0]["tests"]).iter().flat_map(|test| list(&test["alert_rule_test"])).collect();

    for alert in alerts() {
        let of_alert: Vec<bool> = test_cases
            .iter()
            .filter(|case| case["alertname"] == alert["alert"])
            .map(|case| !list(&case["exp_alerts"]).is_empty())
            .collect();

        assert!(of_alert.contains(&true), "{}: {of_alert:?}", alert["alert"]);
        assert!(of_alert.contains(&false), "{}: {of_alert:?}", alert["alert"]);
    }
}

/// The alerts and the dashboard select metrics by the job label that the scrape configuration sets.
#[test]
fn job_label_is_the_name_of_the_scraped_service() {
    let monitor = object("components/monitoring/scraping.yaml", "ServiceMonitor");
    let service = object("components/monitoring/scraping.yaml", "Service");
    let label = text(&monitor["spec"]["jobLabel"]);
    let job = format!("job=\"{}\"", text(&service["metadata"]["labels"][label]));

    for alert in alerts() {
        let expression = text(&alert["expr"]);
        let is_selected =
            [&job, OF_MEMBERS, "apiserver_"].iter().any(|job| expression.contains(*job));
        assert!(is_selected, "{expression}");
    }

    let members = object("components/monitoring/scraping.yaml", "PodMonitor");
    let relabelled = &members["spec"]["podMetricsEndpoints"][0]["relabelings"][0];
    assert_eq!(
        format!("{}=\"{}\"", text(&relabelled["targetLabel"]), text(&relabelled["replacement"])),
        OF_MEMBERS
    );

    for (key, value) in monitor["spec"]["selector"]["matchLabels"].as_object().expect("labels") {
        assert_eq!(&service["metadata"]["labels"][key], value);
    }
}
