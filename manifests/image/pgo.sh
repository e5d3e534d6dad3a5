# shellcheck shell=bash
# Profiles for the profile-guided build. Needs architectures.sh and tests/scripts/install.sh.

# The name of the profile among a release's files.
released_profile() { echo "etcd-warden-linux-$(cpu_of "$(native_architecture)").profdata"; }

builds_native() { [[ " ${architectures[*]:-} " == *" $(native_architecture) "* ]]; }

require_native() {
  builds_native || {
    echo "--pgo optimises only $(native_architecture), which this machine runs: add that to ARCHITECTURES, or leave out --pgo" >&2
    return 1
  }
}

# rustc only warns of a profile that it can't read, and then builds without one.
is_readable_profile() { # is_readable_profile FILE
  local said
  said=$(rustc -O --crate-type lib "-Cprofile-use=$1" --emit asm=- - <<<'#[no_mangle] pub fn f() {}' 2>&1 >/dev/null) && [ -z "$said" ]
}

locate_profile() ( # locate_profile DIRECTORY FILE: prints the absolute path
  local path problem=''
  path=$(cd "$1" && realpath -qm -- "$2") || true
  if [ ! -f "$path" ]; then
    problem='names no file: correct the path'
  elif [ ! -s "$path" ] || ! is_readable_profile "$path"; then
    problem="is damaged, or isn't a profile: give the .profdata file of an earlier build or of a release"
  elif [[ ${2##*/} == etcd-warden-linux-*.profdata && ${2##*/} != "$(released_profile)" ]]; then
    problem='is of another architecture: build on a machine of that architecture'
  fi
  [ -z "$problem" ] || { echo "--pgo=$2 $problem, or give --pgo alone to train a new profile" >&2 && return 1; }
  echo "$path"
)

# Only the llvm-profdata of rustc's own LLVM is sure to read its raw profiles.
provide_profdata() {
  local of_rustup
  of_rustup=$(dirname "$(rustc --print target-libdir)")/bin
  PATH=$of_rustup:$PATH
  [ -x "$of_rustup/llvm-profdata" ] ||
    provide llvm-profdata llvm-tools "$(rustc -vV | sed -n 's/^LLVM version: //p')" rustup component add llvm-tools
}

train_profile() { # train_profile FILE
  local contents=target/instrumented/contents raw=target/instrumented/profiles
  require_program curl curl
  provide_profdata
  rm -rf "$contents" "$raw"
  IMAGE_PROFILE=release IMAGE_PGO=instrument manifests/image/contents "$contents"
  echo 'training the instrumented program' >&2
  manifests/image/train "$contents/etcd-warden" "$raw"
  llvm-profdata merge --output "$1" "$raw"/*.profraw
}
