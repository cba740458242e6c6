//! Two clusters whose links have the same client identifier at one broker.

use banyan_testing::banyanctl;
use banyan_testing::cluster::Cluster;
use banyan_testing::wait::until;

use super::{PATIENCE, url};
use crate::in_process::Node;

/// With 3.1.1, the broker just closes the connection.
fn displace(kind: &str, direction: &str, version: &str, cause: &str) {
    let (broker, clusters) = (Node::start(), [(); 2].map(|()| Cluster::start(1, &[])));
    let link = format!(
        "{direction} {} --client-id twice --mqtt-version {version}",
        url(&broker)
    );
    for cluster in &clusters {
        banyanctl::ok(cluster, &[0], &format!("{kind} set link a/# {link}"));
    }
    let (cluster, other) = (&clusters[0], &clusters[1]);
    let health = until("the alarm", PATIENCE, || {
        Some(banyanctl::run_quietly(cluster, &[0], "health")).filter(|ran| ran.stdout.contains("link-displaced"))
    });
    let shown = banyanctl::ok(cluster, &[0], &format!("{kind} show link"));
    for text in [health.stdout.lines().next().unwrap(), &shown] {
        assert!(
            text.contains(&format!(
                "in a row, {cause} another client uses the same client identifier"
            )),
            "{text}"
        );
    }
    assert!(health.code == 1 && health.stdout.contains(&format!("the {kind} link is displaced")));

    banyanctl::ok(other, &[0], &format!("{kind} pause link"));
    banyanctl::ok(cluster, &[0], &format!("{kind} run link"));
    until("health", PATIENCE, || {
        (banyanctl::run_quietly(cluster, &[0], "health").code == 0).then_some(())
    });
}

#[test]
fn a_source_that_is_taken_over_reports_it() {
    displace("source", "--from", "5", "because");
}

#[test]
fn a_source_whose_connections_are_closed_reports_it() {
    displace("source", "--from", "3.1.1", "probably because");
}

#[test]
fn a_sink_that_is_taken_over_reports_it() {
    displace("sink", "--to", "5", "because");
}

#[test]
fn a_sink_whose_connections_are_closed_reports_it() {
    displace("sink", "--to", "3.1.1", "probably because");
}
