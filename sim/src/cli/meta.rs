//! `meta`: verifies that a run is reproducible to the byte, and breaks no promise.
//!
//! Each seed runs in two processes. Hash maps of the standard library are seeded anew in every process, memory
//! addresses differ, and `BANYAN_HASH_SEED` guarantees a difference: any dependence on these shows in the traces.

use std::collections::hash_map::RandomState;
use std::ops::Range;
use std::process::{Command, Stdio};

use super::{RunOptions, parse_seeds};

/// Name of the variable whose value differs between the two processes.
const HASH_SEED: &str = "BANYAN_HASH_SEED";

#[derive(Debug, clap::Args)]
pub(super) struct Arguments {
    /// Seeds `A..B`, B excluded
    #[arg(long, value_parser = parse_seeds, default_value = "0..20")]
    seeds: Range<u64>,
    #[command(flatten)]
    options: RunOptions,
}

/// Shifts the hash maps and addresses of this process according to its hash seed.
pub(super) fn scatter() -> Vec<Vec<u8>> {
    let seed: u64 = std::env::var(HASH_SEED)
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or_default();
    // Each hash map of a thread gets the next key, so creating maps shifts the following ones.
    for _ in 0..seed % 1_000 {
        let _counted = RandomState::new();
    }
    (0..seed % 64).map(|size| vec![0; size as usize * 24]).collect()
}

pub(super) fn run(arguments: &Arguments) -> Result<bool, String> {
    let mut all_equal = true;
    for seed in arguments.seeds.clone() {
        let traces = [1, 917].map(|hash_seed| trace_of(seed, hash_seed, &arguments.options));
        let [first, second] = traces;
        let (first, second) = (first?, second?);
        if first == second {
            println!(
                "seed {seed}: {} bytes of trace, identical in both processes",
                first.len()
            );
            continue;
        }
        all_equal = false;
        let place = first.lines().zip(second.lines()).position(|(a, b)| a != b);
        println!("seed {seed}: the traces differ");
        if let Some(line) = place {
            println!("  line {}:", line + 1);
            println!("  {}", first.lines().nth(line).unwrap_or_default());
            println!("  {}", second.lines().nth(line).unwrap_or_default());
        }
    }
    Ok(all_equal)
}

fn trace_of(seed: u64, hash_seed: u64, options: &RunOptions) -> Result<String, String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let output = Command::new(program)
        .arg("replay")
        .arg(seed.to_string())
        .args(options.arguments())
        .env(HASH_SEED, hash_seed.to_string())
        .stderr(Stdio::null())
        .output()
        .map_err(|error| error.to_string())?;
    let trace = String::from_utf8(output.stdout).map_err(|error| error.to_string())?;
    if !output.status.success() {
        // Two equal failures would otherwise pass, and so would two empty traces.
        let (status, last) = (output.status, trace.lines().last().unwrap_or_default());
        return Err(format!(
            "seed {seed} failed ({status}), as `replay {seed}` shows: {last}"
        ));
    }
    Ok(trace)
}
