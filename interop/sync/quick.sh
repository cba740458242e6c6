#!/usr/bin/env bash
# Runs the short checks, which need no browser: quick.sh [PROGRAMS]. Needs Node.js and mosquitto-clients.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
programs=$(realpath "${1:-${CARGO_TARGET_DIR:-$here/../../target}/debug}")
cd "$here"
npm install --no-audit --no-fund --no-package-lock --silent

for check in differential server-replicator server-job restore; do
    echo "$check"
    timeout 300 node "$check.mjs" "$programs"
done
