# Makes and tests the files of a release, as artifacts of the run. It publishes nothing.
name: Release
on:
  push: { tags: ["v*"] }
  workflow_dispatch:
permissions: { contents: read }

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - if: github.ref_type == 'tag'
        run: |
          grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml ||
            { echo "::error::the tag $GITHUB_REF_NAME is not the version in Cargo.toml"; exit 1; }

  linux:
    needs: version
    runs-on: ubuntu-24.04
    # Debian 12 determines the oldest glibc that runs the programs. Buildah needs the privileges.
    container: { image: "rust:1.100.1-bookworm", options: --init --privileged }
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - uses: ./.github/actions/toolchain
      - run: ops/packaging/with-tools ops/release
      - run: ops/packaging/with-tools ops/check-release
      - uses: actions/upload-artifact@v6
        with: { name: linux, path: target/packages, if-no-files-found: error }

  macos:
    needs: version
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - uses: ./.github/actions/toolchain
      - run: ops/packaging/with-tools ops/release --platform macos-arm64 archive
      - run: ops/packaging/with-tools ops/check-release
      - uses: actions/upload-artifact@v6
        with: { name: macos, path: target/packages, if-no-files-found: error }
