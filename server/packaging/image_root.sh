#!/bin/bash
# Assembles the root file system of the container image from this Debian system. Containerfile, scripts/try-kubernetes
# and scripts/try-guest run it.
#
# usage: server/packaging/image_root.sh PROGRAMS ROOT
#
#   PROGRAMS  a directory with lockstepd and lockstepctl
#   ROOT      the directory to create
#
# Needs root, strip (binutils) and the package ca-certificates.

set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../../scripts/common.sh
source "$(dirname -- "${BASH_SOURCE[0]}")/../../scripts/common.sh"

[[ ${1:-} != -h && ${1:-} != --help ]] || { print_help; exit 0; }
(($# == 2)) || usage_error 'expected PROGRAMS and ROOT'
programs=$1 image=$2 user=65532
[[ -x $programs/lockstepd && -x $programs/lockstepctl ]] || die "$programs has no lockstepd or no lockstepctl"

umask 022
mkdir -- "$image"
mkdir -p "$image"/{etc,usr/bin,usr/lib,usr/lib64,usr/share/doc,var/lib/dpkg/status.d}
ln -s usr/lib usr/lib64 "$image"
install -d -o "$user" -g "$user" "$image/data" "$image/backup"
install -s "$programs/lockstepd" "$programs/lockstepctl" "$image/usr/bin"
install -D -m 644 "$root/LICENSE" "$image/usr/share/doc/lockstep/copyright"

# ls lists backups, find deletes files, and `kubectl cp` runs tar.
tools=(/usr/bin/find /usr/bin/ls /usr/bin/tar)
libraries=$(ldd "$image"/usr/bin/* "${tools[@]}")
[[ $libraries != *'not found'* ]] || die "missing libraries: $(grep 'not found' <<<"$libraries" | sort -u | xargs)"
packages=(base-files ca-certificates)
for file in "${tools[@]}" $(grep -oP '/\S+(?= \(0x)' <<<"$libraries" | sort -u); do
  install -D "$file" "$image$file"
  # dpkg knows a file by its path with or without /usr.
  real=$(realpath "$file")
  owner=$(dpkg-query -S "$real" 2>/dev/null || dpkg-query -S "${real#/usr}") || die "no Debian package has $file"
  packages+=("${owner%%: *}")
done

# Licenses, and the versions that vulnerability scanners read.
cp -rL /usr/share/common-licenses "$image/usr/share"
cp -L /etc/os-release "$image/etc"
for package in $(printf '%s\n' "${packages[@]}" | sort -u); do
  name=${package%:*}
  install -D -m 644 "/usr/share/doc/$name/copyright" "$image/usr/share/doc/$name/copyright"
  dpkg-query -s "$package" >"$image/var/lib/dpkg/status.d/$name"
done

install -D -m 644 {,"$image"}/etc/ssl/certs/ca-certificates.crt
mkdir "$image/usr/lib/ssl"
ln -s /etc/ssl/certs/ca-certificates.crt "$image/usr/lib/ssl/cert.pem"
echo 'hosts: files dns' >"$image/etc/nsswitch.conf"
echo "lockstep:x:$user:$user::/data:/sbin/nologin" >"$image/etc/passwd"
echo "lockstep:x:$user:" >"$image/etc/group"
