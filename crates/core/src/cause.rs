//! The causes for which an MQTT connection ends.

use strum::{VariantArray, VariantNames};

/// The one cause for which a connection, or an attempt to connect, has ended. The numbers are those in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, VariantArray, VariantNames)]
#[strum(serialize_all = "kebab-case")]
pub enum Cause {
    /// The client has sent DISCONNECT.
    Closed = 0,
    /// The connection was closed or reset without a DISCONNECT.
    Network = 1,
    /// The client was silent for longer than its keep alive permits.
    KeepAlive = 2,
    /// Another connection has used the client identifier.
    TakenOver = 3,
    /// The client has broken a rule of MQTT.
    ProtocolError = 4,
    /// The client has exceeded a limit.
    Limit = 5,
    /// Its credentials have expired, or are no longer accepted.
    AccessEnded = 6,
    /// An operator has ended the session.
    Kicked = 7,
    /// Its node was drained or stopped.
    Drained = 8,
    /// The cluster could not carry out a request in time.
    Unavailable = 9,
    /// The cluster has lost contact with its node.
    NodeLost = 10,
    /// The node has not accepted its CONNECT, or a message whose refusal MQTT 3.1.1 cannot report.
    Refused = 11,
    /// The TLS handshake has failed.
    Tls = 12,
}

impl Cause {
    /// All causes, in the order of their numbers.
    pub const ALL: [Self; <Self as VariantArray>::VARIANTS.len()] =
        *<Self as VariantArray>::VARIANTS.as_array().unwrap();

    /// Their names, in the same order.
    pub const NAMES: [&str; Self::ALL.len()] = *<Self as VariantNames>::VARIANTS.as_array().unwrap();

    /// The name in presence, answers, metrics and log lines.
    #[must_use]
    pub const fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    /// The cause with this number.
    #[must_use]
    pub fn of_number(number: u8) -> Option<Self> {
        Self::ALL.get(usize::from(number)).copied()
    }
}

const _: () = {
    let mut number = 0;
    while number < Cause::ALL.len() {
        assert!(Cause::ALL[number] as usize == number);
        number += 1;
    }
};
