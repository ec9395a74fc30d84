# Creates minimal roots of Debian, and deletes the directory `target` at exit. Sourced after common.sh.
# shellcheck shell=bash

# impossible WHY: exits because a prerequisite is missing, which is not a test failure.
impossible() {
  printf '%s: %s\n' "${0##*/}" "$1" >&2
  exit 3
}
((EUID == 0)) || impossible 'needs root, to create a chroot'
for needed in debootstrap unshare setpriv ip git; do
  command -v "$needed" >/dev/null || impossible "needs $needed: run scripts/setup --dev"
done

# Prints the Debian mirror that this machine's apt uses.
find_mirror() {
  apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Label: Debian' 'Component: main' |
    head -n 1
}
mirror=$(find_mirror)
if [[ -z $mirror ]]; then
  apt-get update >/dev/null  # apt reports only the sources whose lists it has fetched
  mirror=$(find_mirror)
fi
[[ -n $mirror ]] || impossible "this machine's apt has no source of Debian's packages"
eval "$(apt-config shell http_proxy Acquire::http::Proxy)"
export http_proxy=${http_proxy:-}

job='' target=''
clean_up() {
  # Killing the PID namespace's first process kills all others, which removes their mounts.
  if [[ -n $job ]]; then
    kill -KILL "$job" 2>/dev/null || true
    wait "$job" 2>/dev/null || true
  fi
  if [[ -n $target ]]; then rm -rf --one-file-system -- "$target"; fi
  target='' job=''
}
# A second Ctrl-C must not interrupt the cleanup.
trap 'trap "" INT TERM HUP; clean_up' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

# Runs a command in new mount and PID namespaces, which are destroyed when the command or this script exits.
# The command runs in the background, since the shell handles a signal only while it waits.
isolated() {
  local code=0
  setpriv --pdeathsig KILL unshare --mount --pid --fork --kill-child "$@" </dev/null &
  job=$!
  wait "$job" || code=$?
  job=''
  return "$code"
}

# bootstrap RELEASE [OPTION...]: installs a minimal Debian in `target`. The options are debootstrap's.
bootstrap() {
  chmod 755 "$target"  # apt fetches as a user of its own
  local log=$target/debootstrap.log
  isolated debootstrap --variant=minbase "${@:2}" "$1" "$target" "$mirror" >"$log" 2>&1 || {
    tail -n 20 "$log" >&2
    impossible "debootstrap failed (its last lines are above)"
  }
  # Debian's installer writes this file, but debootstrap does not.
  printf '127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n' >"$target/etc/hosts"
  # Copy the host's settings for proxies, retries and expired lists.
  apt-config dump | grep -E '^Acquire::(https?::|Check|Retries)' >"$target/etc/apt/apt.conf.d/90mirror" || true
  # The root is temporary, so dpkg need not sync.
  echo force-unsafe-io >"$target/etc/dpkg/dpkg.cfg.d/unsafe-io"
}
