#!/usr/bin/env bash
# Runs an envoy-control-plane command, such as doctor or recover, on the volume of a stopped
# node in Kubernetes. It uses a temporary pod with the StatefulSet's image and settings.
#
#   offline.sh [--namespace NS] [--timeout S] [--dry-run] POD COMMAND [ARGUMENT...]
#
#   --namespace NS  default: envoy-control
#   --timeout S     seconds to wait for the command (default 600)
#   --dry-run       print the temporary pod without creating it
#
# In the arguments, Kubernetes replaces $(ADVERTISE_ADDR) with the node's host name.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=common.sh
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"

namespace=envoy-control timeout=600
while [ $# -gt 0 ]; do
  case $1 in
  --namespace) valued "$@" && namespace=$2 && shift 2 ;;
  --timeout) valued "$@" && timeout=$2 && shift 2 ;;
  --dry-run) dry_run=true && shift ;;
  -h | --help) usage && exit 0 ;;
  -*) misuse "unknown argument $1" ;;
  *) break ;;
  esac
done
[[ $timeout =~ ^[0-9]+$ ]] || misuse "--timeout must be a whole number of seconds"
[[ $# -ge 2 && $1 =~ -[0-9]+$ ]] || misuse "a pod, such as envoy-control-0, and a command are required"
need kubectl jq
node=$1 pod=$1-offline statefulset=${1%-*}
shift

kube() { kubectl --namespace "$namespace" "$@"; }

kube get persistentvolumeclaim "data-$node" >/dev/null
running=$(kube get pod "$node" --ignore-not-found -o name)
[ -z "$running" ] || die "pod $node still exists; stop the nodes first, as the runbook NoQuorum describes"

# The pod has no labels, so that no Service sends it traffic.
manifest=$(kube get statefulset "$statefulset" -o json | jq --arg node "$node" --arg pod "$pod" \
  --argjson args "$(printf '%s\n' "$@" | jq -Rn '[inputs]')" '
  {apiVersion: "v1", kind: "Pod", metadata: {name: $pod}, spec: (.spec.template.spec
    | del(.initContainers, .topologySpreadConstraints)
    | .restartPolicy = "Never"
    | .volumes = [{name: "data", persistentVolumeClaim: {claimName: "data-\($node)"}}]
    | .containers |= map(select(.name == "api")
      | del(.startupProbe, .livenessProbe, .readinessProbe, .lifecycle, .ports)
      | .args = $args
      | .env |= map(if .name == "NODE_ID" then {name, value: $node} else . end)
      | .volumeMounts |= map(select(.name == "data"))))}')
if $dry_run; then
  echo "$manifest"
  exit 0
fi

# shellcheck disable=SC2317 # called through within
finished() {
  code=$(kube get pod "$pod" -o 'jsonpath={.status.containerStatuses[?(@.name=="api")].state.terminated.exitCode}')
  [ -n "$code" ]
}

kube create -f - <<<"$manifest" >&2
trap 'kube delete pod "$pod" >&2' EXIT
within "$timeout" "pod $pod has not finished; see kubectl events --namespace $namespace --for pod/$pod" finished
kube logs "$pod" --container api
exit "$code"
