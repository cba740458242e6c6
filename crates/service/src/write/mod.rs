//! Writes: the way of a command to the log, and of an event to its subscribers.
//!
//! | module | responsibility |
//! |---|---|
//! | [`writer`] | commands and their outcomes |
//! | [`deletes`] | the search before a delete by filter |
//! | [`events`] | events of QoS 0, which bypass the log |
//! | `unstored` | counts the events that needed the log, and could not enter it |
//! | [`keeps`] | rules that turn messages into values |

pub mod deletes;
pub mod events;
pub mod keeps;
pub(crate) mod unstored;
pub mod writer;
