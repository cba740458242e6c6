//! Counters of a connection, for events without an answer to the client and for operators.

/// Events of one connection since its start, or since [`Connection::take_counters`](super::Connection::take_counters).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// Bytes received.
    pub bytes_received: u64,
    /// Bytes sent.
    pub bytes_sent: u64,
    /// Control packets received, of every kind.
    pub packets_received: u64,
    /// Control packets sent, except messages to the client.
    pub packets_sent: u64,
    /// PUBLISH packets received.
    pub publishes_received: u64,
    /// Refused QoS 0 PUBLISH packets (topic, limit, condition): the client gets no answer (§4.3.1).
    pub qos0_refused: u64,
    /// QoS 0 retained PUBLISH packets whose outcome was a refusal, unavailable or unknown.
    pub qos0_failed: u64,
    /// QoS 1 and 2 PUBLISH packets answered with a reason code of 0x80 or greater; in 3.1.1 with a plain
    /// acknowledgement, because it has no codes.
    pub publishes_refused: u64,
    /// Repeated QoS 2 PUBLISH packets of a message that was already received.
    pub publishes_repeated: u64,
    /// Writes that were acknowledged as successful but lost against a newer timestamp.
    pub publishes_superseded: u64,
    /// Acknowledgements from the client without a matching message: unknown packet identifiers, or out of order.
    pub unknown_acks: u64,
    /// Acknowledgements from the client with a reason code of 0x80 or greater.
    pub deliveries_refused: u64,
    /// Messages sent to the client, including repetitions.
    pub deliveries: u64,
    /// Messages skipped because they exceed the client's Maximum Packet Size [MQTT-3.1.2-25].
    pub deliveries_too_large: u64,
    /// Filters refused in SUBACK.
    pub filters_refused: u64,
}

impl Counters {
    /// PUBLISH packets refused, with or without an answer to the client.
    #[must_use]
    pub const fn refused_publishes(&self) -> u64 {
        self.publishes_refused + self.qos0_refused + self.qos0_failed
    }
}
