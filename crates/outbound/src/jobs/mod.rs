//! Jobs: the cluster as a CouchDB replicator. A job speaks the same protocol to both sides, to its own without a socket, so push and pull
//! are one piece of code.
//!
//! | file | responsibility |
//! |---|---|
//! | this one | runs the jobs that the leader has given to this node |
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

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::response::Response;
use banyan_core::keyspace::job::Job;
use banyan_service::Service;
use banyan_settings::Remotes;
use futures_util::future::BoxFuture;

use self::runner::SyncRunner;
use crate::connection::excerpt;
use crate::spool::SpoolError;
use crate::supervisor::supervise;

/// Serves a request to this node's `/couch` with all rights, as the user with the given name.
pub type ServeCouch = Box<dyn Fn(&str, Request) -> BoxFuture<'static, Response> + Send + Sync>;

/// What the jobs of a node use.
pub struct JobParts {
    /// The service.
    pub service: Service,
    /// This side.
    pub couch: ServeCouch,
    /// The setting `sync_remotes`.
    pub remotes: Remotes,
    /// The setting `sync_ca`.
    pub ca: Option<PathBuf>,
}

/// Why an attempt of a job has ended.
#[derive(Debug)]
struct JobError {
    /// That of the response, if there was one.
    status: Option<u16>,
    /// The wait that the response demands.
    retry_after: Duration,
    text: String,
}

type Result<T> = std::result::Result<T, JobError>;

/// Runs the jobs of this node until it is dropped. If two nodes run a job for a moment, revisions are sent twice, without effect.
pub async fn run(parts: JobParts) {
    let (service, parts) = (parts.service.clone(), Arc::new(parts));
    let start = |name: &str, job: &Job| SyncRunner::new(Arc::clone(&parts), name, job).run();
    supervise(&service, || service.scheduler().jobs(), start).await;
}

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
