name: Test

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    # Run daily, because new vulnerabilities are published between pushes.
    - cron: "17 4 * * *"

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true

jobs:
  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          # api-check reads earlier releases.
          fetch-depth: 0
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - uses: actions/cache@v4
        with:
          path: ~/.cache/envoy-control-plane
          key: tools-lint-${{ hashFiles('deploy/local/tools.mk') }}
      - run: make lint api-check generate-check deploy-check

  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - uses: actions/setup-python@v5
        with:
          python-version: "3.12"
      - uses: actions/cache@v4
        with:
          path: ~/.cache/envoy-control-plane
          key: tools-test-${{ hashFiles('deploy/local/tools.mk', 'deploy/local/*requirements*.txt') }}
      - run: make test test-thorough test-race

  # Runs as root, because the tests create network namespaces and install Debian packages.
  test-long:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade test builds an earlier commit.
          fetch-depth: 0
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - uses: actions/setup-python@v5
        with:
          python-version: "3.12"
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: |
          git config --global --add safe.directory "$PWD"
          sudo env "PATH=$PATH" "HOME=$HOME" CI=true make coverage test-long deploy-test

  vulnerabilities:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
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
