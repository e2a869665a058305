#!/usr/bin/env bash
# Release-only checks: Tidewire as installed without a checkout, and the long soak tests. `make release-check` installs the
# prerequisites. Steps that install by git URL use the last commit.
#   .ci/release-check.sh [STEP...]    of: program installed packages container wheel without_cyclone released upgrade released_tests
#                                     without_rustdds tutorial soaks [default: all]
# TIDEWIRE_BINARY names a binary that `container` and `upgrade` take instead of building one. Both need root.
set -euo pipefail
cd "$(dirname "$0")/.."
here=$PWD
source .ci/stage.sh
cache=${XDG_CACHE_HOME:-$HOME/.cache}/tidewire
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$cache/target}
# The commits of all releases, oldest first.
RELEASES=(8d7e5378 fb62abe6 5ba8924c)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git clone --quiet --bare "$here" "$work/tidewire.git"
url=file://$work/tidewire.git
binary=$CARGO_TARGET_DIR/demo/tidewire

fail() {
  echo "release-check: $*" >&2
  exit 1
}
build() { cargo build --locked --profile demo -p tidewire "$@"; }
demo() { (cd "$work" && "$here/.ci/isolate.sh" "$@" demo --for 5s view:=false </dev/null); }
# Debug assertions enable Rust's checks of unsafe code, which put this message into the binary.
no_assertions() { [[ $(grep -ca 'unsafe precondition(s) violated' "$1") == 0 ]] || fail "$1 has debug assertions"; }
# Sets $ready to TIDEWIRE_BINARY, or to a binary built now.
ready_binary() {
  [[ -n ${TIDEWIRE_BINARY:-} ]] || build
  ready=$(realpath "${TIDEWIRE_BINARY:-$binary}")
}
python=${TIDEWIRE_VENV:-$cache/venv}/bin/python
# Runs a script of tests/release without a network. Its processes and mounts end with it.
check() { timeout 30m unshare --net --pid --fork --kill-child --mount-proc "$python" -B "tests/release/$1" "${@:2}"; }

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

# The profile `demo` differs from cargo's default in its symbols alone, and has the dependencies built.
installed() {
  # Cargo assumes that sources from git never change, and would reuse our crates from any earlier build of the checkout. It keys
  # builds by the wrapper's path, so each commit gets a wrapper that does nothing.
  local wrapper
  wrapper=$CARGO_TARGET_DIR/installed-rustc-$(git rev-parse --short HEAD)
  printf '#!/bin/sh\nexec "$@"\n' | install -D /dev/stdin "$wrapper"
  RUSTC_WORKSPACE_WRAPPER=$wrapper cargo install --quiet --locked --git "$url" --profile demo --root "$work/installed" tidewire
  no_assertions "$work/installed/bin/tidewire"
  demo installed/bin/tidewire
}

packages() {
  build
  deploy/package.sh "$binary" packages
  mkdir "$work/tar" "$work/deb"
  tar -C "$work/tar" -xzf packages/*.tar.gz
  dpkg-deb -x packages/*.deb "$work/deb"
  for packed in "$work"/tar/*/bin/tidewire "$work/deb/usr/bin/tidewire"; do
    no_assertions "$packed"
    share=$(dirname "$packed")/../share/tidewire
    (cd "$work" && "$packed" check "$share/launch/demo.yaml" && "$packed" idl check "$share/examples/skab")
  done
  demo deb/usr/bin/tidewire
  man --warnings -l "$work/deb/usr/share/man/man1/tidewire-record.1.gz" >/dev/null
  ls -l packages >&2
}

# The steps of the Containerfile and the commands of the Kubernetes manifests, without a container engine.
container() {
  ready_binary
  deploy/package.sh "$ready" "$work/packages"
  unshare --mount "$python" -B tests/release/image.py deploy/Containerfile "$work/packages" "$cache" "$work/image"
  check container.py "$work/image" "$work/pods"
}

wheel() {
  deploy/wheel.sh build packages
  python3 -m zipfile -e packages/tidewire-*.whl "$work/wheel"
  no_assertions "$work"/wheel/tidewire/_native*.so
  # The tests run the Rust examples beside their twins.
  .ci/test.sh --no-run
  deploy/wheel.sh test packages
}

without_cyclone() {
  cargo tree --locked -p tidewire --no-default-features --edges normal,build --prefix none >"$work/tree"
  ! grep -E '^(cyclors|cmake|openssl-sys) ' "$work/tree" || fail "a build without Cyclone DDS must not compile these"
  build --no-default-features
  ! ldd "$binary" | grep -E 'libstdc\+\+|libssl' || fail "a build without Cyclone DDS must not link these"
  demo "$binary"
  code=0
  "$binary" topic list --dds cyclone 2>"$work/printed" || code=$?
  [[ $code == 2 ]] && grep -q 'no cyclone backend.*--features cyclone' "$work/printed" || fail "--dds cyclone: $(cat "$work/printed")"
  .ci/test.sh -p tidewire-bus security::
  build
}

# Sets $old to the binary of a release, which is built once. TIDEWIRE_RELEASED may name that of the last release.
released_binary() {
  local release=$1
  if [[ $release == "${RELEASES[-1]}" && -n ${TIDEWIRE_RELEASED:-} ]]; then
    old=$(realpath "$TIDEWIRE_RELEASED")
    return
  fi
  old=$cache/released-$release/bin/tidewire
  [[ -e $old ]] ||
    env -u CARGO_TARGET_DIR cargo install --locked --git "$url" --rev "$release" --root "$cache/released-$release" tidewire
}

released() {
  for release in "${RELEASES[@]}"; do
    released_binary "$release"
    CI=true TIDEWIRE_RELEASED=$old .ci/test.sh releases:: a_durable_bridge_of_the_last_release
    CI=true TIDEWIRE_CLUSTER_FROM=$old TIDEWIRE_CLUSTER_SECONDS=90 .ci/test.sh -E 'package(tidewire-tests) & test(/^cluster::/)'
  done
}

# A rolling upgrade from each release under writes, then a second group.
upgrade() {
  ready_binary
  for release in "${RELEASES[@]}"; do
    released_binary "$release"
    check upgrade.py "$old" "$ready" "$work/upgrade-$release"
  done
}

released_tests() {
  # All releases share one clone, so that today's crates are compiled once.
  git clone --quiet "$url" "$work/clone"
  git -C "$work/clone" worktree add --quiet --detach "$work/prepared"
  for release in "${RELEASES[@]}"; do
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
    cargo check --quiet --locked --profile demo --workspace --examples
    outdated=$(sed -E '/^#/d; s/^(\S+) (\S+) .*/| (binary_id(=\1) \& test(=\2))/' "$outdated_list" | tr -d '\n')
    .ci/test.sh "${crates[@]}" --test '*' -E "all() - (none() $outdated)"
  )
}

soaks() {
  build -p tidewire-soak
  .ci/isolate.sh "$CARGO_TARGET_DIR/demo/tidewire-soak" --for 180
  .ci/isolate.sh "$CARGO_TARGET_DIR/demo/tidewire-soak" day
}

(($#)) || set -- program without_rustdds tutorial installed packages container wheel without_cyclone released upgrade released_tests soaks
for step; do
  stage "$step" "$step"
done
