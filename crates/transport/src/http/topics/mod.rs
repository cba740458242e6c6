//! Reads and writes of topics.
//!
//! | module | responsibility |
//! |---|---|
//! | `single` | one topic: GET, HEAD, PUT, DELETE |
//! | `patch` | changes of members of a JSON value |
//! | `list` | lists by filter, prefix and range; counting |
//! | `ndjson` | lists as a stream in constant memory |
//! | `children` | the next level below a topic |
//! | `objects`, `object_table` | subtrees as documents, and queries of them; their results as CSV |
//! | `moment` | `as_of` and `as_of_time` of these reads |
//! | `delete_filter` | delete by filter |
//! | `node_topics` | topics beneath `$SYS` |
//! | `defaults` | expiry for a subtree |
//! | `keeps` | rules that turn messages into values |
//! | `quotas` | bounds on a subtree |
//! | `transactions` | several reads and writes at one revision |
//! | `publish` | events and retained messages |

pub(super) mod children;
pub(super) mod defaults;
pub(super) mod delete_filter;
pub(super) mod keeps;
pub(super) mod list;
mod moment;
pub(super) mod ndjson;
pub(super) mod node_topics;
mod object_cursor;
mod object_table;
pub(super) mod objects;
pub(super) mod patch;
pub(super) mod publish;
pub(super) mod quotas;
pub(super) mod single;
pub(super) mod transactions;
