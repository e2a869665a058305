# For `source`, after stage.sh. Runs steps that take hours, so that a failure or an interruption costs one step and not the run.
# A step is a function. A record is a folder with the steps' logs, and a line for each try in its file `results`.

# Prints a name for the sources and the compiler, or nothing if the checkout differs from its commit.
sources_name() {
  [[ -z $(git status --porcelain) ]] || return 0
  echo "tree-$(git rev-parse --short=12 'HEAD^{tree}')-rust-$(rustc --version | cut -d ' ' -f 2)"
}

# open_record FOLDER [REASON]: sets $record to the record of these sources. With a reason why results would not hold for the commit,
# the record is a new one that no later run reads.
open_record() {
  local reason=${2:-}
  recorded_sources=$(sources_name)
  [[ -n $recorded_sources ]] || reason="the checkout has uncommitted changes"
  if [[ -n $reason ]]; then
    echo "The results of this run do not count for the commit, because $reason." >&2
    recorded_sources=
    rm -rf "$1/uncounted"
  fi
  record=$1/${recorded_sources:-uncounted}
  mkdir -p "$record"
  touch "$record/results"
}

# Succeeds if the last try of a step has passed.
has_passed() { [[ $(grep "^$1 " "$record/results" | tail -n 1) == "$1 passed "* ]]; }

# IMPORTANT: do not call this in a condition, where bash ignores `set -e` throughout the step.
try_step() {
  local step=$1 began=$SECONDS result=passed log
  log=$(mktemp "$record/$step-XXXX.log")
  set +e
  (
    set -e
    stage "$step" "$step"
  ) 2>&1 | tee "$log"
  ((PIPESTATUS[0] == 0)) || result=failed
  set -e
  if [[ -n $recorded_sources && $(sources_name) != "$recorded_sources" ]]; then
    echo "The sources changed during the step $step, so its result does not count. Start the check again." >&2
    exit 1
  fi
  echo "$step $result $((SECONDS - began)) $log" >>"$record/results"
}

# Prints every try of these steps, so that a pass does not hide the failure before it. Fails unless they all have passed.
report_steps() {
  local step result seconds log failed=()
  printf '\n== The record in %s\n' "$record"
  for step; do
    grep "^$step " "$record/results" | while read -r _ result seconds log; do
      [[ $result == failed ]] || log=
      printf '%-20s %s %5d s%s\n' "$step" "$result" "$seconds" "${log:+  $log}"
    done
    has_passed "$step" || failed+=("$step")
  done
  echo "$(($# - ${#failed[@]})) passed, ${#failed[@]} failed"
  ((${#failed[@]} == 0))
}

# Runs each of these steps.
run_steps() {
  local step
  for step; do
    try_step "$step"
  done
  report_steps "$@"
}

# Runs those of these steps that have not passed yet.
resume_steps() {
  local step
  for step; do
    if has_passed "$step"; then
      echo "== $step has passed on these sources" >&2
    else
      try_step "$step"
    fi
  done
  report_steps "$@"
}
