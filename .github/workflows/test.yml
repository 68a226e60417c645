name: Test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
  schedule:
    # Run daily, because new vulnerabilities are published between pushes.
    - cron: "17 4 * * *"

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        include:
          - group: checks
          - group: quick
          # These create network namespaces and install Debian packages.
          - {group: full, root: true}
          - {group: deploy-test, root: true}
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests build the latest release.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - uses: actions/cache@v4
        with:
          path: ~/.cache/envoy-control-plane
          key: >-
            tools-${{ matrix.group }}-${{ hashFiles('internal/tools/tools.mk', 'internal/tools/*.txt',
            'internal/tools/*/package-lock.json', 'internal/test/released/releases.txt') }}
      - if: ${{ !matrix.root }}
        run: .ci/run ${{ matrix.group }}
      - if: ${{ matrix.root }}
        run: sudo env "PATH=$PATH" "HOME=$HOME" CI=true .ci/run ${{ matrix.group }}
      # The caches are saved as the runner's user, who cannot read all of root's files.
      - if: ${{ matrix.root }}
        run: sudo chown -R "$(id -u):$(id -g)" ~/.cache

  vulnerabilities:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: 1.27.x
          check-latest: true
      - run: make vulnerabilities

  image:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: docker/setup-buildx-action@v3
      - uses: docker/build-push-action@v6
        with:
          context: .
          load: true
          tags: envoy-control-plane:test
          build-args: |
            VERSION=${{ github.sha }}
            REVISION=${{ github.sha }}
          cache-from: type=gha
          cache-to: type=gha,mode=max
      - name: It starts, read-only and as nobody, and is small
        run: |
          docker run --rm --read-only envoy-control-plane:test version
          size=$(docker image inspect --format '{{.Size}}' envoy-control-plane:test)
          echo "$size bytes"
          test "$size" -le "$(sed -n 's/^IMAGE_MAX_MB := //p' Makefile)000000"
