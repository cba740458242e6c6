//! Sinks: the cluster sends the messages of some filters, or their latest values, to a webhook, a PostgreSQL table or
//! another broker.
//!
//! | file | responsibility |
//! |---|---|
//! | `runner` | one sink: its batches and retries |
//! | `stuck` | items that fail: naming them, skipping them, and their gaps |
//! | `resend` | the values that a broker gets again after a connect |
//! | `unlogged` | events of QoS 0 that bypass the log |
//! | `target` | the choice of the target from the settings, and its errors |
//! | `webhook` | signed requests |
//! | `broker` | publishing, and the acknowledgements that confirm a batch |
//! | `postgres` | the connection, the statements, and the values of rows |
//!
//! No response of a target may cause a panic: the lints deny unwrapping and indexing here.
#![cfg_attr(
    not(test),
    deny(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)
)]

mod broker;
mod postgres;
mod resend;
mod runner;
mod stuck;
mod target;
mod unlogged;
mod webhook;

pub(crate) use self::runner::run;
pub use self::target::Target;
pub use crate::connection::Permitted;
pub use crate::link::Outlets;
