//! The connections of a job to the other side.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::http::HeaderValue;
use axum::http::header::{ACCEPT_ENCODING, AUTHORIZATION};
use axum::response::Response;
use banyan_api::url::RemoteUrl;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{JobError, JobParts, Result};
use crate::connection::{ConnectError, Connection, Connector};

/// A connection that was unused for longer is not used again: a router may have forgotten it.
const IDLE_TIME_MAX: Duration = Duration::from_secs(25);

/// Another server.
pub(super) struct Remote {
    parts: Arc<JobParts>,
    connector: Connector,
    authorization: Option<HeaderValue>,
    idle: Mutex<Vec<(Connection, Instant)>>,
}

impl Remote {
    /// Reads the trusted authorities, so each attempt of a job has the current ones.
    pub(super) fn new(parts: &Arc<JobParts>, url: RemoteUrl, secret: Option<&[u8]>, names_proxy: bool) -> Result<Self> {
        Ok(Self {
            parts: Arc::clone(parts),
            connector: Connector::new(&parts.node, url, parts.outlets.permitted.authorities(None), names_proxy)?,
            authorization: secret.map(HeaderValue::from_bytes).transpose().map_err(JobError::new)?,
            idle: Mutex::default(),
        })
    }

    /// Sends the request that `make` returns. The body of the response can be read while the connection is held.
    pub(super) async fn send(&self, make: impl Fn() -> Result<Request>) -> Result<(Response, Connection)> {
        let reused = self
            .idle
            .lock()
            .pop()
            .filter(|(_, since)| since.elapsed() < IDLE_TIME_MAX);
        // The server may have closed it meanwhile. All requests of a replicator can be repeated.
        if let Some((connection, _)) = reused
            && let Ok(answered) = self.send_on(connection, make()?).await
        {
            return Ok(answered);
        }
        self.send_on(
            self.connector.connect(&self.parts.outlets.permitted.remotes).await?,
            make()?,
        )
        .await
    }

    /// Takes back a connection whose response was read.
    pub(super) fn release(&self, connection: Connection) {
        self.idle.lock().push((connection, Instant::now()));
    }

    async fn send_on(&self, mut connection: Connection, mut request: Request) -> Result<(Response, Connection)> {
        let headers = request.headers_mut();
        headers.insert(ACCEPT_ENCODING, HeaderValue::from_static("gzip"));
        headers.extend(self.authorization.clone().map(|value| (AUTHORIZATION, value)));
        Ok((connection.send(request).await?, connection))
    }
}

impl From<ConnectError> for JobError {
    fn from(error: ConnectError) -> Self {
        Self::new(error.with_settings_of_jobs())
    }
}

impl From<hyper::Error> for JobError {
    fn from(error: hyper::Error) -> Self {
        // hyper's own text leaves the cause out.
        Self::new(std::error::Error::source(&error).unwrap_or(&error))
    }
}
