#!/usr/bin/env bash
# Validates the chart and deploy/k8s against the Kubernetes schemas:
#   HELM=... KUBECTL_VALIDATE=... KUBE_SCORE=... internal/test/helm/check.sh
# The values in cases/ must be accepted. Those in refused/ must be rejected, with an error that
# contains the text on the file's first line. internal/test/kubernetes installs the chart on a real
# API server of a recent version.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."

# The oldest Kubernetes version that the chart supports, and later ones that it must also work with.
versions=(1.30 1.33 1.36)
# The only one of these versions whose schemas kubectl-validate bundles. The Go tests also decode
# the manifests strictly into the newest version's types.
schemas=1.30
# Intentional kube-score findings: a CPU-throttled leader would miss heartbeats;
# topologySpreadConstraints replace anti-affinity; a pinned image can start while its registry is
# down; the Postgres image runs as user 70.
ignored=(
  --ignore-container-cpu-limit
  --ignore-test statefulset-has-host-podantiaffinity
  --ignore-test deployment-has-host-podantiaffinity
  --ignore-test container-image-pull-policy
  --ignore-test container-security-context-user-group-id
)

chart=deploy/helm/envoy-control
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
failed=0

# render VALUES VERSION [FLAG...]
render() {
  "$HELM" template envoy-control "$chart" --namespace envoy-control --values "$1" --kube-version "$2" "${@:3}"
}

for values in internal/test/helm/cases/*.yaml deploy/helm/plain.yaml "$chart"/values-*.yaml; do
  for version in "${versions[@]}"; do
    "$HELM" lint "$chart" --strict --quiet --kube-version "$version" --values "$values"
    # The output must not depend on the Kubernetes version.
    diff <(render "$values" "${versions[0]}") <(render "$values" "$version")
  done
  # There are no schemas here for custom resources.
  render "$values" "${versions[0]}" --set monitoring.serviceMonitor.enabled=false,monitoring.prometheusRule.enabled=false,httpRoute.enabled=false \
    --set gatewayController.gatewayClass= \
    > "$work/$(basename "$values")"
done

for values in internal/test/helm/refused/*.yaml; do
  want="$(sed -n '1s/^# //p' "$values")"
  if said="$(render "$values" "${versions[0]}" 2>&1)"; then
    echo "$values is not refused" >&2
    failed=1
  elif [[ "$said" != *"$want"* ]]; then
    printf '%s is refused, but not for %s:\n%s\n' "$values" "$want" "$said" >&2
    failed=1
  fi
done

# Never contact a cluster, regardless of the kubectl configuration.
env -u KUBERNETES_SERVICE_HOST KUBECONFIG=/dev/null "$KUBECTL_VALIDATE" --version "$schemas" \
  "$work"/*.yaml deploy/k8s{,-plaintext}/[!k]*.yaml deploy/k8s/example/*.yaml
"$KUBE_SCORE" score --kubernetes-version "v$schemas" --output-format ci "${ignored[@]}" "$work"/*.yaml | { grep -v '^\[\(OK\|SKIPPED\)\]' || true; }
exit "$failed"
