#!/usr/bin/env bash
# Runs the tests, after `make test` has installed what they need.
#   .ci/test.sh                  all of them
#   .ci/test.sh --edge           those of tidewire-edge and of the libraries that it is made of
#   .ci/test.sh ARGUMENT...      those that these arguments of `cargo nextest run` select: -p tidewire-store crash::
# With TIDEWIRE_LINT set, the full run includes `make lint`, on the CPU time that the tests leave.
set -euo pipefail
cd "$(dirname "$0")/.."
source .ci/stage.sh
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$HOME/.cache/tidewire/target}
export TIDEWIRE_VENV=${TIDEWIRE_VENV:-$HOME/.cache/tidewire/venv}
export PATH=$PATH:$TIDEWIRE_VENV/bin

# Cargo keys builds by the wrapper's path, so the path is derived from its content and not from the checkout.
RUSTC_WORKSPACE_WRAPPER=$CARGO_TARGET_DIR/test-rustc-$(sha256sum .ci/test-rustc.sh | cut -c1-8)
export RUSTC_WORKSPACE_WRAPPER
[[ -e $RUSTC_WORKSPACE_WRAPPER ]] || install -D .ci/test-rustc.sh "$RUSTC_WORKSPACE_WRAPPER"
# The binaries of `make build` and `make edge` are back in their places afterwards.
binaries=("$CARGO_TARGET_DIR"/demo/{tidewire,tidewire-edge})
for binary in "${binaries[@]}"; do
  ln -f "$binary" "$binary.kept" 2>/dev/null || true
done
work=$(mktemp -d)
clean_up() {
  [[ -z ${background:-} ]] || kill -- "-$background" 2>/dev/null || true
  rm -rf "$work"
  for binary in "${binaries[@]}"; do
    [[ -e $binary.kept ]] || continue
    if [[ $binary -ef $binary.kept ]]; then rm "$binary.kept"; else mv -f "$binary.kept" "$binary"; fi
  done
}
trap clean_up EXIT
# NumPy's threads spin in every Python peer.
export OPENBLAS_NUM_THREADS=1

runner=(--config "target.'cfg(unix)'.runner='$PWD/.ci/isolate.sh'")
nextest() { cargo nextest run --config-file .ci/nextest.toml "${runner[@]}" "$@"; }
# Tests have no network to fetch these programs' crates.
neighbours() { for example in rustdds cyclonedds-rs; do deploy/example.sh $example >/dev/null; done; }
# The small program, and the crates of this workspace that it is made of.
edge_crates() {
  cargo tree --locked -p tidewire-edge --edges normal,build --prefix none | grep -o '^tidewire-[a-z-]*' | sort -u
}
# Prints the options that crates need beside their own -p, so that each dependency has the features of `make build`.
options_for() {
  local selected=" $* " light crate unify=tidewire-unify-edge
  light=$(edge_crates)
  for crate; do
    grep -qxF -- "$crate" <<<"$light" || unify=tidewire-unify
  done
  echo -p $unify
  # Both programs have tidewire-replay without its default feature, which brings Arrow. Cargo can turn default features off only
  # for all selected crates.
  [[ $unify == tidewire-unify-edge && $selected =~ \ tidewire-(edge|replay)\  ]] || return 0
  echo --no-default-features
  [[ $selected != *" tidewire-edge "* ]] || echo --features tidewire-edge/default
  [[ $selected != *" tidewire-text "* ]] || echo --features tidewire-text/default
}
# Prints the crates that arguments of Cargo name with -p.
named_crates() {
  while (($# > 1)); do
    [[ $1 != -p ]] || echo "$2"
    shift
  done
}

is_edge=
crates=(--workspace)
if [[ $* == --edge ]]; then
  is_edge=yes
  selected=$(edge_crates)
  crates=($(printf -- '-p %s\n' $selected) $(options_for $selected))
elif (($#)); then
  selected=$(named_crates "$@")
  [[ -z $selected ]] || crates=($(options_for $selected))
  case " $* " in
  *" -p tidewire-tests "* | *" -p tidewire-soak "*)
    cargo build --locked --profile demo -p tidewire -p tidewire-edge --no-default-features --features tidewire/default
    ;;
  esac
  [[ -n $selected && " $* " != *" -p tidewire-edge "* ]] || neighbours
  nextest --locked --cargo-profile demo "${crates[@]}" "$@"
  exit
fi

build() {
  cargo nextest list --locked --cargo-profile demo "${crates[@]}" --cargo-quiet --list-type binaries-only --message-format json \
    >"$work/binaries.json"
  cargo metadata --locked --format-version 1 >"$work/metadata.json"
}
# This does not call Cargo, whose lock the background stages hold.
run() { nextest --binaries-metadata "$work/binaries.json" --cargo-metadata "$work/metadata.json" "$@"; }
on() { TIDEWIRE_DDS=$1 run --profile "$1"; }
# These mostly compile, while many tests mostly wait.
background_stages() {
  stage "doctests (background)" cargo test --locked --profile demo "${runner[@]}" "${crates[@]}" --doc --quiet --no-fail-fast
  [[ -z $is_edge ]] || return 0
  renice --priority 19 --pid $BASHPID >/dev/null
  stage "build wheel (background)" deploy/wheel.sh build "$CARGO_TARGET_DIR/test-wheel"
  [[ -z ${TIDEWIRE_LINT:-} ]] || stage "lint (background)" make --no-print-directory lint
}
join_background() {
  local status=0
  # At their low priority, other load on the machine would starve them. Only root may raise it again.
  renice --priority "$(nice)" --pgrp "$background" &>/dev/null || true
  wait "$background" || status=$?
  background=
  cat "$work/background.log"
  return $status
}

stage "build tests" build
stage "build neighbours" neighbours
# In a process group of their own, which a failure ends.
set -m
background_stages >"$work/background.log" 2>&1 </dev/null &
background=$!
set +m
stage "tests on Cyclone DDS alone" on cyclone
stage "tests on RustDDS alone" on rustdds
stage "tests" run --filterset 'not group(idle)'
stage "wait for the background" join_background
[[ -n $is_edge ]] || stage "Python tests" deploy/wheel.sh test "$CARGO_TARGET_DIR/test-wheel"
stage "tests on an idle machine" run --filterset 'group(idle)'
