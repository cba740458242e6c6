# The checks of the Rust code; edits nothing. .ci/run also lints scripts and runs other projects' clients.
check: fmt-check clippy doc test

# The test command of the README.
test:
    cargo test --workspace

fmt-check:
    cargo fmt --all --check

clippy:
    cargo clippy --workspace --all-targets --features banyan-bench/criterion -- -D warnings

doc:
    RUSTDOCFLAGS="-D warnings" cargo doc --workspace --no-deps

# Formats and applies what clippy can fix.
fix:
    cargo fmt --all
    cargo clippy --workspace --all-targets --fix --allow-dirty

# One fuzz target for some seconds; fuzz/README.md has the list.
fuzz TARGET SECONDS="60":
    fuzz/run {{TARGET}} {{SECONDS}}

# 100 seeds of the simulator, after a look whether it repeats itself; docs/internals/simulation.md.
sim SEEDS="0..100":
    cargo run --profile sim -p banyan-sim -- meta --seeds 0..3
    cargo run --profile sim -p banyan-sim -- run --seeds {{SEEDS}} --jobs 2

# Seeds that nobody has run yet, as many as an hour allows or so.
sim-long COUNT="1000":
    cargo run --profile sim -p banyan-sim -- meta
    from=$(date +%s); cargo run --profile sim -p banyan-sim -- run --seeds $from..$((from + {{COUNT}})) --jobs 2 --keep-going

# Planted bugs: is each found, by the promise that it breaks?
sim-bugs:
    cargo run --profile sim -p banyan-sim --features planted-bugs -- bugs --jobs 2

# The public compliance suite of JSONPath; CTS is the path of its cts.json.
jsonpath CTS:
    JSONPATH_CTS="$(realpath {{CTS}})" cargo test -p banyan-document --test documents -- --ignored --nocapture

# Licences, advisories, sources (needs cargo-deny).
deny:
    cargo deny check

# target/debian/banyan_*.deb.
deb:
    ops/debian/build

# Three nodes on loopback.
playground:
    cargo run -- playground
