//! Manifests per second: 10,000 of them, each a file of its own, in block YAML with comments, read
//! and validated.
//!
//! `cargo bench --bench lint` prints how long all of them take, and how many that is per second, on
//! one core. For comparison, it also times the parser alone, and only counts the parser's events.
#![allow(missing_docs, clippy::indexing_slicing, clippy::print_stdout, reason = "a benchmark")]

use etcd_warden::lint::{Lint, Source, Stored};
use granit_parser::Parser;

mod timing;

const MANIFESTS: usize = 10_000;

/// A manifest of 45 lines that differs from the others in names, numbers and addresses; every tenth
/// is wrong.
fn manifest(number: usize) -> String {
    let replicas = if number.is_multiple_of(10) { -1 } else { 3 };
    let (high, low) = (number / 256, number % 256);
    format!(
        r#"# Cluster {number} of the shop.
apiVersion: druid.gardener.cloud/v1alpha1
kind: Etcd
metadata:
  name: etcd-{number}
  namespace: shop
  labels:
    app.kubernetes.io/managed-by: Helm
spec:
  replicas: {replicas}
  labels: &labels
    app.kubernetes.io/name: etcd
    app.kubernetes.io/instance: etcd-{number}
  storageCapacity: 20Gi
  etcd:
    metrics: basic
    quota: "8Gi" # etcd's own advice
    clientUrlTls: &tls
      tlsCASecretRef: {{ name: etcd-{number}-ca }}
      serverTLSSecretRef: {{ name: etcd-{number}-server }}
      clientTLSSecretRef: {{ name: etcd-{number}-client }}
    peerUrlTls:
      <<: *tls
    clientService:
      labels: *labels
    bootstrapWithExistingCluster:
      members:
        - name: old-0
          peerUrls: ["https://10.{high}.{low}.1:2380"]
        - name: old-1
          peerUrls: ["https://10.{high}.{low}.2:2380"]
      clientEndpoints:
        - https://10.{high}.{low}.1:2379
        - https://10.{high}.{low}.2:2379
  backup:
    fullSnapshotSchedule: "0 */6 * * *"
    deltaSnapshotPeriod: 5m
    garbageCollectionPeriod: 12h
    store:
      provider: S3
      container: shop-etcd-backups
      prefix: etcd-{number}
      secretRef: {{ name: backup-credentials }}
"#
    )
}

fn main() {
    let texts: Vec<String> = (0..MANIFESTS).map(manifest).collect();
    let (lint, stored) = (Lint::default(), Stored::default());
    let validate = || {
        let validated =
            texts.iter().map(|text| lint.text(Source::new("x.yaml", text.as_str()), &stored));
        assert!(
            validated.map(|linted| linted.report.findings.len()).sum::<usize>() >= MANIFESTS / 10
        );
    };

    let parse = || {
        let events = texts.iter().map(|text| Parser::new_from_str(text).flatten().count());
        assert!(events.sum::<usize>() > 100 * MANIFESTS);
    };
    let [validate, parse] = timing::median_times([&validate, &parse]);
    let (rate, ratio) =
        (MANIFESTS as u128 * 1_000_000 / validate.as_micros(), validate.div_duration_f64(parse));
    println!(
        "{MANIFESTS} manifests: {validate:.0?}, {rate} a second; lint ÷ parser alone {ratio:.1}"
    );
}
