#!/usr/bin/env bash
# Builds a program of examples/ and prints its path: `$(deploy/example.sh rustdds) 42` runs it on domain 42.
#   deploy/example.sh rustdds
#   deploy/example.sh cyclonedds-rs    builds Cyclone DDS first, from the registry
set -euo pipefail

here=$(cd "$(dirname "$0")/.." && pwd)
cache=${XDG_CACHE_HOME:-$HOME/.cache}/tidewire
name=${1:-}
manifest=$here/examples/$name/Cargo.toml
[[ $name == rustdds || $name == cyclonedds-rs ]] || {
  echo "usage: deploy/example.sh rustdds|cyclonedds-rs" >&2
  exit 2
}
export CARGO_TARGET_DIR=$cache/examples
unset RUSTC_WORKSPACE_WRAPPER
program=$CARGO_TARGET_DIR/debug/pump-$name
"$here/deploy/setup.sh" build >&2
if [[ $name == cyclonedds-rs ]]; then
  "$here/deploy/setup.sh" cyclone >&2
  "$here/deploy/cyclone.sh" "$cache/cyclone"
  # Without these the crate clones Cyclone's repository while it builds.
  export CYCLONEDDS_LIB_DIR=$cache/cyclone/lib CYCLONEDDS_INCLUDE_DIR=$cache/cyclone/include
  # Cargo does not notice that the library changed. No other build may run during this clean.
  exec {lock}>"$cache/cyclone/lock"
  flock "$lock"
  [[ $program -nt $cache/cyclone/version ]] || cargo clean --quiet --manifest-path "$manifest" -p cyclonedds-sys
fi
cargo build --locked --manifest-path "$manifest"
echo "$program"
