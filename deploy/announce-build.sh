#!/usr/bin/env bash
# Prints how long the first build will take. Silent once the dependencies are built.
set -euo pipefail
crates=$(dirname "${1:?path of the binary}")/build
mkdir -p "$crates"
built=$(find "$crates" -name '*.rlib' | wc -l)
if ((built < 600)); then
  echo "First build: about 850 crates, all optimised. Expect 30 minutes on 2 fast cores, an hour on slow ones." >&2
  echo "cargo's bar below shows its progress. Everything goes to $CARGO_TARGET_DIR." >&2
fi
