# shellcheck shell=bash
# The two kinds of cluster for examples/demo. Each gets an unoptimised image, and writes the file $KUBECONFIG.

engine='' bed='' name=etcd-warden-demo-$$-$RANDOM

require() {
  local program
  for program; do command -v "$program" >/dev/null || die "$program is missing: install it, or see --help"; done
}

find_engine() {
  for engine in ${KIND_EXPERIMENTAL_PROVIDER:-docker podman}; do
    [[ $engine != docker || $(docker --version 2>/dev/null) != podman* ]] || continue
    if "$engine" info >/dev/null 2>&1; then return; fi
  done
  engine=''
}

builds_on_host() { [ "$(uname)" = Linux ] && command -v dpkg >/dev/null; }

check_builder() {
  local memory field=.Host.MemTotal
  if [ "$engine" = docker ]; then
    docker buildx version >/dev/null 2>&1 || die 'the build needs the plugin buildx: install docker-buildx, or use Podman'
    field=.MemTotal
  fi
  memory=$("$engine" info --format "{{$field}}" 2>/dev/null) || return 0
  [[ ! $memory =~ ^[0-9]+$ ]] || ((memory >= 3500000000)) || die "the build needs more memory: give $engine's machine 5 GB"
}

announce_kind() {
  [ -n "$engine" ] || die 'kind needs a container engine: start Docker or Podman, or use --bed'
  require cargo kind kubectl
  builds_on_host || check_builder
  echo "This builds etcd-warden in target/, and creates the kind cluster $name."
  echo "It installs nothing. $engine keeps the images that it pulls, and its build cache."
}

create_kind() {
  local version archive=${KUBECONFIG%/*}/image.tar
  export KIND_EXPERIMENTAL_PROVIDER=$engine
  cargo build --locked
  # The build comes first, so that it doesn't share the memory with the cluster.
  if builds_on_host; then
    tests/cluster/quick-image >/dev/null
    archive=target/image/quick.tar
  else
    "$engine" build --build-arg IMAGE_PROFILE=dev --tag "localhost/$name:dev" .
    "$engine" save --output "$archive" "localhost/$name:dev"
  fi
  kind create cluster --name "$name" --kubeconfig "$KUBECONFIG" --wait 5m
  kind load image-archive "$archive" --name "$name"
  if builds_on_host; then return; fi

  # The image gets its real name only in the node, so that it replaces none of the user's.
  version=$(etcd-warden --version | cut -d ' ' -f 2)
  "$engine" exec "$name-control-plane" ctr -n k8s.io images tag "localhost/$name:dev" "docker.io/library/etcd-warden:$version"
}

delete_kind() {
  "$engine" rmi "localhost/$name:dev" >/dev/null 2>&1
  kind delete cluster --name "$name" --kubeconfig "$KUBECONFIG" && return 0
  echo "demo: the cluster is still there: run kind delete cluster --name $name" >&2
  return 1
}

announce_bed() {
  [[ $(uname) = Linux && $EUID = 0 ]] || die 'a test bed needs Linux and root: run this as root, or start Docker or Podman and install kind'
  require cargo dpkg
  # conda-forge has this version, so a machine with micromamba needn't compile it.
  export ETCD_WARDEN_BED_KUBERNETES=${ETCD_WARDEN_BED_KUBERNETES:-1.30}
  echo "This builds etcd-warden in target/, and runs Kubernetes $ETCD_WARDEN_BED_KUBERNETES as processes of this machine."
  tests/cluster/bed plan minimal "kubernetes-$ETCD_WARDEN_BED_KUBERNETES"
}

create_bed() {
  local lifeline=${KUBECONFIG%/*}/lifeline
  tests/cluster/bed build minimal "kubernetes-$ETCD_WARDEN_BED_KUBERNETES"
  # Tests bring their own image, since a build would replace the program under the other tests.
  [ -n "${ETCD_WARDEN_BED_IMAGE:-}" ] || tests/cluster/quick-image >/dev/null
  # The bed ends when this pipe closes, even if the script is killed.
  mkfifo "$lifeline"
  exec 9<>"$lifeline"
  bed=$(tests/cluster/bed up --minimal --tied <"$lifeline" 9>&-)
  tests/cluster/bed load "$bed" "${ETCD_WARDEN_BED_IMAGE:-target/image/quick.tar}" >/dev/null
  tests/cluster/bed like-kind "$bed" >/dev/null
  cp "$(tests/cluster/bed kubeconfig "$bed")" "$KUBECONFIG"
  PATH=$(dirname "$(tests/cluster/bed tool kubectl)"):$PATH
}

delete_bed() {
  [ -z "$bed" ] || { tests/cluster/bed down "$bed" && echo 'The cluster is deleted.'; }
}
