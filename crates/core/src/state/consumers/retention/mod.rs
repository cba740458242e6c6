//! The messages that are stored until their consumers have received them.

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
