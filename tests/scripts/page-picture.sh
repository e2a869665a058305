#!/usr/bin/env bash
# Runs the demo and takes a screenshot of a board in the dashboard.
#   tests/scripts/page-picture.sh path/to/tidewire docs/page.png
set -euo pipefail
tidewire=${1:?path of the tidewire binary}
picture=$(realpath -m "${2:?path of the picture}")
seconds=${SECONDS_OF_DEMO:-58}
port=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
scratch=$(mktemp -d)
trap 'kill "$demo" 2>/dev/null; wait; rm -rf "$scratch"' EXIT

"$tidewire" demo --for 0 -o "$scratch/run" view:=false "page:=$port" >&2 &
demo=$!
until curl --silent --fail --output /dev/null "http://127.0.0.1:$port/ping"; do
  kill -0 "$demo" || exit 1
  sleep 0.2
done
"${TIDEWIRE_VENV:-$HOME/.cache/tidewire/venv}/bin/python" "$(dirname "$0")/browser.py" \
  "http://127.0.0.1:$port/#/look?board=pumps" "$picture" "$seconds"
echo "wrote $picture" >&2
