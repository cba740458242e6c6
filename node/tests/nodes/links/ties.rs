//! Changes with the same timestamp end equal in linked and synced clusters.

use banyan_api::source::Source;
use banyan_mqtt::packet::QoS;
use banyan_testing::client::message;
use banyan_testing::packets::{state, with_properties};
use banyan_testing::wait::until;

use super::{PATIENCE, ok, once, record, url};
use crate::in_process::Node;

const TIME_S: u64 = 1_700_000_000;

fn report(node: &Node, payload: &str) {
    let change = with_properties(state("site/door", payload), &[("timestamp", &TIME_S.to_string())]);
    node.client("door").put(change);
}

#[track_caller]
fn await_door(node: &Node, payload: &str) {
    until(payload, PATIENCE, || {
        let (status, body) = node.get("/v1/topics/site/door");
        (body == payload || status == 404 && payload.is_empty()).then_some(())
    });
}

#[test]
fn the_later_change_passes_a_sink_a_source_and_a_sync_job() {
    for kind in ["sink", "source", "job"] {
        let (here, there) = (Node::start(), Node::start());
        match kind {
            "sink" => ok(&here, &format!("sink set up site/# --to {}", url(&there))),
            "source" => ok(&there, &format!("source set down site/# --from {}", url(&here))),
            _ => {
                ok(&here, "sync set site");
                ok(&there, "sync set site");
                let remote = there.server().http_addresses()[0];
                ok(
                    &here,
                    &format!("sync job set both --database site --remote http://{remote}/couch/site"),
                )
            }
        };
        for payload in ["open", "closed", "ajar"] {
            report(&here, payload);
            await_door(&there, payload);
            assert_eq!(record(&there, "site/door")["timestamp"], TIME_S * 1_000_000, "{kind}");
        }
        for payload in ["", "ajar"] {
            report(&here, payload);
            await_door(&there, payload);
        }
    }
}

#[test]
fn changes_that_cross_on_the_way_end_equal() {
    let (here, there) = (Node::start(), Node::start());
    ok(&here, &format!("sink set up site/# --to {}", url(&there)));
    ok(&here, &format!("source set down site/# --from {}", url(&there)));
    ok(&here, "sink pause up");
    ok(&here, "source pause down");
    report(&here, "open");
    report(&here, "closed");
    report(&there, "stuck");
    ok(&here, "sink run up");
    ok(&here, "source run down");
    await_door(&there, "closed");
    there.client("last").write("site/end", "1");
    record(&here, "site/end");
    assert_eq!(here.get("/v1/topics/site/door").1, "closed");
}

#[test]
fn a_source_gets_the_change_that_it_has_missed() {
    let (here, there) = (Node::start(), Node::start());
    ok(&here, &format!("source set down site/# --from {}", url(&there)));
    report(&there, "open");
    await_door(&here, "open");
    ok(&here, "source pause down");
    once(&here, "/v1/sources/down", |source: &Source| {
        source.progress.connected.is_none()
    });
    // With QoS 0 the change does not wait in the session, so it arrives after a later message.
    let (mut door, time) = (there.client("door"), TIME_S.to_string());
    let change = with_properties(
        message("site/door", "closed", QoS::AtMostOnce, true),
        &[("timestamp", &time)],
    );
    door.publish_unacknowledged(change).unwrap();
    door.write("site/later", "1");
    ok(&here, "source run down");
    await_door(&here, "closed");
}
