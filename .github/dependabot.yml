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
  allow:
  - dependency-type: direct
  # Go marks the module of a `tool` as indirect, and Dependabot skips those by default.
  - {dependency-name: github.com/distribution/distribution/v3, dependency-type: indirect}
  - {dependency-name: github.com/fsouza/fake-gcs-server, dependency-type: indirect}
  - {dependency-name: github.com/versity/versitygw, dependency-type: indirect}
  - {dependency-name: helm.sh/helm/v4, dependency-type: indirect}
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
