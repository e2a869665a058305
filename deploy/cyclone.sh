#!/usr/bin/env bash
# Builds the same Cyclone DDS that the cargo feature `cyclone` links (cyclors ships its sources), for other programs to use. Does
# nothing if FOLDER already has it.
#   deploy/cyclone.sh FOLDER [CMAKE-OPTION...]   installs headers and library in FOLDER; needs cmake and a C++ compiler
#   deploy/cyclone.sh --sources                  only prints the path of the sources
set -euo pipefail

here=$(cd "$(dirname "$0")/.." && pwd)
version=$(awk '/^name = "cyclors"$/ { getline; gsub(/"/, "", $3); print $3 }' "$here/Cargo.lock")
sources() { compgen -G "${CARGO_HOME:-$HOME/.cargo}/registry/src/*/cyclors-$version/cyclonedds" | head -n 1; }
fetched() { [[ -n $(sources) ]] || (cd "$here" && cargo fetch --locked >&2); }
to=${1:?usage: deploy/cyclone.sh FOLDER [CMAKE-OPTION...] | --sources}
shift
if [[ $to == --sources ]]; then
  fetched
  sources
  exit
fi
mkdir -p "$to"
exec {lock}>"$to/lock"
flock "$lock"
# The options decide which programs are built.
built=$(printf '%s\n' "$version" "$@")
[[ $(cat "$to/version" 2>/dev/null) != "$built" ]] || exit 0
fetched
echo "cyclone: building Cyclone DDS of cyclors $version in $to (a minute or two)" >&2
# As cyclors builds the library.
cmake -S "$(sources)" -B "$to/build" -DCMAKE_BUILD_TYPE=Release -DCMAKE_INSTALL_PREFIX="$to" -DBUILD_SHARED_LIBS=OFF -DCMAKE_POSITION_INDEPENDENT_CODE=ON \
  -DBUILD_IDLC=OFF -DBUILD_DDSPERF=OFF -DBUILD_TESTING=OFF -DBUILD_EXAMPLES=OFF -DENABLE_LTO=NO -DENABLE_SSL=NO \
  -DENABLE_SECURITY=NO -DENABLE_ICEORYX=NO -Wno-dev "$@" >"$to/log" 2>&1 &&
  cmake --build "$to/build" --target install -j "$(nproc)" >>"$to/log" 2>&1 || {
  tail -n 20 "$to/log" >&2
  echo "cyclone: the build failed, see $to/log; deploy/setup.sh cyclone installs the prerequisites" >&2
  exit 1
}
rm -rf "$to/build"
echo "$built" >"$to/version"
