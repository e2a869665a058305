#!/usr/bin/env bash
# Cargo's RUSTC_WORKSPACE_WRAPPER for tests: our crates get assertions and overflow checks, and compile faster. Dependencies are
# those of `make build`. A profile cannot say this: it has one level for a crate and its tests.
shopt -s extglob
case " $* " in
*" analytics/novelty/src/lib.rs "*) level="-C opt-level=s" ;; # its unit tests score millions of values
*" --test "* | *"examples/"*".rs "*) level="-C opt-level=0" ;;
# These take longer to optimise than their tests take to run.
*" --crate-name tidewire "* | *" --crate-name tidewire_"@(query|server|bridge|bench|soak|tests|viewer|graph|alert)" "*)
  level="-C opt-level=0" ;;
*" opt-level="*) level="-C opt-level=s" ;;
*) level= ;; # runs while building
esac
exec "$@" $level -C debug-assertions=on -C overflow-checks=on
