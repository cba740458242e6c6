name: Toolchain
description: Installs the compiler and the package managers. The scripts install all other tools.
runs:
  using: composite
  steps:
    - shell: bash
      env:
        # Pinned, because warnings are errors and a new compiler has new ones.
        RUST: 1.100.1
      run: |
        rustup toolchain install "$RUST" --no-self-update --profile minimal --component clippy,rustfmt \
          --target aarch64-unknown-linux-gnu,aarch64-apple-darwin
        rustup default "$RUST"
    - if: runner.os == 'Linux'
      shell: bash
      # In a container, the checkout belongs to another user, and Python has no venv.
      run: |
        git config --system --add safe.directory '*'
        apt-get update -qq
        apt-get install -y -qq python3-venv
    - if: runner.os == 'Linux'
      uses: actions/setup-node@v6
      with: { node-version: 26, package-manager-cache: false }
    - if: runner.os == 'Linux'
      uses: mamba-org/setup-micromamba@v3
      with: { init-shell: none, micromamba-binary-path: /usr/local/bin/micromamba }
