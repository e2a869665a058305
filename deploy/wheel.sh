#!/usr/bin/env bash
# The Python package. CARGO_TARGET_DIR and TIDEWIRE_VENV as in the Makefile.
#   deploy/wheel.sh build FOLDER [OPTION...]   puts the wheel there; the options are maturin's
#   deploy/wheel.sh test FOLDER [OPTION...]    runs its demo by uvx, then tests/python in an empty environment; those of pytest
set -euo pipefail
here=$(cd "$(dirname "$0")/.." && pwd)
tools=${TIDEWIRE_VENV:-$HOME/.cache/tidewire/venv}/bin
folder=$(realpath -m "${2:?usage: deploy/wheel.sh build|test FOLDER}")

case $1 in
build)
  rm -f "$folder"/tidewire-*.whl
  # It copies OpenSSL, which Cyclone DDS uses, into the wheel, with the patchelf beside it.
  PATH=$tools:$PATH maturin build --locked --profile demo --strip --manifest-path "$here/launch/python/Cargo.toml" --out "$folder" "${@:3}"
  ;;
test)
  wheel=$(echo "$folder"/tidewire-*.whl)
  work=$(mktemp -d)
  trap 'rm -rf "$work"; "$tools/uv" cache clean --quiet tidewire' EXIT
  cd "$work"
  export UV_PYTHON=$tools/python
  # uv compiles no bytecode, so each process would compile NumPy and pandas again.
  unset PYTHONDONTWRITEBYTECODE
  export PYTHONPYCACHEPREFIX=$work/bytecode
  "$tools/uvx" --quiet --from "$wheel" tidewire demo --for 2s -o demo view:=false </dev/null
  "$tools/uv" venv --quiet env
  install() { "$tools/uv" pip install --quiet --python env "$@"; }
  # With only its declared dependencies.
  install "$wheel"
  "$here/.ci/isolate.sh" env/bin/python "$here/examples/record/record.py" run1
  env/bin/tidewire verify -d run1
  install -r "$here/tests/python/requirements.txt"
  cd "$here/tests/python"
  # Tests that run at the same time share neither /dev/shm nor a network.
  workers="4*popen//python='$here/.ci/isolate.sh' '$work/env/bin/python'"
  TIDEWIRE_WHEEL=$wheel TIDEWIRE_BUILT=${CARGO_TARGET_DIR:-$here/target}/demo \
    timeout --foreground --verbose -k 10 900 "$here/.ci/isolate.sh" "$work/env/bin/pytest" --dist load --tx "$workers" "${@:3}"
  ;;
*)
  echo "usage: deploy/wheel.sh build|test FOLDER" >&2
  exit 2
  ;;
esac
