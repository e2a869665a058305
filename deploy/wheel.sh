#!/usr/bin/env bash
# The Python package. CARGO_TARGET_DIR, TIDEWIRE_VENV and PROFILE as in the Makefile.
#   deploy/wheel.sh build FOLDER   puts the wheel there
#   deploy/wheel.sh test           installs one into an empty environment, and runs tests/python in it
set -euo pipefail
here=$(cd "$(dirname "$0")/.." && pwd)
tools=${TIDEWIRE_VENV:-$HOME/.cache/tidewire/venv}/bin
profile=${PROFILE:-demo}

build() {
  rm -f "$1"/tidewire-*.whl
  # It copies OpenSSL, which Cyclone DDS uses, into the wheel, with the patchelf beside it.
  PATH=$tools:$PATH maturin build --locked --profile "$profile" --strip --manifest-path "$here/launch/python/Cargo.toml" --out "$1"
}

case "${1:-}" in
build)
  build "${2:?folder for the wheel}"
  ;;
test)
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  build "$work"
  python3 -m venv "$work/env"
  install() { "$work/env/bin/pip" install --quiet --disable-pip-version-check --no-compile "$@"; }
  # With nothing but what it asks for itself.
  install "$work"/tidewire-*.whl
  (cd "$work" && env/bin/python "$here/examples/record/record.py" run1 && env/bin/tidewire verify run1)
  install -r "$here/tests/python/requirements.txt"
  cd "$here/tests/python"
  TIDEWIRE_WHEEL=$(echo "$work"/tidewire-*.whl) TIDEWIRE_BUILT=${CARGO_TARGET_DIR:-$here/target}/$profile \
    timeout --foreground --verbose -k 10 900 "$work/env/bin/pytest" "${@:2}"
  ;;
*)
  echo "usage: deploy/wheel.sh build FOLDER | test" >&2
  exit 2
  ;;
esac
