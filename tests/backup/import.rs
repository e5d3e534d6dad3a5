//! `import` against real etcd.

use std::process::Command;

use super::cluster::Cluster;

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn quota_of_3_5_is_read_from_its_metrics() {
    let cluster = Cluster::start_with("3.5", 1, &["--quota-backend-bytes=4294967296"]);
    // Pods can't reach a loopback address.
    let source = "{members: [{name: a, peerUrls: ['http://10.0.0.1:2380']}], clientEndpoints: \
                  ['http://10.0.0.1:2379']}";
    let patch = format!("{{spec: {{etcd: {{bootstrapWithExistingCluster: {source}}}}}}}");
    let mut command = Command::new(env!("CARGO_BIN_EXE_etcd-warden"));
    let output = command
        .env_clear()
        .args(["import", "main", "--endpoints", &cluster.url(0), "--patch", &patch])
        .output()
        .unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("quota: 4Gi"), "{output:?}");
}
