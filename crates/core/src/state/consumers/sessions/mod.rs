//! Sessions: connections, subscriptions, and progress of messages.
//!
//! | file | concept |
//! |---|---|
//! | `table` | all sessions, with indexes of connected and due ones |
//! | `kept` | a session in memory: packed while it has no connection |
//! | `replace` | replaces a session: rows, digest, and all derived data |
//! | `holders` | the filters whose messages a session waits for, and from where |
//! | `connect` | connects a client: resumes or creates a session, and closes the older connection |
//! | `end` | ends a connection or the whole session |
//! | `will` | publishes wills like any other message |
//! | `subscribe` | subscriptions |
//! | `presence` | the topics that show which clients are connected |
//! | `progress` | messages to the client |
//! | `finished` | the delivery outcomes of those messages |
//! | `losses` | the messages that a session loses while they wait |
//! | `inbound` | QoS 2 messages from the client |
//! | `open` | reads the sessions when a store is opened |
//! | `due` | the leader's housekeeping: due sessions and wills, and lost nodes |
//!
//! Invariants after each command:
//!
//! - A client identifier has at most one session, and a session at most one connection.
//! - A connection is identified by its *fence*, a unique number greater than all previous ones. Commands of a
//!   connection that is not the current one have no effect.
//! - After a command of a connection was too late, only the end of that connection is accepted.
//! - A session is connected, or has a time at which it ends, or never expires.
//! - A will is published once: when its session ends, or when its delay has passed before the client reconnects, unless
//!   the client has disconnected normally (§3.14.4).

mod connect;
mod due;
mod end;
mod finished;
mod holders;
mod inbound;
mod kept;
mod losses;
#[cfg(test)]
mod model_test;
mod open;
mod presence;
mod progress;
mod replace;
mod subscribe;
mod table;
mod will;

pub(in crate::state) use self::kept::SessionForm;
pub(super) use self::presence::read_presence;
pub(super) use self::table::Sessions;
