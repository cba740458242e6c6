//! A node whose settings differ from those of the others.

use banyan_testing::client::Client;
use banyan_testing::cluster::Cluster;
use banyan_testing::{banyanctl, wait};

use super::{ALARM_TIMEOUT, alarm};
use crate::sessions::session;

#[test]
fn a_leader_with_smaller_limits_is_named_and_drops_nothing() {
    let cluster = Cluster::new(3, &[]);
    cluster.spawn_with(0, &[("message_keep_bytes", "1048576"), ("message_keep_s", "1")]);
    (1..3).for_each(|index| cluster.spawn(index));
    cluster.indexes().for_each(|index| cluster.wait_until_ready(index));
    banyanctl::ok(&cluster, &[0], "leader transfer --to 1");
    let mut sleeper = Client::connect_soon(cluster.mqtt(1), &session("sleeper"));
    sleeper.follow("jobs");
    drop(sleeper);
    for number in 0..40 {
        ureq::put(cluster.url(1, "/v1/topics/jobs"))
            .send(vec![number; 100_000])
            .unwrap();
    }
    // At first, the alarm may name only the node that has reported its settings earlier.
    let detail = "message_keep_bytes is 1048576 here, but 1073741824 at node 2 and 1073741824 at node 3";
    wait::until(detail, ALARM_TIMEOUT, || {
        let status = cluster.status(2)?;
        let alarm = alarm(&status, "settings-differ", 1)?;
        alarm.detail.starts_with(detail).then_some(())
    });

    // The leader that expires this value has checked the waiting messages too.
    banyanctl::ok(&cluster, &[0], "put timer x --expiry 2");
    wait::until("expiry", ALARM_TIMEOUT, || {
        (cluster.member(0)?.topic_count == Some(1)).then_some(())
    });
    let mut sleeper = Client::connect_soon(cluster.mqtt(2), &session("sleeper"));
    for number in 0..40 {
        assert_eq!(sleeper.next().payload[0], number);
    }

    cluster.restart(0);
    wait::until("health", ALARM_TIMEOUT, || {
        cluster.status(2)?.alarms.is_empty().then_some(())
    });
}
