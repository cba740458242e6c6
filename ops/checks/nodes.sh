# shellcheck shell=bash disable=SC2154
# Runs unpacked programs as a user would. For ops/check-release.

as_user=(env)
[ $UID -ne 0 ] || as_user=(setpriv --reuid=65534 --regid=65534 --clear-groups)
# Each is the first of three ports.
http=${PORT:-9580}
mqtt=$((http + 3)) peer=$((http + 6))
started=()

start() { # LOG COMMAND...
    timeout --kill-after=30 600 "${as_user[@]}" "${@:2}" > "$work/$1.log" 2>&1 &
    started+=($!)
}

stop_all() {
    [ ${#started[@]} -gt 0 ] || return 0
    kill "${started[@]}" 2> /dev/null || true
    wait "${started[@]}" || true
    started=()
}

eventually() { # COMMAND...
    local deadline=$((SECONDS + 180)) process
    until "$@" > "$work/attempt.log" 2>&1; do
        for process in "${started[@]}"; do
            kill -0 "$process" 2> /dev/null || fail "a node has stopped before \`$*\` succeeded"
        done
        [ $SECONDS -lt $deadline ] || fail "\`$*\` still fails after 180 s"
        sleep 0.5
    done
}

# Otherwise the checks would write to another cluster.
need_free_ports() {
    local port
    for ((port = http; port < peer + 3; port++)); do
        ! (: < "/dev/tcp/127.0.0.1/$port") 2> /dev/null || fail "port $port is in use: PORT selects other ports"
    done
}

# Runs the command in the array `banyanctl`.
ctl() { # NODE ARGUMENT...
    timeout 60 "${as_user[@]}" "${banyanctl[@]}" --endpoint "http://127.0.0.1:$((http + $1 - 1))" "${@:2}"
}

prints() { # TEXT COMMAND...
    local printed
    printed=$("${@:2}") || return
    echo "$printed"
    [[ $printed == *"$1"* ]]
}

digests_are_equal() {
    ctl 1 status --output json |
        jq --exit-status '[.members[].digest] | select(length == 3 and all) | unique | select(length == 1)[0]'
}

# A function runs in a confined process, whose system calls depend on the C library and the architecture.
check_function() {
    echo 'function (doc) { emit(doc.water * 1111) }' > "$work/map.js"
    eventually ctl 1 put plants/ivy '{"water": 3}'
    eventually ctl 1 view set water --filter 'plants/+' --map "$work/map.js"
    eventually prints 3333 ctl 1 view query water
}

check_playground() { # PROGRAMS
    local banyanctl=("$1/banyanctl")
    start playground "$1/banyan" playground --ephemeral --data-dir "$work/data" \
        --http "$http" --mqtt "$mqtt" --peer "$peer"
    check_function
    eventually prints water ctl 3 get plants/ivy
    eventually digests_are_equal
    stop_all
}

# Node 1 is native; nodes 2 and 3 and banyanctl are emulated. Each node leads once.
check_mixed_cluster() { # NATIVE_PROGRAMS EMULATED_PROGRAMS
    local banyanctl=("${emulator[@]}" "$2/banyanctl") banyan=("$1/banyan") node
    for node in 1 2 3; do
        start "node$node" "${banyan[@]}" --data-dir "$work/data/node$node" --bootstrap=true \
            --members "1@127.0.0.1:$peer,2@127.0.0.1:$((peer + 1)),3@127.0.0.1:$((peer + 2))" \
            --http "127.0.0.1:$((http + node - 1))" --mqtt "127.0.0.1:$((mqtt + node - 1))" \
            --peer "127.0.0.1:$((peer + node - 1))"
        banyan=("${emulator[@]}" "$2/banyan")
    done
    # Long values take the vector instructions of checksums and hashes.
    head -c 200000 /dev/urandom > "$work/value"
    for node in 1 2 3; do
        eventually ctl "$node" leader transfer --to "$node"
        eventually ctl "$node" put "files/$node" --file "$work/value"
        eventually ctl "$node" put "küche/$node" '{"heat": 20.1}' --expiry 3600
        eventually ctl "$node" patch "küche/$node" '{"drift": -1.5e-7}'
        eventually prints drift ctl $((node % 3 + 1)) get "küche/$node"
    done
    eventually digests_are_equal
    echo "ok  two emulated $platform nodes and a $host node have the digest $(cat "$work/attempt.log")"
    stop_all
}
