//! The fuzz targets as ordinary functions that panic on a finding.
//!
//! `main.rs` passes these functions to libfuzzer; the tests here run them on their seeds and on the inputs of
//! past findings. See `README.md`.

pub mod apply;
pub mod backup;
pub mod choices;
pub mod command_decode;
pub mod condition;
pub mod connection;
pub mod couch;
pub mod credentials;
pub mod json;
pub mod log_record;
pub mod naive;
pub mod packet_decode;
mod pair;
pub mod record_decode;
pub mod rules;
pub mod seeds;
pub mod topic_filter;
pub mod topic_name;

/// A fuzz target.
pub struct Target {
    /// The name of its module.
    pub name: &'static str,
    /// Runs it on one input.
    pub run: fn(&[u8]),
    /// Returns the inputs to begin with.
    pub seeds: fn() -> Vec<Vec<u8>>,
}

/// Defines [`TARGETS`], and a test for each target.
macro_rules! targets {
    ($($name:ident)*) => {
        /// All targets.
        pub const TARGETS: &[Target] = &[
            $(Target { name: stringify!($name), run: $name::run, seeds: seeds::$name },)*
        ];

        $(#[test] fn $name() {
            replay(stringify!($name), $name::run, &seeds::$name());
        })*
    };
}

targets! {
    apply
    backup
    command_decode
    condition
    connection
    couch
    credentials
    json
    log_record
    packet_decode
    record_decode
    rules
    topic_filter
    topic_name
}

/// Runs a target on its seeds, and on the inputs of past findings (`regressions/TARGET/`). With `BANYAN_FUZZ_CORPUS=1` also on the
/// corpus of `fuzz/run`.
#[cfg(test)]
fn replay(target: &str, run: fn(&[u8]), seeds: &[Vec<u8>]) {
    assert!(!seeds.is_empty());
    seeds.iter().for_each(|seed| run(seed));
    let corpus = std::env::var_os("BANYAN_FUZZ_CORPUS").map(|_| "corpus");
    for folder in corpus.into_iter().chain(["regressions"]) {
        let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR"))
            .join(folder)
            .join(target);
        for file in std::fs::read_dir(folder).into_iter().flatten() {
            run(&std::fs::read(file.unwrap().path()).unwrap());
        }
    }
}
