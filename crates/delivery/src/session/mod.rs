//! Sessions on this node: connections by fence, kept consistent with the replicated state.
//!
//! Sessions are part of the replicated state ([`banyan_core::state`]); any node can resume one from there. This module
//! contains what a node adds while clients are connected to it; [`crate`] sends them their messages.
//!
//! ```text
//! CONNECT ──► Connect ──► log ──► Connected{fence} ──► registry ──► CONNACK
//!                                 Closed ──► registry of the previous node ──► DISCONNECT 0x8E
//! connection ends ──► Disconnect, repeated until its outcome is known
//! ```
//!
//! | module | responsibility |
//! |---|---|
//! | [`registry`] | connections by fence: closes those ended by the state, reports those that ended here |
//! | `takeover` | tells a connection which messages the one that it has displaced has sent |
//! | [`backlog`] | fills the outboxes of lagging connections |
//! | [`delivered`] | records the acknowledgements of many sessions at once |
//! | [`housekeeping`] | advances the cursors of idle sessions |
//! | [`outcome_log`] | counts and logs dropped messages and dead letters |
//! | [`observer`] | effects of applied entries on this node |

pub mod backlog;
pub mod delivered;
pub mod housekeeping;
pub mod observer;
pub mod outcome_log;
pub mod registry;
pub(crate) mod takeover;

pub use registry::{Connecting, LOST, Registry, TakeSnapshot};
