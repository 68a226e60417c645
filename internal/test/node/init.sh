#!/usr/bin/env bash
# PID 1 of the node: isolates it from the host, starts the cluster and runs the command of run.sh.
set -euo pipefail
if (($$ != 1)); then
  echo "use run.sh, which creates the namespaces" >&2
  exit 1
fi
here="$(dirname "${BASH_SOURCE[0]}")" work="$1" debian="$2"
shift 2
node=192.0.2.2 client=192.0.2.1

# cover FILE TEXT hides a file behind a plain one.
cover() {
  echo "$2" >"/run/node/${1##*/}"
  mount --bind "/run/node/${1##*/}" "$1"
}

# Mounted again in the cgroup namespace, each hierarchy has the node's cgroup as its root.
hierarchies="$(findmnt --raw --noheadings --types cgroup,cgroup2 --output TARGET,FSTYPE,FS-OPTIONS)"
umount --no-mtab --recursive /sys/fs/cgroup
mount --no-mtab -t sysfs -o ro sysfs /sys
mount --no-mtab -t tmpfs tmpfs /sys/fs/cgroup
while read -r target type options; do
  mkdir "$target"
  mount --no-mtab -t "$type" -o "$options" "$type" "$target"
done <<<"$hierarchies"

mount --no-mtab -t tmpfs -o mode=755 tmpfs /run
mkdir /run/node "$work/lib" "$work/log"
mount --bind "$work/lib" /var/lib
mount --bind "$work/log" /var/log
mount --bind /dev/null /dev/kmsg

# The kubelet writes these host-wide sysctls unless they already have its values.
for dir in kernel vm fs; do
  mount --bind -o ro "/proc/sys/$dir" "/proc/sys/$dir"
done
cover /proc/sys/kernel/panic 10
cover /proc/sys/kernel/panic_on_oops 1
cover /proc/sys/kernel/keys/root_maxkeys 1000000
cover /proc/sys/kernel/keys/root_maxbytes 25000000
cover /proc/sys/vm/overcommit_memory 1
cover /proc/sys/vm/panic_on_oom 0

hostname node
cover /etc/hosts "127.0.0.1 localhost node"
cover /etc/resolv.conf "nameserver 127.0.0.1"
# unshare has made the mounts private, so they are now shared only with the containers.
mount --make-rshared /

# The node's default route ends in the client's namespace, which has no other link.
ip netns attach node 1
ip netns add client
ip -batch - <<EOF
link set lo up
link add eth0 type veth peer name eth0 netns client
address add $node/24 dev eth0
link set eth0 up
route add default via $client
EOF
ip -netns client -batch - <<EOF
link set lo up
address add $client/24 dev eth0
link set eth0 up
route add 10.96.0.0/14 via $node
EOF
echo 1 >/proc/sys/net/ipv4/ip_forward
echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables

export KUBECONFIG=/run/node/kubeconfig KUBECACHEDIR=/run/node/cache CONTAINERD_ADDRESS=/run/containerd/containerd.sock
# shellcheck source-path=SCRIPTDIR source=cluster.sh
(source "$here/cluster.sh") >/var/log/start.log 2>&1
ECP_REAL_NODE=1 nsenter --net=/run/netns/client "$@"
