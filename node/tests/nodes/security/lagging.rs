//! A node that does not have the latest rules gives no control over the cluster, and takes no user for anonymous.

use std::time::Duration;

use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::wait::until;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use super::PASSWORD;
use super::program::Shell;

const LAGGING: usize = 2;

#[test]
fn members_change_only_by_the_latest_rules() {
    let cluster = Cluster::new(3, &[]);
    (0..LAGGING).for_each(|index| cluster.spawn_with(index, &[("bootstrap_majority", "true")]));
    cluster.wait_for_leader();
    let link = cluster.spawn_behind_slow_link(LAGGING, Duration::ZERO);
    let shell = Shell::at(cluster.http(0));
    until("the highest level", READY_TIMEOUT, || {
        let level = cluster.member(LAGGING)?.feature_level;
        (level == Some(banyan_core::feature::FeatureLevel::KNOWN.number())).then_some(())
    });

    // The log stalls behind these values, while other requests between the nodes pass.
    link.set_rate(32 * 1024);
    for byte in 0..4 {
        ureq::put(cluster.url(0, "/v1/topics/large"))
            .send(vec![byte; 1_000_000])
            .unwrap();
    }
    let enforced = shell.run(
        &["user", "set", "admin", "--ask-password", "--role", "admin", "--yes"],
        PASSWORD,
    );
    assert_eq!(cluster.get(0, "/v1/topics/large").unwrap().0, 401, "{enforced:?}");

    for path in ["members", "members/2/demote", "members/2/drain?force=true"] {
        let answer = ureq::post(cluster.url(LAGGING, &format!("/v1/cluster/{path}"))).send_empty();
        assert!(
            matches!(answer, Err(ureq::Error::StatusCode(401 | 503))),
            "{path}: {answer:?}"
        );
    }
}

#[test]
fn the_first_password_of_an_open_cluster_is_known_at_a_lagging_node() {
    let cluster = Cluster::new(3, &[]);
    (0..LAGGING).for_each(|index| cluster.spawn_with(index, &[("bootstrap_majority", "true")]));
    cluster.wait_for_leader();
    let link = cluster.spawn_behind_slow_link(LAGGING, Duration::ZERO);
    cluster.wait_until_ready(LAGGING);
    until("the last feature level", READY_TIMEOUT, || {
        (Shell::at(cluster.http(0))
            .run(&["history", "set", "any", "any/#"], "")
            .code
            == 0)
            .then_some(())
    });

    // The first account waits in the log behind this value.
    link.set_rate(1024 * 1024);
    ureq::put(cluster.url(0, "/v1/topics/large"))
        .send(vec![7; 3_000_000])
        .unwrap();
    let added =
        Shell::at(cluster.http(0)).run(&["user", "set", "admin", "--ask-password", "--role", "admin"], PASSWORD);
    assert_eq!(added.code, 0, "{added:?}");
    let credentials = format!("Basic {}", BASE64_STANDARD.encode(format!("admin:{PASSWORD}")));
    let request = ureq::get(cluster.url(LAGGING, "/v1/security/me")).header("Authorization", credentials);
    let answer = request.call().unwrap().into_body().read_to_string().unwrap();
    assert!(answer.contains(r#""user":"admin""#), "{answer}");
}
