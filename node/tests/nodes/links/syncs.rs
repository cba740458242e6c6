//! A site of one node stores the progress of its sink with its next write.

use banyan_api::sink::Sink;
use banyan_testing::banyanctl;
use banyan_testing::client::Client;
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::event;
use banyan_testing::wait::until;

use super::{PATIENCE, ok, once, url};
use crate::in_process::Node;

fn log_syncs(node: &Node) -> u64 {
    let metrics = node.get("/metrics").1;
    let line = metrics
        .lines()
        .find_map(|line| line.strip_prefix("banyan_log_fsync_seconds_count "));
    line.unwrap().parse().unwrap()
}

#[test]
fn a_sink_adds_no_sync_to_that_of_a_reading() {
    const COUNT: u64 = 30;
    let (site, centre) = (Node::start(), Node::start());
    let (mut device, mut subscriber) = (site.client("device"), centre.client("subscriber"));
    subscriber.follow("tele/#");
    ok(&site, &format!("sink set up tele/# --to {}", url(&centre)));
    let before = log_syncs(&site);
    for number in 1..=COUNT {
        device.put(event("tele/1", number.to_string()));
        subscriber.expect("tele/1", &number.to_string());
        once(&site, "/v1/sinks/up", |sink: &Sink| {
            (sink.counts.delivered, sink.waiting) == (number, 0)
        });
    }
    // The first reports of a sink are stored at once, and a new cluster has some writes of its own.
    let syncs = log_syncs(&site) - before;
    assert!((COUNT..COUNT + COUNT / 3).contains(&syncs), "{syncs}");
    assert!(
        site.get("/metrics")
            .1
            .contains(&format!(r#"banyan_sink_delivered_total{{sink="up"}} {COUNT}"#))
    );
}

/// With 3.1.1 the other broker cannot recognise a repetition.
#[test]
fn only_a_crash_repeats_a_reading_and_only_the_last() {
    let (site, centre) = (Cluster::start(1, &[]), Node::start());
    let mut subscriber = centre.client("subscriber");
    subscriber.follow("tele/#");
    banyanctl::ok(
        &site,
        &[0],
        &format!("sink set up tele/# --to {} --mqtt-version 3.1.1", url(&centre)),
    );
    let send = |subscriber: &mut Client, number: u64| {
        banyanctl::ok(&site, &[0], &format!("put tele/1 {number}"));
        subscriber.expect("tele/1", &number.to_string());
        until("the confirmation", PATIENCE, || {
            let sink: Sink = serde_json::from_str(&site.get(0, "/v1/sinks/up")?.1).ok()?;
            (sink.counts.delivered == number).then_some(())
        });
    };
    (1..=3).for_each(|number| send(&mut subscriber, number));
    banyanctl::ok(&site, &[0], "sink pause up");
    banyanctl::ok(&site, &[0], "sink run up");
    (4..=6).for_each(|number| send(&mut subscriber, number));
    assert!(site.stop(0).success());
    site.start_node(0);
    (7..=9).for_each(|number| send(&mut subscriber, number));
    site.kill(0);
    site.start_node(0);
    banyanctl::ok(&site, &[0], "put tele/1 10");
    let payloads = std::iter::repeat_with(|| subscriber.next().payload);
    let repeated = Vec::from_iter(payloads.take_while(|payload| payload != "10"));
    assert!(repeated.is_empty() || repeated == ["9"], "{repeated:?}");
}
