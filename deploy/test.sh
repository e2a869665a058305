#!/usr/bin/env bash
# Runs the tests, after `make test` has installed what they need.
#   deploy/test.sh                  all of them
#   deploy/test.sh ARGUMENT...      those that these arguments of `cargo nextest run` select: -p tidewire-store crash::
set -euo pipefail
cd "$(dirname "$0")/.."
source deploy/stage.sh
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$HOME/.cache/tidewire/target}
export TIDEWIRE_VENV=${TIDEWIRE_VENV:-$HOME/.cache/tidewire/venv}
export PATH=$PATH:$TIDEWIRE_VENV/bin

# Cargo keys builds by the wrapper's path, so the path is derived from its content and not from the checkout.
RUSTC_WORKSPACE_WRAPPER=$CARGO_TARGET_DIR/test-rustc-$(sha256sum deploy/test-rustc.sh | cut -c1-8)
export RUSTC_WORKSPACE_WRAPPER
[[ -e $RUSTC_WORKSPACE_WRAPPER ]] || install -D deploy/test-rustc.sh "$RUSTC_WORKSPACE_WRAPPER"
# The binary of `make build` is back in its place afterwards.
binary=$CARGO_TARGET_DIR/demo/tidewire
if ln -f "$binary" "$binary.kept" 2>/dev/null; then
  trap '[[ $binary -ef $binary.kept ]] && rm "$binary.kept" || mv -f "$binary.kept" "$binary"' EXIT
fi

runner=(--config "target.'cfg(unix)'.runner='$PWD/deploy/isolate.sh'")
nextest() { cargo nextest run --locked --config-file .ci/nextest.toml --cargo-profile demo "${runner[@]}" "$@"; }
# Tests have no network to fetch these programs' crates.
neighbours() { for example in rustdds cyclonedds-rs; do deploy/example.sh $example >/dev/null; done; }
if (($#)); then
  crates=(-p tidewire-unify)
  case " $* " in
  *" -p tidewire-tests "* | *" -p tidewire-soak "*) cargo build --locked --profile demo -p tidewire; neighbours ;;
  *" -p "*) ;;
  *) crates=(--workspace); neighbours ;;
  esac
  nextest "${crates[@]}" "$@"
  exit
fi

on() { TIDEWIRE_DDS=$1 nextest --workspace --profile "$1"; }
stage "build tests" cargo test --locked --profile demo --workspace --no-run --quiet
stage "build neighbours" neighbours
stage "tests" nextest --workspace
stage "tests on Cyclone DDS alone" on cyclone
stage "tests on RustDDS alone" on rustdds
stage "doctests" cargo test --locked --profile demo "${runner[@]}" --workspace --doc --quiet --no-fail-fast
stage "build wheel" deploy/wheel.sh build "$CARGO_TARGET_DIR/test-wheel"
stage "Python tests" deploy/wheel.sh test "$CARGO_TARGET_DIR/test-wheel"
