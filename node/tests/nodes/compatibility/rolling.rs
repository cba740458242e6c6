//! A rolling upgrade under writes, from the program of the previous version:
//!
//! ```text
//! BANYAN_BEFORE=…/banyan cargo test --workspace --test nodes compatibility::rolling -- --ignored --nocapture
//! ```

use banyan_core::feature::FeatureLevel;
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::evidence::{Evidence, read_state};
use banyan_testing::load::{Load, LoadOptions};
use banyan_testing::{banyanctl, wait};

use super::SETTINGS;

/// One term shows that the voters have understood the transfer, and have not waited for the lease.
fn hand_over(cluster: &Cluster, to: usize) {
    let from = cluster.wait_for_leader();
    let term = |index| cluster.member(index).and_then(|member| member.term).expect("a term");
    if from != to {
        let before = term(from);
        banyanctl::ok(cluster, &[from], &format!("leader transfer --to {}", cluster.id(to)));
        assert_eq!((cluster.wait_for_leader(), term(to)), (to, before + 1));
        println!(
            "node {} has passed the lead to node {}",
            cluster.id(from),
            cluster.id(to)
        );
    }
}

/// Restarts a follower after so many writes that it needs a snapshot.
fn return_by_snapshot(cluster: &Cluster, index: usize) {
    let leader = cluster.wait_for_leader();
    let installs = || cluster.log(index).matches("snapshot installed").count();
    let (before, url) = (installs(), cluster.url(leader, "/v1/topics/filler"));
    assert!(cluster.stop(index).success());
    let held = cluster.member(leader).and_then(|member| member.last_log_index);
    wait::until("a purged log", READY_TIMEOUT, || {
        ureq::put(&url).send(vec![b'x'; 200_000]).expect("a write");
        (cluster.member(leader)?.purged_index > held).then_some(())
    });
    cluster.start_node(index);
    wait::until("a snapshot", READY_TIMEOUT, || (installs() > before).then_some(()));
    println!("node {} has installed a snapshot", cluster.id(index));
}

#[test]
#[ignore = "needs the program of the previous version"]
fn lead_and_snapshots_pass_both_ways_between_the_versions() {
    let before = std::env::var_os("BANYAN_BEFORE").expect("set BANYAN_BEFORE to the program of the previous version");
    let cluster = Cluster::new(3, SETTINGS);
    cluster.indexes().for_each(|index| cluster.use_program(index, &before));
    cluster.start_all();
    let (new, old) = (0, 2);
    let options = LoadOptions {
        window: 1,
        ..LoadOptions::default()
    };
    let writers = Load::run(&cluster, options, |load| {
        for upgraded in cluster.indexes() {
            assert!(cluster.stop(upgraded).success());
            cluster.use_program(upgraded, env!("CARGO_BIN_EXE_banyan"));
            cluster.start_node(upgraded);
            println!("node {} is upgraded", cluster.id(upgraded));
            for leader in [old, new, old] {
                load.wait_until_acknowledged(load.acknowledged() + 300, READY_TIMEOUT);
                hand_over(&cluster, leader);
                if upgraded == new {
                    return_by_snapshot(&cluster, if leader == old { new } else { old });
                }
            }
        }
        wait::until("the last feature level", READY_TIMEOUT, || {
            cluster
                .member(old)?
                .feature_level
                .filter(|level| *level == FeatureLevel::KNOWN.number())
        });
    });
    cluster.wait_until_equal();
    let evidence = Evidence {
        writers: &writers,
        observers: &[],
        state: &read_state(&cluster, old),
    };
    println!("{}", evidence.check());
}
