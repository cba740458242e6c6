//! Sessions and groups whose messages have had each delivery outcome.

use banyan_mqtt::packet::{Ack, Packet, Publish, QoS};
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{Client, ConnectOptions, message, property};
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::{ack, event, puback, state, topic_of, with_properties};
use serde_json::{Value, json};

use super::super::contents::{published, session};
use super::{await_expiries, await_member, await_value, command, connect, expiring, flood, publisher, put};

const PACKERS: &str = "$share/packers/depot/north/jobs/#";
const IDLERS: &str = "$share/idlers/depot/free/jobs";
/// The number of messages of 512 KiB that a hoarder does not acknowledge.
const HOARDED: u64 = 17;
/// An idle timeout that no test will see pass, seconds.
const DECADES_S: u32 = 1_000_000_000;

pub(super) fn write(cluster: &Cluster) {
    let publisher = &mut publisher(cluster);
    hoard(cluster, publisher);
    write_sessions(cluster, publisher);
    lose_right(cluster, publisher);
    end_sessions(cluster, publisher);
    write_packers(cluster, publisher);
    lose_by_retention(cluster, publisher);
}

/// Disconnects, and waits until the session at `path` shows that.
fn leave(cluster: &Cluster, client: Client, path: &str) {
    client.disconnect();
    await_value(cluster, path, "/connected", false);
}

fn refuse(client: &mut Client, publish: &Publish) {
    let failure = Ack {
        reason: ReasonCode::UnspecifiedError,
        reason_string: Some("no database".into()),
        ..ack(publish.packet_id.expect("QoS 1"))
    };
    client.send(&Packet::PubAck(failure)).expect("a socket");
}

/// A session and a group each leave more than 8 MiB unacknowledged, which the leader drops.
fn hoard(cluster: &Cluster, publisher: &mut Client) {
    put(
        cluster,
        "groups/hoarders/policy?tenant=south",
        &json!({"idle_timeout_s": DECADES_S}),
    );
    let _hoarders = [("hoarder", ""), ("member", "$share/hoarders/")].map(|(client_id, group)| {
        let (mut hoarder, topic) = (
            connect(cluster, "south", session(client_id)),
            format!("depot/south/{client_id}"),
        );
        hoarder.follow(&format!("{group}{topic}"));
        for _ in 0..HOARDED {
            publisher.put(event(&topic, vec![b'x'; 512 * 1024]));
            published(&mut hoarder);
        }
        hoarder
    });
    // From level 7 on, retention drops all but the last before they are recorded in flight.
    await_member(
        cluster,
        "sessions/hoarder?tenant=south",
        "/counts/dropped/retention",
        |count| count.as_u64() >= Some(HOARDED - 1),
    );
    await_value(
        cluster,
        "groups/hoarders?tenant=south",
        "/items/0/counts/dropped/retention",
        HOARDED,
    );
}

/// Two tenants have a session `device`. That of `north` gets one message, and drops the others for various causes.
fn write_sessions(cluster: &Cluster, publisher: &mut Client) {
    let mut south = connect(cluster, "south", session("device"));
    south.follow("depot/south/orders");
    leave(cluster, south, "sessions/device?tenant=south");
    publisher.put(event("depot/south/orders", "waits"));

    let path = "sessions/device?tenant=north";
    let mut options = session("device");
    options.connect.maximum_packet_size = Some(500);
    let mut north = connect(cluster, "north", options.clone());
    north.follow("depot/north/orders/#");
    leave(cluster, north, path);
    for publish in [
        expiring(event("depot/north/orders/expired", "x")),
        event("depot/north/orders/large", [0; 1_000]),
        state("depot/north/orders/refused", "x"),
        with_properties(
            state("depot/north/orders/refused", "late"),
            &[("timestamp", "1500000000")],
        ),
        event("depot/north/orders/delivered", "x"),
    ] {
        publisher.put(publish);
    }
    await_expiries(cluster, publisher);
    let mut north = connect(cluster, "north", options.receive_maximum(2));
    for name in ["refused", "delivered"] {
        let publish = published(&mut north);
        assert_eq!(topic_of(&publish), format!("depot/north/orders/{name}"));
        match name {
            "refused" => refuse(&mut north, &publish),
            _ => north.send(&puback(&publish)).expect("a socket"),
        }
    }
    await_value(cluster, path, "/counts/delivered", 1);
    // Two messages are in flight, and three wait, when the client unsubscribes.
    for _ in 0..5 {
        publisher.put(event("depot/north/orders/unwanted", "x"));
    }
    published(&mut north);
    north.unsubscribe(&["depot/north/orders/#"]);
    leave(cluster, north, path);
}

/// A user loses the right to a message that its session has not acknowledged.
fn lose_right(cluster: &Cluster, publisher: &mut Client) {
    let mut demoted = connect(cluster, "rival", session("demoted"));
    demoted.follow("depot/rival/#");
    publisher.put(event("depot/rival/secret", "x"));
    published(&mut demoted);
    leave(cluster, demoted, "sessions/demoted");
    publisher.put(event("depot/rival/open", "x"));
    put(
        cluster,
        "security/roles/narrow",
        &json!({"rules": ["allow read depot/rival/open"]}),
    );
    command(cluster, "user set rival --role narrow");
    let mut demoted = connect(cluster, "rival", session("demoted"));
    while demoted.next().topic != "depot/rival/open" {}
    leave(cluster, demoted, "sessions/demoted");
    await_value(cluster, "sessions/demoted", "/counts/dropped/not-authorized", 1);
}

/// Messages wait for a session that another user displaces, for one that is ended, and for a group that ends.
fn end_sessions(cluster: &Cluster, publisher: &mut Client) {
    for (client_id, group) in [("displaced", ""), ("ended", ""), ("last", "$share/brief/")] {
        let mut client = connect(cluster, "free", session(client_id));
        client.follow(&format!("{group}depot/free/news"));
        leave(cluster, client, &format!("sessions/{client_id}"));
    }
    publisher.put(event("depot/free/news", "x"));
    command(cluster, "user set rival --client-id displaced");
    connect(cluster, "rival", session("displaced")).disconnect();
    for client_id in ["ended", "last"] {
        command(cluster, &format!("session kick {client_id}"));
    }
}

/// A worker reports failures: two jobs become dead letters, and one of them is sent again. Then jobs wait without a member.
fn write_packers(cluster: &Cluster, publisher: &mut Client) {
    let path = "groups/packers?tenant=north";
    let policy = json!({"max_deliveries": 2, "idle_timeout_s": DECADES_S, "dead_letters": "depot/north/failed"});
    put(
        cluster,
        "groups/packers/policy?tenant=north&filter=depot/north/%23",
        &policy,
    );
    let mut options = ConnectOptions::v5("packer").receive_maximum(1);
    options.connect.user_properties.push(property("banyan-failures", "on"));
    let mut packer = connect(cluster, "north", options);
    packer.follow(PACKERS);
    let mut fail = |packer: &mut Client, job: &str, letter_count: u64| {
        publisher.put(event("depot/north/jobs/1", job));
        for _ in 0..2 {
            let publish = published(packer);
            refuse(packer, &publish);
        }
        await_value(cluster, path, "/items/0/counts/dead_letters", letter_count);
    };
    fail(&mut packer, "retried", 1);
    command(cluster, "group retry packers --tenant north");
    packer.expect("depot/north/jobs/1", "retried");
    fail(&mut packer, "set aside", 2);
    // The worker gets one of these. The group takes the others back when it leaves.
    for job in ["1", "2", "3"] {
        publisher.put(event("depot/north/jobs/1", job));
    }
    published(&mut packer);
    packer.disconnect();
    await_value(cluster, path, "/items/0/member_count", 0);
    let unlogged = message("depot/north/jobs/1", "of QoS 0", QoS::AtMostOnce, false);
    publisher.publish_unacknowledged(unlogged).expect("a socket");
    publisher.put(event("depot/done", ""));
}

/// A session and a group without a connection wait for more than retention keeps.
fn lose_by_retention(cluster: &Cluster, publisher: &mut Client) {
    put(cluster, "groups/idlers/policy", &json!({"idle_timeout_s": DECADES_S}));
    let mut idler = connect(cluster, "free", ConnectOptions::v5("idler"));
    idler.follow(IDLERS);
    idler.disconnect();
    await_value(cluster, "groups/idlers", "/items/0/member_count", 0);
    let mut sleeper = connect(cluster, "free", session("sleeper"));
    sleeper.follow("depot/free/jobs");
    leave(cluster, sleeper, "sessions/sleeper");
    flood(publisher, "depot/free/jobs");
    publisher.put(event("depot/free/jobs", "last"));
    await_member(cluster, "sessions/sleeper", "/counts/dropped/retention", Value::is_u64);
    await_member(
        cluster,
        "groups/idlers",
        "/items/0/counts/dropped/retention",
        Value::is_u64,
    );
}

pub(super) fn check(cluster: &Cluster, level: u16) {
    connect(cluster, "south", session("device")).expect("depot/south/orders", "waits");
    let mut hoarder = connect(cluster, "south", session("hoarder"));
    if level >= 7 {
        assert_eq!(topic_of(&hoarder.next()), "depot/south/hoarder");
    }
    for mut client in [hoarder, connect(cluster, "free", session("sleeper"))] {
        let topic = topic_of(&client.next());
        assert!(topic.starts_with("$SYS/gap"), "{topic}");
    }
    let mut packer = connect(cluster, "north", ConnectOptions::v5("packer"));
    packer.follow(PACKERS);
    for job in ["1", "2", "3"] {
        packer.expect("depot/north/jobs/1", job);
    }
    command(cluster, "group retry packers --tenant north");
    packer.expect("depot/north/jobs/1", "set aside");
}
