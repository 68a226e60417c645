#!/usr/bin/env bash
# Migrates from one cluster (blue) to a new one (green) without losing a write. You can roll back
# until green starts accepting writes.
#
#   blue-green-deploy.sh deploy   --blue URLS --green URLS --state DIR
#                                 --start 'COMMAND' --switch 'COMMAND'
#   blue-green-deploy.sh rollback (same arguments)
#
#   --blue, --green URLS  the nodes' REST addresses, as for ecpctl --server
#   --state DIR           stores the snapshot and the completed steps, so that a
#                         rerun after a failure resumes where it stopped
#   --start CMD           starts green; it must pass $SNAPSHOT and $FROM_CLUSTER to one
#                         initial member as --restore and --from-cluster. The other nodes ignore
#                         both variables if they inherit them
#   --switch CMD          switches proxy and API traffic to $TO ("green" or "blue"),
#                         for example through a Service selector, a load balancer or DNS
#   --settle S            seconds to wait for the proxies to move to green (default 300)
#   --watch S             seconds to monitor green (default 300); a problem that
#                         lasts 20 s fails the deployment
#   --prometheus URL      also check in Prometheus that fewer than 1% of requests fail
#   --dry-run             show the planned actions without changing anything
#
# deploy makes blue read-only at a known index, and starts green from a backup of at least that
# index. Green gets its own ID and epoch but uses the same archive. The script smoke-tests green,
# makes it read-only, and switches traffic. Once all of blue's proxies have been connected to green
# and synced for the --watch period, green starts accepting writes. Green computes the same resource
# versions, so nothing is resent to proxies. Writes are rejected (503 with Retry-After) from the
# first step to the last, which takes a few minutes.
#
# If a step fails, or you run rollback before the last step, traffic switches back and blue accepts
# writes again. Nothing is lost, because green was read-only. To revert after the last step, run
# deploy with blue and green swapped, and give the old blue new data directories.
#
# Kubernetes example: two releases in one namespace, behind your own Service that selects on
# app.kubernetes.io/instance. A Secret holds at most 1 MiB; a larger snapshot needs a volume.
# Green shares blue's keys and CAs, so that it can decrypt the snapshot and the proxies trust it. If
# blue has no TLS, pass values-plaintext.yaml, and name only the Secrets that blue has.
#   --start 'kubectl -n envoy-control create secret generic seed --from-file="$SNAPSHOT" &&
#            helm -n envoy-control install green deploy/helm/envoy-control --set existingSecret=envoy-control-secrets \
#              --set secretsKey.existingSecret=envoy-control-keys,enrolment.existingSecret=envoy-control-enrolment \
#              --set identity.authorities.nodes.name=envoy-control-nodes,identity.gossipSecret=envoy-control-gossip \
#              --set "identity.restHosts={front.envoy-control.svc}" \
#              --set-string "config.RESTORE=/seed/${SNAPSHOT##*/},config.FROM_CLUSTER=$FROM_CLUSTER" \
#              --set "extraVolumes[0].name=seed,extraVolumes[0].secret.secretName=seed" \
#              --set "extraVolumeMounts[0].name=seed,extraVolumeMounts[0].mountPath=/seed"'
#   --switch 'kubectl -n envoy-control patch service front \
#              -p "{\"spec\":{\"selector\":{\"app.kubernetes.io/instance\":\"$TO\"}}}"'
# ECP_TOKEN must be an admin token that is valid for both clusters.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=common.sh
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
here=$(dirname "${BASH_SOURCE[0]}")

action=${1-} blue='' green='' state='' start='' switch='' settle=300 watch=300 prometheus=''
case $action in
deploy | rollback) shift ;;
-h | --help) usage && exit 0 ;;
*) misuse "the first argument must be deploy or rollback" ;;
esac
while [ $# -gt 0 ]; do
  case $1 in
  --blue) valued "$@" && blue=$2 && shift 2 ;;
  --green) valued "$@" && green=$2 && shift 2 ;;
  --state) valued "$@" && state=$2 && shift 2 ;;
  --start) valued "$@" && start=$2 && shift 2 ;;
  --switch) valued "$@" && switch=$2 && shift 2 ;;
  --settle) valued "$@" && settle=$2 && shift 2 ;;
  --watch) valued "$@" && watch=$2 && shift 2 ;;
  --prometheus) valued "$@" && prometheus=$2 && shift 2 ;;
  --dry-run) dry_run=true && shift ;;
  -h | --help) usage && exit 0 ;;
  *) misuse "unknown argument $1" ;;
  esac
done
for needed in blue green state start switch; do
  [ -n "${!needed}" ] || misuse "--$needed is required"
done
[[ $watch =~ ^[0-9]+$ && $settle =~ ^[0-9]+$ ]] || misuse "--watch and --settle must be whole numbers of seconds"
need ecpctl jq curl

on_blue() { ecpctl --server "$blue" "$@"; }
on_green() { ecpctl --server "$green" "$@"; }
did() { [ -e "$state/$1" ]; }
note() { $dry_run || touch "$state/$1"; }

go_to() { TO=$1 run bash -c "$switch"; }

# tenants SERVERS prints their names.
tenants() { ecpctl --server "$1" get tenants -o json | jq -r '.items[].name'; }

# connected SERVERS prints how many proxies of all tenants are connected.
connected() {
  local tenant all sum=0 n
  all=$(tenants "$1") || return 1
  for tenant in $all; do
    n=$(ecpctl --server "$1" --tenant "$tenant" proxies --status connected -o json | jq '.items | length') || return 1
    sum=$((sum + n))
  done
  echo "$sum"
}

# fleets SERVERS prints how many fleets all tenants have.
fleets() {
  local tenant all sum=0 n
  all=$(ecpctl --server "$1" --strong get tenants -o json | jq -r '.items[].name') || return 1
  for tenant in $all; do
    n=$(ecpctl --server "$1" --tenant "$tenant" --strong get fleets -o json | jq '.items | length') || return 1
    sum=$((sum + n))
  done
  echo "$sum"
}

# require_restored fails if green has started without the backup. It would pass the smoke tests.
require_restored() {
  local blue_fleets green_fleets
  green_fleets=$(fleets "$green")
  [ "$green_fleets" -eq 0 ] || return 0
  blue_fleets=$(fleets "$blue")
  [ "$blue_fleets" -eq 0 ] || die "green has none of blue's fleets; --start must pass \$SNAPSHOT to one initial member as --restore"
}

# settled checks that green has at least as many proxies as blue had, and that all are synced.
settled() {
  local tenant all have
  have=$(connected "$green") && [ "$have" -ge "$(cat "$state/proxies")" ] || return 1
  all=$(tenants "$green") || return 1
  for tenant in $all; do
    on_green --tenant "$tenant" proxies --status connected -o json | jq -e 'all(.items[]; .sync == "synced")' >/dev/null || return 1
  done
}

green_answers() { on_green cluster -o json | jq -e '.leader != "" and all(.nodes[]; .healthy)' >/dev/null 2>&1; }

# fine is the health check that runs after the switch.
fine() {
  settled || { say "some proxies are missing or not synced" && return 1; }
  green_answers || { say "green is not healthy" && return 1; }
  if [ -n "$prometheus" ]; then
    local query='max(job:http_requests_failed:ratio_rate5m{job=~".*green.*"})' ratio
    ratio=$(curl --fail --silent --get --data-urlencode "query=$query" "$prometheus/api/v1/query" | jq -r '.data.result[0].value[1] // "0"')
    jq -en --arg r "$ratio" '($r | tonumber) < 0.01' >/dev/null || { say "the request error ratio is too high: $ratio" && return 1; }
  fi
}

back() {
  did finished && die "cannot roll back because green already accepts writes; run deploy with blue and green swapped"
  if did switched; then go_to blue; fi
  if did read-only; then run on_blue cluster read-only off >&2; fi
  $dry_run || rm -f "$state/switched" "$state/read-only"
  say "rolled back to blue. Before retrying, stop green and remove its data and $state"
}

if [ "$action" = rollback ]; then
  back
  exit 0
fi

if did finished; then
  say "the deployment is already complete"
  exit 0
fi
$dry_run || mkdir -p "$state"
if did green-started && ! did read-only; then
  die "$state belongs to a deployment that was rolled back; remove it and green's data to start again"
fi

# From here on, any failure rolls back to blue.
ended() {
  local code=$?
  trap - EXIT
  if [ $code -ne 0 ]; then
    say "the deployment failed; rolling back"
    back
  fi
  exit $code
}
$dry_run || trap ended EXIT
trap 'exit 130' INT TERM

if ! did read-only; then
  note read-only # before the step: if the script dies during it, the rollback undoes any partial work
  run on_blue cluster read-only on -m "moving to green" >&2
fi

snapshot=$state/blue.snapshot
if ! did blue.snapshot; then
  index=$(on_blue cluster read-only -o json | jq .index)
  say "blue is read-only as of index $index"
  $dry_run || connected "$blue" >"$state/proxies"
  run on_blue backup "$snapshot" --min-index "$index" --verify >&2
fi
if ! did green-started; then
  from=$(on_blue cluster -o json | jq -r .id)
  SNAPSHOT=$snapshot FROM_CLUSTER=$from run bash -c "$start"
  note green-started
fi
if ! did green-tried; then
  $dry_run || within 300 "green did not become healthy" green_answers
  $dry_run || require_restored
  run "$here/run-smoke-tests.sh" --server "$green"
  run on_green cluster read-only on -m "moving from blue" >&2
  note green-tried
fi
if ! did switched; then
  note switched # before the step, as above
  go_to green
fi
if ! $dry_run; then
  within "$settle" "not all proxies connected to green and synced" settled
  say "all proxies are connected to green and synced; watching for $watch s"
  for ((end = SECONDS + watch; SECONDS < end; )); do
    within 20 "green did not recover" fine
    sleep 2
  done
fi
trap - EXIT # green may accept writes from here on, and a rollback would lose them
run on_green cluster read-only off >&2
note finished
say "a restore pauses unfinished rollouts: resume those that 'ecpctl fleets' lists on green, or their fleets refuse changes"
say "green now accepts writes. Blue stays read-only; stop it when you no longer need it"
