#!/usr/bin/env bash
# Fuzzes each target of tests/fuzz for some seconds: .ci/fuzz.sh [--quick] SECONDS [TARGET...]
#
# By default every crate is built anew and instrumented, so that coverage also guides libFuzzer
# through the decoders of dependencies, such as RustDDS. With --quick only our crates are, and the
# dependencies are those that the tests have built.
#
# Uses LLVM's SanitizerCoverage, which stable Rust supports, and no address sanitizer, which it does
# not. The decoders are safe Rust, and the allocator of tests/fuzz limits memory.
set -euo pipefail
cd "$(dirname "$0")/.."
quick=
if [[ ${1:-} == --quick ]]; then
    quick=1
    shift
fi
seconds=${1:-60}
shift || true
dir=${TIDEWIRE_FUZZ_DIR:-$HOME/.cache/tidewire/fuzz}
fuzzer=$dir/tidewire-fuzzer

command -v c++ >/dev/null || { echo "fuzz.sh: libFuzzer is C++: apt-get install g++" >&2; exit 1; }

# These are the flags that cargo-fuzz passes. They need the profile's single codegen unit.
coverage="--cfg fuzzing -Cpasses=sancov-module"
for flag in level=4 inline-8bit-counters pc-table trace-compares; do
    coverage+=" -Cllvm-args=-sanitizer-coverage-$flag"
done

build() {
    ${CARGO:-cargo} build --locked --profile demo -p tidewire-fuzz \
        --features tidewire-fuzz/libfuzzer --bin tidewire-fuzzer "$@"
}

instrument_all_crates() {
    local host
    host=$(rustc -vV | sed -n 's/^host: //p')
    export CARGO_TARGET_DIR=${TIDEWIRE_FUZZ_TARGET_DIR:-$dir/target}
    # An explicit --target keeps the flags away from build scripts, which do not link libFuzzer.
    # RustDDS runs without checks, as it is shipped.
    RUSTFLAGS=$coverage build --target "$host" \
        --config 'profile.demo.debug="line-tables-only"' --config profile.demo.strip=false \
        --config=profile.demo.{debug-assertions,overflow-checks}=true \
        --config=profile.demo.package.rustdds.{debug-assertions,overflow-checks}=false
    install -D "$CARGO_TARGET_DIR/$host/demo/tidewire-fuzzer" "$fuzzer"
}

# Prints the tests' wrapper of rustc, with a line in front that adds the instrumentation. Build
# scripts and their dependencies must not get it; Cargo compiles them without `codegen-units=1`.
print_wrapper() {
    echo '#!/usr/bin/env bash'
    echo "[[ \" \$* \" != *' codegen-units=1 '* ]] || set -- \"\$@\" $coverage"
    cat .ci/test-rustc.sh
}

instrument_our_crates() {
    local wrapper
    export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$HOME/.cache/tidewire/target}
    # Cargo keys the builds of our crates by the wrapper's path, so those of the tests are kept.
    wrapper=$CARGO_TARGET_DIR/fuzz-rustc-$(print_wrapper | sha256sum | cut -c1-8)
    [[ -e $wrapper ]] || install -D <(print_wrapper) "$wrapper"
    RUSTC_WORKSPACE_WRAPPER=$wrapper build -p tidewire-unify
    install -D "$CARGO_TARGET_DIR/demo/tidewire-fuzzer" "$fuzzer"
}

if [[ $quick ]]; then instrument_our_crates; else instrument_all_crates; fi

# At each start, libFuzzer warns that there is no sanitizer.
names=$(env -u TIDEWIRE_FUZZ_TARGET "$fuzzer" 2>/dev/null)
targets=("$@")
(($#)) || mapfile -t targets <<<"$names"

# Fuzzed datagrams stay in a private network namespace, where that is permitted.
alone=()
if unshare --user --map-root-user --net true 2>/dev/null; then
    alone=(unshare --user --map-root-user --net sh -c
        'ip link set lo up multicast on && ip route add 224.0.0.0/4 dev lo; exec "$@"' sh)
fi

failed=0
for name in "${targets[@]}"; do
    export TIDEWIRE_FUZZ_TARGET=$name
    corpus=$dir/corpus/$name
    found=$dir/found/$name
    seeds=$dir/seeds/$name
    log=$dir/$name.log
    TIDEWIRE_FUZZ_SEEDS=$seeds "$fuzzer" 2>"$log" || { cat "$log" >&2; exit 2; }
    mkdir -p "$corpus" "$found"
    mv "$seeds/words" "$dir/seeds/$name.dict"
    words=()
    [ ! -s "$dir/seeds/$name.dict" ] || words=(-dict="$dir/seeds/$name.dict")
    echo "== $name: $seconds s"
    # Long inputs are slow and find nothing that shorter ones do not. But libFuzzer cuts seeds to
    # this length too.
    longest_seed=$(stat -c %s "$seeds"/* | sort -n | tail -n 1)
    max_len=$((longest_seed > 8192 ? longest_seed : 8192))
    if nice -n 10 "${alone[@]}" "$fuzzer" -max_total_time="$seconds" -timeout=20 -rss_limit_mb=3072 \
        -max_len="$max_len" -print_final_stats=1 "${words[@]}" \
        -artifact_prefix="$found/" "$corpus" "$seeds" >"$log" 2>&1; then
        grep -E 'DONE|average_exec_per_sec|peak_rss' "$log" | sed 's/^/   /'
    else
        failed=1
        tail -n 40 "$log" | grep -avE '^0x|^\\x' | sed 's/^/   /'
        echo "   $name failed; the input is in $found, the full log in $log"
    fi
done
exit $failed
