# shellcheck shell=bash
# Stand-ins for the commands of the manual that need a compiler, root or another machine. Each refuses uses that it does not model.

unsupported() {
    echo "interop/manual/stand-ins.sh does not support: $*" >&2
    return 1
}

# target/debug already links to the programs.
cargo() {
    case $* in
        build) ;;
        "run -- "*) target/debug/banyan "${@:3}" ;;
        *) unsupported cargo "$@" ;;
    esac
}

chown() { [[ $* == "-R root:banyan "* ]] || unsupported chown "$@"; }

# A machine is a folder, with the directories that the Debian package creates.
ssh() (
    [[ $1 == root@127.0.0.[123] ]] || unsupported ssh "$@" || exit
    mkdir -p "$HOME/$1"/{etc,var/lib}/banyan && cd "$HOME/$1" || exit
    unset "${!BANYAN_@}"
    eval "${*:2}"
)

systemctl() {
    case $* in
        "enable --now banyan") ;;
        "restart banyan") kill "$(<node.pid)" && flock node.running true || return ;;
        *) unsupported systemctl "$@" || return ;;
    esac
    # The node inherits the lock, which is therefore released when the node has exited.
    flock --no-fork node.running banyan --config etc/banyan/banyan.toml </dev/null >>node.log 2>&1 &
    echo $! >node.pid
}
