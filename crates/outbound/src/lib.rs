//! The connections that a node opens to other servers.
//!
//! | module | responsibility |
//! |---|---|
//! | `jobs` | replication with other clusters and CouchDB |
//! | [`sinks`] | sends to webhooks, PostgreSQL and other brokers |
//! | [`sources`] | receives from other brokers |
//! | `link` | the MQTT client of both |
//! | `frame` | starts and ends the jobs of these three kinds, and times their retries |
//! | [`provider`] | fetching the keys of an identity provider |
//! | [`login_service`] | asking a service about a password |
//! | [`signature`] | the signature of requests to webhooks and login services |
//! | `connection` | TLS and HTTP/1.1 over the node's network, and through a proxy |
//! | [`spool`] | HTTP bodies of any size |

mod connection;
mod frame;
mod jobs;
mod link;
pub mod login_service;
pub mod provider;
pub mod signature;
pub mod sinks;
pub mod sources;
pub mod spool;

use std::sync::Arc;

use self::frame::supervise;
pub use self::frame::{JobParts, ServeCouch};

/// Runs the jobs that the leader has assigned to this node, until it is dropped.
pub async fn run_jobs(parts: JobParts) {
    let parts = &Arc::new(parts);
    tokio::join!(
        supervise(parts, jobs::run),
        supervise(parts, sinks::run),
        supervise(parts, sources::run),
    );
}
