//! Topics of clients that begin with `$`: the setting `ordinary_roots`, and the refusals without it.

use banyan_mqtt::packet::{ProtocolVersion, QoS};
use banyan_testing::banyanctl::{ok, run};
use banyan_testing::client::{Client, ConnectOptions, message};
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::{event, state};
use banyan_testing::wait::until;

use crate::sinks::hook::Hook;

const PATIENCE: std::time::Duration = std::time::Duration::from_secs(30);

fn client(cluster: &Cluster, client_id: &str) -> Client {
    Client::connect_soon(cluster.mqtt(0), &ConnectOptions::new(ProtocolVersion::V3, client_id))
}

#[test]
fn a_listed_root_has_values_events_histories_views_and_sinks() {
    let (cluster, hook) = (Cluster::start(1, &[("ordinary-roots", "$aws")]), Hook::start());
    ok(&cluster, &[0], "history set shadows $aws/#");
    ok(&cluster, &[0], "view set by-temp --filter $aws/# --key $.temp");
    ok(&cluster, &[0], &format!("sink set s $aws/# --to {}", hook.url));
    let (mut device, mut reader, mut wildcard) = (
        client(&cluster, "device"),
        client(&cluster, "reader"),
        client(&cluster, "all"),
    );
    reader.follow("$aws/#");
    wildcard.follow("#");
    device.put(state("$aws/things/1", r#"{"temp":20}"#));
    device.put(event("$aws/things/1/update", "event"));
    device.put(event("end", "end"));
    assert!(!reader.expect("$aws/things/1", r#"{"temp":20}"#).retain);
    reader.expect("$aws/things/1/update", "event");
    wildcard.expect("end", "end");
    ok(&cluster, &[0], r#"put $aws/things/1 {"temp":21}"#);
    assert_eq!(ok(&cluster, &[0], "get $aws/things/1").trim(), r#"{"temp":21}"#);
    for line in [
        "list $aws/#",
        "list --prefix $aws",
        "view query by-temp",
        "export --filter $aws/#",
    ] {
        assert!(ok(&cluster, &[0], line).contains("$aws/things/1"), "{line}");
    }
    assert!(ok(&cluster, &[0], "history show $aws/things/1").contains(r#"{"temp":20}"#));
    assert_eq!(hook.take_through("kind", "event")[0]["topic"], "$aws/things/1");
    assert_eq!(ok(&cluster, &[0], "list # --count").trim(), "0");
    assert_ne!(run(&cluster, &[0], "put $SYS/x 1").code, 0);
}

#[test]
fn a_refused_message_is_named_with_the_setting() {
    let cluster = Cluster::start(1, &[("ordinary-roots", "$aws")]);
    let mut device = client(&cluster, "device");
    device.follow("$iothub/methods/#");
    assert!(device.publish(state("$iothub/twin", "1")).is_err());
    let mut device = client(&cluster, "device");
    device
        .publish_unacknowledged(message("$queue/job", "1", QoS::AtMostOnce, false))
        .unwrap();
    until("both refusals", PATIENCE, || {
        let refusals = ok(&cluster, &[0], "security refusals");
        ["$iothub/twin", "$queue/job", "ordinary_roots"]
            .iter()
            .all(|text| refusals.contains(text))
            .then_some(())
    });
    until("the lines of the log", PATIENCE, || {
        let log = cluster.log(0);
        let has = |texts: [&str; 3]| log.lines().any(|line| texts.iter().all(|text| line.contains(text)));
        let has_filter = has(["no client may publish", "$iothub/methods/#", "ordinary_roots"]);
        (has_filter && has(["message refused", "$iothub/twin", "ordinary_roots"])).then_some(())
    });
    for line in [
        "put $iothub/twin 1",
        "history set h $iothub/#",
        "view set v --filter $iothub/# --key $.a",
    ] {
        assert!(run(&cluster, &[0], line).stderr.contains("ordinary_roots"), "{line}");
    }
}
