#!/usr/bin/env bash
# Runs MQTT clients against three nodes. interop/run calls it: run.sh WORK_FOLDER CLIENT...
set -euo pipefail
cd "$(dirname "$0")"
source ../support/packages.sh
work=$1
clients=("${@:2}")
port=${PORT:-28000}

need curl
need openssl
for client in "${clients[@]}"; do
  case $client in
    paho) pip_install paho-mqtt ;;
    aiomqtt | gmqtt) pip_install "$client" ;;
    mqttjs) npm_install "$interop" ;;
    mosquitto) need mosquitto_sub mosquitto-clients ;;
    libpaho) cc -O1 -Wall -o "$work/libpaho" client_libpaho.c -lpaho-mqtt3cs || fail 'install a C compiler and libpaho-mqtt-dev' ;;
    *) fail "clients/$client is not a suite: see interop/clients/README.md" ;;
  esac
done

# An authority and one certificate for all nodes.
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30 -subj '/CN=example' \
  -addext 'keyUsage=critical,keyCertSign' -keyout "$work/ca.key" -out "$work/ca.crt" 2>/dev/null
openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj '/CN=localhost' \
  -keyout "$work/server.key" -out "$work/server.csr" 2>/dev/null
openssl x509 -req -in "$work/server.csr" -CA "$work/ca.crt" -CAkey "$work/ca.key" -CAcreateserial -days 30 \
  -extfile <(printf 'subjectAltName=DNS:localhost,IP:127.0.0.1\nbasicConstraints=critical,CA:FALSE\n') \
  -out "$work/server.crt" 2>/dev/null
chmod 600 "$work/server.key"

# Three nodes.
pids=()
stop() { kill "${pids[@]}" 2>/dev/null && wait "${pids[@]}" 2>/dev/null || true; }
trap stop EXIT
list() { echo "$1:$((port + $2)),$1:$((port + $2 + 1)),$1:$((port + $2 + 2))"; }
members=$(for i in 1 2 3; do printf '"%s@127.0.0.1:%s", ' $i $((port + 8 + i)); done)
for i in 1 2 3; do
  cat >"$work/node$i.toml" <<END
data_dir = "$work/node$i"
node_id = $i
mqtt = ["127.0.0.1:$((port + i - 1))"]
http = ["127.0.0.1:$((port + 2 + i))"]
mqtts = ["127.0.0.1:$((port + 5 + i))"]
peer = "127.0.0.1:$((port + 8 + i))"
tls_certificate = "$work/server.crt"
tls_key = "$work/server.key"
bootstrap = true
members = [${members%, }]
END
  banyan --config "$work/node$i.toml" 2>"$work/node$i.log" &
  pids+=($!)
done
for i in 1 2 3; do
  for try in $(seq 300); do
    curl -fs -o /dev/null "http://127.0.0.1:$((port + 2 + i))/health/ready" && break
    [ "$try" -lt 300 ] || { echo "node $i is not ready:"; tail "$work/node$i.log"; exit 1; }
    sleep 0.1
  done
done

export BANYAN_NODES BANYAN_WS BANYAN_TLS BANYAN_CA=$work/ca.crt
BANYAN_NODES=$(list 127.0.0.1 0)
BANYAN_WS=$(list 127.0.0.1 3)
BANYAN_TLS=$(list localhost 6)
failed=()
for client in "${clients[@]}"; do
  case $client in
    mqttjs) run=(node client_mqttjs.mjs) ;;
    mosquitto) run=(bash client_mosquitto.sh) ;;
    libpaho) run=("$work/libpaho") ;;
    *) run=(python "client_$client.py") ;;
  esac
  timeout --foreground 300 "${run[@]}" || failed+=("$client")
done
if [ ${#failed[@]} -gt 0 ]; then
  echo "failed: ${failed[*]}"
  exit 1
fi
echo 'all steps of all clients: ok'
