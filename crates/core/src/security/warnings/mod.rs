//! Warnings about valid definitions that do not do what they seem to do. A warning never refuses anything.
//!
//! | file | warns of |
//! |---|---|
//! | `spelling` | rules, filters and topics in the notation of another system |
//! | `accounts` | placeholders without a value, and rights that reach beyond a tenant |

mod accounts;
#[cfg(test)]
mod accounts_test;
mod spelling;

pub use self::accounts::Accounts;
pub use self::spelling::{of_filter, of_name, of_rules, of_subtree, of_template};
