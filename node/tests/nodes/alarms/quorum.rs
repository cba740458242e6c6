//! A node that loses the quorum reports it at once, on every interface.

use banyan_api::cluster::ClusterStatus;
use banyan_mqtt::packet::ProtocolVersion;
use banyan_testing::client::{Client, ClientError, ConnectOptions, SubscribeOptions};
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::payload_of;
use banyan_testing::wait;

use super::{ALARM_TIMEOUT, alarm};

const TOPIC: &str = "$SYS/broker/alarms/no-quorum";

/// Maximum number of warnings when two nodes are down for some seconds: for each a lost connection per channel and one
/// "node unreachable"; the alarms; and as many again for a slow start.
const WARNINGS_MAX: usize = 40;

/// Reads messages until `payload` arrives. Earlier reports of the other nodes may precede it.
fn expect_at_last(watcher: &mut Client, payload: &str) {
    while payload_of(&watcher.next()) != payload {}
}

/// Two of three processes are killed: `/health/ready` returns 503, CONNECT gets no CONNACK, `$SYS` and `/v1/cluster`
/// report an alarm, and the log has one line for it. When one node is back, the alarm is cleared, with one more line.
#[test]
fn quorum_loss_and_recovery_reported_everywhere() {
    let cluster = Cluster::start(3, &[]);
    wait::until("no alarms", ALARM_TIMEOUT, || {
        cluster.status(0).filter(|status| status.alarms.is_empty())
    });
    let mut watcher = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("watcher"));
    watcher.subscribed(&SubscribeOptions::new(TOPIC));
    expect_at_last(&mut watcher, "none");
    let lines = |text: &str| {
        let log = cluster.log(0);
        log.lines()
            .filter(|line| line.contains("no-quorum") && line.contains(text))
            .count()
    };
    let (raised_before, cleared_before) = (lines("alarm:"), lines("alarm cleared"));

    cluster.kill(1);
    cluster.kill(2);
    wait::until("503 of /health/ready", ALARM_TIMEOUT, || {
        cluster.get(0, "/health/ready").filter(|(status, _)| *status == 503)
    });
    expect_at_last(&mut watcher, "1");
    let connected = Client::connect(cluster.mqtt(0), &ConnectOptions::v5("late"));
    assert!(matches!(connected, Err(ClientError::Closed)), "{connected:?}");
    let status = cluster.status(0).expect("an answer without a quorum");
    assert!(alarm(&status, "no-quorum", 1).is_some(), "{:?}", status.alarms);
    assert_eq!(status.leader, None);
    let roles = Vec::from_iter(status.members.iter().map(|member| member.role.as_str()));
    assert_eq!(roles, ["voter"; 3], "{status:?}");
    for lost in [2, 3] {
        let unreachable = wait::until("unreachable members", ALARM_TIMEOUT, || {
            alarm(&cluster.status(0)?, "unreachable", lost).cloned()
        });
        assert!(
            unreachable.detail.starts_with("it has not answered node 1"),
            "{unreachable:?}"
        );
    }
    assert_eq!(lines("alarm:"), raised_before + 1);
    assert_eq!(lines("alarm cleared"), cleared_before);

    cluster.start_node(1);
    expect_at_last(&mut watcher, "none");
    Client::connect_soon(cluster.mqtt(0), &ConnectOptions::new(ProtocolVersion::V5, "later"));
    wait::until("one line for each end", ALARM_TIMEOUT, || {
        let cleared = lines("alarm cleared") - cleared_before;
        (cleared > 0 && cleared == lines("alarm:") - raised_before).then_some(())
    });
    // An unreachable node is reported in Banyan's own log lines only, and not at every connection attempt.
    let log = cluster.log(0);
    assert!(!log.contains("openraft"), "{log}");
    let warnings = log.lines().filter(|line| line.contains(" WARN ")).count();
    assert!(warnings <= WARNINGS_MAX, "{log}");
    let status = wait::until("the end of the alarm", ALARM_TIMEOUT, || {
        let is_over = |status: &ClusterStatus| alarm(status, "no-quorum", 1).is_none();
        cluster.status(0).filter(is_over)
    });
    assert!(alarm(&status, "unreachable", 3).is_some(), "one is still down");
}
