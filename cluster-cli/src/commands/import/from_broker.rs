//! Imports the retained messages of an MQTT broker.

use banyan_core::metadata::Metadata;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_mqtt::packet::Publish;

use super::Import;
use super::summary::Summary;
use super::value::{Value, timestamp_property_us};
use super::writer::Writer;
use crate::broker::{Broker, collect};
use crate::error::CliError;
use crate::progress::ProgressLine;

/// Receives all messages, then writes them.
pub(super) fn import(broker: &Broker<'_>, options: &Import, mut writer: Writer<'_>) -> Result<Summary, CliError> {
    let filter = options.filter.as_ref().map_or("#", TopicFilter::as_str);
    let (spool, incomplete) = collect(broker, filter)?;
    let mut progress = ProgressLine::new("values");
    let (mut done, count) = (0, spool.count());
    spool.replay(|message, expires_at_us| {
        match to_value(message, expires_at_us) {
            Ok(value) => writer.add(None, value)?,
            Err(reason) => writer.reject(&String::from_utf8_lossy(&message.topic), &reason),
        }
        done += 1;
        progress.show(done, Some(count), writer.summary.payload_bytes);
        Ok(())
    })?;
    writer.flush()?;
    Ok(Summary {
        incomplete,
        ..writer.summary
    })
}

/// The value that the message would set if it were published to a node.
fn to_value(message: &Publish, expires_at_us: Option<u64>) -> Result<Value, String> {
    // The decoder for clients does not apply the limits of a node.
    let metadata = Metadata::from_canonical(message.metadata.as_bytes().clone()).map_err(|error| error.to_string())?;
    Ok(Value {
        topic: TopicName::from_utf8(message.topic.clone()).map_err(|error| error.to_string())?,
        payload: message.payload.to_vec(),
        timestamp_us: timestamp_property_us(&metadata)?,
        metadata,
        expires_at_us,
        never_expires: false,
        // The subscription has QoS 0, which hides that of the value.
        qos: 1,
    })
}
