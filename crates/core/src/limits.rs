//! All limits of the system, with their units, checked against each other at compile time.
//!
//! A constant is either part of a format or the default of a setting. Nodes use their settings, not these defaults.

/// Longest topic name or topic filter, bytes of UTF-8. The standard allows 65,535 [MQTT-4.7.3-3].
pub const TOPIC_BYTES_MAX: usize = 1024;

/// Maximum number of levels in a topic name or topic filter.
pub const TOPIC_LEVELS_MAX: usize = 32;

/// Longest client identifier, bytes of UTF-8.
pub const CLIENT_ID_BYTES_MAX: usize = 256;

/// Longest name of a tenant, bytes of UTF-8.
pub const TENANT_BYTES_MAX: usize = 128;

/// Largest MQTT packet, bytes, including the fixed header. Default of a setting. The device list of a large Zigbee
/// network has more than 1 MB.
pub const PACKET_BYTES_MAX: u32 = 4 * 1024 * 1024;

/// Maximum of the setting for the packet size: two such packets fit into a frame between nodes.
pub const PACKET_BYTES_LIMIT: u32 = 7 * 1024 * 1024;

/// A connection stops reading while this many bytes of its writes are unconfirmed. One packet may exceed the limit.
pub const PENDING_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Largest CONNECT packet, bytes: limits the buffer for unauthenticated clients.
pub const CONNECT_BYTES_MAX: u32 = 32 * 1024;

/// Largest encoded metadata of a record, bytes (content type, response topic, correlation data, user properties).
pub const METADATA_BYTES_MAX: usize = 16 * 1024;

/// Maximum number of user properties in one packet or record.
pub const USER_PROPERTIES_COUNT_MAX: usize = 32;

/// Receive Maximum that a node advertises. Default of a setting.
pub const RECEIVE_MAXIMUM: u16 = 1024;

/// Topic Alias Maximum that a node advertises, and the maximum number of aliases it uses towards a client. Default of a
/// setting.
pub const TOPIC_ALIAS_MAXIMUM: u16 = 16;

/// Maximum number of topic filters in one SUBSCRIBE or UNSUBSCRIBE and in the commands created from them, which encode
/// the count in two bytes. Default and maximum of a setting.
pub const FILTERS_PER_PACKET_MAX: usize = 65_535;

/// Bytes of a subscription in a command in addition to its filter in the SUBSCRIBE: the Subscription Identifier and the
/// position where replay begins.
pub const SUBSCRIPTION_EXTRA_BYTES: usize = 4 + 12;

/// Maximum number of subscriptions of one session. Default of a setting.
pub const SUBSCRIPTIONS_PER_SESSION_MAX: usize = 20_000;

/// A session with this many subscriptions gets no further shared one: the state numbers the shared subscriptions of a session with 16 bits,
/// and reserves one number.
pub const SHARED_SUBSCRIPTIONS_PER_SESSION_MAX: usize = u16::MAX as usize;

/// Longest Session Expiry Interval, seconds: 7 days. Default of a setting.
pub const SESSION_EXPIRY_MAX_S: u32 = 7 * 24 * 3600;

/// Timeout for a client to complete CONNECT, milliseconds. Default of a setting.
pub const CONNECT_TIMEOUT_MS: u64 = 5_000;

/// Maximum difference by which a client's timestamp may be ahead of log time, microseconds. Default of a replicated
/// setting.
pub const TIMESTAMP_AHEAD_MAX_US: u64 = 5_000_000;

/// Maximum number of topics that one delete by filter deletes.
pub const DELETE_FILTER_TOPICS_MAX: u32 = 100_000;

/// The *work* after which a log entry interrupts its batches, and at which each item of housekeeping ends. Work is counted in bytes:
/// those that apply reads and writes beyond the entry itself, and a fixed number for each row.
pub const ENTRY_WORK_MAX: usize = 8 * 1024 * 1024;

/// The work that each batch may do even after that, so that one node's costly commands do not delay the ordinary ones of another.
pub const BATCH_WORK_MIN: usize = 1024 * 1024;

/// The work after which a delete by filter ends, unless it is part of a transaction: about 10,000 small values.
pub const DELETE_WORK_MAX: usize = 12 * 1024 * 1024;

/// Most work of the names that one transaction deletes by filter: about 60,000 short ones.
pub const TRANSACTION_DELETE_WORK_MAX: usize = 64 * 1024 * 1024;

/// Most bytes of replaced values that one transaction copies, for histories and for sessions that have not received them.
pub const TRANSACTION_COPIED_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Most bytes of topics that a node adds to one command as the result of its searches.
pub const FOUND_BYTES_MAX: usize = 2 * 1024 * 1024;

/// A transaction reads no further record once its results have this many bytes.
pub const TRANSACTION_READ_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Most bytes of stored values that one transaction compares or patches.
pub const TRANSACTION_EXAMINED_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Once the commands of a log entry have read this many bytes of stored values, further ones that would read are deferred. A
/// short command can read a large value, so the size of the entry does not limit the time and memory that it takes.
pub const ENTRY_READ_BYTES_MAX: usize = 8 * 1024 * 1024;

/// A transaction that lists or deletes by filter counts as reading at least this many bytes, even if it finds nothing.
pub const TRANSACTION_SCAN_BYTES: usize = ENTRY_READ_BYTES_MAX / 16;

/// Deepest nesting of a JSON value that can be compared or patched.
pub const JSON_DEPTH_MAX: usize = 128;

/// Minimum time for which the outcome of a command with an idempotency key is stored, microseconds of log time.
pub const RECEIPT_AGE_US: u64 = 10 * 60 * 1_000_000;

/// Number of outcomes in the receipt of a writer, and so of the messages that it can have in flight.
pub const SEQUENCE_WINDOW: usize = 32;

/// Number of receipts from which only users with few get further ones, up to half as many again.
pub const RECEIPTS_MAX: u64 = 1_000_000;

/// The same for their size, bytes. Those of transactions contain the records that were read.
pub const RECEIPT_BYTES_MAX: u64 = 1024 * 1024 * 1024;

/// Maximum number of receipts that one entry removes.
pub const RECEIPT_CHUNK_MAX: u32 = 1_000;

/// Maximum number of sources.
pub const SOURCES_MAX: usize = 64;

/// Maximum number of alerts.
pub const ALERTS_MAX: usize = 256;

/// A cluster that accepts no write for so long has an outage, which alerts do not count as the silence of devices. Microseconds.
pub const OUTAGE_MIN_US: u64 = 60_000_000;

/// Maximum number of keep rules. Each message is compared with all of them.
pub const KEEPS_MAX: usize = 256;

/// Maximum number of filters that a keep rule skips.
pub const KEEP_SKIPS_MAX: usize = 16;

/// Largest value that a keep rule merges, bytes. Apply parses it for each message.
pub const MERGED_BYTES_MAX: usize = 256 * 1024;

/// Maximum number of subtrees with a quota.
pub const QUOTAS_MAX: usize = 10_000;

/// Maximum number of subtrees with defaults.
pub const DEFAULTS_MAX: usize = 10_000;

/// Maximum number of views.
pub const VIEWS_MAX: usize = 64;

/// Maximum number of views with a function. Each has a process on every node.
pub const FUNCTION_VIEWS_MAX: usize = 16;

/// Maximum number of created databases.
pub const DATABASES_MAX: usize = 1_000;

/// Maximum number of jobs.
pub const JOBS_MAX: usize = 1_000;

/// Maximum number of sinks.
pub const SINKS_MAX: usize = 64;

/// Maximum number of filters of a sink.
pub const SINK_FILTERS_MAX: usize = 16;

/// Most former sets of filters whose messages a sink has yet to send.
pub const SINK_FORMER_FILTERS_MAX: usize = 64;

/// Longest name of a job or sink, bytes.
pub const JOB_NAME_BYTES_MAX: usize = 64;

/// Number of revisions of each branch whose ids are stored, as in CouchDB and PouchDB.
pub const HISTORY_REVS: usize = 1_000;

/// Maximum number of live branches of a document.
pub const LIVE_BRANCHES_MAX: usize = 100;

/// Maximum number of branches of a document that end in a deletion.
pub const ENDED_BRANCHES_MAX: usize = 1_000;

/// The branches of a document with more revisions than this keep shorter histories. Live and ended ones each share a half.
pub const TREE_REVS_MAX: usize = 20_000;

/// No live branch is cut to fewer revisions.
pub const LIVE_HISTORY_MIN: usize = TREE_REVS_MAX / 2 / LIVE_BRANCHES_MAX;

/// Time for which an edit that a value has closed stays listed, microseconds of log time.
pub const LOST_EDIT_AGE_US: u64 = 30 * 24 * 3600 * 1_000_000;

/// Maximum number of such edits of a document.
pub const LOST_EDITS_MAX: usize = 100;

/// Number of values of a topic that get a revision without waiting.
pub const PACE_CREDIT: u8 = 250;

/// Seconds between further revisions. Default of a database's setting.
pub const PACE_INTERVAL_S: u32 = 120;

/// Seconds for which a deleted document is stored. Default of a database's setting.
pub const KEEP_DELETIONS_S: u32 = 365 * 24 * 3600;

/// Maximum number of `_local` documents of a database that belong to one user, and of those that all share.
pub const LOCAL_DOCUMENTS_MAX: u64 = 100_000;

/// Maximum number of checkpoints in a database whose users may only read.
pub const READER_CHECKPOINTS_MAX: u64 = 1_000;

/// Largest attachment of a document, bytes. Default of a setting.
pub const ATTACHMENT_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Size of each piece of an attachment but the last, bytes.
pub const BLOB_PIECE_BYTES: usize = 256 * 1024;

/// Time for which the bytes of an attachment are stored without a revision that names them, so that uploads and downloads can
/// finish; microseconds of log time.
pub const UNUSED_BLOB_AGE_US: u64 = 3600 * 1_000_000;

/// Work on a document counts as this many bytes against [`ENTRY_READ_BYTES_MAX`], for each subtree that it is in.
pub const DOCUMENT_COST_BYTES: usize = 4096;

/// Each of its revisions counts as this many.
pub const REV_COST_BYTES: usize = 128;

/// Maximum number of records that one expiry entry deletes; the leader proposes another entry while more are due.
pub const EXPIRY_CHUNK_TOPICS_MAX: u32 = 1_000;

/// Maximum number of tombstones that one compaction entry removes.
pub const COMPACTION_CHUNK_TOMBSTONES_MAX: u32 = 1_000;

/// Maximum number of stored messages that one trim entry removes; the leader proposes another entry while more are due.
pub const TRIM_CHUNK_MESSAGES_MAX: u32 = 10_000;

/// A trim entry stops after reading this many bytes of messages.
pub const TRIM_CHUNK_BYTES_MAX: usize = 16 * 1024 * 1024;

/// A message that matches more filters of waiting sessions than this enters the common backlog instead of the backlog of each.
pub const MESSAGE_BACKLOGS_MAX: usize = 15;

/// The backlogs of a session with more subscriptions than this follow its cursor only in steps.
pub const EXACT_CURSOR_SUBSCRIPTIONS_MAX: usize = 16;

/// Minimum age of a tombstone before its removal, microseconds of log time. Default of a replicated setting.
pub const TOMBSTONE_AGE_MIN_US: u64 = 24 * 3600 * 1_000_000;

/// Minimum number of revisions after a tombstone before its removal. Default of a replicated setting.
pub const TOMBSTONE_REVISIONS_MIN: u64 = 1_000_000;

/// Maximum number of sessions that one housekeeping entry ends or disconnects.
pub const SESSION_CHUNK_MAX: u32 = 1_000;

/// Longest peer address of a member, bytes: a DNS name and a port.
pub const MEMBER_ADDRESS_BYTES_MAX: usize = 512;

/// Maximum number of valid join tokens; expired tokens that are not removed yet do not count.
pub const JOIN_TOKENS_MAX: usize = 64;

/// Longest text in an account, such as the value of an attribute, bytes.
pub const SECURITY_TEXT_BYTES_MAX: usize = 1024;

/// Maximum number of entries in a list of an account, such as its roles.
pub const SECURITY_LIST_MAX: usize = 256;

/// Maximum number of users.
pub const SECURITY_USERS_MAX: usize = 100_000;

/// Maximum number of tokens that act for users, before the [reserve](crate::share).
pub const SECURITY_TOKENS_MAX: usize = 100_000;

/// Maximum number of tenants that are suspended or were removed. Beyond it, the record of the oldest removal is discarded.
pub const SECURITY_TENANTS_MAX: usize = 100_000;

/// Maximum number of filters whose waiting messages become no dead letters, because their tenants were removed. Beyond it, the oldest
/// is discarded.
pub const CANCELLED_FILTERS_MAX: usize = 4_096;

/// Maximum number of users and tokens that one step of the removal of a tenant deletes.
pub const TENANT_CHUNK_ACCOUNTS_MAX: usize = 1_000;

/// Maximum number of roles.
pub const SECURITY_ROLES_MAX: usize = 1_000;

/// Maximum number of users that one issuer denies.
pub const ISSUER_DENIED_MAX: usize = 4_000;

/// Maximum number of histories.
pub const HISTORIES_MAX: usize = 1_000;

/// Maximum number of histories that one trim changes. Each costs a search in the store.
pub const HISTORIES_TRIMMED_MAX: usize = 64;

/// Maximum number of histories that write to partitions. Each adds a file to every checkpoint.
pub const HISTORIES_PARTITIONED_MAX: usize = 16;

/// Maximum number of filters that a history skips.
pub const HISTORY_SKIPS_MAX: usize = 32;

/// Maximum number of erasures whose values a history has not dropped yet. Reads compare each topic with them.
pub const HISTORY_ERASURES_MAX: usize = 64;

/// Maximum number of changes that one trim of histories examines, apart from the rest of each journal page that it has begun.
pub const HISTORY_CHUNK_CHANGES_MAX: usize = 10_000;

/// Maximum number of issuers.
pub const SECURITY_ISSUERS_MAX: usize = 100;

/// Longest text with the keys or certificates of an issuer, bytes.
pub const ISSUER_KEYS_BYTES_MAX: usize = 8 * 1024;

/// Maximum size of the keys that are fetched for an issuer, bytes: about 70 RSA keys. Their number is the provider's choice.
pub const FETCHED_KEYS_BYTES_MAX: usize = 32 * 1024;

/// Maximum number of rules in a role.
pub const RULES_PER_ROLE_MAX: usize = 256;

/// Maximum number of rules in a token.
pub const RULES_PER_TOKEN_MAX: usize = 64;

/// Maximum number of shared-group messages that one entry assigns.
pub const ASSIGN_CHUNK_MESSAGES_MAX: u32 = 1_000;

/// A member of a shared group gets no further messages while it has this many unacknowledged ones, unless its node has changed
/// this *window*.
pub const GROUP_WINDOW_MIN: u16 = 128;

/// The widest window.
pub const GROUP_WINDOW_MAX: u16 = 4_096;

/// A message of a group is sent alone once this many of its deliveries have failed.
pub const GROUP_SUSPECT_DELIVERIES: u32 = 2;

/// A group without a limit of deliveries gives up a message once members have reported its failure this many times.
pub const GROUP_REPORTED_FAILURES_MAX: u8 = 5;

/// The pause after the first failure of a message that was sent alone, microseconds. Each further failure doubles it.
pub const GROUP_PAUSE_MIN_US: u64 = 1_000_000;

/// The longest such pause, microseconds.
pub const GROUP_PAUSE_MAX_US: u64 = 300_000_000;

/// A group assigns nothing while this many of its messages pause: retention never drops them.
pub const GROUP_PAUSED_MAX: usize = 1_000;

/// In an ordered group, only this many connected members own keys.
pub const GROUP_OWNERS_MAX: usize = 256;

/// Most groups without members: in the cluster, before the [reserve](crate::share), and of one name and party. A further one ends with its last member.
pub const IDLE_GROUPS_MAX: (usize, usize) = (4_096, 64);

/// Longest text that describes a failed delivery, bytes.
pub const FAILURE_TEXT_BYTES_MAX: usize = 512;

/// Maximum number of policies of groups.
pub const GROUP_POLICIES_MAX: usize = 1_000;

/// Number of messages that a command may always read to serve a shared group that is behind.
pub const GROUP_SERVE_ROWS: usize = 64;

/// Commands read more than that until those of their log entry have read this many; `Assign` handles the rest.
pub const ENTRY_SERVE_ROWS_MAX: usize = 8_192;

/// Each this many bytes of an assigned message count as one more of those.
pub const GROUP_SERVE_ROW_BYTES: usize = 512;

/// Maximum number of revisions that a command scans for a group, per message that it may read; revisions without a stored
/// message count too.
pub const GROUP_SERVE_REVISIONS: u64 = 16;

/// One read for a group ends after this many bytes of messages.
pub const GROUP_SERVE_BYTES_MAX: usize = 1024 * 1024;

/// Maximum number of connections whose cursors one command advances.
pub const CAUGHT_UP_FENCES_MAX: usize = 1_000;

/// Maximum number of commands in one batch. Few commands are so small that [`BATCH_BYTES_TARGET`] does not end the batch before.
pub const BATCH_COMMANDS_MAX: usize = 2_048;

/// A batch accepts no further command once it has this many bytes.
pub const BATCH_BYTES_TARGET: usize = 128 * 1024;

/// Size of the topic cache where that of the memory is unknown, bytes: enough for a million topics with names of 50 bytes.
pub const TOPIC_CACHE_BYTES_DEFAULT: usize = 128 * 1024 * 1024;

/// A log entry accepts no further batch once it has this many bytes.
pub const ENTRY_BYTES_TARGET: usize = 256 * 1024;

/// Largest frame between nodes, bytes.
pub const PEER_FRAME_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Size of one snapshot chunk between nodes, bytes.
pub const SNAPSHOT_CHUNK_BYTES: usize = 1024 * 1024;

/// Longest key that the stores accept, bytes (lsm-tree panics above it).
pub const STORE_KEY_BYTES_MAX: usize = 65_535;

// The longest keys are an expiry index entry (kind, expiry time, topic) and a subscription (kind, client identifier, 0x00,
// filter).
const _: () = assert!(1 + 8 + TOPIC_BYTES_MAX <= STORE_KEY_BYTES_MAX);
const _: () = assert!(1 + CLIENT_ID_BYTES_MAX + 1 + TOPIC_BYTES_MAX <= STORE_KEY_BYTES_MAX);
// A batch may exceed its target by one command, an entry by one batch, and both must fit into a peer frame. The largest
// command is the SUBSCRIBE of a persistent session with the maximum number of filters.
const _: () = assert!(
    ENTRY_BYTES_TARGET
        + BATCH_BYTES_TARGET
        + 2 * (PACKET_BYTES_LIMIT as usize)
        + FILTERS_PER_PACKET_MAX * SUBSCRIPTION_EXTRA_BYTES
        < PEER_FRAME_BYTES_MAX
);
const _: () = assert!(PACKET_BYTES_MAX <= PACKET_BYTES_LIMIT);
const _: () = assert!(CONNECT_BYTES_MAX <= PACKET_BYTES_MAX);
const _: () = assert!(METADATA_BYTES_MAX + TOPIC_BYTES_MAX < PACKET_BYTES_MAX as usize);
// A client that syncs once a day still finds its last revision in the history.
const _: () = assert!(PACE_CREDIT as usize + 24 * 3600 / (PACE_INTERVAL_S as usize) < HISTORY_REVS);
