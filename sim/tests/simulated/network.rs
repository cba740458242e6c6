//! Slow networks without other faults, and networks in which only some nodes reach each other.

use std::time::Duration;

use banyan_sim::faults::plan::Plan;
use banyan_sim::run::{self, Outcome, Pulse, RunConfig};
use banyan_sim::scenario;
use banyan_sim::trace::event::Event;

const SECOND_US: u64 = 1_000_000;
/// Duration of the phase without stopped nodes, seconds.
const CALM_S: u64 = 30;
/// From this time on the leader must not change, seconds. At the first start, two nodes may stand for election at once, and 150 ms
/// apart the next election takes another 3 s.
const SETTLED_S: u64 = 10;

fn run_plan(plan: Plan, safety_s: u64) -> Outcome {
    let config = RunConfig {
        plan,
        safety_us: safety_s * SECOND_US,
        bug: None,
    };
    run::run(&config, &Pulse::default())
}

#[test]
#[ignore = "slow"]
fn distant_nodes_elect_one_leader_and_write() {
    for latency_ms in [20, 75, 150] {
        let mut plan = Plan::draw(1);
        plan.classes.clear();
        plan.node_count = 3;
        plan.set_distance(Duration::from_millis(latency_ms));
        let outcome = run_plan(plan, CALM_S);
        assert_eq!(outcome.violation, None, "{latency_ms} ms");
        // Some nodes are stopped afterwards, perhaps the leader.
        let before = outcome.events.iter().filter(|timed| timed.at < CALM_S * SECOND_US);
        let elected = before.filter(|timed| matches!(timed.event, Event::Leads { .. }));
        let last_at = elected.map(|timed| timed.at).max().expect("a leader");
        assert!(
            last_at < SETTLED_S * SECOND_US,
            "{latency_ms} ms: elected at {last_at} us"
        );
        let writes = outcome.coverage.get("acknowledged writes");
        assert!(writes > 100, "{latency_ms} ms: {writes} writes");
    }
}

#[test]
fn a_connected_majority_replaces_a_leader_that_one_of_it_still_hears() {
    let mut plan = Plan::draw(1);
    let scenario = scenario::find("without-leader").expect("a scenario");
    (scenario.turn)(&mut plan);
    assert_eq!(run_plan(plan, 5).violation, None);
}
