name: Set up
description: Install the programs that .ci/run needs.

runs:
  using: composite
  steps:
    # go.mod names the oldest supported version, which lacks the security fixes.
    - uses: actions/setup-go@v5
      with:
        go-version: 1.27.x
        check-latest: true
    - uses: actions/setup-python@v5
      with:
        python-version-file: .python-version
    - uses: actions/setup-node@v4
      with:
        node-version: 26
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - name: Let root use the checkout
      shell: bash
      run: git config --global --add safe.directory "$PWD"
