#!/usr/bin/env bash
# Upgrades a cluster one node at a time, the leader last. Stops at the first node that does
# not become healthy again.
#
#   rolling-update.sh --update 'COMMAND {}' [--version V] [--backup DIR]
#   rolling-update.sh --kubernetes --image IMAGE [--chart CHART] [--backup DIR]
#
#   --update CMD    command that upgrades and restarts one node; {} is replaced by its ID:
#                   'ssh {} sudo /usr/local/sbin/update-envoy-control-plane v2.0.0'
#   --version V     skip nodes that already run this build
#   --kubernetes    wait until every pod is available, then let Kubernetes replace the
#                   pods; roll back to the previous image if the rollout stalls
#   --image IMAGE   image with a tag or digest, never latest
#   --chart CHART   required for a Helm release: the chart for "helm upgrade --reuse-values"
#   --namespace NS, --statefulset NAME, --container NAME
#                   defaults: envoy-control, envoy-control, api
#   --backup DIR    take a backup in DIR first (backup.sh)
#   --timeout S     seconds to wait for each node (default 300)
#   --dry-run       show the planned actions without changing anything
#
# Each node is drained first, so that no proxy has to wait. After a failure, rerun the script
# with --version to resume. The script does not raise the feature level: run
# "ecpctl cluster finalize" once you are sure that you will not roll back.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=common.sh
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"

update='' version='' kubernetes=false image='' chart='' backup='' timeout=300
namespace=envoy-control statefulset=envoy-control container=api
while [ $# -gt 0 ]; do
  case $1 in
  --update) valued "$@" && update=$2 && shift 2 ;;
  --version) valued "$@" && version=$2 && shift 2 ;;
  --kubernetes) kubernetes=true && shift ;;
  --image) valued "$@" && image=$2 && shift 2 ;;
  --chart) valued "$@" && chart=$2 && shift 2 ;;
  --namespace) valued "$@" && namespace=$2 && shift 2 ;;
  --statefulset) valued "$@" && statefulset=$2 && shift 2 ;;
  --container) valued "$@" && container=$2 && shift 2 ;;
  --backup) valued "$@" && backup=$2 && shift 2 ;;
  --timeout) valued "$@" && timeout=$2 && shift 2 ;;
  --dry-run) dry_run=true && shift ;;
  -h | --help) usage && exit 0 ;;
  *) misuse "unknown argument $1" ;;
  esac
done
[[ $timeout =~ ^[0-9]+$ ]] || misuse "--timeout must be a whole number of seconds"
if $kubernetes; then
  [ -z "$update" ] || misuse "--update and --kubernetes cannot be combined"
  [[ ${image##*/} == *[:@]?* && $image != *:latest ]] || misuse "--image requires a digest or a tag other than latest"
  need kubectl
  [ -z "$chart" ] || need helm jq
else
  [ -z "$chart" ] || misuse "--chart requires --kubernetes"
  [[ $update == *'{}'* ]] || misuse "--update requires a command that contains {}"
  need ecpctl jq
fi

here=$(dirname "${BASH_SOURCE[0]}")
if [ -n "$backup" ]; then
  run "$here/backup.sh" --to "$backup"
fi

target=statefulset/$statefulset
get() { kubectl --namespace "$namespace" get "$target" -o "jsonpath={$1}"; }
available() { [ "$(get .status.availableReplicas)" = "$(get .spec.replicas)" ]; }
replaced() { run kubectl --namespace "$namespace" rollout status "$target" --timeout="$((timeout * replicas))s"; }

current_image() { get ".spec.template.spec.containers[?(@.name==\"$container\")].image"; }

# deployed_revision prints the revision of the release to roll back to. It must have the running
# image, or the rollback would be a downgrade.
deployed_revision() {
  local revision manifest
  revision=$(helm --namespace "$namespace" history "$release" -o json |
    field 'map(select(.status == "deployed")) | last | .revision') || die "the Helm release $release has no deployed revision"
  manifest=$(helm --namespace "$namespace" get manifest "$release" --revision "$revision") || exit
  [[ $manifest == *"image: $before"$'\n'* ]] ||
    die "$target uses $before, but its Helm release has another image; run helm upgrade once with the new image (with Helm 4, add --force-conflicts)"
  echo "$revision"
}

# Only Helm may change the image of a release. After "kubectl set image", the next upgrade would fail
# with a conflict, or restore the old image.
set_image() {
  if [ -z "$release" ]; then
    run kubectl --namespace "$namespace" set image "$target" "$container=$image"
    return
  fi
  local values="image.repository=${image%:*},image.tag=${image##*:},image.digest="
  if [[ $image == *@* ]]; then
    values="image.repository=${image%@*},image.tag=,image.digest=${image#*@}"
  fi
  run helm --namespace "$namespace" upgrade "$release" "$chart" --reuse-values --set-string "$values" --timeout "${timeout}s"
}

roll_back() {
  if [ -n "$release" ]; then
    # This restores the previous chart too, which the previous image may need.
    run helm --namespace "$namespace" rollback "$release" "$revision" --timeout "${timeout}s"
  else
    # Not "kubectl rollout undo", which could restore older settings too.
    run kubectl --namespace "$namespace" set image "$target" "$container=$before"
  fi
}

by_kubernetes() {
  local before replicas release revision
  replicas=$(get .spec.replicas)
  before=$(current_image)
  [ -n "$before" ] || die "$target has no container $container"
  release=$(get '.metadata.annotations.meta\.helm\.sh/release-name')
  if [ -n "$release" ]; then
    [ -n "$chart" ] || misuse "$target belongs to the Helm release $release; pass its chart with --chart"
    revision=$(deployed_revision)
  elif [ -n "$chart" ]; then
    misuse "$target belongs to no Helm release; omit --chart"
  fi
  if [ "$before" = "$image" ]; then
    say "$target already uses $image"
    replaced
    return
  fi
  # Before version 1.37, Kubernetes replaces the highest pod even if a lower one is
  # down. Two of three voters would then be missing.
  within "$timeout" "not all pods of $target are available; fix that first" available
  if set_image; then
    if replaced; then return; fi
  elif [ "$(current_image)" = "$before" ]; then
    die "the upgrade failed; $target still uses $before"
  fi
  say "the rollout stalled; rolling back to $before"
  roll_back
  replaced
  return 1
}

if $kubernetes; then
  by_kubernetes
  exit
fi

cluster() { ecpctl cluster -o json; }
# authorized exits if the nodes reject the token: waiting would not help, and no node is at fault.
authorized() {
  if [[ $(ecpctl whoami 2>&1) == *'ecpctl: unauthenticated:'* ]]; then
    die "your token is no longer valid; the nodes may still be healthy. Set a new ECP_TOKEN, check \"ecpctl cluster\", and rerun this script"
  fi
}
# finds FILTER...: whether a jq filter is true of the cluster.
finds() {
  local state
  state=$(cluster) || { authorized && return 1; }
  jq -e "$@" <<<"$state" >/dev/null
}
healthy() { finds '.leader != "" and all(.nodes[]; .healthy and (.draining | not))'; }
updated() { finds --arg n "$1" --arg v "$version" "any(.nodes[]; .id == \$n and .build == \$v)"; }
healthy || die "not all nodes are healthy; fix that first (see ecpctl cluster)"

# Upgrade the followers in name order, then the leader, so that there is only one election.
nodes=$(cluster | jq -r '.leader as $l | (.nodes | map(.id) | sort | map(select(. != $l))) + [$l] | .[]')
for node in $nodes; do
  if [ -n "$version" ] && updated "$node"; then
    say "$node already runs $version"
    continue
  fi
  say "upgrading $node"
  run ecpctl cluster drain "$node" --wait --timeout "${timeout}s" || { code=$? && authorized && exit "$code"; }
  # The operator supplies the command as shell code.
  run bash -c "${update//'{}'/$node}"
  if $dry_run; then continue; fi
  within "$timeout" "$node did not become healthy" healthy
  if [ -n "$version" ]; then
    updated "$node" || die "$node restarted but is not running $version"
  fi
done
$dry_run || say "all nodes are upgraded"
