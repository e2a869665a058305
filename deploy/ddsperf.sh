#!/usr/bin/env bash
# Builds ddsperf from the same Cyclone DDS that the cargo feature `cyclone` links, for `tidewire bench dds`. Prints its path.
#   deploy/ddsperf.sh [FOLDER]     default ~/.cache/tidewire/ddsperf; needs cmake and a C++ compiler
#   deploy/ddsperf.sh --sources    only prints the path of the sources
set -euo pipefail

cyclone=$(dirname "$0")/cyclone.sh
[[ ${1:-} != --sources ]] || exec "$cyclone" --sources
to=${1:-${XDG_CACHE_HOME:-$HOME/.cache}/tidewire/ddsperf}
"$cyclone" "$to" -DBUILD_IDLC=ON -DBUILD_DDSPERF=ON
echo "$to/bin/ddsperf"
