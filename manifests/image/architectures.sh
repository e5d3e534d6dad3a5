# shellcheck shell=bash
# The architectures of program and image, by the names that Kubernetes uses.

native_architecture() { uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/'; }

cpu_of() {
  case $1 in
  amd64) echo x86_64 ;;
  arm64) echo aarch64 ;;
  *) echo "the architecture $1 isn't supported: set ARCHITECTURES to amd64, arm64, or 'amd64 arm64'" >&2 && return 1 ;;
  esac
}

target_of() { echo "$(cpu_of "$1")-unknown-linux-gnu"; }

# Where manifests/image/build leaves the static program.
directory_of() { echo "target/$(target_of "$1")/release"; }

# Where it leaves the files of the image.
contents_of() { echo "$(directory_of "$1")/contents"; }

read_architectures() { # read_architectures LIST: into the array architectures
  local architecture
  read -ra architectures <<<"${1//,/ }"
  for architecture in "${architectures[@]}"; do cpu_of "$architecture" >/dev/null; done
}
