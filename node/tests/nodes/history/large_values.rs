//! Short requests that make a history copy more than fits into one log entry.

use banyan_mqtt::packet::{Packet, Publish};
use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::state;
use serde_json::{Value, json};

use super::{TIMEOUT, column, get, run, start};

const VALUES: u16 = 28;

fn fill(cluster: &Cluster, node: usize) -> Client {
    let mut client = Client::connect_soon(cluster.mqtt(node), &ConnectOptions::v5("writer"));
    for number in 0..VALUES {
        client.put(state(&format!("plant/{number:02}"), vec![b'v'; 1 << 20]));
    }
    client
}

#[test]
fn writes_that_need_several_entries_take_effect_once_and_in_order() {
    let cluster = start(3, &[("write_timeout_ms", "60000")]);
    let follower = (cluster.wait_for_leader() + 1) % 3;
    let mut client = fill(&cluster, follower);
    let before = get(&cluster, follower, "/v1/topics?filter=none")["revision"]
        .as_u64()
        .unwrap();
    // They fill more than one batch.
    let topics = (0..VALUES)
        .map(|number| format!("plant/{number:02}"))
        .chain((0..300).map(|number| format!("yard/{number:03}")));
    for (id, topic) in (1..).zip(topics) {
        client.queue(&Packet::Publish(Box::new(Publish {
            packet_id: Some(id),
            ..state(&topic, "small")
        })));
    }
    client.flush().unwrap();
    for id in 1..=VALUES + 300 {
        let answer = client.receive(TIMEOUT).unwrap();
        assert!(
            matches!(&answer, Packet::PubAck(ack) if ack.packet_id == id && !ack.reason.is_failure()),
            "{answer:?}"
        );
    }
    let revisions = column(&get(&cluster, 0, "/v1/topics?filter=%23&limit=1000"), "revision");
    assert_eq!(
        revisions,
        (before + 1..=before + u64::from(VALUES) + 300).collect::<Value>()
    );
    cluster.wait_until_equal();
}

#[test]
fn a_delete_by_filter_takes_several_requests_and_keeps_what_has_changed() {
    let cluster = start(1, &[]);
    let mut client = fill(&cluster, 0);
    let since = get(&cluster, 0, "/v1/topics?filter=none")["revision"].clone();
    client.write("plant/03", "changed");
    let mut delete = |limit: &str| {
        let answer = run(
            &cluster,
            &format!("delete --filter plant/+ --unchanged-since {since} {limit} --yes"),
        );
        client.write("plant/00", "again");
        json!([answer["deleted"], answer["kept"], answer["more"]])
    };
    // Each request deletes 3 MiB, until the rest fits into one entry.
    assert_eq!(delete("--limit 14"), json!([14, 1, true]));
    assert_eq!(delete(""), json!([13, 2, false]));
}

#[test]
fn a_transaction_deletes_by_filter_whole_or_is_refused() {
    let cluster = start(1, &[]);
    let mut client = fill(&cluster, 0);
    let delete = || {
        let body = r#"{"then":[{"put":{"topic":"done","payload":"1"}},{"delete":{"filter":"plant/+"}}]}"#;
        let answer = banyan_testing::http_client(Some(TIMEOUT))
            .post(cluster.url(0, "/v1/transactions"))
            .send(body);
        serde_json::from_reader::<_, Value>(answer.unwrap().into_body().into_reader()).unwrap()
    };
    client.put(state("plant/more-1", vec![b'v'; 3 << 20]));
    client.put(state("plant/more-2", vec![b'v'; 3 << 20]));
    assert_eq!(delete()["status"], 413, "the history would copy 34 MiB");
    assert_eq!(get(&cluster, 0, "/v1/topics?filter=done")["items"], json!([]));
    client.write("plant/more-2", "small");
    let result = &delete()["results"][1];
    assert_eq!(
        (&result["deleted"], &result["more"]),
        (&json!(VALUES + 2), &json!(false))
    );
}
