#!/usr/bin/env bash
# Runs a command, or a shell, beside an empty single-node Kubernetes cluster with the real kubelet,
# containerd, kube-proxy and CoreDNS. kube-router's firewall enforces NetworkPolicies. Needs root,
# Debian 12 and cgroup v1.
#
#   internal/test/node/run.sh [COMMAND...]
#
# The command is a client outside the cluster, with routes only to the node, its pods and its
# Services. It has kubectl, helm and ctr, and can load images with image.sh. The node ends with the
# command, and this script fails if the host's sysctls, mounts, cgroups, links or firewall have changed.
set -euo pipefail
here="$(dirname "$(realpath "${BASH_SOURCE[0]}")")"

if ((EUID != 0)) || [[ ! -e /sys/fs/cgroup/cpuset/tasks ]]; then
  echo "the Kubernetes node needs root and cgroup v1" >&2
  exit 1
fi
tools="$(make --no-print-directory -s -C "$here/../../.." kubelet)"
read -r servers kubelet debian helm router <<<"$tools"

# The current cgroup in each hierarchy.
parents=()
while IFS=: read -r _ controllers path; do
  hierarchy="${controllers#name=}"
  hierarchy="/sys/fs/cgroup/${hierarchy:-unified}"
  [[ ! -d "$hierarchy" ]] || parents+=("$hierarchy$path")
done </proc/self/cgroup
cgroup="ecp-node-$$"

# Omits counters, and the cgroups of other nodes. Some sysctls cannot be read until they are set.
host_state() {
  find /proc/sys -type f -perm -600 ! -name ns_last_pid ! -name stat_refresh -exec grep -sH '' {} + || true
  cat /proc/self/mountinfo
  find "${parents[@]}" -name 'ecp-node-*' ! -name "$cgroup" -prune -o -type d -print | sort
  ip -brief link
  local -x LD_LIBRARY_PATH="$debian/usr/lib/x86_64-linux-gnu"
  "$debian/usr/sbin/nft" list chains
  "$debian/usr/sbin/ipset" list -name
}

finish() {
  local code=$? parent
  trap '' INT TERM
  # unshare takes the node's PID 1 with it, and that ends every other process.
  jobs -pr | xargs -r kill -KILL || true
  for parent in "${parents[@]}"; do
    for _ in {1..60}; do
      [[ -d "$parent/$cgroup" ]] || break
      find "$parent/$cgroup" -type d -delete 2>/dev/null || sleep 0.5
    done
  done
  if ! diff "$work/host" <(host_state) >&2; then
    echo "the host has changed while the Kubernetes node ran" >&2
    code=1
  fi
  if ((code == 0)); then
    rm -rf "$work"
  else
    rm -rf "${work:?}/lib"
    echo "the logs of the Kubernetes node are in $work/log" >&2
  fi
  exit "$code"
}

work="$(mktemp -d --tmpdir ecp-node.XXXXXX)"
host_state >"$work/host"
trap finish EXIT
trap 'exit 130' INT TERM
(
  for parent in "${parents[@]}"; do
    mkdir "$parent/$cgroup"
    for file in cpuset.cpus cpuset.mems; do
      [[ ! -e "$parent/$file" ]] || cat "$parent/$file" >"$parent/$cgroup/$file"
    done
    # By default, a busy host would give the whole cluster the CPU time of one thread.
    [[ ! -e "$parent/cpu.shares" ]] || echo 8192 >"$parent/$cgroup/cpu.shares"
    echo "$BASHPID" >"$parent/$cgroup/cgroup.procs"
  done
  export PATH="$servers:$kubelet:$helm:$router:$debian/usr/bin:$debian/usr/sbin:$PATH" no_proxy='*' NO_PROXY='*'
  exec setpriv --pdeathsig KILL unshare --cgroup --mount --net --uts --ipc --pid --mount-proc --kill-child \
    "$here/init.sh" "$work" "$debian" "${@:-bash}"
) <&0 &
wait $!
