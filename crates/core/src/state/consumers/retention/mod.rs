//! The messages that are stored until their consumers have received them.
//!
//! | file | concept |
//! |---|---|
//! | `messages` | which messages are stored |
//! | `interest`, `positions` | the filters and cursors of all waiting consumers, summarised |
//! | `backlog`, `appended` | the stored messages of each filter; new entries, until they are written together |
//! | `trim`, `shares` | dropping messages; the size of the backlogs of each user |
//! | `losses` | finding the consumers that lose a message |

mod appended;
mod backlog;
mod interest;
mod losses;
mod messages;
mod positions;
mod shares;
mod trim;

pub(super) use self::appended::Appended;
pub(in crate::state) use self::backlog::{Allowance, entries_of};
pub use self::interest::BacklogSize;
pub(in crate::state) use self::interest::{BacklogIndex, Interest, Wants};
pub(super) use self::losses::is_waiting;
pub(super) use self::messages::{StoredMessages, marks};
pub use self::trim::Retention;
