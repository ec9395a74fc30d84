#!/bin/bash
# Runs one Kubernetes node in the guest: containerd with the images of /host/images, and a kubelet.
#
# usage: unshare --mount node.sh NUMBER KUBELET_FLAG...
#
# Several nodes share the guest's kernel. Each has its own directories, cgroup, port, and bridge for its pods.

set -euo pipefail
number=$1 node=/nodes/$1

for directory in /etc/cni/net.d /run/containerd /run/netns /var/lib/{cni,containerd,kubelet} /var/log; do
  mkdir -p "$directory" "$node$directory"
  mount --bind "$node$directory" "$directory"
done
mount --make-rshared /

mkdir "/sys/fs/cgroup/node-$number"
for group in /sys/fs/cgroup{,"/node-$number"}; do
  echo '+cpu +cpuset +hugetlb +memory +pids' >"$group/cgroup.subtree_control"
done

cat >/etc/cni/net.d/pods.conflist <<JSON
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{
  "type": "bridge", "bridge": "pods$number", "isDefaultGateway": true,
  "ipam": {"type": "host-local", "subnet": "10.244.$number.0/24"}}]}
JSON
cat >"$node/containerd.toml" <<TOML
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "registry.example.org/sandbox:1"
cni.bin_dir = "/usr/lib/cni"
TOML

# Garbage collection is expensive on an emulated processor.
export GOGC=400
containerd --config "$node/containerd.toml" &
until [[ -S /run/containerd/containerd.sock ]]; do
  kill -0 $!
  sleep 1
done
for archive in /host/images/*.tar; do
  ctr --connect-timeout 5m --namespace k8s.io images import "$archive"
done
exec kubelet --config /host/kubelet.json --kubeconfig /host/kubeconfig.json --cgroup-root "/node-$number" \
  --port $((10250 + number)) --housekeeping-interval 1m "${@:2}"
