#!/usr/bin/env bash
# Records the rover of the tests from real ROS 2, and lets the Rerun viewer draw the recording.
#   tests/scripts/robot-picture.sh path/to/tidewire docs/robot.png
set -euo pipefail
tidewire=${1:?path of the tidewire binary}
here=$(cd "$(dirname "$0")/../.." && pwd)
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
export ROS_DOMAIN_ID=37 ROS_LOG_DIR=$scratch ROS_AUTOMATIC_DISCOVERY_RANGE=LOCALHOST
"$tidewire" record --ros --interface 127.0.0.1 -d "$scratch/rover" --for 20s >&2 &
echo "publish 1 40" | "${TIDEWIRE_VENV:-$HOME/.cache/tidewire/venv}/ros-kilted/bin/python" -B "$here/tests/interop/ros/nodes.py" rover >/dev/null
wait $!
"$tidewire" view "$scratch/rover" --save "$scratch/rover.rrd" >&2
RRD=$scratch/rover.rrd "$here/tests/scripts/screenshot.sh" "$tidewire" "${2:?path of the picture}"
