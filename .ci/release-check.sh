#!/usr/bin/env bash
# Release-only checks: Tidewire as installed without a checkout, and the long soak tests. `make release-check` installs the
# prerequisites. Steps that install by git URL use the last commit.
#   .ci/release-check.sh            runs those of ALL_STEPS that have not yet passed on this commit, and reports on all
#   .ci/release-check.sh STEP...    runs these, also if they have passed
# TIDEWIRE_BINARY names a binary that `container`, `kubernetes`, `upgrade`, `stored`, `arm` and `arm_16k` take instead of building one.
# These variables do the same for the builds of deploy/portable.sh: TIDEWIRE_X86_64, TIDEWIRE_AARCH64, TIDEWIRE_EDGE_X86_64 and
# TIDEWIRE_EDGE_AARCH64.
# TIDEWIRE_RELEASES limits `released`, `upgrade`, `stored` and `released_tests` to some of the releases' commits.
# docs/development/testing.md says what each step checks and needs.
set -euo pipefail
cd "$(dirname "$0")/.."
here=$PWD
source .ci/stage.sh
source .ci/steps.sh
cache=${XDG_CACHE_HOME:-$HOME/.cache}/tidewire
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$cache/target}
# Steps that share a build follow each other.
ALL_STEPS=(program without_rustdds tutorial installed container kubernetes without_cyclone released upgrade stored
  released_tests packages wheel soaks edge_container edge_packages arm arm_16k arm_fleet arm_full)
# The commits of all releases, oldest first.
RELEASES=(8d7e5378 fb62abe6 5ba8924c)
read -ra checked_releases <<<"${TIDEWIRE_RELEASES:-${RELEASES[*]}}"
work=$(mktemp -d)
# Cargo keys builds by the URL, so a second check of the same commit finds them.
repository=$cache/checked-$(git rev-parse HEAD).git
trap 'rm -rf "$work" "$repository"' EXIT
rm -rf "$repository"
git clone --quiet --bare "$here" "$repository"
url=file://$repository

fail() {
  echo "release-check: $*" >&2
  exit 1
}
demo() { (cd "$work" && "$here/.ci/isolate.sh" "$@" demo --for 5s view:=false </dev/null); }
# Debug assertions enable Rust's checks of unsafe code, which put this message into the binary.
no_assertions() { [[ $(grep -ca 'unsafe precondition(s) violated' "$1") == 0 ]] || fail "$1 has debug assertions"; }
# install_commit COMMIT FOLDER OPTION...: installs `tidewire` by git URL, with these options of `cargo install`.
install_commit() {
  local commit wrapper
  commit=$(git rev-parse "$1")
  # Cargo assumes that sources from git never change, and would reuse our crates from any earlier build of the checkout. It keys
  # builds by the wrapper's path, so each commit gets a wrapper that does nothing.
  wrapper=$CARGO_TARGET_DIR/installed-rustc-${commit:0:8}
  printf '#!/bin/sh\nexec "$@"\n' | install -D /dev/stdin "$wrapper"
  RUSTC_WORKSPACE_WRAPPER=$wrapper cargo install --locked --git "$url" --rev "$commit" --root "$2" "${@:3}" tidewire
}
# install_head FOLDER [OPTION...]: the profile `demo` differs from cargo's default in its symbols alone, and has most dependencies built.
install_head() { install_commit HEAD "$1" --profile demo "${@:2}"; }
# Sets $ready to TIDEWIRE_BINARY, or to the binary that the step `installed` checks.
ready_binary() {
  [[ -n ${TIDEWIRE_BINARY:-} ]] || install_head "$work/installed"
  ready=$(realpath "${TIDEWIRE_BINARY:-$work/installed/bin/tidewire}")
}
# portable_binary PACKAGE MACHINE: sets $portable to the binary that the variable PACKAGE_MACHINE names, or to one built now.
portable_binary() {
  local variable=${1//-/_}_$2
  variable=${variable^^}
  [[ -n ${!variable:-} ]] || deploy/portable.sh "$2" cargo build --locked --profile demo -p "$1"
  portable=$(realpath "${!variable:-$CARGO_TARGET_DIR/$2-unknown-linux-gnu/demo/$1}")
}
python=${TIDEWIRE_VENV:-$cache/venv}/bin/python
# Runs a script of tests/release without a network. Its processes and mounts end with it.
in_namespaces=(timeout 30m unshare --net --pid --fork --kill-child --mount-proc "$python" -B)
check() { "${in_namespaces[@]}" "tests/release/$1" "${@:2}"; }
# Runs a command whose processes can start aarch64 programs, as the launcher does with its nodes. From Linux 6.7 on, a user namespace
# can have its own table of interpreters, so the rest of the machine is not affected.
with_aarch64() {
  local emulator
  emulator=$(deploy/emulate.sh aarch64)
  # The first bytes of an ELF file for aarch64, and a mask that leaves out the ABI and the kind of executable.
  local magic='\x7fELF\x02\x01\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\xb7\x00'
  local mask='\xff\xff\xff\xff\xff\xff\xff\x00\xff\xff\xff\xff\xff\xff\xff\xff\xfe\xff\xff\xff'
  unshare --map-root-user --mount sh -ec '
    mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
    printf %s "$0" >/proc/sys/fs/binfmt_misc/register
    exec "$@"' ":aarch64:M::$magic:$mask:$emulator/run:" "$@"
}

# A program that depends on tidewire-bus by its git URL.
program() {
  cp -r examples/tidewire-bus "$work/program"
  sed -i "s|path = \"\.\./[^\"]*\"|git = \"$url\"|" "$work/program/Cargo.toml"
  cp Cargo.lock "$work/program/Cargo.lock" # the versions that are on this disk already
  (
    cd "$work/program"
    # Reuse the dependencies already built for the programs of examples/.
    export CARGO_TARGET_DIR=$cache/examples
    cargo build --quiet
    "$here/.ci/isolate.sh" cargo run --quiet --offline -- 97 | tee "$work/printed"
    grep -qx 'crane3 13.9 m 4.2 t' "$work/printed"
    cargo tree --prefix none >"$work/tree"
    ! grep -E '^(arrow|datafusion|burn|rerun|zenoh|heed|cyclors) ' "$work/tree" ||
      fail "a program on the bus must not compile these"
  )
}

# The same program on Cyclone DDS alone, configured as docs/concepts/dds.md says.
without_rustdds() {
  cp -r examples/tidewire-bus "$work/cyclone-only"
  sed -i "s|\.\./\.\.|$here|" "$work/cyclone-only/Cargo.toml"
  cp Cargo.lock "$work/cyclone-only"
  (
    cd "$work/cyclone-only"
    export CARGO_TARGET_DIR=$cache/examples RUSTFLAGS='--cfg tidewire_no_rustdds'
    cargo tree --features tidewire-bus/cyclone --prefix none >"$work/tree"
    ! grep '^rustdds ' "$work/tree" || fail "a program without RustDDS must not compile it"
    cargo build --quiet --features tidewire-bus/cyclone
    nm --defined-only "$CARGO_TARGET_DIR/debug/crane" >"$work/symbols"
    ! grep -E ' (recvmsg|epoll_wait)$' "$work/symbols" || fail "a program without RustDDS must not replace these"
    "$here/.ci/isolate.sh" "$CARGO_TARGET_DIR/debug/crane" 97 | tee "$work/printed"
    grep -qx 'crane3 13.9 m 4.2 t' "$work/printed"
  )
}

# The Rust project of the second tutorial, built as a reader does.
tutorial() {
  cp -r examples/own-type "$work/bakery"
  sed -i "s|\.\./\.\.|$here|" "$work/bakery/Cargo.toml"
  cp Cargo.lock "$work/bakery"
  (cd "$work/bakery" && cargo build --quiet --target-dir "$cache/examples")
}

installed() {
  install_head "$work/installed"
  no_assertions "$work/installed/bin/tidewire"
  demo installed/bin/tidewire
}

packages() {
  portable_binary tidewire x86_64
  is_portable x86_64 "$portable"
  deploy/package.sh "$portable" packages >"$work/packed"
  mkdir "$work/tar" "$work/deb"
  tar -C "$work/tar" -xzf "$(grep '\.tar\.gz$' "$work/packed")"
  dpkg-deb -x "$(grep '\.deb$' "$work/packed")" "$work/deb"
  for packed in "$work"/tar/*/bin/tidewire "$work/deb/usr/bin/tidewire"; do
    no_assertions "$packed"
    share=$(dirname "$packed")/../share/tidewire
    (cd "$work" && "$packed" check "$share/launch/demo.yaml" && "$packed" idl check "$share/examples/skab")
  done
  demo deb/usr/bin/tidewire
  man --warnings -l "$work/deb/usr/share/man/man1/tidewire-record.1.gz" >/dev/null
  ls -l packages >&2
}

# Runs the steps of the Containerfile without a container engine, once.
build_image() {
  [[ ! -e $work/image/config.json ]] || return 0
  rm -rf "$work/image"
  ready_binary
  deploy/package.sh "$ready" "$work/packages"
  unshare --mount "$python" -B tests/release/image.py deploy/Containerfile "$work/packages" "$cache" "$work/image"
}

container() {
  build_image
  check container.py "$work/image" "$work/pods"
}

kubernetes() {
  build_image
  deploy/setup.sh kubernetes
  timeout 30m tests/release/kubernetes.sh "$work/node" "$python" -B tests/release/kubernetes.py "$work/image" "$work/guide"
}

# is_portable MACHINE BINARY: it starts on Ubuntu 20.04, and looks for nothing in the folders of its build.
is_portable() {
  local machine=$1 program=$2
  readelf --dynamic --version-info "$program" >"$work/dynamic"
  ! grep -E 'RPATH|RUNPATH' "$work/dynamic" || fail "$program looks for libraries in the compiler's folder"
  ! grep NEEDED "$work/dynamic" | grep -vE '\[(ld-linux.*|lib(c|dl|gcc_s|m|pthread|rt|util))\.so' ||
    fail "$program needs more than the C library"
  local glibc
  glibc=$(grep -oP 'Name: GLIBC_\K[0-9.]+' "$work/dynamic" | sort -V | tail -n 1)
  printf '%s\n' "$glibc" 2.28 | sort --check=quiet -V || fail "$program needs glibc $glibc"
  deploy/emulate.sh "$machine" "$program" --version
  # OpenSSL reads its configuration, certificates and code from these.
  strings "$program" | grep -E '/(ossl-modules|engines-3|cert\.pem|ct_log_list\.cnf)"?$|OPENSSLDIR: ' >"$work/openssl" ||
    fail "$program has none of OpenSSL's paths"
  ! grep -vE '^([A-Z]+: ")?/(etc/ssl|usr/lib)[/"]' "$work/openssl" || fail "the OpenSSL of $program trusts these paths"
}

edge_packages() {
  for machine in aarch64 x86_64; do
    portable_binary tidewire-edge $machine
    deploy/package.sh "$portable" packages >"$work/packed"
    local unpacked=$work/edge-$machine
    dpkg-deb -x "$(grep '\.deb$' "$work/packed")" "$unpacked"
    tar -C "$unpacked" -xzf "$(grep '\.tar\.gz$' "$work/packed")"
    diff -r "$unpacked/usr" "$unpacked"/tidewire-edge-*-$machine
    packed=$unpacked/usr/bin/tidewire-edge
    size=$(stat -c %s "$packed")
    echo "tidewire-edge for $machine has $size bytes" >&2
    ((size <= 45000000)) || fail "that is more than 45 MB"
    no_assertions "$packed"
    is_portable $machine "$packed"
    man --warnings -l "$unpacked/usr/share/man/man1/tidewire-edge-up.1.gz" >/dev/null
    ! (cd "$unpacked" && find etc usr -type f) | grep -v tidewire-edge || fail "the package tidewire may have these files too"
  done
}

edge_container() {
  portable_binary tidewire-edge x86_64
  deploy/package.sh "$portable" "$work/packages"
  unshare --mount "$python" -B tests/release/image.py deploy/Containerfile.edge "$work/packages" "$cache" "$work/edge-image"
  check edge_container.py "$work/edge-image" "$work/edge-container"
}

arm() {
  ready_binary
  portable_binary tidewire-edge aarch64
  with_aarch64 "${in_namespaces[@]}" tests/release/arm.py "$ready" "$portable" "$work/arm"
}

arm_16k() {
  ready_binary
  portable_binary tidewire-edge aarch64
  deploy/setup.sh emulator
  local emulator kernel=$cache/emulator/kernel
  emulator=$(deploy/emulate.sh aarch64)
  # The name of the kernel's package has its version.
  deploy/unpack-debian.sh "$kernel" trixie arm64 busybox-static '?reverse-depends(?exact-name(linux-image-arm64-16k))'
  check arm.py "$ready" "$portable" "$work/arm-16k" "$emulator/root" "$kernel"
}

# Each robot has another part in the test. They are emulated in turn, since three at once leave the office no CPU time on two cores.
arm_fleet() {
  portable_binary tidewire-edge aarch64
  for robot in ROBOT1 ROBOT2 ROBOT3; do
    with_aarch64 env CI=true "TIDEWIRE_${robot}_BINARY=$portable" .ci/test.sh -E 'test(the_fleet_guide_works_as_typed)'
  done
}

arm_full() {
  portable_binary tidewire aarch64
  is_portable aarch64 "$portable"
  echo 'answers value=42i 1767225600000000000' >"$work/answers.lp"
  deploy/emulate.sh aarch64 "$portable" import -d "$work/answers" "$work/answers.lp"
  deploy/emulate.sh aarch64 "$portable" query -d "$work/answers" --format csv 'SELECT max(value) FROM answers' | grep -x 42
}

wheel() {
  deploy/portable.sh x86_64 deploy/wheel.sh build packages --compatibility manylinux_2_28
  python3 -m zipfile -e packages/tidewire-*.whl "$work/wheel"
  no_assertions "$work"/wheel/tidewire/_native*.so
  # The tests run the Rust examples beside their twins.
  .ci/test.sh --no-run
  deploy/wheel.sh test packages
}

without_cyclone() {
  cargo tree --locked -p tidewire --no-default-features --edges normal,build --prefix none >"$work/tree"
  ! grep -E '^(cyclors|cmake|openssl-sys) ' "$work/tree" || fail "a build without Cyclone DDS must not compile these"
  install_head "$work/without-cyclone" --no-default-features
  local binary=$work/without-cyclone/bin/tidewire
  ! ldd "$binary" | grep -E 'libstdc\+\+|libssl' || fail "a build without Cyclone DDS must not link these"
  demo "$binary"
  code=0
  "$binary" topic list --dds cyclone 2>"$work/printed" || code=$?
  [[ $code == 2 ]] && grep -q 'no cyclone backend.*--features cyclone' "$work/printed" || fail "--dds cyclone: $(cat "$work/printed")"
  .ci/test.sh -p tidewire-bus security::
}

# Sets $old to the binary of a release, which is built once. TIDEWIRE_RELEASED may name that of the last release.
released_binary() {
  local release=$1
  if [[ $release == "${RELEASES[-1]}" && -n ${TIDEWIRE_RELEASED:-} ]]; then
    old=$(realpath "$TIDEWIRE_RELEASED")
    return
  fi
  old=$cache/released-$release/bin/tidewire
  [[ ! -e $old ]] || return 0
  # The checks need what a release says and stores, and not its speed. Optimising it would take most of the time of its build.
  CARGO_PROFILE_DEV_DEBUG=false CARGO_PROFILE_DEV_DEBUG_ASSERTIONS=false CARGO_PROFILE_DEV_OVERFLOW_CHECKS=false \
    install_commit "$release" "$cache/released-$release" --profile dev
}

released() {
  for release in "${checked_releases[@]}"; do
    released_binary "$release"
    # On loopback alone, the first release now and then misses a peer that also has a network. Commit 31384402 fixed that.
    local on_loopback=meets_nodes_that_keep_to_loopback retries=0
    [[ $release != "${RELEASES[0]}" ]] || retries=2
    CI=true TIDEWIRE_RELEASED=$old .ci/test.sh --retries $retries $on_loopback
    CI=true TIDEWIRE_RELEASED=$old .ci/test.sh releases:: a_durable_bridge_of_the_last_release -- --skip $on_loopback
    CI=true TIDEWIRE_CLUSTER_FROM=$old TIDEWIRE_CLUSTER_SECONDS=90 .ci/test.sh -E 'package(tidewire-tests) & test(/^cluster::/)'
  done
}

# from_each_release NAME: runs tests/release/NAME.py with the binary of each release and today's.
from_each_release() {
  ready_binary
  for release in "${checked_releases[@]}"; do
    released_binary "$release"
    echo "$1: from $release" >&2
    check "$1.py" "$old" "$ready" "$work/$1-$release"
  done
}

upgrade() { from_each_release upgrade; }

stored() { from_each_release stored; }

released_tests() {
  # All releases share one clone, so that today's crates are compiled once.
  git clone --quiet "$url" "$work/clone"
  git -C "$work/clone" worktree add --quiet --detach "$work/prepared"
  for release in "${checked_releases[@]}"; do
    prepare_tree "$release"
    prepared_tree=$(git -C "$work/prepared" write-tree)
    tests_of_release "$release"
  done
}

# Stages today's crates in the folders that they had in a release, because its tests find each other's files by relative paths.
prepare_tree() {
  local release=$1
  (
    cd "$work/prepared"
    git reset --quiet --hard
    grep -v '^#' tests/api/moved-crates.txt | while read -r old_folder folder; do
      git rev-parse --quiet --verify "$release:$old_folder/Cargo.toml" >/dev/null || continue
      git mv "$folder" "$old_folder"
      sed -i "s|\"$folder\"|\"$old_folder\"|" Cargo.toml
    done
    cat tests/api/retried-tests.toml >>.ci/nextest.toml
    # Another wrapper keeps these artifacts apart from those of the checkout.
    echo "# For the tests of releases." >>.ci/test-rustc.sh
    git add --all
  )
}

# The libraries' integration tests and the examples of a release compile unchanged against today's crates. The tests pass, but for
# those in tests/api/outdated-tests.txt (the first release) or tests/api/outdated-tests-COMMIT.txt (a later one).
tests_of_release() {
  local release=$1 outdated_list=$here/tests/api/outdated-tests-$1.txt
  [[ $release != "${RELEASES[0]}" ]] || outdated_list=$here/tests/api/outdated-tests.txt
  [[ -e $outdated_list ]] || outdated_list=/dev/null
  (
    cd "$work/clone"
    # This removes the files of the release before, and touches no others.
    git read-tree --reset -u "$prepared_tree"
    crates=()
    for manifest in $(git ls-tree -r --name-only "$release" | grep -E '^(middleware|qos|recorder|analytics|idl|launch/[a-z]+)/.*Cargo.toml'); do
      tests=$(dirname "$manifest")/tests
      git rev-parse --quiet --verify "$release:$tests" >/dev/null || continue
      rm -rf "$tests"
      git checkout --quiet "$release" -- "$tests"
      # Without a main.rs, each file is a test binary of its own.
      [[ -e $tests/main.rs ]] || sed -i -e '/^autotests/d' -e '/^\[\[test\]\]/,/^path/d' "$manifest"
      crates+=(-p "$(sed -n '0,/^name/s/^name = "\(.*\)"/\1/p' "$manifest")")
    done
    git checkout --quiet "$release" -- $(git ls-tree -r --name-only "$release" | grep -E '(^|/)examples/.*\.rs$')
    # The one edit that docs/guides/upgrade.md asks of programs of the first release.
    [[ $release != "${RELEASES[0]}" ]] ||
      sed -i 's/times.contains(time) && \*\*value/times.contains(*time) \&\& **value/' recorder/influxql/tests/support/memory.rs
    # This test calls postcard itself, and gets our version of it instead of its own. Version 2 renamed the function.
    [[ $release == "${RELEASES[0]}" ]] || sed -i 's/postcard::to_allocvec/postcard::to_vec/' analytics/novelty/tests/machines.rs
    cargo check --quiet --locked --profile demo --workspace --examples
    outdated=$(sed -E '/^#/d; s/^(\S+) (\S+) .*/| (binary_id(=\1) \& test(=\2))/' "$outdated_list" | tr -d '\n')
    .ci/test.sh "${crates[@]}" --test '*' -E "all() - (none() $outdated)"
  )
}

soaks() {
  deploy/portable.sh x86_64 cargo build --locked --profile demo -p tidewire -p tidewire-soak
  local soak=$CARGO_TARGET_DIR/x86_64-unknown-linux-gnu/demo/tidewire-soak
  .ci/isolate.sh "$soak" --for 180
  .ci/isolate.sh "$soak" day
}

for step; do
  [[ " ${ALL_STEPS[*]} " == *" $step "* ]] || fail "$step is not a step; these are: ${ALL_STEPS[*]}"
done
# These variables replace a build or leave out releases.
replaced=$(compgen -e | grep -m 1 -xE 'TIDEWIRE_(BINARY|RELEASE[DS]|(EDGE_)?(X86_64|AARCH64))' || true)
open_record "$cache/release-check" "${replaced:+$replaced is set}"
if (($#)); then
  run_steps "$@"
else
  resume_steps "${ALL_STEPS[@]}"
fi
