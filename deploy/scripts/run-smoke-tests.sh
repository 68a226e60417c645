#!/usr/bin/env bash
# Smoke-tests a cluster. Checks that each node is ready, knows the leader and has caught up,
# and that a change made on one node is visible on all of them.
#
#   run-smoke-tests.sh [--server URL,URL,...] [--read-only] [--dry-run]
#
#   --server URLS  the nodes, each tested individually (default: ECP_SERVER, or
#                  ECP_SERVERS if that list starts with it)
#   --read-only    skip the checks that write
#   --dry-run      list the checks without running them
#
# Writes go to a temporary tenant, smoke-..., which has no proxies and is deleted afterwards.
# Exit code 0 means that all checks passed. ECP_TOKEN must be an admin token.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=common.sh
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"

writes=true
while [ $# -gt 0 ]; do
  case $1 in
  --server) valued "$@" && ECP_SERVER=$2 && unset ECP_SERVERS && shift 2 ;;
  --read-only) writes=false && shift ;;
  --dry-run) dry_run=true && shift ;;
  -h | --help) usage && exit 0 ;;
  *) misuse "unknown argument $1" ;;
  esac
done
need ecpctl curl jq
IFS=, read -ra servers <<<"$(all_servers)"

passed=0 second=0
# check NAME COMMAND...: its standard error is shown when it fails.
check() {
  local name=$1 output
  shift
  if $dry_run; then
    say "would check: $name"
    return
  fi
  output=$("$@" 2>&1) || die "FAILED: $name"$'\n'"$output"
  passed=$((passed + 1))
  say "ok: $name"
}

ready() {
  # As in ecpctl, an address without a scheme means HTTPS, except on loopback.
  local scheme=https loopback='^(localhost|127(\.[0-9]+){3}|\[::1\])([:/]|$)'
  if [[ $1 =~ $loopback ]]; then scheme=http; fi
  curl --fail --silent --show-error --max-time 5 --proto-default "$scheme" ${ECP_CA:+--cacert "$ECP_CA"} "$1/ready" | jq -e .ready
}

# whole checks that this node sees a leader and that every member is healthy.
whole() {
  ecpctl --server "$1" cluster -o json |
    jq -e '.leader != "" and (.nodes | length > 0) and all(.nodes[]; .healthy)'
}

# Allow ten seconds for a cluster that has just started or is electing a leader.
for server in "${servers[@]}"; do
  check "$server is ready" within 10 "the node is not ready" ready "$server"
  check "$server sees a leader and only healthy nodes" within 10 "the node sees no leader, or an unhealthy node" whole "$server"
  check "$server serves a strongly consistent read" ecpctl --server "$server" --strong get tenants
done

if $writes; then
  tenant="smoke-$(date +%s)-$$"
  export ECP_TENANT=$tenant
  clean() {
    ecpctl delete fleet smoke --force >/dev/null 2>&1 || true
    ecpctl delete tenant "$tenant" >/dev/null 2>&1 || true
  }
  $dry_run || trap clean EXIT
  check "create a tenant" ecpctl create tenant "$tenant"
  check "create a fleet" ecpctl create fleet smoke
  for server in "${servers[@]}"; do
    resource='{"@type": "type.googleapis.com/envoy.config.cluster.v3.Cluster", "name": "smoke", "connect_timeout": "'$((++second))'s"}'
    apply() { ecpctl --server "$server" apply --fleet smoke -m "smoke test" -f - <<<"$resource"; }
    check "apply a change on $server" apply
    for other in "${servers[@]}"; do
      seen() { ecpctl --server "$other" --strong get resources --fleet smoke -o json | jq -e "tostring | contains(\"\\\"${second}s\\\"\")"; }
      check "the change is visible on $other" seen
    done
  done
  check "delete the fleet" ecpctl delete fleet smoke --force
  check "delete the tenant" ecpctl delete tenant "$tenant"
  trap - EXIT
fi
say "$passed checks passed"
