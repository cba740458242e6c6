//! Groups of shared subscriptions.
//!
//! | file | concept |
//! |---|---|
//! | `group`, `rows` | the members of a group, and its rows |
//! | `assign`, `receiver` | assigning messages to members |
//! | `policies`, `set_policy` | the policy that applies to a group, and its changes |
//! | `order` | the owners of keys |
//! | `retries` | messages that members fail to acknowledge |
//! | `idle` | groups that outlive their members |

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
