#!/usr/bin/env bash
# Release-only checks: Tidewire as installed without a checkout, and the long soak tests. `make release-check` installs the
# prerequisites. Steps that install by git URL use the last commit.
#   deploy/release-check.sh [STEP...]    of: program installed packages container wheel without_cyclone released upgrade released_tests
#                                        soaks [default: all]
# TIDEWIRE_BINARY names a binary that `container` and `upgrade` take instead of building one. Both need root.
set -euo pipefail
cd "$(dirname "$0")/.."
here=$PWD
source deploy/stage.sh
cache=${XDG_CACHE_HOME:-$HOME/.cache}/tidewire
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$cache/target}
RELEASED=8d7e5378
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
demo() { (cd "$work" && "$here/deploy/isolate.sh" "$@" demo --for 5s view:=false </dev/null); }
# Debug assertions enable Rust's checks of unsafe code, which put this message into the binary.
no_assertions() { [[ $(grep -ca 'unsafe precondition(s) violated' "$1") == 0 ]] || fail "$1 has debug assertions"; }
# Sets $ready to TIDEWIRE_BINARY, or to a binary built now.
ready_binary() {
  [[ -n ${TIDEWIRE_BINARY:-} ]] || build
  ready=$(realpath "${TIDEWIRE_BINARY:-$binary}")
}
python=${TIDEWIRE_VENV:-$cache/venv}/bin/python
# Runs a script of deploy/checks without a network. Its processes and mounts end with it.
check() { timeout 30m unshare --net --pid --fork --kill-child --mount-proc "$python" -B "deploy/checks/$1" "${@:2}"; }

# A program that depends on tidewire-bus by its git URL.
program() {
  cp -r examples/tidewire-bus "$work/program"
  sed -i "s|https://github.com/tidewire/tidewire|$url|" "$work/program/Cargo.toml"
  cp Cargo.lock "$work/program/Cargo.lock" # the versions that are on this disk already
  (
    cd "$work/program"
    # Reuse the dependencies already built for the programs of examples/.
    export CARGO_TARGET_DIR=$cache/examples
    cargo build --quiet
    "$here/deploy/isolate.sh" cargo run --quiet --offline -- 97 | tee "$work/printed"
    grep -qx 'crane3 13.9 m 4.2 t' "$work/printed"
    cargo tree --prefix none >"$work/tree"
    ! grep -E '^(arrow|datafusion|burn|rerun|zenoh|heed|cyclors) ' "$work/tree" ||
      fail "a program on the bus must not compile these"
  )
}

# The profile `demo` differs from cargo's default in its symbols alone, and has the dependencies built.
installed() {
  cargo install --quiet --locked --git "$url" --profile demo --root "$work/installed" tidewire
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
  unshare --mount "$python" -B deploy/checks/image.py deploy/Containerfile "$work/packages" "$cache" "$work/image"
  check container.py "$work/image" "$work/pods"
}

wheel() {
  deploy/wheel.sh build packages
  python3 -m zipfile -e packages/tidewire-*.whl "$work/wheel"
  no_assertions "$work"/wheel/tidewire/_native*.so
  # The tests run the Rust examples beside their twins.
  deploy/test.sh --no-run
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
  deploy/test.sh -p tidewire-bus security::
  build
}

# TIDEWIRE_RELEASED names the last release's binary. Without it that is built first, once.
released_binary() {
  if [[ -z ${TIDEWIRE_RELEASED:-} ]]; then
    export TIDEWIRE_RELEASED=$cache/released-$RELEASED/bin/tidewire
    [[ -e $TIDEWIRE_RELEASED ]] ||
      env -u CARGO_TARGET_DIR cargo install --locked --git "$url" --rev $RELEASED --root "$cache/released-$RELEASED" tidewire
  fi
}

released() {
  released_binary
  CI=true deploy/test.sh releases::
  CI=true TIDEWIRE_CLUSTER_FROM=$TIDEWIRE_RELEASED TIDEWIRE_CLUSTER_SECONDS=90 deploy/test.sh -E 'package(tidewire-tests) & test(/^cluster::/)'
}

# A rolling upgrade from the last release under writes, then a second group.
upgrade() {
  released_binary
  ready_binary
  check upgrade.py "$TIDEWIRE_RELEASED" "$ready" "$work/upgrade"
}

# The libraries' integration tests and the examples of the last release compile unchanged against today's crates. The tests pass,
# but for those in tests/api/outdated-tests.txt.
released_tests() {
  git clone --quiet "$url" "$work/tree"
  (
    cd "$work/tree"
    crates=()
    for manifest in $(git ls-tree -r --name-only $RELEASED | grep -E '^(middleware|qos|recorder|analytics|idl|launch/[a-z]+)/.*Cargo.toml'); do
      tests=$(dirname "$manifest")/tests
      git rev-parse --quiet --verify "$RELEASED:$tests" >/dev/null || continue
      rm -rf "$tests"
      git checkout --quiet $RELEASED -- "$tests"
      sed -i -e '/^autotests/d' -e '/^\[\[test\]\]/,/^path/d' "$manifest"
      crates+=(-p "$(sed -n '0,/^name/s/^name = "\(.*\)"/\1/p' "$manifest")")
    done
    git checkout --quiet $RELEASED -- $(git ls-tree -r --name-only $RELEASED | grep -E '(^|/)examples/.*\.rs$')
    cargo check --quiet --locked --profile demo --workspace --examples
    # Another wrapper keeps these artifacts apart from those of the checkout.
    echo "# $RELEASED" >>deploy/test-rustc.sh
    outdated=$(sed -E '/^#/d; s/^(\S+) (\S+) .*/| (binary_id(=\1) \& test(=\2))/' "$here/tests/api/outdated-tests.txt" | tr -d '\n')
    deploy/test.sh "${crates[@]}" --test '*' -E "all() - (none() $outdated)"
  )
}

soaks() {
  build -p tidewire-soak
  deploy/isolate.sh "$CARGO_TARGET_DIR/demo/tidewire-soak" --for 180
  deploy/isolate.sh "$CARGO_TARGET_DIR/demo/tidewire-soak" day
}

(($#)) || set -- program installed packages container wheel without_cyclone released upgrade released_tests soaks
for step; do
  stage "$step" "$step"
done
