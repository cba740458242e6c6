name: Nightly
on:
  schedule: [{ cron: "17 2 * * *" }]
  workflow_dispatch:
permissions: { contents: read }

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      stages: ${{ steps.list.outputs.stages }}
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - id: list
        shell: bash
        run: .ci/nightly --list | jq --raw-input --null-input --raw-output '"stages=\([inputs])"' >> "$GITHUB_OUTPUT"

  stage:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        stage: ${{ fromJSON(needs.list.outputs.stages) }}
    runs-on: ubuntu-24.04
    # Some stages create namespaces and mounts.
    container: { image: "rust:1.100.1-bookworm", options: --init --privileged --shm-size=2g }
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false, fetch-depth: 0 }
      - uses: ./.github/actions/toolchain
      - run: .ci/nightly "$STAGE"
        env:
          STAGE: ${{ matrix.stage }}

  advisories:
    runs-on: ubuntu-24.04
    container: rust:1.100.1-bookworm
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - uses: ./.github/actions/toolchain
      - run: ops/packaging/with-tools .ci/platforms advisories
