//! How long the cluster cannot write after its leader was killed under load; and that leader changes block no node.
//!
//! The long form:
//!
//! ```text
//! BANYAN_ROUNDS=20 cargo test --release -p banyan-node --test nodes availability::failover -- --include-ignored --nocapture
//! ```
//!
//! | variable | meaning | short form |
//! |---|---|---|
//! | `BANYAN_ROUNDS` | times that the leader is killed | 3 |
//! | `BANYAN_KEEP` | any value: keep data and logs of the nodes | |

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use banyan_testing::cluster::Cluster;
use banyan_testing::load::{Load, LoadOptions, WriterLog};
use banyan_testing::{OnDrop, number_from_environment, wait};

/// The cluster must acknowledge writes again within this time. The limit detects a broken failover, not a slow machine.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(20);
/// Writes between two kills.
const WRITES_BETWEEN: u64 = 500;

#[test]
fn writes_resume_after_leader_is_killed() {
    let rounds = number_from_environment("BANYAN_ROUNDS", 3);
    let cluster = Cluster::start(3, &[]);
    let mut kills = Vec::new();
    let options = LoadOptions {
        payload_bytes: 128,
        ..LoadOptions::default()
    };
    let writers = Load::run(&cluster, options, |load| {
        for _ in 0..rounds {
            load.wait_until_acknowledged(load.acknowledged() + WRITES_BETWEEN, FAILOVER_TIMEOUT);
            let leader = cluster.wait_for_leader();
            let killed = Instant::now();
            cluster.kill(leader);
            load.wait_until_acknowledged(load.acknowledged() + WRITES_BETWEEN, FAILOVER_TIMEOUT);
            kills.push((killed, Instant::now()));
            cluster.start_node(leader);
        }
    });
    cluster.wait_until_equal();
    let times = acknowledgement_times(&writers);
    let mut gaps: Vec<u128> = kills
        .iter()
        .map(|&(from, to)| longest_gap(&times, from, to).as_millis())
        .collect();
    println!("leader killed {rounds} times, longest time without an acknowledged write, ms: {gaps:?}");
    gaps.sort_unstable();
    println!("p50 {} ms, longest {} ms", gaps[gaps.len() / 2], gaps[gaps.len() - 1]);
}

/// The lease takes 1.8 s here, and the followers wait for at least 3.5 s. A longer pause would close connections, and new ones renew the lease.
#[test]
fn a_leader_that_stood_still_beyond_its_lease_stays_while_the_followers_wait() {
    let cluster = Cluster::start(
        3,
        &[("election_timeout_min_ms", "1700"), ("election_timeout_max_ms", "1800")],
    );
    let term = |node| cluster.status(node).expect("a status").term;
    // A busy machine can lengthen the pause until the followers are right to elect. Such a pause proves nothing.
    let (leader, before) = wait::until("a pause of the intended length", 10 * FAILOVER_TIMEOUT, || {
        cluster.wait_until_equal();
        let leader = cluster.wait_for_leader();
        let began = Instant::now();
        let before = term(leader);
        cluster.pause(leader);
        // The fault itself.
        thread::sleep(Duration::from_millis(1_900));
        cluster.resume(leader);
        cluster.status(leader)?;
        (began.elapsed() < Duration::from_millis(2_400)).then_some((leader, before))
    });
    Load::run(&cluster, LoadOptions::default(), |load| {
        load.wait_until_acknowledged(1, FAILOVER_TIMEOUT);
    });
    assert_eq!(term(leader), before);
}

/// Another leader is elected before the lease of the former one and a timeout have passed, which takes 12 s here.
#[test]
fn a_leader_whose_process_has_ended_is_replaced_at_once() {
    let cluster = Cluster::start(
        3,
        &[("election_timeout_min_ms", "4000"), ("election_timeout_max_ms", "8000")],
    );
    for _ in 0..2 {
        let leader = cluster.wait_for_leader();
        cluster.kill(leader);
        wait::until("another leader", Duration::from_secs(10), || {
            let survivor = cluster.indexes().find(|index| *index != leader)?;
            let status = cluster.status(survivor)?;
            status.leader.filter(|id| *id != cluster.id(leader))
        });
        cluster.start_node(leader);
    }
    cluster.wait_until_equal();
}

/// The leadership moves from node to node while clients poll the status of all nodes; no node may deadlock between a
/// status request and a leader change.
#[test]
#[ignore = "slow"]
fn status_polling_survives_leader_changes() {
    const CHANGES: usize = 20;
    let cluster = Cluster::start(3, &[]);
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        for node in cluster.indexes() {
            let (cluster, is_over) = (&cluster, &is_over);
            for _ in 0..2 {
                scope.spawn(move || {
                    while !is_over.load(Ordering::Relaxed) {
                        let _ = cluster.status(node);
                    }
                });
            }
        }
        let _end = OnDrop(|| is_over.store(true, Ordering::Relaxed));
        for _ in 0..CHANGES {
            let leader = cluster.wait_for_leader();
            let heir = cluster.id((leader + 1) % cluster.size());
            wait::until("another leader", FAILOVER_TIMEOUT, || {
                // Refused while the new leader is behind, or during an election.
                let url = cluster.url(leader, &format!("/v1/cluster/leader?to={heir}"));
                let asked = ureq::post(url).config().timeout_global(Some(FAILOVER_TIMEOUT)).build();
                let _ = asked.send_empty();
                (cluster.leader()? != leader).then_some(())
            });
        }
    });
    cluster.wait_until_equal();
}

fn acknowledgement_times(writers: &[WriterLog]) -> Vec<Instant> {
    let attempts = writers.iter().flat_map(|writer| &writer.attempts);
    let mut times: Vec<Instant> = attempts.filter_map(|attempt| Some(attempt.acknowledged?.at)).collect();
    times.sort_unstable();
    times
}

/// The longest time between two acknowledgements of which the later arrived in `from..to`.
fn longest_gap(times: &[Instant], from: Instant, to: Instant) -> Duration {
    let pairs = times.windows(2).filter(|pair| pair[1] >= from && pair[1] <= to);
    pairs.map(|pair| pair[1] - pair[0]).max().unwrap_or(to - from)
}
