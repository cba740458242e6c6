//! The consumers of messages: sessions, groups and sinks, and the messages that wait for them.

mod dead_letters;
mod fates;
mod groups;
mod retention;
mod sessions;
mod shedding;
mod sinks;

pub use self::fates::{Displaced, Dropped, Fates};
pub use self::groups::{Group, Receiver, Unacknowledged};
pub(super) use self::groups::{GroupMarks, Groups};
pub(super) use self::retention::{Appended, BacklogIndex, Interest, StoredMessages, Wants, entries_of};
pub use self::retention::{BacklogSize, Retention};
pub(super) use self::sessions::{Kept, Sessions, read_presence};
pub use self::shedding::Holding;
pub use self::sinks::Sinks;
pub(super) use self::sinks::has_entry_for;
