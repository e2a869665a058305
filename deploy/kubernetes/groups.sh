#!/usr/bin/env bash
# Prints the manifests for a number of replica groups: cluster.yaml, which is group a, and a copy of its StatefulSet for each further
# group (b to z, then g27 and so on). A higher number adds groups to a running cluster, and leaves its pods as they are.
#   deploy/kubernetes/groups.sh 2 | kubectl apply -f -
#
# All pods keep the label `app: tidewire`. So the Services, the disruption budget and the anti-affinity of cluster.yaml cover all groups.
set -euo pipefail
if [[ $# != 1 || ! $1 =~ ^[1-9][0-9]{0,2}$ ]]; then
  echo "usage: groups.sh GROUPS    a number from 1 to 999" >&2
  exit 2
fi
manifests=$(dirname "$0")/cluster.yaml
letters=({a..z})

# Replaces a text in $copy.
replace() {
  if [[ $copy != *"$1"* ]]; then
    echo "groups.sh: the StatefulSet of $manifests must contain: $1" >&2
    exit 1
  fi
  copy=${copy//"$1"/"$2"}
}

first=$(sed -n '/^apiVersion: apps\/v1/,/^---/{/^---/!p}' "$manifests")
seeds=$(sed -n '/name: TIDEWIRE_JOIN_ADDRESS/{n;s/^ *value: //p}' <<<"$first")
all=$(<"$manifests")
for ((at = 1; at < $1; at++)); do
  group=${letters[at]:-g$((at + 1))}
  copy=$first
  replace $'\n  name: tidewire\n' $'\n'"  name: tidewire-$group"$'\n'
  replace $'\n    matchLabels: {app: tidewire}' $'\n'"    matchLabels: {app: tidewire, group: \"$group\"}"
  replace $'\n      labels: {app: tidewire}' $'\n'"      labels: {app: tidewire, group: \"$group\"}"
  replace $'\n          env:\n' $'\n          env:\n'"            - {name: TIDEWIRE_GROUP, value: \"$group\"}"$'\n'
  # Its own pods too, so that a disk can be replaced without group a.
  replace "value: ${seeds:?no TIDEWIRE_JOIN_ADDRESS in $manifests}" "value: $seeds,${seeds//tidewire-/tidewire-$group-}"
  all+=$'\n---\n'$copy
done
printf '%s\n' "$all"
