//! The bodies of Banyan's HTTP API, and its error types.
//!
//! Only data and its serialisation: no client and no server. Answers have times as microseconds since the Unix
//! epoch in bodies, and Unix seconds with a fraction ([`timestamp`]) in headers and parameters. The documentation of the bodies and their
//! fields is also that of `/openapi.json`.
//!
//! | module | responsibility |
//! |---|---|
//! | [`record`] | a record as JSON, and the three forms of its payload |
//! | [`list`] | a page of records, and the lines of a streamed list |
//! | [`children`] | the next level below a topic |
//! | [`object`] | subtrees as documents, and queries of them |
//! | [`alert`] | conditions on objects whose results are topics |
//! | [`mod@write`] | answers to writes and deletes |
//! | [`defaults`] | the default expiry of subtrees |
//! | [`keep`] | rules that turn messages into values |
//! | [`quota`] | bounds on the values of subtrees |
//! | [`publish`] | events and their answers |
//! | [`transaction`] | conditions, operations and results of transactions |
//! | [`changes`] | the change feed |
//! | [`past`] | histories, earlier values, and reverts |
//! | [`presence`] | the topics that show which clients are connected |
//! | [`view`], [`rows`] | definitions of views; their rows and groups |
//! | [`sync`], [`job`] | databases and conflicts; their links with other servers |
//! | [`sink`] | webhooks, tables and brokers that receive messages |
//! | [`source`], [`link`] | subscriptions at other brokers; the settings of a connection to one |
//! | [`messages`] | samples of messages |
//! | [`cluster`] | members and their progress |
//! | [`verdict`] | the first line of `banyanctl health` |
//! | [`history`] | the recent load of the members |
//! | [`drain`] | the drain of a node before it stops |
//! | [`session`] | MQTT sessions |
//! | [`disconnect`] | MQTT connections that have ended |
//! | [`group`] | groups of shared subscriptions |
//! | [`counts`] | messages that were delivered, given up or dropped |
//! | [`backlog`] | messages that wait for sessions and groups |
//! | [`security`] | users, roles and tokens |
//! | [`definition`] | the kinds of definitions |
//! | [`check`] | refusals and warnings for changes of definitions |
//! | [`compare`] | whether the cluster has given secrets |
//! | [`problem`] | errors, RFC 9457 |
//! | [`schema`] | JSON schemas of texts with a syntax |
//! | [`timestamp`], [`duration`] | points and lengths of time as text |
//! | [`cell`] | the meaning of a cell of CSV |
//! | [`url`] | the URLs of remote databases |

pub mod alert;
pub mod backlog;
pub mod cell;
pub mod changes;
pub mod check;
pub mod children;
pub mod cluster;
pub mod compare;
pub mod counts;
pub mod defaults;
pub mod definition;
pub mod disconnect;
pub mod drain;
pub mod duration;
pub mod group;
pub mod history;
pub mod job;
pub mod keep;
pub mod link;
pub mod list;
pub mod messages;
pub mod object;
pub mod past;
pub mod presence;
pub mod problem;
pub mod publish;
pub mod quota;
pub mod record;
pub mod rows;
pub mod schema;
pub mod security;
pub mod session;
pub mod sink;
pub mod source;
pub mod sync;
pub mod timestamp;
pub mod transaction;
pub mod url;
pub mod verdict;
pub mod view;
pub mod write;

/// The media type of one JSON value per line.
pub const NDJSON: &str = "application/x-ndjson";

/// The media type of a table.
pub const CSV: &str = "text/csv";

/// The media type of server-sent events.
pub const EVENT_STREAM: &str = "text/event-stream";

/// The media type of a record with all its fields, for `Accept` in place of `view=record`.
pub const RECORD_JSON: &str = "application/vnd.banyan.record+json";

/// The request header with which `true` makes all user properties of a write data, also control properties. A copy of stored
/// values needs it.
pub const VERBATIM_HEADER: &str = "Banyan-Verbatim";

/// The media type of [`problem::Problem`].
pub const PROBLEM_JSON: &str = "application/problem+json";
