name: Test
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true
jobs:
  # The README's command, without root.
  basic:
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
  deeper:
    uses: ./.github/workflows/tiers.yml
    with:
      tiers: '["lints cases scripts rustdoc model", "essentials", "backup", "agent", "smoke", "scenarios", "install schemas alerts browser"]'
