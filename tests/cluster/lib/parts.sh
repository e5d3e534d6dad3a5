# shellcheck shell=bash
# What a bed is made of. A part is named <recipe>-<argument>; it lies in a folder that carries the hash of everything
# that it was made from, so that a changed pin or recipe is a new folder and an unchanged one is never made twice.

# shellcheck source=tests/scripts/install.sh
. "$here/../scripts/install.sh"

etcd_parts=(etcd-3.5 etcd-3.6 etcd-3.7)
node_parts=("${etcd_parts[@]}" busybox coredns s3 image-pause image-s3 image-etcd-3.5 image-etcd-3.6 image-etcd-3.7)
minimal_parts=(etcd-3.6 busybox coredns image-pause image-etcd-3.6)
parts=("${node_parts[@]}" debian-etcd-3.4 gcs azure kubernetes-1.30 kubernetes-1.34 kubernetes-1.36 kubernetes-1.37 helm helm3 registry cert-manager prometheus)
control_plane_packages=(iproute2 openssl)
node_packages=(ca-certificates conntrack containerd containernetworking-plugins iptables runc)

# Prints the Go that builds a module.
toolchain_of() { # toolchain_of MODULE
  case $1 in
  # Built with Go 1.27, Kubernetes 1.36 serves an OpenAPI document that kubectl can't read.
  kubernetes-*) echo go1.26.8 ;;
  *) echo go1.27.5 ;;
  esac
}

go_build() { # go_build MODULE OUTPUT LINKER_FLAGS PACKAGE…
  require_go "$(toolchain_of "$1")"
  # Less garbage collection and no debug information make the compiler faster.
  cd "$here/modules/$1" && GOGC=400 GOTOOLCHAIN=$(toolchain_of "$1") GOWORK=off GOFLAGS='-mod=readonly -buildvcs=false' CGO_ENABLED=0 \
    nice go build -trimpath -gcflags all=-dwarf=false -ldflags "-s -w $3" -o "$2" "${@:4}"
}

link_from_conda() { # link_from_conda OUTPUT PREFIX_OF_PROGRAMS PACKAGE=VERSION…
  install_from_conda "$1/conda" "${@:3}" && (cd "$1" && ln -s "conda/bin/$2"* .)
}

# Unless told at link time, the version is a template that kubectl and the OpenAPI document choke on.
recipe_kubernetes() { # recipe_kubernetes OUTPUT MINOR
  local version package flags=
  version=$(sed -n 's|^\tk8s.io/kubernetes \(v[0-9.]*\).*|\1|p' "$here/modules/kubernetes-$2/go.mod")
  case $2 in
  1.30) link_from_conda "$1" kube kubernetes-{server,node,client}="${version#v}" && return ;;
  1.34) link_from_conda "$1" kube "kubernetes-server=${version#v}" && return ;;
  esac
  for package in k8s.io/component-base/version k8s.io/client-go/pkg/version; do
    flags+=" -X $package.gitVersion=$version -X $package.gitMajor=1 -X $package.gitMinor=${2#1.}"
    flags+=" -X $package.gitCommit=0000000000000000000000000000000000000000 -X $package.gitTreeState=clean"
    flags+=" -X $package.buildDate=1970-01-01T00:00:00Z"
  done
  go_build "kubernetes-$2" "$1/" "$flags" tool
}

recipe_coredns() {
  go_build coredns "$1/coredns" '' .
}

recipe_cert() {
  go_build cert-manager "$1/cert-manager" '' . &&
    cp "$(GOTOOLCHAIN=$(toolchain_of cert-manager) go list -m -f '{{.Dir}}' github.com/cert-manager/cert-manager)"/deploy/crds/cert-manager.io_*.yaml "$1/"
}

recipe_prometheus() {
  link_from_conda "$1" prometheus prometheus=2.34.0
}

# Object stores for backups.
recipe_s3() {
  go_build s3 "$1/" '' tool
}

recipe_gcs() {
  go_build gcs "$1/" '' tool
}

recipe_helm() {
  local version
  version=$(sed -n 's|^\thelm.sh/helm/v4 v\([0-9.]*\).*|\1|p' "$here/modules/helm/go.mod")
  link_from_conda "$1" helm "kubernetes-helm=$version" || go_build helm "$1/" '' helm.sh/helm/v4/cmd/helm
}

recipe_helm3() {
  link_from_conda "$1" helm kubernetes-helm=3.19.0
}

# Charts and images are pushed to it.
recipe_registry() {
  go_build helm "$1/" '' github.com/distribution/distribution/v3/cmd/registry
}

recipe_azure() {
  command -v npm >/dev/null || die "no npm in PATH: install Node.js 26 or newer, and run bed build again"
  cp "$here"/modules/azure/*.json "$1/" && npm ci --prefix "$1" --ignore-scripts --no-audit --no-fund --silent
}

recipe_etcd() { # recipe_etcd OUTPUT MINOR
  go_build "etcd-$2" "$1/" '' tool && mv "$1/server" "$1/etcd"
}

# etcd 3.4 is no Go module. Debian 12 and Ubuntu 24.04 have it. The package is only unpacked, since it would start a service.
recipe_debian() {
  if apt_get update && [[ $(LC_ALL=C apt-cache policy etcd-server) == *'Candidate: 3.4.'* ]]; then
    unpack_package etcd-server "$1" && ln -s usr/bin/etcd "$1/"
  else
    link_from_conda "$1" etcd etcd=3.4.16
  fi
}

# Installing busybox-static would remove the package busybox, with which Debian boots.
recipe_busybox() {
  unpack_package busybox-static "$1" && cp "$(find "$1" -type f -path '*/bin/busybox')" "$1/busybox"
}

recipe_image() { # recipe_image OUTPUT NAME
  case $2 in
  pause)
    go_build pause "$1/pause" '' . &&
      "$here/lib/image" "$1/image.tar" docker.io/local/pause:1 --entrypoint /pause "$1/pause:/pause"
    ;;
  s3) "$here/lib/image" "$1/image.tar" docker.io/local/s3:1 --busybox "$(part_dir busybox)/busybox" "$(part_dir s3)/versitygw:/versitygw" ;;
  etcd-*) etcd_image "$1" "${2#etcd-}" ;;
  esac
}

# The tools of 3.6 speak to every minor, and there are none of 3.5 as modules.
etcd_image() { # etcd_image OUTPUT MINOR
  local server tools=$2
  [ "$2" != 3.5 ] || tools=3.6
  server=$(part_dir "etcd-$2")
  tools=$(part_dir "etcd-$tools")
  "$here/lib/image" "$1/image.tar" "docker.io/local/etcd:$2" --busybox "$(part_dir busybox)/busybox" \
    "$server/etcd:/usr/local/bin/etcd" "$tools/etcdctl:/usr/local/bin/etcdctl" "$tools/etcdutl:/usr/local/bin/etcdutl"
}

# What a part is made from, as text.
ingredients() {
  declare -f go_build "recipe_${1%%-*}"
  echo "$1 $(toolchain_of "$1")"
  case $1 in
  image-pause) cat "$here/lib/image" "$here"/modules/pause/* ;;
  image-s3)
    cat "$here/lib/image"
    basename "$(part_dir s3)"
    ;;
  image-etcd-*)
    declare -f etcd_image
    cat "$here/lib/image"
    basename -a "$(part_dir "${1#image-}")" "$(part_dir etcd-3.6)"
    ;;
  busybox | prometheus | helm3 | debian-*) ;;
  registry) cat "$here"/modules/helm/* ;;
  *) cat "$here/modules/$1"/* ;;
  esac
}

part_dir() {
  local hash
  hash=$(ingredients "$1" | sha256sum)
  echo "$home/parts/$1-${hash:0:16}"
}

# Under a name of its own until it is whole: what was interrupted never counts as built. (Steps of a recipe are joined
# by &&: errexit is off where a command's failure is asked for.)
build_part() {
  local name=$1 target began=$SECONDS
  target=$(part_dir "$name")
  [ ! -d "$target" ] || return 0
  echo "bed: building $name" >&2
  rm -rf "$target.unfinished"
  mkdir -p "$target.unfinished"
  ("recipe_${name%%-*}" "$target.unfinished" "${name#*-}") || die "$name can't be built, see above"
  mv "$target.unfinished" "$target"
  echo "bed: built $name in $((SECONDS - began)) s" >&2
}

require_root() {
  ((EUID == 0)) || die "needs root (namespaces, mounts, packages), and this is user $EUID: run it with sudo"
  can_create_namespaces || die "root can't create namespaces here: use a virtual machine, or a privileged container"
}

# Go since 1.21 fetches the toolchain that it is told to use.
require_go() { # require_go TOOLCHAIN
  local remedy="install $1, or Go 1.21 or newer with a way to a module proxy, and run bed build again"
  command -v go >/dev/null || die "no go in PATH: $remedy"
  GOTOOLCHAIN=$1 go version | grep -qF "$1" || die "$(go version) can't switch to $1: $remedy"
}

# One build at a time on a machine; the second finds everything made.
lock_parts() {
  mkdir -p "$home/parts"
  exec {building}<"$home/parts"
  flock --nonblock "$building" || { echo 'bed: waiting for another build' >&2 && flock "$building"; }
}

# Into missing and packages. Fails if they are for a bed that can't run here.
find_missing() { # find_missing [PART|etcd|control-plane|minimal|node…]
  local name wanted=()
  packages=() missing=()
  (($#)) || set -- node "${parts[@]}"
  for name; do
    case $name in
    etcd) wanted+=("${etcd_parts[@]}") ;;
    control-plane) wanted+=(etcd-3.6) packages+=("${control_plane_packages[@]}") ;;
    minimal) wanted+=("${minimal_parts[@]}") packages+=("${control_plane_packages[@]}" "${node_packages[@]}") ;;
    node) wanted+=("${node_parts[@]}") packages+=("${control_plane_packages[@]}" "${node_packages[@]}") ;;
    *) known_part "$name" && wanted+=("$name") ;;
    esac
  done
  ((${#packages[@]} == 0)) || require_root
  for name in "${parts[@]}"; do
    [[ " ${wanted[*]} " != *" $name "* || -d $(part_dir "$name") ]] || missing+=("$name")
  done
}

plan() {
  local absent
  find_missing "$@"
  absent=$(absent_packages "${packages[@]}" | xargs)
  [ -z "$absent" ] || echo "It installs the Debian packages $absent, and removes none."
  ((${#missing[@]} == 0)) || echo "It builds or downloads ${missing[*]} in $home, with Go."
  if [ -n "$absent${missing[*]}" ]; then echo 'tests/cluster/README.md says how to remove them.'; else echo 'It installs nothing.'; fi
}

build() {
  local name
  find_missing "$@"
  ((${#missing[@]} == 0)) || echo "bed: will build ${missing[*]} in $home" >&2
  lock_parts
  install_packages "${packages[@]}"
  for name in "${missing[@]}"; do build_part "$name"; done
  exec {building}<&-
}

known_part() {
  [[ " ${parts[*]} " == *" $1 "* ]] || die "there is no part '$1': the parts are ${parts[*]}"
}

part() { # part NAME: prints its folder, if it is built
  local folder
  known_part "${1:-}"
  folder=$(part_dir "$1")
  [ -d "$folder" ] || die "$1 isn't built: run the test's tier with tests/run, or tests/cluster/bed build $1"
  echo "$folder"
}

# Whether a minor is pinned with kubelet and kubectl. The others are API servers alone.
has_nodes() { grep -q cmd/kubelet "$here/modules/kubernetes-$1/go.mod"; }

# Prints the part with kubectl and the programs of nodes, for a bed of this minor.
tools_part() {
  if has_nodes "$1"; then echo "kubernetes-$1"; else echo "kubernetes-$node_minor"; fi
}

# Builds the part that a program is in, unless it is there.
tool() { # tool PROGRAM
  local part
  case ${1:-} in
  kubectl | kube*) part=kubernetes-$node_minor ;;
  helm | registry) part=$1 ;;
  etcd | etcdctl | etcdutl) part=etcd-3.6 ;;
  *) die "tool takes kubectl, helm, registry, etcd, etcdctl or etcdutl" ;;
  esac
  [ -d "$(part_dir "$part")" ] || build "$part"
  echo "$(part_dir "$part")/$1"
}

# Parts that the pins here don't name: of other working trees, or of the past.
prune() {
  local kept part
  kept=$(for part in "${parts[@]}"; do part_dir "$part"; done)
  for part in "$home"/parts/*; do
    [ ! -e "$part" ] || grep -qxF "$part" <<<"$kept" || rm -rf "$part"
  done
}
