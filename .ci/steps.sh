# shellcheck shell=bash
# The steps that .ci/run and .ci/nightly have in common, and the report of their times.

source "$(dirname "${BASH_SOURCE[0]}")/../interop/support/packages.sh"
# Built once and thrown away: incremental compilation would only cost time and disk space.
export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0}

scratch=$(mktemp -d -t banyan-ci-XXXXXX)
touch "$scratch"/{steps,tests}
trap report EXIT

# Runs COMMAND in a subshell, and records its time. Never call it as a condition: that would switch `set -e` off within it.
step() { # NAME COMMAND...
    echo "== $1"
    (
        # After a failure, the trap sees the local variables of COMMAND.
        step_name=$1 SECONDS=0
        trap 'record "$step_name" $?' EXIT
        "${@:2}"
    )
}

record() { # NAME STATUS
    local outcome=FAILED
    [ "$2" -ne 0 ] || outcome=passed
    printf '%6d s  %s  %s\n' $SECONDS $outcome "$1" >> "$scratch/steps"
}

# The test command of the README, with the time of each test. Only the test programs get the variable that permits this
# option: in the environment of cargo, it would compile dependencies again.
cargo_test() { # [CARGO_OPTION...] -- [TEST_OPTION...]
    cargo --config 'target."cfg(unix)".runner = ["env", "RUSTC_BOOTSTRAP=1"]' test --locked --workspace --no-fail-fast \
        "$@" -Z unstable-options --report-time | tee --append "$scratch/tests" "$scratch/last-tests"
    grep -q '^test result: ok. [1-9]' "$scratch/last-tests" || fail "no test matches: $*"
    rm "$scratch/last-tests"
}

report() {
    [ ! -s "$scratch/steps" ] || echo "== steps, $SECONDS s in all"
    cat "$scratch/steps"
    if [ -s "$scratch/tests" ]; then
        echo '== the slowest tests'
        sed -nE 's/^test (\S+) .*<([0-9.]+)s>$/\2 \1/p' "$scratch/tests" | sort -rn |
            awk 'NR <= 20 { printf "%6d s  %s\n", $1, $2 }'
        awk '/^test result:/ { passed += $4; failed += $6; skipped += $8 }
             END { printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped }' "$scratch/tests"
    fi
    rm -rf "$scratch"
}
