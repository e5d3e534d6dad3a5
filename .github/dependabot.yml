# Minor and patch updates arrive as one pull request a week for each ecosystem.
version: 2
updates:
- package-ecosystem: cargo
  directories: [/, /fuzz, /proto/generator]
  schedule: {interval: weekly}
  groups:
    crates:
      update-types: [minor, patch]
      # Cargo.toml says why these are pinned. Their own pull requests show when a pin can go.
      exclude-patterns: [axum-server, clap_complete]
# The modules of etcd and Kubernetes are missing on purpose: they are the releases under test, and
# `tests/cluster/pin` moves them.
- package-ecosystem: gomod
  directories:
  - /benches/backup
  - /benches/peer
  - /tests/cluster/client
  - /tests/cluster/modules/cert-manager
  - /tests/cluster/modules/coredns
  - /tests/cluster/modules/gcs
  - /tests/cluster/modules/helm
  - /tests/cluster/modules/pause
  - /tests/cluster/modules/s3
  - /tests/cluster/trials
  schedule: {interval: weekly}
  groups:
    modules:
      update-types: [minor, patch]
- package-ecosystem: npm
  directories: [/tests/browser, /tests/cluster/modules/azure]
  schedule: {interval: weekly}
  groups:
    packages:
      update-types: [minor, patch]
- package-ecosystem: github-actions
  directories: [/]
  schedule: {interval: weekly}
  groups:
    actions:
      patterns: ["*"]
