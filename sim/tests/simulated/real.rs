//! A one-minute run of faults on real processes, as `banyan-sim real` does for longer.
//!
//! Nodes are killed, paused and damaged on every machine. Faults of links, volumes and clocks need privileges, and are added where the test
//! has them; `interop/run faults` fails without them.
//!
//! `BANYAN_REAL_MINUTES` and `BANYAN_REAL_SEED` change its length and seed.

use banyan_sim::real::{self, Options};
use banyan_testing::programs;

fn number(variable: &str, default: f64) -> f64 {
    match std::env::var(variable) {
        Ok(text) => text
            .parse()
            .unwrap_or_else(|_| panic!("{variable}={text} is not a number")),
        Err(_) => default,
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs an idle machine"]
async fn promises_hold_under_faults_of_real_processes() {
    assert!(
        programs::banyan().exists(),
        "{} is missing: run `cargo build -p banyan-node` first",
        programs::banyan().display()
    );
    for missing in real::missing().expect("a directory for temporary files") {
        println!("WITHOUT {missing}");
    }
    let options = Options {
        minutes: number("BANYAN_REAL_MINUTES", 0.7),
        seed: number("BANYAN_REAL_SEED", 1.0) as u64,
        nodes: 3,
        binary: Some(programs::banyan()),
        faults: None,
        measure_failover: None,
        bank: false,
        volume_mib: 128,
        loopback: false,
        keep: false,
    };
    let report = real::run(&options).await.expect("a run");
    println!("{report}");
    assert!(report.violations.is_empty(), "{report}");
    assert_eq!(report.unchecked, None, "{report}");
    assert!(report.faults >= 4, "{report}");
    assert!(report.operations.writes >= 100, "{report}");
}
