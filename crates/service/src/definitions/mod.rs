//! Definitions: the named rows with which an operator configures a cluster, such as views, sinks and roles.
//!
//! A definition is identified by its [`Kind`](banyan_api::definition::Kind) and its name. The name of defaults, a quota or a database is
//! the root of its subtree, that of a policy is the text of its scope, and a single definition has the empty name.
//!
//! | module | responsibility |
//! |---|---|
//! | `kinds` | one description of each kind, which the other modules use |
//! | [`warnings`] | definitions that do not do what they seem to do |
//! | [`spelling`] | the filters and topics in definitions that cannot work |
//! | `alarms` | stored rules that do not apply |
//! | [`joins`] | changes of roles that would stop workers |
//! | [`dry_run`] | applies changes to a copy of the definitions |
//! | [`tenants`] | lists tenants, and removes one with its definitions and values |
//! | [`erasure`] | waits until earlier values can be erased |

pub(crate) mod alarms;
pub mod dry_run;
pub mod erasure;
pub mod joins;
mod kinds;
pub mod spelling;
pub mod tenants;
pub mod warnings;

pub use self::kinds::deletion;
