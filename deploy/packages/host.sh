#!/usr/bin/env bash
# Packs the binaries in bin into this machine's packages, in dist/host: .deb if it has dpkg, and
# .rpm otherwise. .goreleaser.yaml defines their contents. "make host-packages" calls it.
#
#   host.sh NFPM
set -euo pipefail
nfpm="${1:?usage: host.sh NFPM}"
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

if [[ "$(uname)" != Linux ]]; then
  echo "$0: the packages are for Linux; run \"make packages\" to cross-compile them" >&2
  exit 1
fi
format=rpm
if type -P dpkg >/dev/null; then format=deb; fi

# This is the snapshot version of .goreleaser.yaml, so that either kind of package upgrades the other.
committed="$(git log -1 --no-show-signature --format=%ct)"
tag="$(git describe --tags --abbrev=0 --match 'v[0-9]*' 2>/dev/null || echo v0.0.0)"
IFS=.- read -r major minor patch prerelease <<<"${tag#v}"
[[ -n "$prerelease" ]] || patch=$((patch + 1))

deploy/packages/prepare.sh
go run ./internal/tools/nfpmconfig "$major.$minor.$patch-dev.$committed" bin/packages

rm -rf dist/host
mkdir -p dist/host
for config in bin/packages/*.yaml; do
  SOURCE_DATE_EPOCH="$committed" "$nfpm" package --config "$config" --packager "$format" --target dist/host
done
