# shellcheck shell=bash
# Selects, runs and counts Rust tests for tests/run. A test that needs more than Rust names its tier:
#   #[ignore = "needs etcd: tests/run backup"]
# $results/TIER collects the output of a tier's tests.
# shellcheck disable=SC2154 # tests/run sets results, tier and words, and a tier may set chosen_tests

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

run_tests() { # run_tests THREADS [PREPARATION…]: the tests of the current tier
  local program path names options=(--test-threads "$1") prepare=("${@:2}") expected=0
  ((${#words[@]} == 0)) || options+=(--nocapture)
  for program in $(column_of "$tier" programs); do
    path=$(build_test_program "$program")
    names=$(list_tests_of_tier "$path")
    [ -n "$names" ] || continue
    ((expected)) || "${prepare[@]}"
    expected=$((expected + $(wc -l <<<"$names")))
    # The variable unlocks --report-time in the finished program; nothing is compiled with it.
    RUSTC_BOOTSTRAP=1 xargs "$path" -Zunstable-options --report-time "${options[@]}" --ignored --exact <<<"$names" |
      tee -a "$results/$tier"
  done
  (($(count_passed "$results/$tier") == expected && expected + ${#words[@]} > 0))
}

print_slowest() {
  local slowest
  slowest=$(sed -n 's/^test \([^ ]*\) \.\.\. .* <\([0-9]*\)\.[0-9]*s>$/\2 s  \1/p' "$results"/* | sort -rn | sed -n 1,10p)
  [ -z "$slowest" ] || printf '\n== Slowest tests\n%s\n' "$slowest"
}
