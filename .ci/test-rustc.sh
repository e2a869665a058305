#!/usr/bin/env bash
# Cargo's RUSTC_WORKSPACE_WRAPPER for tests: our crates get assertions and overflow checks, and compile faster. Dependencies are
# those of `make build`. A profile cannot say this: it has one level for a crate and its tests.
shopt -s extglob
case " $* " in
*" analytics/novelty/src/lib.rs "*) level=3 ;; # its loops need SIMD, without which a live detector takes many times the CPU
*" --test "* | *"examples/"*".rs "*) level=0 ;;
# These take longer to optimise than their tests take to run.
*" --crate-name tidewire "* | *" --crate-name tidewire_"@(query|server|bridge|bench|soak|tests|viewer|graph|alert)" "* | \
  *" --crate-name tidewire_"@(edge|files|rules|backup|resources)" "*) level=0 ;;
*" codegen-units=1 "*) level=s ;;
*) level=0 ;; # runs while building
esac
# Tests start thousands of processes, and a position-independent one relocates megabytes first.
[[ " $* " != *" "@(--test|--crate-type bin)" "* ]] || set -- "$@" -C relocation-model=static
exec "$@" -C opt-level=$level -C debug-assertions=on -C overflow-checks=on
