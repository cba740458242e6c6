//! Requests to the database on one side of a job.

use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::http::Method;
use axum::http::header::{ACCEPT, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE};
use axum::response::Response;
use banyan_api::url::{RemoteUrl, encode};
use banyan_core::topic::TopicName;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::remote::Remote;
use super::{JobError, JobParts, Result, excerpt};
use crate::connection::retry_after;
use crate::spool::{Folder, Patience, Spool, SpoolError};

/// Longest silence of a side. Feeds end or send a heartbeat sooner.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// The statuses of a server or proxy that may accept the same request later.
const BUSY_STATUSES: [u16; 4] = [429, 502, 503, 504];
/// The first pause before such a request is repeated, and the most of all pauses together. Each is twice as long as the one before.
const BUSY_PAUSES: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(30));
/// The slowest link for which a request gets time, bytes per second.
const RATE_MIN: u64 = 8 * 1024;
/// Time in which a leader revises the documents that are due, even after an election.
const PACE_SLACK: Duration = Duration::from_secs(30);
/// Interval at which a job checks whether values still wait for the pace.
const PACE_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Shorter requests are not compressed.
const COMPRESSED_BYTES_MIN: u64 = 512;

/// A database that a job reads or writes.
pub(super) struct Side {
    parts: Arc<JobParts>,
    server: Server,
    path: String,
    /// The name of the side in errors.
    pub(super) label: String,
    /// Whether the server has Banyan's additions to the protocol.
    pub(super) is_banyan: bool,
    /// Only in Banyan: the `instance_start_time` of the database when the attempt began.
    pub(super) instance: Option<String>,
}

enum Server {
    /// This node, for the user with this name.
    Own(String),
    Other(Box<Remote>),
}

/// The members of a database's description that a job uses.
#[derive(Deserialize)]
struct Info {
    db_name: String,
    /// A text in Banyan.
    instance_start_time: Option<serde_json::Value>,
    /// Only in Banyan: the created database that contains this subtree.
    banyan_database: Option<String>,
    /// Only in Banyan: some values are not documents yet, and will be within so many seconds.
    banyan_paced_s: Option<u32>,
    digest: Option<String>,
}

/// CouchDB's errors, and problems of other paths.
#[derive(Deserialize)]
struct Refusal {
    #[serde(alias = "detail")]
    reason: String,
}

impl Side {
    pub(super) fn own(parts: &Arc<JobParts>, job: &str, database: &TopicName) -> Self {
        let started_at_us = parts
            .node
            .definitions()
            .databases
            .get(database)
            .map(|database| database.started_at_us);
        Self {
            parts: Arc::clone(parts),
            server: Server::Own(format!("{}{job}", banyan_security::JOB_USER_PREFIX)),
            path: format!("/couch/{}", encode(database.as_str())),
            label: "this cluster".to_owned(),
            is_banyan: true,
            instance: started_at_us.map(|at_us| at_us.to_string()),
        }
    }

    /// Connects to the database at `url`.
    pub(super) async fn other(
        parts: &Arc<JobParts>,
        url: RemoteUrl,
        secret: Option<&[u8]>,
        names_proxy: bool,
    ) -> Result<Self> {
        let mut side = Self {
            parts: Arc::clone(parts),
            path: url.path.clone(),
            label: url.authority.clone(),
            server: Server::Other(Remote::new(parts, url, secret, names_proxy)?.into()),
            is_banyan: false,
            instance: None,
        };
        let info: Info = side.get("?revise=false").await?;
        side.is_banyan = info.banyan_database.is_some();
        let instance = info.instance_start_time.as_ref().and_then(serde_json::Value::as_str);
        side.instance = instance.filter(|_| side.is_banyan).map(str::to_owned);
        match info.banyan_database.filter(|database| *database != info.db_name) {
            Some(database) => Err(side.error(format!(
                "the URL names a part of the database {database}; link that, with a filter"
            ))),
            None => Ok(side),
        }
    }

    pub(super) async fn digest(&self) -> Option<String> {
        let info: Info = self.get("?digest=true").await.ok()?;
        info.digest.filter(|_| info.banyan_paced_s.is_none())
    }

    /// Waits until the values that the pace holds back now are offered. A topic that never rests always has a newer one.
    pub(super) async fn wait_for_pace(&self) -> Result<()> {
        let begun = Instant::now();
        while let Some(seconds) = self.get::<Info>("?revise=false").await?.banyan_paced_s
            && begun.elapsed() < Duration::from_secs(seconds.into()) + PACE_SLACK
        {
            tokio::time::sleep(PACE_POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// `rest` follows the path of the database.
    pub(super) async fn get<T: DeserializeOwned>(&self, rest: &str) -> Result<T> {
        self.parse(&self.send(Method::GET, rest, self.spool()).await?)
    }

    pub(super) async fn send_json(&self, method: Method, rest: &str, body: &(impl Serialize + Sync)) -> Result<Spool> {
        let mut spool = self.spool();
        spool.append(&serde_json::to_vec(body).map_err(JobError::new)?)?;
        self.send(method, rest, spool).await
    }

    /// Returns the body of a successful response.
    pub(super) async fn send(&self, method: Method, rest: &str, body: Spool) -> Result<Spool> {
        let exchanged = Box::pin(self.exchange(method, rest, body)).await;
        exchanged.map_err(|error| JobError {
            text: self.error(&error.text).text,
            ..error
        })
    }

    pub(super) fn parse<T: DeserializeOwned>(&self, body: &Spool) -> Result<T> {
        let parsed = serde_json::from_slice(&body.read(body.all())?);
        parsed.map_err(|error| self.error(format!("the response is not that of a CouchDB database: {error}")))
    }

    pub(super) fn error(&self, text: impl std::fmt::Display) -> JobError {
        JobError::new(format!("{}: {text}", self.label))
    }

    pub(super) fn spool(&self) -> Spool {
        Spool::new(Ok(Folder::of(&*self.parts.node))).within(self.parts.node.job_memory())
    }

    async fn exchange(&self, method: Method, rest: &str, body: Spool) -> Result<Spool> {
        let is_remote = matches!(self.server, Server::Other(_));
        let compresses = is_remote && self.is_banyan && body.all().end >= COMPRESSED_BYTES_MIN;
        let body = Arc::new(if compresses { compressed(body).await? } else { body });
        let make = || {
            let mut request = Request::builder().method(&method).uri(format!("{}{rest}", self.path));
            request = request.header(ACCEPT, "application/json");
            if method == Method::GET {
                return request.body(Body::empty()).map_err(JobError::new);
            }
            request = request
                .header(CONTENT_TYPE, "application/json")
                .header(CONTENT_LENGTH, body.all().end);
            request = if compresses {
                request.header(CONTENT_ENCODING, "gzip")
            } else {
                request
            };
            request.body(Arc::clone(&body).into_body()).map_err(JobError::new)
        };
        let (mut pause, mut paused) = (BUSY_PAUSES.0, Duration::ZERO);
        loop {
            let busy = match self.exchange_once(rest, &make, body.all().end).await {
                Err(error) if error.status.is_some_and(|status| BUSY_STATUSES.contains(&status)) => error,
                result => return result,
            };
            let next = pause.max(busy.retry_after);
            (pause, paused) = (pause * 2, paused + next);
            if paused > BUSY_PAUSES.1 {
                return Err(busy);
            }
            tokio::time::sleep(next).await;
        }
    }

    async fn exchange_once(
        &self,
        rest: &str,
        make: &(impl Fn() -> Result<Request> + Sync),
        bytes: u64,
    ) -> Result<Spool> {
        let remote = match &self.server {
            Server::Own(user) => return self.receive(rest, (self.parts.couch)(user, make()?).await).await,
            Server::Other(remote) => remote,
        };
        let patience = SILENCE_MAX + Duration::from_secs(bytes / RATE_MIN);
        let answered = tokio::time::timeout(patience, remote.send(make)).await;
        let (response, connection) = answered.map_err(|_| JobError::new("no response in time"))??;
        self.receive(rest, response)
            .await
            .inspect(|_| remote.release(connection))
    }

    async fn receive(&self, rest: &str, response: Response) -> Result<Spool> {
        let (head, body) = response.into_parts();
        let encoding = head.headers.get(CONTENT_ENCODING).and_then(|value| value.to_str().ok());
        // All responses but those with documents are parsed in memory.
        let spool = match head.status.is_success() && rest.starts_with("/_bulk_get") {
            true => self.spool(),
            false => Spool::new(Err(SpoolError::body("the response is too large"))),
        };
        let body = spool.receive(body, encoding, Patience::Pause(SILENCE_MAX)).await?;
        if head.status.is_success() {
            return Ok(body);
        }
        let status = head.status.as_u16();
        let refusal = self
            .parse(&body)
            .map(|Refusal { reason }| format!("{status} {}", excerpt(&reason)));
        Err(JobError {
            status: Some(status),
            retry_after: retry_after(&head.headers, &self.parts.node),
            text: refusal.unwrap_or_else(|_| head.status.to_string()),
        })
    }
}

async fn compressed(plain: Spool) -> Result<Spool> {
    let (mut encoder, mut compressed) = (GzEncoder::new(Vec::new(), Compression::fast()), plain.sibling());
    for range in Spool::chunks(plain.all()) {
        encoder.write_all(&plain.read(range)?)?;
        compressed.append(&std::mem::take(encoder.get_mut()))?;
        tokio::task::yield_now().await;
    }
    compressed.append(&encoder.finish()?)?;
    Ok(compressed)
}
