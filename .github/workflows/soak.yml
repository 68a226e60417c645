name: Soak

on:
  schedule:
    - cron: "43 1 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  parts:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v4
      # node-test needs cgroup v1, which hosted runners lack.
      - id: list
        shell: bash
        run: |
          parts="$(make soak-parts | jq -Rnc '[inputs] - ["node-test", "soak-ingress-nginx", "soak-platforms"]')"
          echo "parts=$parts" >> "$GITHUB_OUTPUT"

  soak:
    needs: parts
    runs-on: ubuntu-24.04
    # This includes building the tools and the latest release.
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.parts) }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: ./.github/actions/setup
      # The Test workflow saves these tools. Each is stored under its version, so the newest cache fits.
      - uses: actions/cache/restore@v4
        with:
          path: ~/.cache/envoy-control-plane
          key: tools-full-
          restore-keys: tools-full-
      - run: sudo env "PATH=$PATH" "HOME=$HOME" CI=true .ci/run ${{ matrix.part }}

  # These parts need the nginx modules or the Wine of Debian 12, and create namespaces.
  debian:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        part: [soak-ingress-nginx, soak-platforms]
    container:
      image: golang:1.27-bookworm
      options: --privileged
    steps:
      - uses: actions/checkout@v4
      - run: |
          git config --global --add safe.directory "$PWD"
          apt-get update
          apt-get install --yes --no-install-recommends python3-pip
          .ci/run ${{ matrix.part }}
