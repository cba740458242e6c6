//! Steps that a test expects to succeed.

use banyan_mqtt::ReasonCode;
use banyan_mqtt::packet::{Ack, Packet, Publish, SubAck, Unsubscribe};
use bytes::Bytes;

use super::{ANSWER_TIMEOUT, Client, ClientError, SubscribeOptions};
use crate::packets::{payload_of, state, topic_of};

/// These methods panic if the node does not answer as expected.
impl Client {
    /// Publishes at QoS 1 and asserts PUBACK 0x00.
    #[track_caller]
    pub fn put(&mut self, publish: Publish) -> Ack {
        let ack = self.publish(publish).expect("PUBACK");
        assert_eq!(ack.reason, ReasonCode::Success, "{:?}", ack.reason_string);
        ack
    }

    /// Writes a retained message at QoS 1.
    #[track_caller]
    pub fn write(&mut self, topic: &str, payload: &str) -> Ack {
        self.put(state(topic, payload))
    }

    /// Subscribes and asserts that every filter was granted.
    #[track_caller]
    pub fn subscribed(&mut self, options: &SubscribeOptions) -> SubAck {
        let suback = self.subscribe(options).expect("SUBACK");
        assert!(
            suback.reasons.iter().all(|reason| !reason.is_failure()),
            "{:?} {:?}",
            suback.reasons,
            suback.reason_string
        );
        suback
    }

    /// Subscribes to one filter at QoS 1.
    #[track_caller]
    pub fn follow(&mut self, filter: &str) -> SubAck {
        self.subscribed(&SubscribeOptions::new(filter))
    }

    /// Unsubscribes and returns the codes of UNSUBACK.
    #[track_caller]
    pub fn unsubscribe(&mut self, filters: &[&str]) -> Vec<ReasonCode> {
        let packet_id = self.next_packet_id();
        let unsubscribe = Unsubscribe {
            packet_id,
            user_properties: Vec::new(),
            filters: filters
                .iter()
                .map(|filter| Bytes::copy_from_slice(filter.as_bytes()))
                .collect(),
        };
        self.send(&Packet::Unsubscribe(unsubscribe)).expect("UNSUBSCRIBE");
        self.await_packet(|packet| match packet {
            Packet::UnsubAck(unsuback) if unsuback.packet_id == packet_id => Some(unsuback.reasons.clone()),
            _ => None,
        })
        .expect("UNSUBACK")
    }

    /// The next message.
    #[track_caller]
    #[expect(clippy::should_implement_trait, reason = "a connection is not an iterator")]
    pub fn next(&mut self) -> Publish {
        self.next_message(ANSWER_TIMEOUT).expect("a message")
    }

    /// Asserts that the next message is this one.
    #[track_caller]
    pub fn expect(&mut self, topic: &str, payload: &str) -> Publish {
        let publish = self.next();
        assert_eq!(
            (topic_of(&publish).as_str(), payload_of(&publish).as_str()),
            (topic, payload)
        );
        publish
    }

    /// Waits for the DISCONNECT that ends the connection and skips everything before it.
    pub fn end(&mut self) -> ClientError {
        loop {
            match self.receive(ANSWER_TIMEOUT) {
                Ok(Packet::Disconnect(disconnect)) => return ClientError::Disconnected(Box::new(disconnect)),
                Ok(_) => {}
                Err(error) => return error,
            }
        }
    }

    /// Waits for the end of the connection and returns the code of its DISCONNECT.
    #[track_caller]
    pub fn end_reason(&mut self) -> ReasonCode {
        match self.end() {
            ClientError::Disconnected(disconnect) => disconnect.reason,
            error => panic!("no DISCONNECT: {error}"),
        }
    }
}
