#!/bin/bash
# Tests the packages' life cycle: installs them, runs the server, upgrades, compiles a program with the client library,
# removes and purges, and checks each step. Run it only on a disposable system, as scripts/try-clean-roots does.
#
# usage: try_life.sh DIRECTORY   which holds only the packages from scripts/package

set -euo pipefail
packages=$(realpath -- "$1")
server=$(echo "$packages"/lockstep-server_*.deb) tools=$(echo "$packages"/lockstep-tools_*.deb)
library=$(echo "$packages"/lockstep-dev_*.deb)
page=$(dirname -- "$0")/../../docs/develop/api.md
export DEBIAN_FRONTEND=noninteractive
apt_get() { apt-get -qq -o Dpkg::Use-Pty=0 "$@" >/dev/null; }
fail() {
  echo "try_life.sh: $*" >&2
  exit 1
}

# Starts the node as lockstepd.service does.
serve() {
  ready=$(mktemp -u)
  mkfifo "$ready"
  setpriv --reuid lockstep --regid lockstep --clear-groups \
    "$(sed -n 's/^ExecStart=\([^ ]*\).*/\1/p' /usr/lib/systemd/system/lockstepd.service)" \
    --config /etc/lockstep/node.toml >"$ready" 2>/tmp/lockstepd.log &
  node=$!
  read -r line <"$ready" || fail "the node did not start: $(cat /tmp/lockstepd.log)"
  [[ $line == *'is ready'* ]] || fail "the node says: $line"
}
end() {
  kill "$node"
  wait "$node" || fail "the node ended with $?"
}

apt_get install --no-install-recommends "$server" "$tools"
serve
lockstepctl put greeting hello
end
/usr/lib/lockstep/etcd --version | grep -q '^etcd Version: ' || fail 'it does not run under the name of etcd'
[[ $(stat -c '%U %a' /var/lib/lockstep) == 'lockstep 750' ]] || fail 'everybody can read the data'
lockstep-sim run --seed 7 >/dev/null
[[ -e /usr/share/doc/lockstep-server/reference/lockstepd.md ]] || fail 'the manual is missing'

apt_get install --reinstall "$server" "$tools"
serve
[[ $(lockstepctl get greeting) == hello ]] || fail 'the data did not survive the upgrade'

apt_get install --no-install-recommends "$library" g++ pkg-config
program=$(mktemp -d)
sed -n '/^```cpp$/,/^```$/{p;/^```$/q}' "$page" | grep -v '^```' >"$program/greet.cc"
(cd "$program" && bash -e -c "$(sed -n 's/^    g++/g++/p' "$page")")
[[ $("$program/greet" 127.0.0.1:7201) == hello ]] || fail 'the program of docs/develop/api.md does not work'
end

apt_get remove lockstep-server
[[ ! -e /usr/bin/lockstepd && -e /var/lib/lockstep/node/log.db && -e /etc/lockstep/node.toml ]] ||
  fail 'removing it must leave data and configuration, and no program'
apt_get purge lockstep-server lockstep-tools lockstep-dev
left=$(find / -xdev -name '*lockstep*' -not -path '/proc/*' -not -path '/tmp/*' -not -path '/root/*' \
  -not -path '/var/log/*' -not -path '/var/cache/*' | head)
[[ -z $left ]] || fail "purging it has left $left"
! getent passwd lockstep >/dev/null || fail 'purging it has left its user'
echo 'installed, served, upgraded, linked to, removed and purged'
