#!/usr/bin/env bash
# Trains launch/models/skab.twm: records SKAB's anomaly-free run, then `tidewire train`.
#   tests/scripts/train-skab-model.sh path/to/tidewire [FOLDER WITH skab/]
set -euo pipefail
tidewire=${1:?path of the tidewire binary}
data=${2:-${TIDEWIRE_DATA:-.}}
file=$data/skab/anomaly-free/anomaly-free.csv
domain=45
[[ -f $file ]] || { echo "train-skab-model: no $file; set TIDEWIRE_DATA to the folder that holds skab/" >&2; exit 1; }
scratch=$(mktemp -d)
recorder=
trap '[[ -z $recorder ]] || kill "$recorder" 2>/dev/null; rm -rf "$scratch"' EXIT

"$tidewire" record skab -d "$scratch/run" --domain "$domain" --types examples/skab --name skab-recorder &
recorder=$!
# 9,405 seconds in 47. The point is not the experiments' own: at those the detector calibrates on
# the first windows instead of on this run's level, which drifts from day to day.
"$tidewire" sim csv "$file" --type skab::Row --types examples/skab --topic skab --point anomaly-free \
  --rate 200 --domain "$domain" --wait-for skab-recorder
kill -INT "$recorder"
wait "$recorder"
recorder=

played=$(($(wc -l <"$file") - 1))
recorded=$("$tidewire" query -d "$scratch/run" --json 'SELECT count(*) AS n FROM skab' | tr -dc 0-9)
[[ $recorded == "$played" ]] || { echo "train-skab-model: $played rows, $recorded recorded" >&2; exit 1; }
mkdir -p launch/models
"$tidewire" train -d "$scratch/run" --topic skab --kind autoencoder --types examples/skab -o launch/models/skab.twm
