//! The format of dead letters, which sinks and groups share: a value with the payload and the properties of the message.
//!
//! The user properties `dead-…` follow those of the message, and the first of them is `dead-topic`. So the last `dead-topic` separates
//! both, whatever names the publisher has used. From feature level 6 on, a property of the message that has the name of one of them is
//! stored as `dead-own-NAME`, so that no reader takes it for one of the letter.

use std::cell::Cell;

use bytes::Bytes;

use crate::command::{Condition, Put};
use crate::dead_letter::{Failure, LetterOwner, SINK_PREFIX};
use crate::keyspace::{Message, MessageContent, RecordFields, TopicRecord};
use crate::metadata::{Metadata, MetadataError};
use crate::position::MessagePosition;
use crate::publisher;
use crate::state::{Change, ChangeKind};
use crate::tenant::{Qualified, qualify};
use crate::timestamp::{format_timestamp_us, parse_timestamp_us};
use crate::topic::{SHARED_PREFIX, TopicName};

const OWN_PREFIX: &str = "dead-own-";
const TOPIC: &str = "dead-topic";
const KIND: &str = "dead-kind";
const CURSOR: &str = "dead-cursor";
const TIME: &str = "dead-time";
const PUBLISHER: &str = "dead-publisher";
const USER: &str = "dead-user";
const CAUSE: &str = "dead-cause";
const FILTER: &str = "dead-filter";
const EMPTY: &str = "dead-empty";
const LATE: &str = "dead-late";
const EXPIRED: &str = "dead-expired";

/// Whether a reader could take a property with `name` for one that the cluster has added to a letter.
fn is_name_of_letters(name: &str) -> bool {
    let others = ["dead-deliveries", "dead-error", "dead-omitted"];
    [
        TOPIC, KIND, CURSOR, TIME, PUBLISHER, USER, CAUSE, FILTER, EMPTY, LATE, EXPIRED,
    ]
    .contains(&name)
        || others.contains(&name)
        || name.starts_with(OWN_PREFIX)
}

/// A dead letter that is about to be written.
pub(super) struct LetterDraft<'a> {
    pub(super) owner: &'a LetterOwner,
    pub(super) change: &'a Change,
    pub(super) failure: &'a Failure,
    /// The filter of its group.
    pub(super) filter: Option<&'a str>,
    pub(super) is_late: bool,
    /// Whether the feature level has the properties beyond `dead-deliveries` and `dead-empty`.
    pub(super) has_details: bool,
}

/// The message in a dead letter.
pub(super) struct Opened {
    /// The message, with its original time and without an audience.
    pub(super) message: Message,
    pub(super) is_late: bool,
    /// The filter of its group, if the letter names one.
    pub(super) filter: Option<String>,
}

impl LetterOwner {
    /// The owner of `record` and the topic of its message, if it is a dead letter.
    #[must_use]
    pub fn of_letter(record: &TopicRecord) -> Option<(Self, TopicName)> {
        let owner = match writer_of(record, SHARED_PREFIX) {
            Some(group) => Self::Group(qualify(group.tenant, group.name)),
            None => Self::Sink(writer_of(record, SINK_PREFIX)?.name.to_owned()),
        };
        let metadata = record.metadata();
        let (_, topic) = metadata.user_properties().filter(|(name, _)| *name == TOPIC).last()?;
        Some((owner, TopicName::parse(topic).ok()?))
    }

    /// Whether `record` is one of its letters.
    #[must_use]
    pub fn has_written(&self, record: &TopicRecord) -> bool {
        let (prefix, name) = match self {
            Self::Group(name) => (SHARED_PREFIX, name),
            Self::Sink(name) => (SINK_PREFIX, name),
        };
        writer_of(record, prefix) == Some(Qualified::of(name))
    }
}

/// The publisher of `record` without `prefix`, if it is a dead letter.
fn writer_of<'a>(record: &'a TopicRecord, prefix: &str) -> Option<Qualified<'a>> {
    let Qualified { tenant, name } = Qualified::of(record.stored_publisher());
    let name = name
        .strip_prefix(prefix)
        .filter(|name| !publisher::is_signed(name.as_bytes()))?;
    record
        .metadata()
        .user_property(CURSOR)
        .map(|_| Qualified { tenant, name })
}

impl Change {
    /// The publisher of this change without `prefix`, if it writes a dead letter.
    fn letter_writer(&self, prefix: &str) -> Option<Qualified<'_>> {
        let ChangeKind::Put { record, .. } = &self.kind else {
            return None;
        };
        writer_of(record, prefix)
    }

    /// Whether it writes a dead letter of the groups called `name`, which never get it.
    #[must_use]
    pub fn is_letter_of_group(&self, name: &str) -> bool {
        self.letter_writer(SHARED_PREFIX) == Some(Qualified::of(name))
    }

    /// Whether the change writes a dead letter of the sink `name`. A client may have chosen its publisher, so the topic must fit too.
    #[must_use]
    pub fn is_letter_of_sink(&self, name: &str) -> bool {
        self.letter_writer(SINK_PREFIX) == Some(Qualified::of(name))
            && self
                .topic
                .as_str()
                .rsplit('/')
                .nth(1)
                .and_then(|level| level.strip_prefix("sink:"))
                == Some(name)
    }

    /// Whether it writes a dead letter of any consumer.
    pub(super) fn is_letter(&self) -> bool {
        self.letter_writer(SHARED_PREFIX).is_some()
            || self
                .letter_writer(SINK_PREFIX)
                .is_some_and(|sink| self.is_letter_of_sink(sink.name))
    }
}

impl LetterDraft<'_> {
    /// The write of the letter to `topic`; `None` if not even its own properties fit.
    pub(super) fn put(&self, topic: TopicName) -> Option<Put> {
        let (change, mut expired_at_us) = (self.change, None);
        let (kind, payload, metadata, publisher, time_us) = match &change.kind {
            ChangeKind::Put { record, .. } => (
                "value",
                record.payload(),
                record.metadata(),
                record.publisher_bytes(),
                record.timestamp_us(),
            ),
            ChangeKind::Delete(deletion) => {
                expired_at_us = deletion.cause.expired_at_us();
                (
                    "deletion",
                    Bytes::new(),
                    deletion.metadata.clone(),
                    deletion.publisher.clone(),
                    deletion.timestamp_us,
                )
            }
            ChangeKind::Event {
                event, received_at_us, ..
            } => (
                "event",
                event.payload.clone(),
                event.metadata.clone(),
                event.publisher.clone(),
                *received_at_us,
            ),
        };
        let (cursor, time) = (change.position().to_string(), format_timestamp_us(time_us));
        let (deliveries, expired) = (
            self.failure.deliveries.to_string(),
            expired_at_us.map(format_timestamp_us),
        );
        let user = match &change.kind {
            ChangeKind::Put { record, .. } => record.user(),
            _ => publisher::user(&publisher),
        };
        let mut own = vec![
            (TOPIC, change.topic.as_str()),
            (KIND, kind),
            (CURSOR, cursor.as_str()),
            (TIME, time.as_str()),
            (PUBLISHER, publisher::name(&publisher)),
            ("dead-deliveries", deliveries.as_str()),
        ];
        if self.has_details {
            own.extend(user.map(|user| (USER, user)));
            own.push((CAUSE, self.failure.cause.name()));
            own.extend(Some(("dead-error", self.failure.error.as_str())).filter(|(_, error)| !error.is_empty()));
            own.extend(self.filter.map(|filter| (FILTER, filter)));
            own.extend(expired.as_deref().map(|time| (EXPIRED, time)));
            own.extend(self.is_late.then_some((LATE, "on")));
        }
        // A value cannot be empty.
        own.extend(payload.is_empty().then_some((EMPTY, "on")));
        let escaped = renamed(&metadata, |name| {
            (self.has_details && is_name_of_letters(name)).then(|| format!("{OWN_PREFIX}{name}"))
        });
        let metadata = escaped
            .and_then(|escaped| escaped.with_user_properties(&own))
            .or_else(|_| {
                own.push(("dead-omitted", "properties"));
                let shorter = metadata.without_user_properties(|_| true).with_user_properties(&own);
                shorter.or_else(|_| Metadata::empty().with_user_properties(&own))
            });
        Some(Put {
            topic,
            payload: if payload.is_empty() {
                Bytes::from_static(b"null")
            } else {
                payload
            },
            metadata: metadata.ok()?,
            publisher: self.owner.publisher(),
            timestamp_us: None,
            expiry_s: None,
            never_expires: false,
            condition: Condition::None,
            qos: 1,
        })
    }
}

/// `metadata` with another name for each user property for which `rename` returns one.
fn renamed(metadata: &Metadata, rename: impl Fn(&str) -> Option<String>) -> Result<Metadata, MetadataError> {
    let pairs = Vec::from_iter(
        metadata
            .user_properties()
            .map(|(name, value)| (name, rename(name), value)),
    );
    if pairs.iter().all(|(_, new, _)| new.is_none()) {
        return Ok(metadata.clone());
    }
    let pairs = Vec::from_iter(
        pairs
            .iter()
            .map(|(name, new, value)| (new.as_deref().unwrap_or(name), *value)),
    );
    metadata.without_user_properties(|_| true).with_user_properties(&pairs)
}

/// The message in `letter`, as a new one of QoS 1 at `position`; `None` if the letter is malformed.
pub(super) fn open(letter: &TopicRecord, position: MessagePosition) -> Option<Opened> {
    let all = letter.metadata();
    let properties = Vec::from_iter(all.user_properties());
    let (original, own) = properties.split_at(properties.iter().rposition(|(name, _)| *name == TOPIC)?);
    let get = |wanted| own.iter().find(|(name, _)| *name == wanted).map(|(_, value)| *value);
    let time_of = |name| parse_timestamp_us(get(name)?).ok().flatten();
    let passed_count = Cell::new(0);
    let metadata = all.without_user_properties(|_| passed_count.replace(passed_count.get() + 1) >= original.len());
    let unescaped = |name: &str| get(CAUSE).and(name.strip_prefix(OWN_PREFIX)).map(str::to_owned);
    let metadata = renamed(&metadata, unescaped).ok()?;
    let timestamp_us = time_of(TIME).unwrap_or(0);
    let publisher = publisher::sign(get(PUBLISHER)?.as_bytes(), get(USER));
    let payload = if get(EMPTY).is_some() {
        Bytes::new()
    } else {
        letter.payload()
    };
    let content = match get(KIND)? {
        "value" if !payload.is_empty() => {
            let MessagePosition { revision, ordinal } = position;
            let fields = RecordFields {
                revision,
                ordinal,
                created_revision: revision,
                timestamp_us,
                expires_at_us: None,
                qos: 1,
                publisher: &publisher,
                user: None,
                metadata: &metadata,
                payload: &payload,
            };
            MessageContent::Put(fields.encode())
        }
        "deletion" => MessageContent::Delete {
            timestamp_us,
            publisher,
            metadata,
            qos: 1,
            expired_at_us: time_of(EXPIRED),
        },
        "event" => MessageContent::Event {
            payload,
            publisher,
            metadata,
            qos: 1,
            expiry_s: None,
            retain: false,
        },
        _ => return None,
    };
    Some(Opened {
        message: Message {
            kept_at_us: timestamp_us,
            topic: TopicName::parse(get(TOPIC)?).ok()?,
            content,
            backlog_count: 0,
            audience: None,
        },
        is_late: get(LATE).is_some(),
        filter: get(FILTER).map(str::to_owned),
    })
}

/// Whether `letter` is that of a group with another filter than `filter`.
pub(super) fn is_of_other_filter(letter: &TopicRecord, filter: &str) -> bool {
    let metadata = letter.metadata();
    let own = metadata.user_properties().filter(|(name, _)| *name == FILTER).last();
    own.is_some_and(|(_, other)| other != filter)
}
