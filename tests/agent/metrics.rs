//! The alerts and the dashboard about members use metrics that every supported etcd has.

use std::collections::BTreeSet;
use std::fs;

use super::shop::{Shop, etcd};

/// Returns etcd's metrics in a file of the monitoring component. Their prefix distinguishes them
/// from everything else.
fn used(file: &str) -> BTreeSet<String> {
    let path = format!("{}/manifests/components/monitoring/{file}", env!("CARGO_MANIFEST_DIR"));
    let text = fs::read_to_string(path).unwrap();
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let of_etcd = |word: &&str| word.starts_with("etcd_") && !word.starts_with("etcd_warden_");
    words.filter(of_etcd).map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn every_metric_of_alerts_and_dashboard_exists() {
    let used: BTreeSet<String> =
        [used("alerts.yaml"), used("etcd.json")].into_iter().flatten().collect();
    assert!(used.len() > 10, "{used:?}");
    for minor in ["3.5", "3.6", "3.7"] {
        let binary = etcd(minor);
        let mut shop = Shop::open(1, &binary).await;
        shop.form().await;
        let metrics = shop.metrics(0).await;
        let names: BTreeSet<&str> =
            metrics.lines().filter_map(|line| line.split(['{', ' ']).next()).collect();
        let missing: Vec<&String> =
            used.iter().filter(|name| !names.contains(name.as_str())).collect();
        assert!(missing.is_empty(), "etcd {minor} has no {missing:?}");
    }
}
