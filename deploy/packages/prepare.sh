#!/usr/bin/env bash
# Writes the shell completions and man pages of the packages into bin/packages.
# goreleaser (see .goreleaser.yaml) and host.sh call it.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

rm -rf bin/packages
# The man pages show defaults, which must not come from this shell's environment.
unset "${!ECP_@}"
export CGO_ENABLED=0 GOFLAGS="-trimpath -tags=grpcnotrace -gcflags=all=-dwarf=false"

# prepare writes the files for the programs of one package into the directory $1.
prepare() {
  local to="$1" program
  shift
  mkdir -p "$to"/{man,bash,zsh,fish}
  ECP_MANUALS="$to/man" go test -count=1 -vet=off -run 'Manuals$' "${@/#/./cmd/}" >/dev/null
  gzip --best --no-name "$to"/man/*
  for program; do
    go build -o "$to/$program" "./cmd/$program"
    "$to/$program" completion bash > "$to/bash/$program"
    "$to/$program" completion zsh > "$to/zsh/_$program"
    "$to/$program" completion fish > "$to/fish/$program.fish"
    rm "$to/$program"
  done
}

prepare "$PWD/bin/packages" ecpctl envoy-control-plane
prepare "$PWD/bin/packages/agent" ecp-agent
