# Runs calls of .ci/run and tests/run side by side, as root.
name: Tiers
on:
  workflow_call:
    inputs:
      commands:
        description: JSON list with the command of each job
        type: string
        required: true
      druid:
        description: Whether to download etcd-druid's CRDs and examples
        type: boolean
        default: false
      newest-druid:
        description: Whether to add the CRD of etcd-druid's newest release
        type: boolean
        default: false
      seed:
        description: Seed of random cases, instead of the commit's own
        type: string
        default: ""
permissions:
  contents: read
jobs:
  tier:
    name: ${{ matrix.command }}
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        command: ${{ fromJSON(inputs.commands) }}
    env:
      COMMAND: ${{ matrix.command }}
      # A job compiles each crate once. The tier incremental sets this itself.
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
    - if: contains(matrix.command, 'fuzz')
      run: rustup toolchain install nightly --profile minimal
    - name: Download etcd-druid's CRDs and examples
      if: inputs.druid
      working-directory: ${{ runner.temp }}
      env:
        WITH_NEWEST: ${{ inputs.newest-druid }}
      run: |
        git clone --filter=blob:none --no-checkout https://github.com/gardener/etcd-druid
        tags=(v0.38.2 v0.39.2 v0.40.1)
        if [ "$WITH_NEWEST" = true ]; then
          tags+=("$(git -C etcd-druid tag | grep -Ex 'v[0-9]+\.[0-9]+\.[0-9]+' | sort -V | tail -1)")
        fi
        for tag in "${tags[@]}"; do
          mkdir -p "druid/${tag#v}"
          git -C etcd-druid show "$tag:api/core/v1alpha1/crds/druid.gardener.cloud_etcds.yaml" \
            >"druid/${tag#v}/crd-etcds.yaml"
        done
        mkdir druid/0.40.1/examples
        for name in druid_v1alpha1_etcd{,_azurite,_fakegcs,_localstack}.yaml; do
          git -C etcd-druid show "v0.40.1:examples/etcd/$name" >"druid/0.40.1/examples/$name"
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
        key: ${{ matrix.command }}
    - uses: actions/cache@v5
      with:
        path: ~/.cache/etcd-warden
        key: parts-${{ matrix.command }}-${{ hashFiles('tests/cluster/modules/**', 'tests/cluster/lib/**', 'tests/scripts/**') }}
        restore-keys: parts-${{ matrix.command }}-
    - name: Run the tests
      run: |
        mkdir -p target # or .ci/run would build where the cache of Rust doesn't look
        read -ra command <<<"$COMMAND"
        sudo -E env "PATH=$PATH" "HOME=$HOME" "${command[@]}"
    - name: Let the cache read what root has built
      run: mkdir -p target ~/.cache && sudo chown -R "$USER" target ~/.cache ~/.cargo
