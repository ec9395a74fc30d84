#!/bin/bash
# Builds the Debian 12 guest of scripts/try-guest, unless DIRECTORY has one that was built from the same files.
#
# usage: tests/guest/build_root.sh DIRECTORY
#
# Writes root.img, vmlinuz and initrd.img. They contain nothing of Lockstep: at boot, the guest mounts the directory
# that the host shares, runs its file `run`, and powers off.

set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../../scripts/common.sh
source "$(dirname -- "${BASH_SOURCE[0]}")/../../scripts/common.sh"

[[ ${1:-} != -h && ${1:-} != --help ]] || { print_help; exit 0; }
(($# == 1)) || usage_error 'expected DIRECTORY'
directory=$1 packages=$root/tests/guest/debian-packages.txt
recipe=$(cat "${BASH_SOURCE[0]}" "$packages" | sha256sum)
[[ $(cat "$directory/recipe" 2>/dev/null) != "$recipe" ]] || exit 0

# shellcheck source=scripts/lib/clean_roots.sh
source "$root/scripts/lib/clean_roots.sh"
start_ms=$(now_ms)
mkdir -p "$directory"
rm -f "$directory"/{recipe,root.img}
target=$(mktemp -d "$directory/root-XXXXXX")
bootstrap bookworm

# Services must not start in the chroot. The initial RAM disk only has to mount the root.
printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$target/usr/sbin/policy-rc.d"
install -D -m 644 /dev/stdin "$target/etc/initramfs-tools/conf.d/guest" <<<'MODULES=list'
printf '%s\n' virtio_pci virtio_blk ext4 >"$target/etc/initramfs-tools/modules"
# shellcheck disable=SC2016,SC2046  # the inner shell expands the arguments, one for each package
isolated --mount-proc="$target/proc" env -i PATH=/usr/sbin:/usr/bin http_proxy="$http_proxy" \
  DEBIAN_FRONTEND=noninteractive chroot "$target" sh -c \
  'apt-get update && apt-get install -y --no-install-recommends -o Dpkg::Options::=--force-confold "$@" &&
   apt-get clean && systemctl disable containerd' - $(cat "$packages") >"$target/apt.log" 2>&1 || {
  tail -n 20 "$target/apt.log" >&2
  die "apt-get could not install the guest's packages (its last lines are above)"
}

echo guest >"$target/etc/hostname"
echo '127.0.0.1 guest' >>"$target/etc/hosts"
: >"$target/etc/resolv.conf"
mkdir "$target/host"
echo 'host /host 9p trans=virtio,version=9p2000.L,msize=512000 0 0' >"$target/etc/fstab"
cat >"$target/etc/systemd/system/scenario.service" <<'UNIT'
[Unit]
RequiresMountsFor=/host
SuccessAction=poweroff-immediate
FailureAction=poweroff-immediate

[Service]
ExecStart=/bin/sh /host/run
StandardOutput=journal+console
TasksMax=infinity
UNIT
ln -s ../scenario.service "$target/etc/systemd/system/multi-user.target.wants"

cp -L "$target"/{vmlinuz,initrd.img} "$directory"
mke2fs -q -t ext4 -d "$target" "$directory/root.img" 16G >/dev/null
echo "$recipe" >"$directory/recipe"
echo "# built the guest in $(seconds $(($(now_ms) - start_ms))) s"
