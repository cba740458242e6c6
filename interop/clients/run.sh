#!/usr/bin/env bash
# Runs MQTT clients against three nodes. interop/run calls it: run.sh WORK_FOLDER CLIENT...
set -euo pipefail
cd "$(dirname "$0")"
source ../support/packages.sh
source ../support/cluster.sh
work=$1
clients=("${@:2}")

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

start_cluster "$work"
export BANYAN_NODES=$mqtt BANYAN_WS=${http//http:\/\//} BANYAN_TLS=$mqtts BANYAN_CA=$work/ca.crt
failed=()
for client in "${clients[@]}"; do
  case $client in
    mqttjs) run=(node client_mqttjs.mjs) ;;
    mosquitto) run=(bash client_mosquitto.sh) ;;
    libpaho) run=("$work/libpaho") ;;
    *) run=(python "client_$client.py") ;;
  esac
  timeout --foreground 900 "${run[@]}" || failed+=("$client")
done
if [ ${#failed[@]} -gt 0 ]; then
  echo "failed: ${failed[*]}"
  exit 1
fi
echo 'all steps of all clients: ok'
