# Runs the scenarios of scripts/try-kubernetes and scripts/try-guest, each in namespaces of its own.
# Sourced after common.sh, with `bin`, `tools` and `keep` set from the command line.
# shellcheck shell=bash
# shellcheck disable=SC2154  # the caller and common.sh set the variables

((EUID == 0)) || die 'needs root, to create namespaces'
PATH=$PATH:/usr/sbin

# need_commands SETUP_OPTION COMMAND...
need_commands() {
  local needed
  for needed in "${@:2}"; do
    command -v "$needed" >/dev/null || die "needs $needed: run scripts/setup $1"
  done
}

# need_programs NAME...: builds Lockstep's programs, unless `bin` is set.
need_programs() {
  local needed
  if [[ -z $bin ]]; then
    "$root/scripts/build" "${@/#/server/}"
    bin=$("$root/scripts/build" --print-dir)/server
  fi
  for needed in "$@"; do [[ -x $bin/$needed ]] || die "$bin/$needed is missing"; done
}

# need_tools NAME...: fetches Kubernetes' programs, unless `tools` is set.
need_tools() {
  local needed
  if [[ -z $tools ]]; then
    command -v micromamba >/dev/null || die 'needs micromamba, or --tools'
    micromamba create --quiet --yes --no-rc --override-channels -c conda-forge -p "$work/tools" \
      --file "$root/tests/kubernetes/packages.txt"
    tools=$work/tools/bin
  fi
  for needed in "$@"; do [[ -x $tools/$needed ]] || die "$tools/$needed is missing"; done
}

work=$(mktemp -d "${TMPDIR:-/var/tmp}/lockstep-${0##*/try-}-XXXXXX") job=''
clean_up() {
  # The kernel kills all processes of the PID namespace, which removes their mounts.
  if [[ -n $job ]]; then
    kill -KILL "$job" 2>/dev/null || true
    wait "$job" 2>/dev/null || true
  fi
  $keep || rm -rf --one-file-system -- "$work"
}
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP
if $keep; then echo "# logs: $work"; fi

# run_scenarios GUEST NAME...: prints the counts last, and fails if a step did. GUEST has the guest's files.
run_scenarios() {
  local name passed=0 failed=0
  for name in "${@:2}"; do
    mkdir "$work/$name"
    echo 0 >"$work/$name/passed"
    # In the background, since the shell handles a signal only while it waits.
    setpriv --pdeathsig KILL unshare --net --mount --pid --fork --kill-child --mount-proc \
      sh -c '"$@"' - env -i PATH="$PATH" /usr/bin/python3 "$root/tests/guest/run_scenario.py" "$name" \
      "$(realpath -- "$bin")" "$(realpath -- "${tools:-.}")" "$(realpath -- "$1")" "$(realpath -- "$work/$name")" \
      </dev/null &
    job=$!
    wait "$job" || failed=$((failed + 1))
    job=''
    passed=$((passed + $(<"$work/$name/passed")))
  done
  echo "$passed passed, $failed failed"
  ((failed == 0))
}
