//! The states of a cluster that the lines of `scripts.txt` need.

use banyan_mqtt::packet::QoS;
use banyan_testing::client::{Client, ConnectOptions, message};
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::wait;
use serde_json::Value;

use crate::sessions::session;

pub(super) const PASSWORD: &str = "long-enough-password";
/// The number of values below `large`. Together they exceed the 32 MiB that a transaction may copy into a history.
const LARGE_COUNT: u64 = 42;

fn send_job(cluster: &Cluster, topic: &str) {
    let mut client = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("publisher"));
    client.put(message(topic, "job", QoS::AtLeastOnce, false));
}

fn get(cluster: &Cluster, path: &str) -> Option<Value> {
    serde_json::from_str(&cluster.get(0, path)?.1).ok()
}

/// Leaves the session `sleeper` without a connection, and with a waiting message.
pub(super) fn leave_message_waiting(cluster: &Cluster) {
    let mut sleeper = Client::connect_soon(cluster.mqtt(0), &session("sleeper"));
    sleeper.follow("commands");
    sleeper.disconnect();
    send_job(cluster, "commands");
}

/// Discards the waiting message of `sleeper` by a clean start.
pub(super) fn start_clean(cluster: &Cluster) {
    Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("sleeper")).disconnect();
}

/// A member of the group `workers`, with a message that it does not acknowledge.
pub(super) fn stuck_worker(cluster: &Cluster) -> Client {
    let mut worker = Client::connect_soon(cluster.mqtt(0), &session("worker"));
    worker.follow("$share/workers/jobs");
    send_job(cluster, "jobs");
    wait::until("a delivered message", READY_TIMEOUT, || {
        (get(cluster, "/v1/groups/workers")?["items"][0]["oldest"]["deliveries"].as_u64()? > 0).then_some(())
    });
    worker
}

/// The users `ann` and `bob`, each in a group of the name `mixed`.
pub(super) fn groups_of_two_users(cluster: &Cluster) -> [Client; 2] {
    ["ann", "bob"].map(|user| {
        let mut options = session(user);
        (options.connect.user_name, options.connect.password) = (Some(user.into()), Some(PASSWORD.into()));
        let mut member = Client::connect_soon(cluster.mqtt(0), &options);
        member.follow(&format!("$share/mixed/{user}/jobs"));
        member
    })
}

/// Writes [`LARGE_COUNT`] values of 1 MB below `large`.
pub(super) fn write_large_values(cluster: &Cluster) {
    for number in 0..LARGE_COUNT {
        let url = cluster.url(0, &format!("/v1/topics/large/{number}"));
        ureq::put(url).send(vec![b'x'; 1_000_000]).expect("a write");
    }
}

/// Waits until the list `alarms` has this kind.
pub(super) fn await_listed(cluster: &Cluster, kind: &str) {
    wait::until(kind, READY_TIMEOUT, || {
        cluster
            .status(0)?
            .alarms
            .iter()
            .any(|alarm| alarm.kind == kind)
            .then_some(())
    });
}
