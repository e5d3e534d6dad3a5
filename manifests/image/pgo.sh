# shellcheck shell=bash
# Profiles for the profile-guided build. Needs architectures.sh and tests/scripts/install.sh.

# The name of the profile among a release's files.
released_profile() { echo "etcd-warden-linux-$(cpu_of "$(native_architecture)").profdata"; }

builds_native() { [[ " ${architectures[*]:-} " == *" $(native_architecture) "* ]]; }

# rustc only warns of a file that is no profile, and then builds without one.
locate_profile() ( # locate_profile DIRECTORY FILE: prints the absolute path
  cd "$1" || return 1
  if [ ! -f "$2" ] || ! cmp -s -n 8 -- "$2" <(printf '\xfflprofi\x81'); then
    echo "--pgo=$2 names no profile: give the .profdata file of an earlier build or of a release, or --pgo alone to train one" >&2
    return 1
  fi
  realpath -- "$2"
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
  IMAGE_PROFILE=dist IMAGE_PGO=instrument manifests/image/contents "$contents"
  echo 'training the instrumented program' >&2
  manifests/image/train "$contents/etcd-warden" "$raw"
  llvm-profdata merge --output "$1" "$raw"/*.profraw
}
