//! Passes the target that `BANYAN_FUZZ_TARGET` names to libfuzzer. `fuzz/run` builds and starts this program.
#![no_main]

use std::sync::LazyLock;

use banyan_fuzz::{TARGETS, Target, seeds};

static TARGET: LazyLock<&Target> = LazyLock::new(|| {
    let name = std::env::var("BANYAN_FUZZ_TARGET").expect("start this program with fuzz/run");
    TARGETS
        .iter()
        .find(|target| target.name == name)
        .expect("a target of fuzz/README.md")
});

libfuzzer_sys::fuzz_target!(init: seeds::write((TARGET.seeds)()), |data: &[u8]| (TARGET.run)(data));
