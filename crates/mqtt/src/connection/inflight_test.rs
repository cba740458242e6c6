use QoS::{AtLeastOnce, ExactlyOnce};

use super::*;

fn send(inflight: &mut Inflight, qos: QoS) -> Option<u16> {
    let packet_id = inflight.reserve(qos)?;
    assert_eq!(inflight.due(packet_id), Ok(Due { qos, dup: false }));
    inflight.published(packet_id);
    Some(packet_id)
}

fn in_flight(packet_id: u16, qos: QoS, received: bool) -> InFlight {
    InFlight {
        packet_id,
        qos,
        received,
    }
}

/// [MQTT-3.3.4-9]: sent and reserved messages together never exceed Receive Maximum.
#[test]
fn never_more_than_the_window() {
    let mut inflight = Inflight::new(2, u16::MAX);
    assert_eq!(send(&mut inflight, AtLeastOnce), Some(1));
    assert_eq!(inflight.reserve(AtLeastOnce), Some(2));
    assert_eq!(inflight.reserve(AtLeastOnce), None);
    assert_eq!(inflight.puback(1), Ok(()));
    assert_eq!(inflight.puback(1), Err(AckError::Unknown));
    assert_eq!(send(&mut inflight, AtLeastOnce), Some(3));
    assert_eq!(inflight.len(), 2);
    inflight.cancel(2);
    inflight.cancel(3); // under way
    assert_eq!(inflight.len(), 1);
}

/// [MQTT-2.2.1-4]: an identifier is never 0 and never one in flight, also after the last low one.
/// Shows [MQTT-4.3.2-1]; 3.1.1 [MQTT-2.3.1-4].
#[test]
fn identifiers_wrap_and_skip() {
    let mut inflight = Inflight::new(3, u16::MAX);
    assert_eq!(send(&mut inflight, AtLeastOnce), Some(1));
    for expected in 2..=LOW_MAX {
        assert_eq!(send(&mut inflight, AtLeastOnce), Some(expected));
        assert_eq!(inflight.puback(expected), Ok(()));
    }
    assert_eq!(send(&mut inflight, AtLeastOnce), Some(2));
    assert_eq!(send(&mut inflight, AtLeastOnce), Some(3));
    assert_eq!(send(&mut inflight, AtLeastOnce), None);
}

#[test]
fn a_derived_identifier_is_replaced_while_it_is_in_flight_and_once_after_a_repetition() {
    let mut inflight = Inflight::new(9, u16::MAX);
    let reserved = [40_000, 40_000, LOW_MAX, LOW_MAX].map(|derived| inflight.reserve_derived(derived));
    assert_eq!(reserved, [40_000, 1, LOW_MAX, 2].map(Some));
    for dup in [true, false] {
        inflight.repeat(40_000, dup);
        assert_eq!(inflight.due(40_000).unwrap().dup, dup);
    }
    inflight.published(40_000);
    assert_eq!(inflight.puback(40_000), Ok(()));
    assert_eq!(
        [40_000; 2].map(|derived| inflight.reserve_derived(derived)),
        [3, 40_000].map(Some)
    );
}

/// Sends as many messages as the window allows; returns their identifiers.
fn fill(inflight: &mut Inflight) -> Vec<u16> {
    std::iter::from_fn(|| send(inflight, AtLeastOnce)).collect()
}

/// The window starts small and doubles each time the client acknowledges all of it, up to the quota.
#[test]
fn the_window_opens_with_acknowledgements() {
    let mut inflight = Inflight::new(200, u16::MAX);
    let mut counts = Vec::new();
    for _ in 0..4 {
        let sent = fill(&mut inflight);
        counts.push(sent.len());
        sent.iter().for_each(|packet_id| inflight.puback(*packet_id).unwrap());
    }
    assert_eq!(counts, [64, 128, 200, 200]);
}

#[test]
fn all_identifiers_can_be_in_flight() {
    let mut inflight = Inflight::new(u16::MAX, u16::MAX);
    let mut sent = fill(&mut inflight);
    while sent.len() < usize::from(u16::MAX) {
        sent.iter().for_each(|packet_id| inflight.puback(*packet_id).unwrap());
        sent = fill(&mut inflight);
    }
    assert_eq!(inflight.puback(40_000), Ok(()));
    assert_eq!(send(&mut inflight, AtLeastOnce), Some(40_000));
}

/// [MQTT-4.3.3-3], [MQTT-4.3.3-5]: the identifier is in use until PUBCOMP, or PUBREC with a failure.
#[test]
fn qos_2_takes_its_identifier_until_the_end() {
    let mut inflight = Inflight::new(2, u16::MAX);
    let packet_id = send(&mut inflight, ExactlyOnce).unwrap();
    assert_eq!(inflight.puback(packet_id), Err(AckError::Unexpected));
    assert_eq!(inflight.pubcomp(packet_id), Err(AckError::Unexpected));
    assert!(!inflight.release(packet_id));
    assert_eq!(inflight.pubrec(packet_id, false), Ok(PubRec::First));
    assert_eq!(inflight.pubrec(packet_id, false), Ok(PubRec::Repeated));
    assert_eq!(inflight.pubcomp(packet_id), Err(AckError::Unexpected));
    assert!(inflight.release(packet_id) && !inflight.release(packet_id));
    assert_eq!(inflight.pubrec(packet_id, false), Ok(PubRec::AfterPubRel));
    assert_eq!(inflight.len(), 1);
    assert_eq!(inflight.pubcomp(packet_id), Ok(()));
    assert_eq!(inflight.len(), 0);

    let packet_id = send(&mut inflight, ExactlyOnce).unwrap();
    assert_eq!(inflight.pubrec(packet_id, true), Ok(PubRec::First));
    assert_eq!(inflight.pubrec(packet_id, true), Err(AckError::Unknown));
    assert_eq!((inflight.len(), inflight.sent_count), (0, 0));
}

/// A reserved message is not sent yet, so it cannot be acknowledged.
#[test]
fn reserved_messages_cannot_be_acknowledged() {
    let mut inflight = Inflight::new(2, u16::MAX);
    let packet_id = inflight.reserve(ExactlyOnce).unwrap();
    assert_eq!(inflight.puback(packet_id), Err(AckError::Unknown));
    assert_eq!(inflight.pubrec(packet_id, false), Err(AckError::Unknown));
    assert_eq!(inflight.pubcomp(packet_id), Err(AckError::Unknown));
    assert_eq!(inflight.due(packet_id + 1), Err(NotDue::Unknown));
}

/// [MQTT-4.4.0-1]: messages are sent again with the same identifiers, within the window of this connection (§4.9).
#[test]
fn restored_messages_are_due_within_the_window() {
    let mut inflight = Inflight::new(2, u16::MAX);
    let restored = [
        in_flight(7, AtLeastOnce, false),
        in_flight(9, ExactlyOnce, true),
        in_flight(8, ExactlyOnce, false),
        in_flight(0, ExactlyOnce, false),
        in_flight(5, QoS::AtMostOnce, false),
    ];
    inflight.restore(&restored);
    assert_eq!(inflight.reserve(AtLeastOnce), None);
    assert_eq!(
        inflight.due(7),
        Ok(Due {
            qos: AtLeastOnce,
            dup: true
        })
    );
    inflight.published(7);
    assert_eq!(inflight.due(9), Err(NotDue::Unknown)); // PUBREL is for that one.
    assert_eq!(inflight.due(8), Err(NotDue::WindowFull));
    assert_eq!(inflight.pubcomp(9), Ok(()));
    assert_eq!(
        inflight.due(8),
        Ok(Due {
            qos: ExactlyOnce,
            dup: true
        })
    );
    // A client may still acknowledge messages that it received on the former connection.
    assert_eq!(inflight.pubrec(8, false), Ok(PubRec::First));
    assert_eq!(inflight.due(8), Err(NotDue::Unknown));
    assert_eq!(inflight.puback(7), Ok(()));
    assert_eq!((inflight.len(), inflight.sent_count), (1, 1));
    assert_eq!(inflight.reserve(AtLeastOnce), Some(1));
}

#[test]
fn widened_window_exceeds_our_limit_but_never_that_of_the_client() {
    let mut inflight = Inflight::new(300, 100);
    for (count, expected) in [(1, 64), (200, 200), (4_096, 300)] {
        inflight.widen(count);
        while send(&mut inflight, AtLeastOnce).is_some() {}
        assert_eq!(inflight.len(), expected);
    }
}
