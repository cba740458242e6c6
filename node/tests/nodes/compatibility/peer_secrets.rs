//! The rolling upgrade of a cluster whose nodes get different secrets.

use banyan_core::feature::FeatureLevel;
use banyan_testing::cluster::READY_TIMEOUT;
use banyan_testing::{banyanctl, programs, wait};

use super::releases::{LEVEL_BEFORE, Release, await_level};

#[test]
#[ignore = "needs released programs"]
fn nodes_of_different_unix_users_stay_together_through_an_upgrade() {
    let cluster = Release::of(LEVEL_BEFORE).start(3, &[]);
    let homes = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let restart = |index: usize, environment: &[(&str, &str)]| {
        assert!(cluster.stop(index).success());
        cluster.use_program(index, programs::banyan());
        cluster.spawn_in(index, environment);
        cluster.wait_until_ready(index);
        banyanctl::ok(&cluster, &[index], "put a 1");
    };
    for (index, home) in homes.iter().enumerate() {
        restart(index, &[("HOME", home.path().to_str().unwrap())]);
    }
    wait::until("the alarm", READY_TIMEOUT, || {
        cluster.get(2, "/v1/cluster")?.1.find("join_secret differs")
    });
    await_level(&cluster, LEVEL_BEFORE);
    for index in cluster.indexes() {
        restart(index, &[("BANYAN_JOIN_SECRET", "the secret of these nodes")]);
    }
    await_level(&cluster, FeatureLevel::KNOWN.number());
    cluster.wait_until_equal();
}
