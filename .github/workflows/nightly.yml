# The tiers outside of the gate of every change, and the long forms, with other random cases each
# night. The seed is the number of the run.
name: Nightly
on:
  schedule:
  - cron: "17 1 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  tiers:
    uses: ./.github/workflows/tiers.yml
    with:
      seed: ${{ format('{0}', github.run_number) }}
      commands: >-
        ["tests/run advisories", "tests/run model rustdoc", "tests/run incremental",
        "tests/run --long etcd", "tests/run --long smoke", "tests/run --long scenarios",
        "tests/run --long release", "tests/run --long kubernetes", "tests/run macos fuzz",
        "tests/run trials", "tests/run sources", "tests/run apps",
        "tests/run schemas alerts browser"]
  druid:
    uses: ./.github/workflows/tiers.yml
    with:
      # etcd-druid's repository lacks the backup and the recording that the skipped tests read.
      commands: '["tests/run druid -- --skip etcdbrctl --skip whole_recording"]'
      druid: true
      newest-druid: true
  # The README's command, without root.
  platforms:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
    - uses: Swatinem/rust-cache@v2
    - run: ./tests/run
  # With --long, basic has every search of the model, which needs optimisation to finish within a night.
  basic:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    env:
      CARGO_PROFILE_DEV_OPT_LEVEL: "2"
      PROPTEST_RNG_SEED: ${{ github.run_number }}
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
    - run: tests/run --long basic
