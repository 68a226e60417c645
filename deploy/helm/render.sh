#!/usr/bin/env bash
# Renders the plain manifests from the chart into PARENT/k8s and, without TLS, into
# PARENT/k8s-plaintext: one file per template, and a kustomization.yaml that lists them.
#   HELM=... deploy/helm/render.sh PARENT
set -euo pipefail

chart="$(dirname "${BASH_SOURCE[0]}")/envoy-control"
parent="$1"
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT

# render DIRECTORY COMMENT [FLAG...]
render() {
  local into="$parent/$1" templates="$work/$1/envoy-control/templates" file name
  "$HELM" template envoy-control "$chart" --namespace envoy-control --kube-version 1.30 \
    "${@:3}" --values "$chart/../plain.yaml" --skip-tests --output-dir "$work/$1" >/dev/null
  # This hook is only useful before an upgrade, and kubectl cannot order it.
  rm "$templates/voters.yaml"

  mkdir -p "$into"
  rm -f "$into"/*.yaml
  {
    echo "# Rendered from deploy/helm by \`make manifests\`, as are the files that it lists:"
    echo "#   kubectl apply -k deploy/$1"
    echo "# $2"
    echo "# The pods start once you create the Secret (see deploy/k8s/example/secret.yaml). Requires"
    echo "# Kubernetes 1.30 or later."
    echo "apiVersion: kustomize.config.k8s.io/v1beta1"
    echo "kind: Kustomization"
    echo "resources:"
  } > "$into/kustomization.yaml"
  for file in "$templates"/*.yaml; do
    name="$(basename "$file")"
    sed -e '/^# Source: /d' -e '1{/^---$/d}' "$file" > "$into/$name"
    echo "  - $name" >> "$into/kustomization.yaml"
  done
}

render k8s "Uses mTLS. For a cluster that runs without TLS, apply deploy/k8s-plaintext instead."
render k8s-plaintext "Uses no TLS, so any client that can connect can read the proxies' private keys." \
  --values "$chart/values-plaintext.yaml"
