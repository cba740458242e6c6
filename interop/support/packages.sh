# shellcheck shell=bash
# Finds programs and installs packages, for interop/run and the scripts of .ci.

interop=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
# Debian installs mosquitto and nginx there.
PATH=$PATH:/usr/sbin
node_version=26

fail() {
    echo "$*" >&2
    exit 2
}

need() { # PROGRAM [PACKAGE]
    command -v "$1" > /dev/null || fail "$1 is not in PATH: install ${2:-$1}"
}

# Installs Debian packages, each unless its program or file exists. Only CI calls this.
apt_install() { # PROGRAM_OR_FILE:PACKAGE...
    local pair missing=()
    for pair; do
        [[ $pair == /* && -e ${pair%:*} ]] || command -v "${pair%:*}" > /dev/null || missing+=("${pair#*:}")
    done
    [ ${#missing[@]} -gt 0 ] || return 0
    apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}" > /dev/null
}

# Installs a package of conda-forge, and puts its program first in PATH. Its other programs come last.
conda_install() { # PROGRAM PACKAGE...
    local prefix=$interop/.conda/$1
    if [ ! -x "$prefix/bin/$1" ]; then
        need micromamba "micromamba, or $2"
        micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "${@:2}"
    fi
    mkdir -p "$prefix/path"
    ln -sf "$prefix/bin/$1" "$prefix/path"
    PATH=$prefix/path:$PATH:$prefix/bin
}

conda_install_missing() { # PROGRAM:PACKAGE...
    local pair
    for pair; do
        command -v "${pair%:*}" > /dev/null || conda_install "${pair%:*}" "${pair#*:}"
    done
}

has_current_node() {
    node --eval "process.exit(parseInt(process.versions.node) >= $node_version ? 0 : 1)" 2> /dev/null
}

# Debian's Node.js is too old. Only CI calls this.
install_node() {
    has_current_node || conda_install node "nodejs=$node_version"
}

# Does nothing if the manifests have not changed since the last call. Only interop has a lock file: the library and the examples
# get the versions that their users would get.
npm_install() { # FOLDER
    has_current_node || fail "Node.js $node_version or later is not first in PATH: install it"
    need npm
    local command=(install --no-package-lock) manifests=("$1/package.json")
    if [ "$1" -ef "$interop" ]; then
        command=(ci)
        manifests+=("$1/package-lock.json")
    fi
    if ! cat "${manifests[@]}" | cmp -s - "$1/node_modules/.installed"; then
        (cd "$1" && npm "${command[@]}" --no-audit --no-fund --loglevel=error)
        cat "${manifests[@]}" > "$1/node_modules/.installed"
    fi
}

# Installs into interop/.venv, and puts its programs first in PATH.
pip_install() { # PACKAGE...
    need python3 'Python 3.11'
    [ -x "$interop/.venv/bin/pip" ] || python3 -m venv "$interop/.venv"
    PATH=$interop/.venv/bin:$PATH
    pip install --quiet --disable-pip-version-check --no-compile --constraint "$interop/constraints.txt" "$@"
}
