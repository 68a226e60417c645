#!/usr/bin/env bash
# Downloads a Go that can build this project into the module cache, and prints the directory of its
# go command. Go 1.21 and later do this automatically, but Debian 12 has Go 1.19. That version can
# still download a toolchain as a module, and verifies it against the checksum database.
set -euo pipefail

version=1.27.5

cd / # An old Go cannot parse our go.mod.
module="golang.org/toolchain@v0.0.1-go$version.$(go env GOHOSTOS)-$(go env GOHOSTARCH)"
go mod download "$module"

# Modules have no file modes.
toolchain="$(go env GOMODCACHE)/$module"
chmod -R a+x "$toolchain/pkg/tool" "$toolchain/bin"
echo "$toolchain/bin"
