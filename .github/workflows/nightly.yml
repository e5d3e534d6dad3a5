# The slow tiers and the long forms, with other random cases each night. The seed is the number of the run.
name: Nightly
on:
  schedule:
  - cron: "17 1 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  long:
    uses: ./.github/workflows/tiers.yml
    with:
      seed: ${{ format('{0}', github.run_number) }}
      # etcd-druid's repository lacks the backup that the skipped test reads.
      tiers: '["--long etcd", "--long smoke", "--long scenarios", "--long release", "--long kubernetes", "macos fuzz", "trials", "sources", "apps", "druid -- --skip etcdbrctl"]'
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
