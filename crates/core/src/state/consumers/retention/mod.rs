//! The messages that are stored until their consumers have received them.

mod appended;
mod backlog;
mod interest;
mod losses;
mod messages;
mod positions;
mod shares;
mod trim;

pub(in crate::state) use self::appended::Appended;
pub(in crate::state) use self::backlog::entries_of;
pub(super) use self::backlog::{Allowance, has_entry};
pub use self::interest::BacklogSize;
pub(in crate::state) use self::interest::{BacklogIndex, Interest, Wants};
pub(in crate::state) use self::messages::StoredMessages;
pub(super) use self::messages::marks;
pub use self::trim::Retention;
