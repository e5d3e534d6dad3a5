# shellcheck shell=bash
# Selects, runs and counts Rust tests for tests/run. A test that needs more than Rust names its tier:
#   #[ignore = "needs etcd: tests/run backup"]
# $results/TIER collects the output of a tier's tests.
# shellcheck disable=SC2154 # tests/run sets results, resume, tier and words, and a tier may set chosen_tests

count_passed() { awk '/^test result: / { sum += $4 } END { print sum + 0 }' "$1"; }

build_test_program() { # build_test_program NAME: prints its path
  cargo test --locked --no-run --test "$1" --message-format json-render-diagnostics |
    sed -n '/"kind":\["test"\]/s/.*"executable":"\([^"]*\)".*/\1/p'
}

# The list omits the reasons. A run of only ignored tests prints them, and runs nothing.
list_tests_of_tier() { # list_tests_of_tier PATH
  if [ -n "${chosen_tests:-}" ]; then
    printf '%s\n' "${chosen_tests[@]}" | grep -F "$(printf '%s\n' "${words[@]:-}")" || true
    return
  fi
  "$1" --list --ignored ${words[@]+"${words[@]}"} | sed -n 's/: test$//p' | xargs "$1" --exact no-such-test |
    sed -n "s|^test \(.*\) \.\.\. ignored, .*: tests/run $tier\$|\1|p"
}

# Prints the file that collects the tier's results for these sources and variables, over several runs.
find_record() {
  local key
  key=$({
    git ls-files -z --cached --others --exclude-standard | xargs -0 cksum 2>&1 || true
    env | grep ^ETCD_WARDEN_ | grep -v "^ETCD_WARDEN_IMAGE=$PWD/target/image/quick.tar\$" | sort || true
  } | git hash-object --stdin)
  mkdir -p target/passed
  echo "target/passed/$tier-$key"
}

run_tests() { # run_tests THREADS [PREPARATION…]: the tests of the current tier
  local program path names record options=(--test-threads "$1") prepare=("${@:2}") expected=0
  ((${#words[@]} == 0)) || options+=(--nocapture)
  record=$(find_record)
  touch "$record"
  for program in $(column_of "$tier" programs); do
    path=$(build_test_program "$program")
    names=$(list_tests_of_tier "$path")
    if [[ -n $resume && -n $names ]]; then
      # A test's last result counts.
      names=$(awk '$1 == "test" && $3 == "..." { result[$2] = $4 } FILENAME == "-" && result[$1] != "ok"' "$record" - <<<"$names")
      echo "resuming $tier: $(grep -c . <<<"$names" || true) tests of $program haven't passed with these sources"
      touch "$results/.resumed-$tier"
    fi
    [ -n "$names" ] || continue
    ((expected)) || "${prepare[@]}"
    expected=$((expected + $(wc -l <<<"$names")))
    # The variable unlocks --report-time in the finished program; nothing is compiled with it.
    RUSTC_BOOTSTRAP=1 xargs "$path" -Zunstable-options --report-time "${options[@]}" --ignored --exact <<<"$names" |
      tee -a "$results/$tier" "$record"
  done
  [ -e "$results/.resumed-$tier" ] || ((expected + ${#words[@]} > 0))
  (($(count_passed "$results/$tier") == expected))
}

print_slowest() {
  local slowest
  slowest=$(sed -n 's/^test \([^ ]*\) \.\.\. .* <\([0-9]*\)\.[0-9]*s>$/\2 s  \1/p' "$results"/* | sort -rn | sed -n 1,10p)
  [ -z "$slowest" ] || printf '\n== Slowest tests\n%s\n' "$slowest"
}
