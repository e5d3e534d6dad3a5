# shellcheck shell=bash
# The tiers of tests/run, in the order in which they run: one row, and one function tier_NAME.
# shellcheck disable=SC2034,SC2154 # tests/run sets arguments, results and words, and rust-tests.sh reads chosen_tests

# tier      | gate    | group    | needs, next to Rust   | test programs       | checks
tier_table="\
basic       | change  |          | git curl openssl      | every               | all that cargo test runs, with a few cases of each search
lints       | change  |          |                       |                     | rustfmt, clippy, and the licences, sources, versions and features of dependencies
cases       | change  |          | git curl openssl      | every               | the tests of basic with all their cases, except the model
model       | full    |          |                       | unit tests          | the searches of the model, and more random changes
scripts     | change  |          | go npm apt-get        |                     | the README's commands, shellcheck, actionlint, eslint, the JSON Schema in kubeconform
incremental | full    |          | git                   |                     | that five typical edits compile incrementally, and that tests see them
backup      | full    | etcd     | Linux go npm          | backup              | backups of real etcd to S3, Azure and GCS emulators
agent       | full    | etcd     | Linux root go         | agent               | agents with real etcd, and faults
sources     | nightly | extras   | Linux root go ip iptables curl | agent               | migrations of random sources, and joins under compaction
artifacts   | nightly | release  | Linux root go         |                     | image and release files for amd64 and arm64
essentials  | change  |          | Linux root go         | cluster             | a sample of model, smoke, scenarios and druid
smoke       | full    | clusters | Linux root go         | cluster_api cluster | each capability once, on real Kubernetes
scenarios   | nightly | clusters | Linux root go         | cluster             | the other scenarios on real Kubernetes
druid       | full    |          | Linux root go data    | webhook cluster backup | etcd-druid's own CRDs and examples, and a recording of its requests
rollouts    | nightly | release  | Linux root go         | cluster             | upgrades, outages and load, with the optimised image
apps        | nightly | extras   | Linux root go python3 | cluster             | Patroni, kube-apiserver and etcd's Go client during maintenance
trials      | nightly | extras   | Linux root go         |                     | the safety promises under random actions, on real Kubernetes
kubernetes  | nightly | extras   | Linux root go         | cluster             | admission on Kubernetes 1.34 and 1.37
schemas     | nightly | extras   |                       |                     | that the CRD's copies of Kubernetes' schemas are current
rustdoc     | nightly | extras   |                       |                     | documentation of the source
alerts      | nightly | extras   |                       |                     | Prometheus alerts
advisories  | nightly | extras   | git                   |                     | dependencies against RustSec's advisories, which it downloads
browser     | nightly | extras   | Linux root go npm     | cluster             | ui, audit report and manual in Chromium
install     | nightly | release  | git curl              |                     | cargo install from the package and from Git
macos       | nightly | extras   | rustup                |                     | that program and tests compile for macOS
fuzz        | nightly | extras   | nightly               |                     | a minute of fuzzing each for reviews and databases"

tiers_named() { # tiers_named TIER|GATE|GROUP|all
  awk -F ' *[|] *' -v name="$1" \
    'name == "all" || name == $1 || name == $2 || name == $3 { print $1 }' <<<"$tier_table"
}

column_of() { # column_of TIER needs|programs|checks
  awk -F ' *[|] *' -v tier="$1" -v name="$2" \
    '$1 == tier { print (name == "needs" ? $4 : name == "programs" ? $5 : $6) }' <<<"$tier_table"
}

check_needs() { # check_needs TIER
  local need missing=''
  for need in cargo $(column_of "$1" needs); do
    case $need in
    Linux) [ "$(uname)" = Linux ] || missing+=', Linux' ;;
    root)
      if ((EUID != 0)); then
        missing+=", root (sudo -E env \"PATH=\$PATH\" tests/run $arguments)"
      elif ! can_create_namespaces; then
        missing+=', the permission to create namespaces (a virtual machine, or a privileged container)'
      fi
      ;;
    nightly) cargo +nightly --version >/dev/null 2>&1 || missing+=', nightly Rust (rustup toolchain install nightly)' ;;
    data) [ -d "${ETCD_WARDEN_DRUID_DATA:-}" ] || missing+=", etcd-druid's files in ETCD_WARDEN_DRUID_DATA (see tests/README.md)" ;;
    *) command -v "$need" >/dev/null || missing+=", $need in PATH" ;;
    esac
  done
  [ -z "$missing" ] || {
    echo "tests/run: the tier $1 needs${missing#,}" >&2
    exit 1
  }
}

cargo_test() { # cargo_test OPTION…
  # Many tests wait for a server, so one for each core would leave a small machine idle.
  (($(getconf _NPROCESSORS_ONLN) >= 8)) || export RUST_TEST_THREADS=${RUST_TEST_THREADS:-8}
  cargo test --locked --no-fail-fast --color never -- "$@" ${words[@]+--nocapture "${words[@]}"} 2>&1 | tee "$results/$tier"
}

tier_basic() { cargo_test; }
tier_cases() { ETCD_WARDEN_DEEP=1 cargo_test --skip model:: --skip any_change_does; }

tier_model() {
  # Unoptimised, the searches spend half their time in the standard library's generics. A few tests don't repay another build.
  local build=(--locked --color never --lib)
  ((${#words[@]})) || build+=(--config profile.dev.package.etcd-warden.opt-level=1)
  ETCD_WARDEN_DEEP=1 cargo test "${build[@]}" -- "${words[@]:-model::}" \
    "${words[0]:-any_change_does}" 2>&1 | tee "$results/model"
  (($(count_passed "$results/model") + ${#words[@]} > 0))
}

list_features() { cargo tree --locked --edges "$1" --prefix none --format '{p} {f}' | sed 's/ (\*)//' | sort -u; }

cargo_deny() { # cargo_deny CHECK…
  provide cargo-deny cargo-deny 0.19.0 cargo install --locked cargo-deny@0.19.0
  cargo-deny --locked check --deny warnings "$@"
}

tier_lints() {
  local of_program of_tests
  cargo fmt --check
  cargo_deny bans licenses sources
  cargo clippy --locked --all-targets -- -D warnings
  # Those with `test = false`.
  cargo clippy --locked --test '*' -- -D warnings
  of_program=$(list_features no-dev)
  of_tests=$(list_features normal,build,dev)
  if grep -vxF "$of_tests" <<<"$of_program"; then
    echo "a dev-dependency adds features to these crates, so tests can't reuse the build of cargo run" >&2
    return 1
  fi
}

tier_scripts() {
  provide shellcheck shellcheck 0.11.0 require_program shellcheck shellcheck
  provide actionlint actionlint 1.7.12 go install github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
  shellcheck --external-sources .ci/run tests/run tests/scripts/* tests/{alerts,browser}/run \
    tests/browser/{packages,picture} tests/cluster/{earlier-images,trials/run} manifests/{release,image/{build,contents,notices,train},chart/package} \
    examples/demo{,-cluster.sh} benches/commands
  tests/scripts/json-schema
  tests/scripts/argo-health
  tests/scripts/verdict
  tests/scripts/readme
  tests/scripts/packages
  go -C tests/cluster/client vet .
  go -C tests/cluster/trials vet .
  go -C tests/cluster/trials test .
  actionlint .github/workflows/*.yml
  tests/browser/packages
  tests/browser/node_modules/.bin/eslint --config tests/browser/eslint.config.mjs src/admin/ui src/admin/audit/report tests/browser/{eslint.config,joining,picture,rejected.test,ui,ui.test}.mjs
}

# Scenarios use the optimised image if this run needs it anyway.
prepare_beds() { # prepare_beds PART…
  tests/cluster/bed build node "kubernetes-${ETCD_WARDEN_BED_KUBERNETES:-1.36}" "$@"
  [ -z "${ETCD_WARDEN_IMAGE:-}" ] || return 0
  if is_selected artifacts || { is_selected rollouts && [[ ${#words[@]} = 0 || $tier = rollouts ]]; }; then
    [ -e "$results/.image" ] || manifests/image/build
    touch "$results/.image"
    # This tier keeps the default waits between members, and so runs the released image itself.
    [ "$tier" != apps ] || return 0
    tests/cluster/quick-image target/image/etcd-warden
  else
    tests/cluster/quick-image
  fi
  export ETCD_WARDEN_IMAGE=$PWD/target/image/quick.tar
}

prepare_rollouts() {
  prepare_beds helm helm3 cert-manager "$@"
  tests/cluster/later-image
  tests/cluster/earlier-images
}

prepare_apps() {
  prepare_beds
  install_packages postgresql python3-venv
  [ -x target/patroni/bin/patroni ] || {
    echo 'installing Patroni from PyPI in target/patroni' >&2
    /usr/bin/python3 -m venv target/patroni
    target/patroni/bin/pip install --quiet 'patroni[etcd3,psycopg3]==4.1.5'
  }
}

tier_artifacts() {
  local profiles
  tests/scripts/release
  [ -z "${ETCD_WARDEN_LONG:-}" ] || tests/scripts/image
  profiles=("target/releases/$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -1)"/*.profdata)
  tests/scripts/image --pgo="${profiles[0]}"
  touch "$results/.image"
}

# Tests of other tiers. conda-forge has this Kubernetes, so a new machine needn't compile it.
tier_essentials() {
  local model
  export ETCD_WARDEN_BED_KUBERNETES=1.30
  chosen_tests=(
    scenarios::backups::cluster_is_recovered_from_its_backup_and_goes_back_in_time
    scenarios::bystanders::wrong_order_of_installation_harms_no_bystander
    scenarios::footprint::installations_intercept_what_the_manual_says
    scenarios::joining::three_join_three_that_nobody_manages_and_leave_them_as_they_were_over_3_6
    scenarios::quick_start::demo_shows_a_join_and_leaves_nothing
    scenarios::ways_to_write::every_way_to_write_meets_the_rules_of_the_installed_server
  )
  [ -z "${ETCD_WARDEN_DRUID_DATA:-}" ] || chosen_tests+=(
    druid::differences::what_only_our_crd_has_is_documented
    druid::examples::druids_examples_are_accepted_unchanged
    druid::knowledge::every_fact_of_each_crd_is_known
    druid::knowledge::limits_and_replaced_fields_have_their_releases
    druid::knowledge::our_crds_prune_no_field_of_any_release
    druid::knowledge::webhook_and_lint_decide_each_case_like_the_crd
  )
  if ((${#words[@]})); then
    run_tests 2 prepare_beds helm
    return
  fi

  # The model uses the time in which the scenarios wait. A background job would ignore Ctrl-C.
  env --default-signal=INT -u ETCD_WARDEN_LONG ETCD_WARDEN_DEEP=1 nice -n 19 \
    cargo test --locked --color never --lib \
    -- without_faults by_chance_no_promise no_admitted_edits >"$results/.model" 2>&1 &
  model=$!
  trap 'wait; tee -a "$results/$tier" <"$results/.model"' EXIT
  run_tests 2 prepare_beds helm
  wait "$model"
  (($(count_passed "$results/.model") > 0))
}

tier_backup() { run_tests 4 tests/cluster/bed build etcd s3 gcs azure; }
tier_agent() { run_tests 6 tests/cluster/bed build etcd debian-etcd-3.4; }
tier_sources() { run_tests 1 tests/cluster/bed build etcd debian-etcd-3.4 kubernetes-1.30; }
tier_install() { tests/scripts/install; }
# Scenarios wait and work in turns. With more at once, two cores are so busy that each takes longer than it may.
tier_smoke() { run_tests 2 prepare_beds kubernetes-1.30 helm; }
tier_scenarios() { run_tests "${RUST_TEST_THREADS:-2}" prepare_beds kubernetes-1.30 helm helm3 cert-manager prometheus debian-etcd-3.4; }
tier_druid() { run_tests 2 prepare_beds kubernetes-1.30 helm; }
# Every single write must be answered in time, so each scenario has the machine to itself.
tier_rollouts() { run_tests 1 prepare_rollouts; }
tier_apps() { run_tests 1 prepare_apps; }
tier_trials() {
  local first=${ETCD_WARDEN_SEED:-1} count=20
  [ -z "${ETCD_WARDEN_LONG:-}" ] || count=150
  cargo build --locked
  prepare_beds
  tests/cluster/trials/run "$ETCD_WARDEN_IMAGE" manifests target/debug/etcd-warden --seeds "$first-$((first + count - 1))" --time 3h
}
tier_kubernetes() { run_tests 2 tests/cluster/bed build control-plane kubernetes-1.{34,36,37}; }
tier_rustdoc() { RUSTDOCFLAGS='-D warnings' cargo doc --locked --no-deps --document-private-items; }
tier_advisories() { cargo_deny advisories; }
tier_incremental() { tests/scripts/incremental; }
tier_alerts() { tests/alerts/run; }
tier_browser() {
  ((${#words[@]})) || tests/browser/run
  run_tests 1 prepare_beds
}
tier_schemas() { cargo test --locked --features schemars --lib schemas_of_kubernetes; }
tier_macos() { tests/scripts/macos; }
tier_fuzz() { tests/scripts/fuzz; }
