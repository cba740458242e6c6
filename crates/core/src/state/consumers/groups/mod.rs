//! Groups of shared subscriptions.

mod assign;
mod group;
#[cfg(test)]
mod groups_test;
mod idle;
mod order;
mod policies;
mod receiver;
mod retries;
mod rows;
mod set_policy;

pub(super) use self::assign::GroupMarks;
pub use self::group::Group;
pub(in crate::state) use self::group::Groups;
pub use self::receiver::Receiver;
pub use self::retries::Unacknowledged;
