//! MQTT 5.0 and 3.1.1: packets, their wire format, and the connection as a state machine without a socket.
//!
//! | module | responsibility |
//! |---|---|
//! | [`packet`] | control packets as values, common to both versions |
//! | [`reason`] | the reason codes of §2.4 |
//! | [`codec`] | converts bytes to packets and back; strict, without copies, without panics |
//! | [`connection`] | one side of a connection: reacts to packets and time |
//!
//! References `§3.1.2` and `[MQTT-3.1.2-1]` are to the OASIS standard MQTT Version 5.0 unless 3.1.1 is named.
//!
//! This module processes untrusted bytes, which must never cause a panic: the lints below apply to all of it.
#![cfg_attr(
    not(test),
    deny(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)
)]

pub mod codec;
pub mod connection;
pub mod packet;
pub mod reason;

pub use codec::{
    DecodeError, DecodeLimits, PublishTemplate, TopicAlias, decode, decode_as_client, encode, encoded_len,
};
pub use packet::{Packet, ProtocolVersion, QoS};
pub use reason::ReasonCode;
