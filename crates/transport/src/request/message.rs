//! A value or event in JSON as an operation, with the semantics of an MQTT PUBLISH.

use banyan_api::problem::ProblemKind;
use banyan_api::publish::{Properties, Publish};
use banyan_api::record::{Payload, decode_base64};
use banyan_api::timestamp::parse_json_time;
use banyan_core::command::{Condition, Delete, Event, Operation, Put};
use banyan_core::control::{self, ControlError, ControlNames, PropertyCarrier, WriteProperties, both_conditions};
use banyan_core::metadata::{Metadata, MetadataBuilder};
use banyan_core::timestamp::Author;
use banyan_core::topic::{Reserved, TopicName, is_reply};
use banyan_service::Service;
use bytes::Bytes;
use serde_json::value::RawValue;

use super::failure::{Failure, too_large};
use super::{Requester, names, record_bytes_max};

/// A message as an operation.
pub(crate) struct Translated {
    /// A put, delete or event.
    pub(crate) operation: Operation,
    pub(crate) write_id: Option<String>,
    /// The members that have no effect.
    pub(crate) ignored: Vec<String>,
}

/// Translates `message`. Without `names`, all its user properties are data.
pub(crate) fn translate(
    requester: &Requester,
    message: &Publish,
    names: Option<ControlNames>,
) -> Result<Translated, Failure> {
    let topic = TopicName::parse(&message.topic)?;
    if message.retain || !is_reply(topic.as_str()) {
        refuse_reserved(&requester.service, &topic)?;
    }
    let qos = message.qos;
    if qos > 2 {
        return Err(Failure::body("qos must be 0, 1 or 2."));
    }
    let mut ignored = message.overridden.clone();
    let payload = payload_bytes(&message.payload)?;
    let now_us = requester.service.now_us();
    let WriteProperties {
        timestamp_us,
        condition,
        never_expires,
        mut metadata,
    } = match message.retain {
        true => of_write(message, names, now_us, &mut ignored)?,
        false => of_event(message, names, &mut ignored)?,
    };
    let in_properties = names.and_then(|_| control::take_write_id(&mut metadata));
    refuse_too_large(requester, &topic, &metadata, &payload)?;
    let expiry_s = expiry_s(message, now_us, &mut ignored)?;
    let publisher = requester.publisher.clone();
    let operation = match (message.retain, payload.is_empty()) {
        (false, _) => Operation::Event(Event {
            topic,
            payload,
            metadata,
            publisher,
            qos,
            expiry_s,
        }),
        (true, true) => Operation::Delete(Delete {
            topic,
            publisher,
            timestamp_us,
            condition,
            metadata,
            qos,
            is_publish: true,
        }),
        (true, false) => Operation::Put(Put {
            topic,
            payload,
            metadata: if message.is_record() {
                control::as_read(metadata)
            } else {
                metadata
            },
            publisher,
            timestamp_us,
            expiry_s,
            // The copy of a value that does not expire gets no default expiry.
            never_expires: message.never_expires || ((never_expires || message.is_record()) && expiry_s.is_none()),
            condition,
            qos,
        }),
    };
    Ok(Translated {
        operation,
        write_id: message.write_id.clone().filter(|id| !id.is_empty()).or(in_properties),
        ignored: names::listed(ignored.into_iter().chain(message.unknown.iter().map(String::as_str))),
    })
}

/// The control properties in the metadata of a write; without `names` there are none.
pub(crate) fn write_properties(
    metadata: &Metadata,
    names: Option<ControlNames>,
    now_us: u64,
) -> Result<WriteProperties, ControlError> {
    names.map_or_else(
        || Ok(plain(metadata.clone())),
        |names| control::refuse_sequence(metadata).and_then(|()| control::of_write(metadata, names, || now_us)),
    )
}

fn plain(metadata: Metadata) -> WriteProperties {
    WriteProperties {
        timestamp_us: None,
        condition: Condition::None,
        never_expires: false,
        metadata,
    }
}

/// The members take precedence over the user property `timestamp`, which may be that of an earlier value.
fn of_write(
    message: &Publish,
    names: Option<ControlNames>,
    now_us: u64,
    ignored: &mut Vec<&str>,
) -> Result<WriteProperties, Failure> {
    let mut write = write_properties(&metadata(&message.properties)?, names, now_us)?;
    let conditions = [
        message.if_revision.map(Condition::Revision),
        message.if_absent.then_some(Condition::Absent),
        message.if_present.then_some(Condition::Present),
    ];
    write.condition = conditions
        .into_iter()
        .flatten()
        .try_fold(write.condition, both_conditions)?;
    let is_record = message.is_record();
    let author = if is_record { Author::Node } else { Author::Client };
    write.timestamp_us = match (
        time_us("timestamp", message.timestamp.as_deref(), author, now_us)?,
        message.timestamp_us,
    ) {
        // This undoes a deletion, against which the timestamp of the record would lose.
        (Some(_), None) if is_record && message.if_absent => {
            ignored.push("timestamp");
            None
        }
        (Some(one), Some(other)) if one != other => {
            overrule(message, "timestamp", "give either timestamp or timestamp_us", ignored)?;
            Some(other)
        }
        (one, other) => one.or(other).or(write.timestamp_us),
    };
    Ok(write)
}

fn of_event(
    message: &Publish,
    names: Option<ControlNames>,
    ignored: &mut Vec<&str>,
) -> Result<WriteProperties, Failure> {
    if message.if_absent || message.if_present || message.if_revision.is_some() || message.timestamp_us.is_some() {
        return Err(Failure::body(
            r#"Conditions and timestamp_us apply to values; add "retain":true."#,
        ));
    }
    if message.timestamp.is_some() {
        let advice = r#"an event has none; add "retain":true, or put the time into the payload"#;
        overrule(message, "timestamp", advice, ignored)?;
    }
    let metadata = metadata(&message.properties)?;
    if names.is_some() {
        control::refuse_sequence(&metadata)?;
        control::check_names(&metadata, PropertyCarrier::Event)?;
    }
    Ok(plain(metadata))
}

/// Refuses the member `name`, which cannot take effect. In a record a node has written it, so there it is only listed as ignored.
fn overrule(message: &Publish, name: &'static str, advice: &str, ignored: &mut Vec<&str>) -> Result<(), Failure> {
    if !message.is_record() {
        return Err(Failure::body(format!("{name}: {advice}.")));
    }
    ignored.push(name);
    Ok(())
}

impl From<ControlError> for Failure {
    fn from(error: ControlError) -> Self {
        Self::body(format!("{error}."))
    }
}

/// The point in time in the member `name`, microseconds since the Unix epoch.
pub(super) fn time_us(
    name: &str,
    member: Option<&RawValue>,
    author: Author,
    now_us: u64,
) -> Result<Option<u64>, Failure> {
    let parsed = member
        .map(|time| parse_json_time(time.get(), author, now_us))
        .transpose();
    parsed.map_err(|advice| Failure::body(format!("{name}: {advice}.")))
}

fn expiry_s(message: &Publish, now_us: u64, ignored: &mut Vec<&str>) -> Result<Option<u32>, Failure> {
    if message.never_expires && (message.properties.message_expiry_s.is_some() || message.expires_at.is_some()) {
        return Err(Failure::body(
            "never_expires cannot be combined with an expiry; send only one of them.",
        ));
    }
    if let Some(expiry_s) = message.properties.message_expiry_s {
        if message.expires_at.is_some() {
            overrule(message, "expires_at", "give either expires_at or expiry_s", ignored)?;
        }
        return Ok(Some(expiry_s));
    }
    let has_passed = || Failure::body("expires_at: this Unix time has passed. For seconds from now, write expiry_s.");
    time_us("expires_at", message.expires_at.as_deref(), Author::Client, now_us)?
        .map(|time_us| seconds_until(time_us, now_us).ok_or_else(has_passed))
        .transpose()
}

/// The seconds until `time_us`, rounded up so that a copy never expires before its original; `None` if it has passed.
pub(crate) fn seconds_until(time_us: u64, now_us: u64) -> Option<u32> {
    let seconds = time_us.saturating_sub(now_us).div_ceil(1_000_000);
    (seconds > 0).then(|| seconds.try_into().unwrap_or(u32::MAX))
}

/// The bytes of a payload in one of its three forms.
pub(super) fn payload_bytes(payload: &Payload) -> Result<Bytes, Failure> {
    payload
        .to_bytes()
        .map(Bytes::from)
        .map_err(|error| Failure::body(format!("{error}.")))
}

/// Refuses topics that only the cluster may write.
pub(crate) fn refuse_reserved(service: &Service, topic: &TopicName) -> Result<(), Failure> {
    service.ordinary_roots().check(topic.as_str()).map_err(|reserved| {
        let remedy = match reserved {
            Reserved::System => String::new(),
            Reserved::Unlisted(root) => format!(", or add {root} to the setting ordinary_roots"),
        };
        Failure::new(
            ProblemKind::ReservedTopic,
            format!("Topics that begin with $ are read-only. Use another name{remedy}."),
        )
    })
}

/// Refuses a record that could not be delivered as one packet.
pub(crate) fn refuse_too_large(
    requester: &Requester,
    topic: &TopicName,
    metadata: &Metadata,
    payload: &Bytes,
) -> Result<(), Failure> {
    let bytes_max = record_bytes_max(requester.packet_bytes_max) as usize;
    if topic.len() + metadata.as_bytes().len() + payload.len() > bytes_max {
        return Err(too_large(bytes_max));
    }
    Ok(())
}

fn metadata(properties: &Properties) -> Result<Metadata, Failure> {
    let mut builder = MetadataBuilder::new();
    if let Some(format) = properties.payload_format {
        builder.payload_format(format);
    }
    if let Some(content_type) = &properties.content_type {
        builder.content_type(content_type);
    }
    if let Some(topic) = &properties.response_topic {
        builder.response_topic(topic);
    }
    if let Some(text) = &properties.correlation_data_base64 {
        let data = decode_base64(text).map_err(|_| Failure::body("correlation_data_base64 is not valid base64."))?;
        builder.correlation_data(&data);
    }
    for (name, value) in &properties.user_properties {
        builder.user_property(name, value);
    }
    builder
        .build()
        .map_err(|error| Failure::body(format!("properties: {error}.")))
}
