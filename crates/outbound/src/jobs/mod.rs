//! Sync jobs: the cluster as a CouchDB replicator. A job speaks the same protocol to both sides, to its own without a socket, so push and pull
//! are one piece of code. Jobs and `/couch` run on threads of their own, so large documents delay no other client.
//!
//! | file | responsibility |
//! |---|---|
//! | `runner` | one job: attempts, backoff, reports, comparison of digests |
//! | `flow` | one direction: follows the feed of the source |
//! | `copy` | copies the revisions that the target lacks |
//! | `checkpoint` | where a direction continues |
//! | `side` | requests to one database, repeated while it is busy |
//! | `remote` | connections to another server |
//!
//! No response of the other side may cause a panic: the lints deny unwrapping and indexing here.
#![cfg_attr(
    not(test),
    deny(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)
)]

mod checkpoint;
mod copy;
mod flow;
mod remote;
mod runner;
mod side;

use std::time::Duration;

pub(crate) use self::runner::run;
use crate::connection::excerpt;
use crate::frame::JobParts;
use crate::spool::SpoolError;

/// Why an attempt of a job has ended.
#[derive(Debug)]
struct JobError {
    /// The status of the response, if there was one.
    status: Option<u16>,
    /// The wait that the response demands.
    retry_after: Duration,
    text: String,
}

type Result<T> = std::result::Result<T, JobError>;

impl JobError {
    fn new(text: impl std::fmt::Display) -> Self {
        Self {
            status: None,
            retry_after: Duration::ZERO,
            text: format!("{text}"),
        }
    }
}

impl From<SpoolError> for JobError {
    fn from(error: SpoolError) -> Self {
        Self::new(error.detail)
    }
}

impl From<std::io::Error> for JobError {
    fn from(error: std::io::Error) -> Self {
        Self::new(error)
    }
}
