# For `source`. `stage NAME COMMAND...` runs the command and prints its time, also into the file $TIDEWIRE_STAGES.
stage() {
  local name=$1 began=$SECONDS
  shift
  printf '\n== %s\n' "$name" >&2
  "$@"
  printf '== %-28s %5d s\n' "$name" $((SECONDS - began)) | tee -a "${TIDEWIRE_STAGES:-/dev/null}" >&2
}
