//! The replicated state as keys and values of one ordered map: one file per kind of key.
//!
//! A key is its kind (one byte) and the rest; numbers are big-endian, so that keys sort like numbers.
//!
//! | kind | rest of the key | value | present while | file |
//! |---|---|---|---|---|
//! | 0x01 Meta | name (u8) | counters and settings of the whole state | always | [`meta`] |
//! | 0x02 Origin | node id (u64) | [`OriginRow`] | the node is a member | [`origin`] |
//! | 0x08 Member | 0x01, node id (u64); 0x02, hash of a token | [`MemberRow`](member::MemberRow); [`TokenRow`](member::TokenRow) | forever, once the node has a goal; until the token has expired and another one is created | [`member`] |
//! | 0x09 Security | 0x01; 0x02, user; 0x03, role; 0x04, token | [`SecurityRow`](security::SecurityRow) | once something was changed; the user, role or token exists | [`security`] |
//! | 0x0A Defaults | stored topic | [`crate::command::Defaults`] | they are set | [`defaults`] |
//! | 0x0B Catalog | name of a view | [`DefinedView`](catalog::DefinedView) | the view is defined | [`catalog`] |
//! | 0x0C Presence | none, a client or a topic | [`PresenceRow`](presence::PresenceRow), and the places of clients | presence is on, or its topics are being deleted | [`presence`] |
//! | 0x0D Quota | stored topic | [`quota::QuotaRow`] | it is set | [`quota`] |
//! | 0x0E Keep | name of a rule | [`keep::KeepRow`] | it is set | [`keep`] |
//! | 0x0F Name | list, stored topic | empty | the topic has a record or a tombstone, from feature level 5 on | [`name`] |
//! | 0x10 Topic | stored topic | [`TopicRecord`] | the topic holds a value | [`topic`], [`record`] |
//! | 0x11 Tombstone | stored topic | [`Tombstone`] | the topic was deleted recently | [`tombstone`] |
//! | 0x12 Change | revision (u64), ordinal (u32) | stored topic | the topic has a record or a tombstone | [`change`] |
//! | 0x13 Expiry | expires at (u64, µs), stored topic | empty | the record expires | [`expiry`] |
//! | 0x14 TombstoneAge | revision (u64), ordinal (u32) | stored topic | the tombstone exists | [`tombstone`] |
//! | 0x20 Session | client identifier | [`Session`] | the session has not ended | [`session`] |
//! | 0x21 Subscription | client identifier, 0x00, filter | [`SubscriptionRow`] | the session has the subscription | [`subscription`] |
//! | 0x22 Will | client identifier | [`crate::command::Will`] | the will may still be published | [`will`] |
//! | 0x23 Group | text of the subscription; or that, 0x00, revision (u64), ordinal (u32) | [`GroupRow`]; empty | it has members; the message was assigned to a lost member and is unassigned | [`group`] |
//! | 0x23 Group | the key of a returned message and 0x01; 0xFE and a name | [`Retry`](group::Retry); [`crate::command::GroupPolicy`] | a delivery of the message has failed, and it is not finished; the policy is set | [`group`] |
//! | 0x23 Group | 0xFF and a filter; or that, 0x00, revision (u64), ordinal (u32) | a position; [`BacklogEntry`](backlog::BacklogEntry) | a subscriber of the filter may have missed messages; one may still wait for the message | [`backlog`] |
//! | 0x24 Message | revision (u64), ordinal (u32) | [`Message`] | a session may still wait for it | [`message`] |
//! | 0x30 Receipt | 0x00, user; 0x01; 0x02, key; 0x03, log time (u64), key | totals of that user; of all; request and outcome; user | a command with an idempotency key or a number was applied in the last ten minutes | [`receipt`] |
//! | 0x40 Sync | table (u8), and its key | databases, documents, attachments; sync jobs, sinks, sources, alerts | a database has them; they exist | [`sync`], [`job`] |
//! | 0x41 Secret | name of a job, sink or issuer | its credentials | it has some | [`job`] |
//! | 0x50 History | table (u8), and its key | definitions, changes, earlier values | a history has them | [`history`] |
//! | 0x51 Partition | history (u64), partition (u64), topic, timestamp and position | earlier values | a large history has them | [`history`] |
//!
//! A *stored topic* is a topic name with `/` as 0x00; see [`topic`] for the reason. [`scan`] reads topics by filter,
//! prefix and range; [`plan`] determines the rows that a filter must visit.

mod alternatives;
pub mod backlog;
mod buffer;
pub(crate) mod cancellation;
pub mod catalog;
pub mod change;
pub mod defaults;
pub mod definition;
pub mod expiry;
pub mod group;
pub mod history;
pub mod job;
pub mod keep;
pub mod kind;
pub mod loss;
pub mod member;
pub mod message;
pub mod meta;
pub mod name;
pub(crate) mod name_search;
pub mod origin;
pub mod plan;
pub mod presence;
pub mod quota;
pub mod receipt;
pub mod record;
pub(crate) mod remaining;
pub mod scan;
pub mod security;
pub mod session;
pub mod subscription;
mod subscriptions;
pub mod sync;
pub mod tombstone;
pub mod topic;
pub mod will;

pub use definition::{DefinitionKind, DefinitionRow};
pub use group::GroupRow;
pub use kind::KeyKind;
pub use message::{Audience, Message, MessageContent};
pub use origin::OriginRow;
pub use record::{FormatError, KeepMark, RecordFields, RecordHead, TopicRecord};
pub use scan::{Scan, Selection, StoredRow};
pub use session::{InFlight, LiveConnection, Session};
pub use subscription::SubscriptionRow;
pub use subscriptions::Subscriptions;
pub use tombstone::Tombstone;
pub use topic::{subtree_range, topic_key, topic_of_key};
