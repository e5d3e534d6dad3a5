# shellcheck shell=bash
# Installs what tests and releases need, unless it is there. Each function first says what it installs.

# Seconds to wait while another program, such as unattended-upgrades, uses the package manager.
package_lock_seconds=900

# apt's own DPkg::Lock::Timeout covers neither the lock on its lists nor that on its downloads.
apt_get() {
  local output end=$((SECONDS + package_lock_seconds))
  until output=$(LC_ALL=C DEBIAN_FRONTEND=noninteractive apt-get -yq "$@" 2>&1); do
    if [[ $output != *'Could not get lock'* ]] || ((SECONDS >= end)); then
      echo "$output" >&2
      return 1
    fi
    echo "waiting for the package manager's lock" >&2
    sleep 5
  done
}

absent_packages() { # absent_packages DEBIAN_PACKAGE…
  local package
  for package; do
    [[ $(dpkg-query -W -f '${Status}' "$package" 2>/dev/null) == *' ok installed' ]] || echo "$package"
  done
}

install_packages() { # install_packages DEBIAN_PACKAGE…
  local absent
  read -ra absent <<<"$(absent_packages "$@" | xargs)"
  ((${#absent[@]})) || return 0
  if ((EUID != 0)) || ! command -v apt-get >/dev/null; then
    echo "packages are missing: install them (Debian: sudo apt-get install ${absent[*]})" >&2
    return 1
  fi
  echo "installing the Debian packages ${absent[*]}" >&2
  apt_get update && apt_get install --no-install-recommends "${absent[@]}"
}

require_program() { # require_program PROGRAM DEBIAN_PACKAGE…
  command -v "$1" >/dev/null || install_packages "${@:2}"
}

require_rust_target() { # require_rust_target TRIPLE
  [ ! -d "$(rustc --print target-libdir --target "$1")" ] || return 0
  echo "installing Rust's target $1 with rustup" >&2
  rustup target add "$1"
}

# Fails if there is no micromamba, or no such package for this machine.
install_from_conda() { # install_from_conda DIRECTORY PACKAGE=VERSION…
  command -v micromamba >/dev/null || return 1
  echo "installing ${*:2} from conda-forge in $1" >&2
  rm -rf "$1"
  micromamba create --yes --quiet --prefix "$1" --override-channels --channel conda-forge "${@:2}" >&2
}

# Puts a pinned program on PATH. The fallback may be `cargo install` or `go install`, which then write to the cache.
provide() { # provide PROGRAM CONDA_PACKAGE|- VERSION FALLBACK…
  local prefix=${XDG_CACHE_HOME:-$HOME/.cache}/etcd-warden/tools/$1-$3
  PATH=$prefix/bin:$PATH
  [ ! -x "$prefix/bin/$1" ] || return 0
  if [ "$2" = - ] || ! install_from_conda "$prefix" "$2=$3"; then
    echo "providing $1: ${*:4}" >&2
    CARGO_INSTALL_ROOT=$prefix GOBIN=$prefix/bin "${@:4}"
  fi
}
