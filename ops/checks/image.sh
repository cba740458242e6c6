# shellcheck shell=bash disable=SC2154
# Checks the image of the selected platform. For ops/check-release.

# Needs no container: the image's loader starts each program, and must find all libraries in the image.
check_image_files() { # ROOT
    local loader=("${as_user[@]}" "${emulator[@]}" "$1"/lib*/ld-linux* --library-path "$1/lib") program
    for program in "$1"/usr/local/bin/{banyan,banyanctl}; do
        "${loader[@]}" --list "$program" > libraries.log
        ! grep ' => ' libraries.log | grep -vF " => $1/" || fail 'the image lacks these libraries'
        prints "$version" "${loader[@]}" "$program" --version > /dev/null
    done
    [ "$(stat --format=%a "$1"/{tmp,var/lib,var/lib/banyan} | xargs)" = '1777 755 700' ]
    grep --quiet CERTIFICATE "$1/etc/ssl/certs/ca-certificates.crt"
}

check_container() { # UNCOMPRESSED_FILE
    need buildah
    local buildah=(timeout 120 buildah --root "$work/images" --runroot "$work/run" --storage-driver vfs) container
    container=$("${buildah[@]}" from --quiet "docker-archive:$1")
    if "${buildah[@]}" run --network none "$container" banyan --version > container.log 2>&1; then
        echo "ok  the $platform image prints its version in a container"
    elif grep --quiet -Ei 'cgroup|operation not permitted' container.log; then
        echo "NOT RUN  a container, which this machine does not permit: $(head -n 1 container.log)"
    else
        fail "the $platform image does not start"
    fi
    "${buildah[@]}" rmi --all --force > /dev/null
}

check_image() { # FILE
    local image=$work/image-$arch
    mkdir -p "$image/root"
    # Buildah 1.28 cannot read the compressed file.
    gzip --decompress < "$1" > "$image.tar"
    tar -xf "$image.tar" -C "$image"
    jq -e --arg arch "$arch" '.architecture == $arch and (.config | .User == "65532:65532" and .Healthcheck)' \
        "$image/$(jq -r '.[0].Config' "$image/manifest.json")" > /dev/null
    tar -xpf "$image/$(jq -r '.[0].Layers[0]' "$image/manifest.json")" -C "$image/root"
    check_image_files "$image/root"
    echo "ok  the programs of the $platform image start with its libraries"
    [ "$platform" != "$host" ] || check_container "$image.tar"
}
