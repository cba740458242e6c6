# shellcheck shell=bash disable=SC2034
# Banyan nodes on loopback, for shell scripts. Source packages.sh first.

# Starts three nodes that stop with the calling shell, on 12 ports from PORT. They serve TLS if FOLDER has server.crt and server.key.
# Sets `mqtt`, `mqtts` and `http` to their addresses, separated by commas, and `url` to the first of `http`.
start_cluster() { # FOLDER
    need curl
    local port=${PORT:-28000} deadline=$((SECONDS + 120)) index tls=() members=
    nodes=() mqtt='' mqtts='' http=''
    for index in 0 1 2; do
        mqtt+=${mqtt:+,}127.0.0.1:$((port + index))
        http+=${http:+,}http://127.0.0.1:$((port + 3 + index))
        mqtts+=${mqtts:+,}localhost:$((port + 6 + index))
        members+=${members:+,}$((index + 1))@127.0.0.1:$((port + 9 + index))
    done
    url=${http%%,*}
    trap 'kill "${nodes[@]}" 2> /dev/null && wait "${nodes[@]}" || true' EXIT
    for index in 0 1 2; do
        [ ! -f "$1/server.crt" ] ||
            tls=(--mqtts "127.0.0.1:$((port + 6 + index))" --tls-certificate "$1/server.crt" --tls-key "$1/server.key")
        banyan --data-dir "$1/node-$((index + 1))" --node-id $((index + 1)) --bootstrap --members "$members" --disk-reserve-bytes 0 \
            --mqtt "127.0.0.1:$((port + index))" --http "127.0.0.1:$((port + 3 + index))" --peer "127.0.0.1:$((port + 9 + index))" \
            "${tls[@]}" 2> "$1/node-$((index + 1)).log" &
        nodes+=($!)
    done
    for index in 0 1 2; do
        # The log comes first: if the port is in use, another program would answer the request.
        until grep -qs 'feature level changed' "$1/node-$((index + 1)).log" &&
            curl --silent --fail --output /dev/null "http://127.0.0.1:$((port + 3 + index))/health/ready"; do
            kill -0 "${nodes[index]}" 2> /dev/null && [ $SECONDS -lt $deadline ] ||
                fail "the nodes did not start; PORT selects other ports"$'\n'"$(tail -n 5 "$1"/node-*.log)"
            sleep 0.1
        done
    done
}
