name: CI
on:
  push: { branches: [main] }
  pull_request:
permissions: { contents: read }
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  linux:
    strategy:
      fail-fast: false
      matrix: { stage: [lint, test, interop] }
    runs-on: ubuntu-24.04
    # The scripts install packages of Debian 12.
    container: { image: "rust:1.100.1-bookworm", options: --init --shm-size=2g }
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - uses: ./.github/actions/toolchain
      - run: .ci/run ${{ matrix.stage }}

  macos:
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - uses: ./.github/actions/toolchain
      - run: .ci/platforms macos
