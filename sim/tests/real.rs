//! A one-minute run of faults on real processes, as `banyan-sim real` does for longer.
//!
//! Nodes are killed, paused and damaged on every machine. Faults of links, volumes and clocks need privileges, and are added where the test
//! has them; `interop/run faults` fails without them.
//!
//! `BANYAN_REAL_MINUTES` and `BANYAN_REAL_SEED` change its length and seed.

use std::path::PathBuf;

use banyan_sim::real::{self, Options, RealError};

fn number(variable: &str, default: f64) -> f64 {
    match std::env::var(variable) {
        Ok(text) => text
            .parse()
            .unwrap_or_else(|_| panic!("{variable}={text} is not a number")),
        Err(_) => default,
    }
}

/// The node's program that was built with this test: it is beside the directory of test programs.
fn binary() -> PathBuf {
    let test = std::env::current_exe().expect("the path of this test");
    let profile = test.ancestors().nth(2).expect("the directory of the profile");
    profile.join("banyan")
}

#[tokio::test(flavor = "multi_thread")]
async fn promises_hold_under_faults_of_real_processes() {
    assert!(
        binary().exists(),
        "{} is missing: run `cargo build -p banyan-node` first",
        binary().display()
    );
    for missing in real::missing().expect("a directory for temporary files") {
        println!("WITHOUT {missing}");
    }
    let options = Options {
        minutes: number("BANYAN_REAL_MINUTES", 0.7),
        seed: number("BANYAN_REAL_SEED", 1.0) as u64,
        nodes: 3,
        binary: Some(binary()),
        faults: None,
        measure_failover: None,
        bank: false,
        volume_mib: 128,
        loopback: false,
        keep: false,
    };
    let report = match real::run(&options).await {
        // The machine was temporarily busy, which says nothing about Banyan.
        Err(RealError::Start(reason)) => {
            println!("AGAIN: {reason}");
            real::run(&options).await
        }
        done => done,
    };
    let report = report.expect("a run");
    println!("{report}");
    assert!(report.violations.is_empty(), "{report}");
    assert_eq!(report.unchecked, None, "{report}");
    assert!(report.faults >= 4, "{report}");
    assert!(report.operations.writes >= 100, "{report}");
}
