#!/usr/bin/env bash
# Tries /openapi.json with other projects' tools: run.sh clients, or run.sh fuzz SECONDS.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
banyan=$(realpath "${BANYAN:-${CARGO_TARGET_DIR:-$here/../../target}/debug/banyan}")
port=${PORT:-9480}
url=http://127.0.0.1:$port

work=$(mktemp -d)
env -u BANYAN "$banyan" playground --data-dir "$work/data" --http "$port" --mqtt $((port + 3)) --peer $((port + 6)) > "$work/log" 2>&1 &
playground=$!
trap 'kill $playground || cat "$work/log"; wait; rm -rf "$work"' EXIT
cp -r "$here" "$work/example"
cd "$work/example"
python3 -m venv ../venv
PATH=$work/venv/bin:$PATH
pip install --quiet --disable-pip-version-check --requirement requirements.txt
curl --silent --fail --retry 30 --retry-delay 1 --retry-connrefused --output /dev/null "$url/health/ready"
# If the port is in use, the playground has ended and another program has answered.
kill -0 $playground
curl --silent --fail --output openapi.json "$url/openapi.json"

case ${1:-clients} in
clients)
    openapi-python-client generate --path openapi.json --config python-client.yaml --meta none --output-path banyan_client --fail-on-warning
    ruff check --line-length 120 ./*.py
    mypy --strict --follow-imports silent ./*.py
    python calls.py "$url"

    npm install --no-audit --no-fund --no-package-lock --silent
    npx openapi-typescript openapi.json --output banyan.d.ts
    npm run --silent check
    node calls.mjs "$url"
    ;;
fuzz)
    SCHEMATHESIS_HOOKS=hooks schemathesis run openapi.json --url "$url" --checks all --max-time "${2:-60}"
    ;;
*)
    echo "usage: run.sh clients | fuzz SECONDS" >&2
    exit 2
    ;;
esac
