# Runs checks as named stages and adds up their results, for .ci/run and scripts/check-release.
# Sourced after common.sh. Results are kept in files, so that stages can run in the background.
# shellcheck shell=bash

stage_logs=$(mktemp -d)
stages_start_ms=$(now_ms)
: >"$stage_logs/results"

stop_process_tree() {
  local child children
  children=$(grep -lsx "PPid:.$1" /proc/[0-9]*/status | cut -d / -f 3)
  kill -TERM "$1" 2>/dev/null
  for child in $children; do stop_process_tree "$child"; done
}

clean_up_stages() {
  local job
  for job in $(jobs -pr); do stop_process_tree "$job"; done
  rm -rf "$stage_logs"
}
trap clean_up_stages EXIT

log_of_stage() { echo "$stage_logs/${1//[^A-Za-z0-9]/-}.log"; }

# stage NAME COMMAND...: runs the command and records the counts of its last line. A command that prints no
# counts is one check. A stage fails if it exits with an error, or if it counted nothing at all.
stage() {
  local name=$1 log code passed=0 failed=0 skipped=0 TIMEFORMAT='%0R %0U %0S'
  shift
  log=$(log_of_stage "$name")
  section "==== $name"
  { time "$@" 2>&1 | tee "$log"; code=${PIPESTATUS[0]}; } 2>"$log.time"
  if [[ $(tail -n 1 "$log") =~ ^([0-9]+)\ passed,\ ([0-9]+)\ failed(,\ ([0-9]+)\ skipped)?$ ]]; then
    passed=${BASH_REMATCH[1]} failed=${BASH_REMATCH[2]} skipped=${BASH_REMATCH[4]:-0}
  elif ((code == 0)); then
    passed=1
  fi
  if ((failed == 0 && (code != 0 || passed + skipped == 0))); then failed=1; fi
  echo "$passed $failed $skipped $(tail -n 1 "$log.time") $name" >>"$stage_logs/results"
}

# in_background FUNCTION: runs the function's stages on the CPU time that other stages leave idle.
in_background() {
  (
    renice -n 19 -p "$BASHPID" >/dev/null
    "$1"
  ) >"$stage_logs/background" 2>&1 &
  background_pid=$!
}

# Prints the output of the background stages until they are done.
await_background() {
  tail -n +1 --follow --pid "$background_pid" "$stage_logs/background"
  wait "$background_pid" || stage 'background stages were interrupted' false
}

# Repeats the failures, since a long log is read from its end, then prints all results. Fails if a stage did.
report_stages() {
  local passed failed skipped elapsed user system name named all_passed=0 all_failed=0 all_skipped=0 rows=()
  while read -r passed failed skipped elapsed user system name; do
    all_passed=$((all_passed + passed)) all_failed=$((all_failed + failed)) all_skipped=$((all_skipped + skipped))
    rows+=("$(printf '%-36s %5d passed %3d failed %3d skipped %5d s %5d s of CPU' \
      "$name" "$passed" "$failed" "$skipped" "$elapsed" $((user + system)))")
    ((failed > 0)) || continue
    section "Failed: $name"
    named=$(sed -n '/^Failed, each with how to repeat it:$/,/^cases: /p' "$(log_of_stage "$name")" | head -n 60)
    printf '%s\n' "${named:-$(tail -n 20 "$(log_of_stage "$name")")}"
  done <"$stage_logs/results"
  section "Stages, in $(seconds $(($(now_ms) - stages_start_ms))) s"
  printf '%s\n' "${rows[@]}"
  echo "$all_passed passed, $all_failed failed, $all_skipped skipped"
  ((all_failed == 0))
}
