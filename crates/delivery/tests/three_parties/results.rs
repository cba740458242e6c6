//! A subscriber publishes the result of a message, and acknowledges that message without waiting for the answer.

use banyan_testing::packets::event;

use super::*;

#[tokio::test(start_paused = true)]
async fn an_acknowledgement_does_not_take_effect_without_the_write_before_it() {
    let mut world = World::new([ProtocolVersion::V5; 2]);
    world.settle().await;
    let (publisher, qos) = (0, QoS::AtLeastOnce);
    world.step(&Step::Publish { publisher, qos }).await;
    while world.subscriber.received_count() == 0 {
        world.round().await;
    }
    let mut result = event("result", "1");
    result.packet_id = Some(9);
    world.send(SUBSCRIBER, [Packet::Publish(Box::new(result))]);
    world.acknowledge(1);
    world.carry_to_server(SUBSCRIBER, usize::MAX);
    world.cluster.commit(0, true);
    world.cluster.nodes[0].record_delivered();
    world.leave(SUBSCRIBER, Leaving::Unnoticed);
    world.cluster.commit(0, false);
    world.settle().await;
    assert_eq!(world.subscriber.again_count(), 1);
}
