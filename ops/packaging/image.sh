# shellcheck shell=bash disable=SC2154
# Builds the image from the staged programs, which replace the stage `build` of the Dockerfile. For ops/release.

# Copies a file of this machine, with the version and the copyright file of its Debian package.
copy_system_file() { # FILE ROOT PATH
    local file package
    file=$(realpath "$1")
    install -D "$file" "$2/$3"
    # dpkg may list a file of /usr/lib under /lib.
    package=$(dpkg-query --search "$file" 2> /dev/null || dpkg-query --search "${file#/usr}")
    copy_notice "${package%: *}" "$2"
}

copy_notice() { # PACKAGE ROOT
    local doc=usr/share/doc/${1%:*}
    install -D -m 644 "/$doc/copyright" "$2/$doc/copyright"
    dpkg-query --show --showformat '${source:Package} ${source:Version}\n' "$1" > "$2/$doc/source"
}

# The libraries that the programs were linked with. Since 2.34, glibc loads no others to resolve names.
copy_libraries() { # ROOT
    local headers library loader
    headers=$(LC_ALL=C "$gnu-readelf" --dynamic --program-headers "$1"/usr/local/bin/*)
    sed -n 's/.*Shared library: \[\(lib.*\)]/\1/p' <<< "$headers" | sort -u | while read -r library; do
        copy_system_file "$("$gnu-gcc" -print-file-name="$library")" "$1" "lib/$library"
    done
    sed -n 's/.*interpreter: \(.*\)]/\1/p' <<< "$headers" | sort -u | while read -r loader; do
        copy_system_file "$("$gnu-gcc" -print-file-name="${loader##*/}")" "$1" "$loader"
    done
}

make_image() {
    local context=$work/$name-image
    local files=$context/out/root
    local buildah=(buildah --root "$work/images" --runroot "$work/run" --storage-driver vfs)
    mkdir -p "$context/out/data" "$files"/{etc/ssl/certs,usr/local,usr/share/doc/banyan,var/lib}
    mkdir -m 700 "$context/out/data/banyan"
    mkdir -m 1777 "$files/tmp"
    cp -r "$work/$name/bin" "$files/usr/local"
    cp "$work/$name"/share/doc/banyan/{LICENSE,NOTICES}* "$files/usr/share/doc/banyan"
    cp --parents /usr/share/common-licenses/{GPL-2,GPL-3,LGPL-2.1,MPL-2.0} "$files"
    copy_libraries "$files"
    # Not this machine's bundle, which may contain private CAs.
    awk 1 /usr/share/ca-certificates/mozilla/*.crt > "$files/etc/ssl/certs/ca-certificates.crt"
    copy_notice ca-certificates "$files"

    # The OCI format has no health check.
    "${buildah[@]}" build --quiet --pull-never --format docker --platform "linux/$arch" --tag "banyan:$version" \
        --timestamp "$SOURCE_DATE_EPOCH" --label "org.opencontainers.image.version=$version" \
        --build-context "build=$context" --file "$root/Dockerfile" "$context" > /dev/null
    "${buildah[@]}" push --quiet "banyan:$version" "docker-archive:$context.tar:banyan:$version"
    "${buildah[@]}" rmi --all > /dev/null
    gzip --no-name < "$context.tar" > "$made/$name-image.tar.gz"
}
