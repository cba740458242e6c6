//! Clients that execute exactly the given calls: they never resend, reconnect or reorder by themselves.
//!
//! They use a stream opened through a [`Net`](banyan_runtime::net::Net), so the same code runs on simulated links and
//! against real processes. Every wait has a deadline. The client of `banyan-testing` blocks its thread on a socket, which
//! would stop the simulation.

pub mod http;
pub(crate) mod late;
mod login;
pub mod mqtt;
pub mod tap;

mod http_message;

pub use login::{Credentials, Keys, Login};
