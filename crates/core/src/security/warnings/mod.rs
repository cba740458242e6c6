//! Warnings about valid definitions that do not do what they seem to do. Nodes refuse to store a definition with a
//! [certain](Misspelling::is_certain) mistake.
//!
//! | file | warns of |
//! |---|---|
//! | `spelling` | rules, filters and topics in the notation of another system |
//! | `certain` | nothing; it decides which of these spellings no real topic has |
//! | `accounts` | placeholders without a value, and rights that reach beyond a tenant |

mod accounts;
#[cfg(test)]
mod accounts_test;
mod certain;
mod spelling;

pub use self::accounts::Accounts;
pub use self::spelling::{Misspelling, of_filter, of_name, of_rules, of_subtree, of_template};
