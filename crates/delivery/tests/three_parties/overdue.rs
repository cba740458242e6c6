//! A sequence that is too rare for a random search: retention drops a message between its read and the command that puts
//! it in flight, and then the connection ends.

use super::*;

/// Lets the first node work. The subscriber reads nothing.
async fn serve(world: &mut World) {
    world.cluster.commit(0, false);
    while !world.cluster.has_applied_all(0) {
        world.apply(0);
    }
    world.cluster.dispatch(0).await;
    world.cluster.feed(0);
    world.step(&Step::Turn { client: SUBSCRIBER }).await;
}

#[tokio::test(start_paused = true)]
async fn a_dropped_message_in_flight_is_reported_and_its_identifier_released() {
    let mut world = World::new([ProtocolVersion::V5; 2]);
    for _ in 0..ROUNDS_MAX {
        world.round().await;
    }
    world
        .step(&Step::Publish {
            publisher: 0,
            qos: QoS::ExactlyOnce,
        })
        .await;
    world.carry_to_server(0, usize::MAX);
    serve(&mut world).await;
    // The first ones give the stored messages their entries in backlogs.
    (0..3).for_each(|_| world.cluster.trim(0));
    serve(&mut world).await;
    let in_flight = world.cluster.session(CLIENT_IDS[SUBSCRIBER]).in_flight[0].clone();
    assert!(in_flight.overdue, "the case occurs");

    world.leave(SUBSCRIBER, Leaving::Noticed);
    world.connect(SUBSCRIBER, 0);
    world.carry_to_server(SUBSCRIBER, usize::MAX);
    for _ in 0..ROUNDS_MAX {
        serve(&mut world).await;
    }
    let wire = &mut world.subscriber.wire;
    wire.inbox = world.links[wire.link.unwrap()].to_client.split();
    let packets = Vec::from_iter(std::iter::from_fn(|| wire.read()));
    assert!(
        matches!(&packets[1..], [Packet::Publish(notice), Packet::PubRel(release)]
            if release.packet_id == in_flight.packet_id && notice.topic == "$SYS/gap/subscriber"),
        "{packets:?}"
    );
}
