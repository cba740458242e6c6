//! Replicated commands and their encoding.
//!
//! A client's request becomes an [`Operation`]. A [`Command`] is an operation with the connection that sent it. Each
//! node sends the commands of its clients in numbered [`Batch`]es. The leader packs batches and its own housekeeping as
//! [`Item`]s into an [`Entry`] of the log and adds the log time. Entries and batches are immutable bytes that network,
//! log and apply share; decoded fields are slices of them.
//!
//! Each format starts with its version. Numbers are big-endian. Every length is checked and no bytes may follow the
//! last field, so one value has one encoding, and malformed bytes return a [`DecodeError`](crate::wire::DecodeError) and never panic.
//!
//! ```text
//! Entry      version=1 u8 | time_us u64 | item*
//! item       kind u8 | length u32 | body                 1 Batch, 2 OpenOrigin, 3 Expire, 4 Compact, 5 EndDue, 6 LoseNode,
//!                                                        7 Trim, 8 Assign, 9 DropReceipts, 10 TendDatabases, 11 TrimHistories,
//!                                                        12 SweepPresence, 13 IndexNames, 14 ResetTime, 15 CountQuotas, 16 RaiseLevel,
//!                                                        17 MemberChange, 18 Resume
//! Batch      version u8 | node_id u64 | incarnation u64 | sequence u64 | deadline_us u64 | count u32 | command*
//!            | rules u64 in version 2; 0 in version 1
//! command    length u32 | (key | party?)? | sender? | kind u8 | body
//!                                                        kind: see `kinds.rs`; 14 WriteOnly, 15 DeleteUnchanged. Bodies that are
//!                                                        not below are in `sync.rs`, `history.rs`, `presence.rs`, `group.rs`, `job.rs`, `sink.rs`, `letters.rs`,
//!                                                        `quota.rs`, `keep.rs`, `source.rs`, `alert.rs`, `cancel.rs`
//! key        0x21 u8 | id u128 | request u128
//!            or 0x22 u8 | id u128 | request u128 | number u64, not 0: only with Put, Delete and Event, also WriteOnly
//! party      0x23 u8 | party u64
//! sender     0x20 u8 | fence u64 | packet_id u16         packet_id 0: none
//!
//! RaiseLevel level u16
//! Resume     contact_until_us u64
//! Put        header | topic | publisher | metadata | payload, to the end, not empty
//! Delete     header | topic | publisher | metadata
//! Event      header | topic | publisher | metadata | payload, to the end
//! DeleteFilter  limit u32 | filter | publisher | found, unless the body ends
//! found      revision u64 | complete u8 | count u32 | topic*
//! DeleteUnchanged  unchanged_since u64 | body of a DeleteFilter
//! header     flags u8 | timestamp_us u64 if bit 0 | expiry_s u32 if bit 1 | revision u64 if bits 2-3 are 1
//! flags      bits 2-3: 0 no condition, 1 revision, 2 absent, 3 present; bits 4-5: QoS; bit 6 of a delete: PUBLISH;
//!            bit 7 of a put: no default expiry
//!
//! Connect    flags u8: bit 0 clean start, bit 1 will, bit 2 credential | expiry_s u32 | client_id
//!            | credential if bit 2 | will if bit 1
//! credential user | created u64 | token, empty: none
//! will       flags u8: bits 0-1 QoS, bit 2 retain, bit 3 expires | delay_s u32 | expiry_s u32 if bit 3
//!            | topic | metadata | payload, to the end
//! Disconnect flags u8: bit 0 publishes the will, bit 1 expiry, bit 2 cause, bit 3 has sent | expiry_s u32 if bit 1
//!            | cause u8 if bit 2 | position if bit 3
//! Redirect   will_grace_s u16
//! Subscribe  count u16 | subscription*
//! subscription  flags u8: bits 0-1 QoS, bit 2 no local, bit 3 retain as published, bit 4 latest, bit 5 identifier,
//!            bits 6-7 replay | filter | identifier u32 if bit 5 | replay
//! replay     0 none; 1 all topics; 2 topics behind: topic; 3 changes behind: position
//! position   revision u64 | ordinal u32
//! Unsubscribe  count u16 | filter* | if there are any: count u16 | position*
//! Release    packet_id u16
//! Progress   flags u8: bit 0 cursor | position if bit 0 | done | received | settled | sent | replayed | undelivered if bit 6
//!            | delivered if bit 7
//! done, received     count u16 | packet_id u16 *
//! settled, delivered count u16 | position*
//! sent       count u16 | (position | packet_id u16 | flags u8: bits 0-1 QoS, bit 2 shared)*
//! replayed   count u16 | (filter | kind of replay u8 | replay)*
//! CaughtUp   position | count u16 | fence u64 *
//! Delivered  count u16 | (fence u64 | position | delivered)*
//! Kick       client_id
//! WriteOnly      kind u8 | body of a Put, Delete, Transaction or Attributed
//! Transaction  count u16 | test* | then: count u16 | step* | otherwise: count u16 | step*
//! test       topic | kind u8 | body                      1 revision u64, 2 present, 3 timestamp before u64, 4 after u64,
//!                                                        5 payload, 6 JSON: length u32 | bytes
//! step       kind u8 | body
//!            1 Write: length u32 | kind u8 | body of a Put, Delete, DeleteFilter or Event      2 Get: topic
//!            3 List: flags u8: bit 0 descending, bit 1 after, bit 2 found | limit u32 | topic if bit 1 | count u16 | filter*
//!                    | found if bit 2
//!            4 Patch: header as of an Event | topic | publisher | bytes_max u32 | length u32 | JSON
//!            5 the same, for a patch that can make the first value
//! SetDefaults  topic | flags u8: bit 0 sets | expiry_s u32 if bit 0, 0: none
//! ChangeView name | condition as of Security | kind u8 | body
//!            1 Put: has a function u8 | length u32 | text     2 Delete     3 Activate, 4 Fail: revision of the definition u64
//! Security   condition u8: 0 none, 1 revision, 2 absent, 3 present | revision u64 if 1 | kind u8 | body
//!            1 SetMode: mode u8          2 PutUser: name | keeps password u8 | user     3 SetPassword: name | password
//!            4 DeleteUser: name          5 PutRole: name | rule*                        6 DeleteRole: name
//!            7 AddToken: id | token      8 DeleteToken: id
//!            user, token, rule*, mode: as stored, see [`crate::keyspace::security`]
//!
//! MemberChange  kind u8 | body
//!            1 IssueToken: token | lifetime_us u64 | flags u8: bit 0 voter | replaces u64, 0 none
//!            2 Enter: token | node_id u64 | nonce u64 | address
//!            3 SetGoal: node_id u64 | goal u8: 1 learner, 2 voter, 3 leaves
//!            4 Replace: old u64 | new u64      5 Forget: node_id u64
//! token      SHA-256 of its secret, 32 bytes
//!
//! topic, filter, publisher, metadata, client_id, address     length u16 | bytes
//! ```

mod alert;
mod batch;
mod body;
mod cancel;
mod catalog;
mod connection;
mod defaults;
mod entry;
mod found;
mod group;
mod header;
mod history;
mod job;
mod keep;
mod kinds;
mod letters;
mod member;
mod operation;
mod presence;
mod progress;
mod quota;
mod security;
mod sender;
mod shed;
mod sink;
mod source;
mod subscribe;
mod summary;
mod sync;
mod transaction;
mod undelivered;
mod unstored;
mod will;
mod write;

pub use alert::{AlertPlace, AlertState, Causes, ChangeAlert, Transition, Transitions};
pub use batch::{Batch, BatchBuilder, BatchId, Commands};
pub use cancel::CancelPending;
pub use catalog::{ChangeView, ViewChange};
pub use connection::{Connect, Disconnect, Kick, Redirect};
pub use defaults::{Defaults, SetDefaults};
pub use entry::{Entry, EntryBuilder, Item, Items};
pub use found::Found;
pub use group::{ChangeGroup, GroupPolicy, PolicyMark, PolicyScope};
pub use header::Condition;
pub use history::{ChangeHistory, EarlierValue, EraseHistory, HistoryDefinition, Revert};
pub use job::{ChangeJob, JobChange};
pub use keep::{Attributed, SetKeep, Withdraw};
pub use kinds::{Operation, OperationKind, Proposer};
pub use letters::{GiveUp, RetryLetters};
pub use member::{MemberChange, MemberGoal, TokenHash};
pub(crate) use presence::is_of_library;
pub use presence::{ASSIGNED_CLIENT_ID_PREFIX, Presence, SetPresence};
pub use progress::{CaughtUp, Delivered, DeliveredTo, Progress, Release, Sent};
pub use quota::{Quota, SetQuota};
pub use security::{ChangeSecurity, Rehash, SecurityChange, TenantChange};
pub use sender::{Command, RequestKey, Sender};
pub use shed::Shed;
pub use sink::{ChangeSink, SinkHold};
pub use source::{ChangeSource, DeliveryProof, FingerprintNote, Import, PeerPosition};
pub use subscribe::{ReplayFrom, SessionSubscription, StoredOptions, Subscribe, Unsubscribe};
pub(crate) use sync::CHECKPOINT_BYTES_MAX;
pub use sync::{ChangeSync, DocumentWrite, IncomingRev, SyncChange};
pub use transaction::{Expectation, ListStep, Patch, Step, Test, Transaction};
pub use undelivered::{Undelivered, Verdict, failure_text};
pub use unstored::CountUnstored;
pub use will::Will;
pub use write::{Delete, DeleteFilter, Event, Put};

#[cfg(test)]
mod command_test;
