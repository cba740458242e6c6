//! Records as JSON documents: their values, paths into them, conditions on them, and the order of index keys.
//!
//! Everything here is a pure function of its arguments, so all nodes compute the same rows.
//!
//! | file | concept |
//! |---|---|
//! | `value` | JSON values as JavaScript sees them |
//! | [`exact`] | integers that a double would round |
//! | [`key`] | an encoding of values whose byte order is the order of keys |
//! | `date` | the times in conditions and in payloads |
//! | `document` | the payload and the fields of a record |
//! | `scanner` | the tokens of RFC 9535, and syntax errors |
//! | `path` | selects values from a document |
//! | `lookup` | follows a path through topics and their values |
//! | `datum`, `input` | a value within a condition; what a condition reads of a document |
//! | `condition` | logical expressions over paths |
//! | `measure` | the numbers that a report sums up |
//! | `reach` | the topics and the parts of payloads that some paths read |
//! | `pruning`, `thinning` | parses only what some paths read; first removes many other fields from the text |
//! | `object` | a subtree as one value |
//! | [`columns`] | the inputs of many objects, as arrays |
//! | [`query`] | the objects that meet a condition, ordered or counted |
//! | [`alert`] | when an alert is raised and cleared for an object |
#![cfg_attr(
    not(test),
    deny(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)
)]

pub mod alert;
pub mod columns;
mod condition;
mod date;
mod datum;
mod document;
pub mod exact;
mod input;
pub mod key;
mod lookup;
mod measure;
mod object;
mod path;
mod pruning;
pub mod query;
mod reach;
mod scanner;
mod thinning;
mod value;

pub use condition::{Condition, Parameters};
pub use datum::number_in;
pub use document::{Document, Fields, Unreadable};
pub use input::Input;
pub use measure::Measure;
pub use object::{Fit, Folded, Object, Part};
pub use path::Path;
pub use reach::{INPUTS_MAX, Need, Reach};
pub use scanner::SyntaxError;
pub use value::{Value, total};
