#!/usr/bin/env bash
# Builds what users download: packages and archives of both programs, the wheel, the images, and their checksums.
#   deploy/release.sh FOLDER [MACHINE...]    x86_64 or aarch64 [default: both]
#   deploy/release.sh FOLDER checksums       only writes SHA256SUMS, for files that several machines have built
# An image runs programs while it is built, so only those of this machine are built. They need podman or docker.
set -euo pipefail
mkdir -p "${1:?folder for the release}"
to=$(realpath "$1")
shift
cd "$(dirname "$0")/.."
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/tidewire/target}
version=$(sed -n '0,/^version/s/^version = "\(.*\)"/\1/p' Cargo.toml)

say() { printf 'release: %s\n' "$*" >&2; }
fail() {
  say "$@"
  exit 1
}

# Docker's client may be installed without its daemon.
working_engine() {
  local engine
  for engine in docker podman; do
    ! "$engine" info &>/dev/null || { echo "$engine" && return; }
  done
  return 1
}

# build_image PACKAGE CONTAINERFILE
build_image() {
  local options=(--no-cache)
  # Podman keeps the health check only in Docker's format.
  [[ $engine != podman ]] || options+=(--format docker)
  "$engine" build "${options[@]}" -f "$2" -t "$1" "$to"
  "$engine" save "$1" | gzip >"$to/$1-image-$(uname -m).tar.gz"
}

build_for() {
  local machine=$1 package
  for package in tidewire-edge tidewire; do
    say "building $package for $machine"
    deploy/portable.sh "$machine" cargo build --locked --profile demo -p $package
    deploy/package.sh "$CARGO_TARGET_DIR/$machine-unknown-linux-gnu/demo/$package" "$to"
  done
  say "building the wheel for $machine"
  # The build removes all wheels from its folder, also that of the other machine.
  deploy/portable.sh "$machine" deploy/wheel.sh build "$CARGO_TARGET_DIR/release-wheel" --compatibility manylinux_2_28
  mv "$CARGO_TARGET_DIR"/release-wheel/tidewire-*.whl "$to"

  if [[ $machine != "$(uname -m)" ]]; then
    say "the images for $machine are left out: build them on such a machine"
    return
  fi
  build_image tidewire-edge deploy/Containerfile.edge
  build_image tidewire deploy/Containerfile
}

write_checksums() {
  (cd "$to" && sha256sum tidewire* >SHA256SUMS)
  cat "$to/SHA256SUMS"
}

if [[ $* == checksums ]]; then
  write_checksums
  exit
fi

# The builds take hours, so all that can be checked is checked first.
(($#)) || set -- x86_64 aarch64
for machine; do
  [[ $machine == x86_64 || $machine == aarch64 ]] || fail "$machine is not x86_64 or aarch64"
done
[[ " $* " != *" $(uname -m) "* ]] || engine=$(working_engine) ||
  fail "the images need docker or podman, and neither \`docker info\` nor \`podman info\` succeeds: install or start one"
other=$(find "$to" -name 'tidewire*[0-9].[0-9]*' ! -name "*[-_]$version[-_]*" -print -quit)
[[ -z $other ]] || fail "$other is not of version $version: empty its folder first"

for machine; do
  build_for "$machine"
done
write_checksums
