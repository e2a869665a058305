#!/usr/bin/env bash
# Builds both programs from nothing, and prints the CPU time, the stripped size and the third-party crates of each.
# The second build reuses what the first has compiled. It takes about an hour on two cores.
set -euo pipefail
cd "$(dirname "$0")/../.."
CARGO_TARGET_DIR=$(mktemp -d)
export CARGO_TARGET_DIR
trap 'rm -rf "$CARGO_TARGET_DIR"' EXIT

measure() {
  local target=$1 program=$2 crates
  TIMEFORMAT="$program: %0U s of user time, %0S s of system time"
  time make --no-print-directory "$target"
  strip -o "$CARGO_TARGET_DIR/stripped" "$CARGO_TARGET_DIR/demo/$program"
  crates=$(cargo tree --locked -p "$program" --edges normal,build --prefix none | grep -v '(/' | cut -d' ' -f1,2 | sort -u | wc -l)
  echo "$program: $(wc -c <"$CARGO_TARGET_DIR/stripped") bytes stripped, $crates third-party crates"
}
measure edge tidewire-edge
measure build tidewire
