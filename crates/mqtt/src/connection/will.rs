//! The will of a CONNECT (§3.1.2.5, §3.1.3.2): refused immediately if it could not be published later.
//!
//! A will is written without conditions, with the time of its publication as timestamp, so `timestamp` and `if-…` belong to
//! its publisher. A control property with `banyan-` is refused.

use banyan_core::control::PropertyCarrier;
use banyan_core::topic::TopicName;
use banyan_core::{command, control};
use bytes::Bytes;

use super::connect::Refusal;
use super::publish::check_writable;
use super::settings::ConnectionSettings;
use crate::packet::Will;
use crate::reason::ReasonCode;

/// Validates the will and copies it into its own buffers.
pub(super) fn check(will: &Will, settings: &ConnectionSettings) -> Result<command::Will, Refusal> {
    let topic = TopicName::from_utf8(will.topic.clone()).map_err(|error| {
        let detail = format!("invalid will topic: {error}");
        Refusal::new(ReasonCode::TopicNameInvalid, detail)
    })?;
    check_writable(&topic, &settings.ordinary_roots)
        .map_err(|reserved| Refusal::new(ReasonCode::NotAuthorized, format!("invalid will topic: {reserved}")))?;
    if will.metadata.payload_format() == Some(1) && std::str::from_utf8(&will.payload).is_err() {
        // §3.1.3.2.3
        let detail = "payload format indicator 1, but the payload of the will is not UTF-8";
        return Err(Refusal::new(ReasonCode::PayloadFormatInvalid, detail));
    }
    control::check_names(&will.metadata, PropertyCarrier::Will).map_err(|error| {
        Refusal::new(
            ReasonCode::ImplementationSpecificError,
            format!("invalid will: {error}"),
        )
    })?;
    Ok(command::Will {
        topic: topic.detach(),
        payload: Bytes::copy_from_slice(&will.payload),
        metadata: will.metadata.detach(),
        qos: will.qos as u8,
        retain: will.retain,
        delay_s: will.delay_s,
        expiry_s: will.message_expiry_s,
    })
}
