//! Fixed seeds of each scenario. `.ci/nightly seeds` runs new ones.

use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use banyan_sim::faults::plan::Class;
use banyan_sim::invariants::coverage::{
    BANK_TRANSFERS, Coverage, LEADER_CHANGES, LISTED_GROWTHS, LISTED_RECOVERIES, LISTED_REPLACEMENTS, LISTED_SHRINKS,
    MESH_CONFLICTS, MESH_RESTORES, MESH_RESUMED_SYNCS, MESH_TRANSFERS, ORIGIN_RESENDS, REFUSED_CLONES,
    REFUSED_CORRUPTIONS, REFUSED_READS, REFUSED_ROLLBACKS, REPLACED_STATES, REQUIRED_OF_ALERTS, REQUIRED_OF_FLEET,
    REQUIRED_OF_FOUNDING, REQUIRED_OF_HISTORY, REQUIRED_OF_LINKS, REQUIRED_OF_QUERIES, SNAPSHOT_INSTALLS,
    SPLIT_BATCHES, VIEW_CHANGE_OVERS, VIEW_COPIES, VIEW_PAIRS, VIEW_QUERIES,
};
use banyan_sim::{apart, combined};

/// Together these contain every event in [`MUST_SEE`]. Rarer events are required of a set of a hundred seeds
/// ([`banyan_sim::invariants::coverage::REQUIRED`]).
const FIXED: Range<u64> = 8..16;
const MUST_SEE: [&str; 5] = [
    LEADER_CHANGES,
    SNAPSHOT_INSTALLS,
    ORIGIN_RESENDS,
    REFUSED_CORRUPTIONS,
    REFUSED_READS,
];
/// Number of concurrent seeds, each in a separate process.
const JOBS: u64 = 2;
/// Seeds in which a scenario may search for a missing event.
const FURTHER_SEEDS_MAX: u64 = 30;

/// Runs `seeds` with `minutes` of faults each. They must break no promise, and together contain each of `events`.
fn check_seeds(seeds: Range<u64>, minutes: &str, events: &[&str]) {
    let arguments = ["--minutes", minutes];
    let next = AtomicU64::new(seeds.start);
    let seen = Mutex::new((Coverage::default(), Vec::new()));
    std::thread::scope(|scope| {
        for _ in 0..JOBS {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= seeds.end {
                        return;
                    }
                    let program = Path::new(env!("CARGO_BIN_EXE_banyan-sim"));
                    let told = apart::run(program, seed, &arguments).expect("the simulator runs");
                    let mut seen = seen.lock().expect("no thread panics here");
                    seen.0.merge(&told.coverage);
                    seen.1.extend(told.violation.map(|violation| {
                        let text = violation.text;
                        format!(
                            "{text}\nagain: cargo run --profile sim -p banyan-sim -- replay {seed} --minutes {minutes}"
                        )
                    }));
                }
            });
        }
    });
    let (coverage, broken) = seen.into_inner().expect("no thread panics here");
    for (name, count) in coverage.iter() {
        println!("  {name:<26} {count:>8}");
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
    let never: Vec<_> = events.iter().filter(|name| coverage.get(name) == 0).collect();
    assert!(never.is_empty(), "these seeds never contained {never:?}");
}

/// Runs the simulator, which must report success.
fn simulate(arguments: &[&str]) {
    let output = Command::new(env!("CARGO_BIN_EXE_banyan-sim"))
        .args(arguments)
        .output()
        .expect("the simulator starts");
    let printed = String::from_utf8_lossy(&output.stdout);
    println!("{printed}");
    assert!(output.status.success(), "{arguments:?} failed:\n{printed}");
}

/// Runs short seeds of `scenario`, which must break no promise.
fn run_scenario(scenario: &str, seeds: Range<u64>) -> Coverage {
    let program = Path::new(env!("CARGO_BIN_EXE_banyan-sim"));
    let mut coverage = Coverage::default();
    for seed in seeds {
        let ran = apart::run(program, seed, &["--scenario", scenario, "--minutes", "0.3"]).expect("the simulator runs");
        assert_eq!(ran.violation.map(|violation| violation.text), None, "seed {seed}");
        coverage.merge(&ran.coverage);
    }
    coverage
}

/// Runs `seeds`, and further ones until each of `events` has occurred: any change of timing in a node changes the events of a seed.
fn cover_scenario(scenario: &str, seeds: Range<u64>, events: &[&str]) {
    let mut further = seeds.end..seeds.end + FURTHER_SEEDS_MAX;
    let mut coverage = run_scenario(scenario, seeds);
    while let Some(missing) = events.iter().find(|name| coverage.get(name) == 0) {
        let seed = further
            .next()
            .unwrap_or_else(|| panic!("these seeds contain no {missing}"));
        coverage.merge(&run_scenario(scenario, seed..seed + 1));
    }
}

#[test]
#[ignore = "slow"]
fn the_bank_keeps_its_balances() {
    assert!(run_scenario("bank", 0..3).get(BANK_TRANSFERS) >= 100);
}

#[test]
#[ignore = "slow"]
fn interrupted_batches_are_applied_once() {
    cover_scenario("interrupted", 0..1, &[SPLIT_BATCHES]);
}

#[test]
#[ignore = "slow"]
fn views_equal_the_model() {
    cover_scenario(
        "views",
        0..2,
        &[VIEW_QUERIES, VIEW_PAIRS, VIEW_COPIES, VIEW_CHANGE_OVERS],
    );
}

#[test]
#[ignore = "slow"]
fn histories_equal_the_log() {
    cover_scenario("history", 0..3, REQUIRED_OF_HISTORY);
}

#[test]
#[ignore = "slow"]
fn emptied_disks_found_no_second_cluster() {
    cover_scenario("founding", 3..5, REQUIRED_OF_FOUNDING);
}

#[test]
#[ignore = "slow"]
fn rollbacks_and_clones_are_refused() {
    cover_scenario("copies", 0..1, &[REFUSED_ROLLBACKS, REFUSED_CLONES]);
}

#[test]
#[ignore = "slow"]
fn damaged_states_are_replaced() {
    cover_scenario("rot", 0..1, &[REPLACED_STATES]);
}

#[test]
#[ignore = "slow"]
fn a_cluster_follows_its_list() {
    cover_scenario(
        "listed",
        0..2,
        &[LISTED_GROWTHS, LISTED_SHRINKS, LISTED_REPLACEMENTS, LISTED_RECOVERIES],
    );
}

#[test]
#[ignore = "slow"]
fn a_fleet_loses_nothing_without_a_notice() {
    cover_scenario("fleet", 0..2, REQUIRED_OF_FLEET);
}

#[test]
#[ignore = "slow"]
fn each_state_of_a_live_result_was_true() {
    cover_scenario("queries", 0..1, REQUIRED_OF_QUERIES);
}

#[test]
#[ignore = "slow"]
fn each_transition_of_an_alert_has_a_cause() {
    cover_scenario("alerts", 1..2, REQUIRED_OF_ALERTS);
}

/// Two of five nodes, one of them the leader, are cut off or behind each kind of firewall.
#[test]
#[ignore = "slow"]
fn a_majority_works_beside_a_lasting_fault() {
    run_scenario("lasting", 6..10);
}

#[test]
#[ignore = "slow"]
fn a_mesh_converges_and_repeats_itself() {
    cover_scenario(
        "mesh",
        1..2,
        &[MESH_CONFLICTS, MESH_RESUMED_SYNCS, MESH_RESTORES, MESH_TRANSFERS],
    );
    simulate(&["meta", "--scenario", "mesh", "--minutes", "0.1", "--seeds", "0..1"]);
}

#[test]
#[ignore = "slow"]
fn links_keep_their_promises_with_images_and_another_broker() {
    cover_scenario("links", 0..8, REQUIRED_OF_LINKS);
}

#[test]
#[ignore = "slow"]
fn combined_features_keep_their_promises() {
    let events = combined::required_events();
    cover_scenario("combined", 0..2, &Vec::from_iter(events.iter().map(String::as_str)));
    simulate(&["meta", "--scenario", "combined", "--minutes", "0.1", "--seeds", "0..1"]);
}

/// The kinds come from the product's tables, and the counts from the log of a run. So a new kind fails here until a feature of the
/// scenario `combined` uses it. One short seed with all features and no faults is usually enough.
#[test]
fn each_kind_of_operation_and_definition_is_applied() {
    let program = Path::new(env!("CARGO_BIN_EXE_banyan-sim"));
    let mut arguments = vec!["--scenario", "combined", "--minutes", "0.15"];
    arguments.extend(Class::ALL.iter().flat_map(|(class, _)| ["--without", class.name()]));
    let mut missing = combined::kind_events();
    for seed in (0..3).map(|number| number * combined::ALL_EVERY) {
        let ran = apart::run(program, seed, &arguments).expect("the simulator runs");
        assert_eq!(ran.violation.map(|violation| violation.text), None, "seed {seed}");
        missing.retain(|event| ran.coverage.get(event) == 0);
        if missing.is_empty() {
            return;
        }
    }
    panic!("no run has applied {missing:?}: use them in a file of sim/src/combined/features");
}

/// `.ci/nightly planted-bugs` searches for all of them.
#[test]
#[ignore = "slow"]
fn a_planted_bug_is_found() {
    simulate(&["bugs", "--bases", "1", "P-half"]);
}

/// Short enough for a build without optimisation.
#[test]
fn four_seeds_break_no_promise() {
    check_seeds(8..12, "0.25", &[LEADER_CHANGES, ORIGIN_RESENDS, "acknowledged writes"]);
}

#[test]
fn one_seed_repeats_itself() {
    simulate(&["meta", "--minutes", "0.1", "--seeds", "3..4"]);
}

#[test]
fn a_failed_run_does_not_count_as_repeated() {
    let mut meta = Command::new(env!("CARGO_BIN_EXE_banyan-sim"));
    let output = meta
        .args(["meta", "--minutes", "0.1", "--seeds", "3..4", "--bug", "P-half"])
        .output();
    let output = output.expect("the simulator starts");
    let complaint = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && complaint.contains("seed 3 failed"),
        "{output:?}"
    );
}

#[test]
#[ignore = "slow"]
fn seeds_repeat_themselves() {
    simulate(&["meta", "--minutes", "0.2", "--seeds", "0..3"]);
}

#[test]
#[ignore = "slow"]
fn seeds_break_no_promise() {
    check_seeds(FIXED, "0.5", &MUST_SEE);
}
