# shellcheck shell=bash disable=SC2034
# The version and the platforms of a release.

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
source "$root/interop/support/packages.sh"
version=$(sed -n 's/^version = "\(.*\)"$/\1/p' "$root/Cargo.toml")

case $(uname -sm) in
'Linux x86_64') host=linux-amd64 ;;
'Linux aarch64') host=linux-arm64 ;;
'Darwin arm64') host=macos-arm64 ;;
*) host=other ;;
esac

# Sets `platform`, Debian's `arch`, Rust's `target`, the prefix `gnu` of the C tools, the `name` of the platform's
# files, and the `emulator` for its programs, which is empty on that platform itself.
select_platform() { # PLATFORM
    platform=$1 arch=${1#*-} name=banyan-$version-$1 emulator=()
    case $platform in
    linux-amd64) target=x86_64-unknown-linux-gnu ;;
    linux-arm64) target=aarch64-unknown-linux-gnu ;;
    macos-arm64) target=aarch64-apple-darwin ;;
    *) fail "$platform is not a platform: name linux-amd64, linux-arm64 or macos-arm64" ;;
    esac
    [ "${platform%-*}" = "${host%-*}" ] || fail "$platform needs a machine that runs ${platform%-*}"
    gnu=${target/-unknown/}
    if [ "$platform" != "$host" ]; then
        emulator=("qemu-${target%%-*}" -L "/usr/$gnu")
        need "${emulator[0]}" qemu-user
        [ -d "/usr/$gnu/lib" ] || fail "/usr/$gnu/lib is missing: install libc6-dev-$arch-cross"
    fi
}

has_standard_library() { # TARGET
    [ -d "$(rustc --print target-libdir --target "$1")" ]
}
