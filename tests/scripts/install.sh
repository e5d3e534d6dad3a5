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

apt_install() { # apt_install DEBIAN_PACKAGE…
  apt_get install --no-remove --no-install-recommends "$@" || {
    echo "can't install $*, and no package was removed: install their programs yourself" >&2
    return 1
  }
}

# Whether the programs of a Debian package are there, from any origin. Docker's containerd.io has those of two packages.
is_provided() { # is_provided DEBIAN_PACKAGE
  case $1 in
  containerd) type -P containerd && type -P ctr ;;
  iproute2) type -P ip ;;
  postgresql) compgen -G '/usr/lib/postgresql/*/bin/initdb' ;;
  conntrack | iptables | openssl | runc) type -P "$1" ;;
  *) false ;;
  esac >/dev/null || [[ $(dpkg-query -W -f '${Status}' "$1" 2>/dev/null) == *' ok installed' ]]
}

absent_packages() { # absent_packages DEBIAN_PACKAGE…
  local package
  for package; do is_provided "$package" || echo "$package"; done
}

has_service() { systemctl cat "$1.service" >/dev/null 2>&1; }

install_packages() { # install_packages DEBIAN_PACKAGE…
  local absent package without_service=''
  read -ra absent <<<"$(absent_packages "$@" | xargs)"
  ((${#absent[@]})) || return 0
  if ((EUID != 0)) || ! command -v apt-get >/dev/null; then
    echo "packages are missing: install them (Debian: sudo apt-get install --no-remove ${absent[*]})" >&2
    return 1
  fi
  for package in "${absent[@]}"; do has_service "$package" || without_service+=" $package"; done

  echo "installing the Debian packages ${absent[*]}" >&2
  apt_get update || return 1
  apt_install "${absent[@]}" || return 1

  # Debian starts the server of a new package, now and at each boot. Tests start their own.
  for package in $without_service; do
    ! has_service "$package" || systemctl disable --now "$package.service" || true
  done
}

# For a package that would replace another one, or change this machine's configuration.
unpack_package() ( # unpack_package DEBIAN_PACKAGE DIRECTORY
  echo "unpacking the Debian package $1 in $2" >&2
  cd "$2" && apt_get update && apt_get download "$1" && dpkg-deb --extract "$1"_*.deb .
)

# In an unprivileged container, even root can't.
can_create_namespaces() { unshare --cgroup --net --mount --pid --fork --mount-proc true 2>/dev/null; }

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
