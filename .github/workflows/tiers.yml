# Runs tiers of tests/run side by side.
name: Tiers
on:
  workflow_call:
    inputs:
      tiers:
        description: JSON list with the arguments of tests/run for each job
        type: string
        required: true
      seed:
        description: Seed of random cases, instead of the commit's own
        type: string
        default: ""
permissions:
  contents: read
jobs:
  tier:
    name: ${{ matrix.tiers }}
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        tiers: ${{ fromJSON(inputs.tiers) }}
    env:
      TIERS: ${{ matrix.tiers }}
      CARGO_INCREMENTAL: "0"
      ETCD_WARDEN_SEED: ${{ inputs.seed }}
      PROPTEST_RNG_SEED: ${{ inputs.seed || '1' }}
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
        # The upgrade scenarios build earlier commits.
        fetch-depth: 0
    - name: Make room for builds, and for the test beds' network
      run: |
        sudo rm -rf /usr/local/lib/android /usr/share/dotnet
        sudo iptables -P FORWARD ACCEPT
    - run: rustup toolchain install 1.100 --profile minimal --component clippy,rustfmt && rustup default 1.100
    - if: contains(matrix.tiers, 'fuzz')
      run: rustup toolchain install nightly --profile minimal
    - name: Download etcd-druid's CRDs and examples
      if: contains(matrix.tiers, 'druid')
      working-directory: ${{ runner.temp }}
      run: |
        git clone --filter=blob:none https://github.com/gardener/etcd-druid
        git -C etcd-druid checkout 5b90b4a7
        mkdir -p druid/examples
        cp etcd-druid/examples/etcd/druid_v1alpha1_etcd{,_azurite,_fakegcs,_localstack}.yaml druid/examples
        for name in etcds etcds_without_cel; do
          cp "etcd-druid/api/core/v1alpha1/crds/druid.gardener.cloud_$name.yaml" "druid/crd-$name.yaml"
        done
        echo "ETCD_WARDEN_DRUID_DATA=$PWD/druid" >>"$GITHUB_ENV"
    - uses: actions/setup-go@v6
      with:
        go-version: "1.27"
        cache: false
    - uses: actions/setup-node@v6
      with:
        node-version: "26"
    - uses: mamba-org/setup-micromamba@v3
    - uses: Swatinem/rust-cache@v2
      with:
        key: ${{ matrix.tiers }}
    - uses: actions/cache@v5
      with:
        path: ~/.cache/etcd-warden
        key: parts-${{ matrix.tiers }}-${{ hashFiles('tests/cluster/modules/**', 'tests/cluster/lib/**', 'tests/scripts/**') }}
        restore-keys: parts-${{ matrix.tiers }}-
    - name: Run the tests
      run: |
        read -ra tiers <<<"$TIERS"
        sudo -E env "PATH=$PATH" "HOME=$HOME" tests/run "${tiers[@]}"
    - name: Let the cache read what root has built
      run: mkdir -p target ~/.cache && sudo chown -R "$USER" target ~/.cache ~/.cargo
