//! HTTP/1.1 to another server, over the network of the node's components. Redirects are not followed: they would bypass `sync_remotes`.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::http::HeaderValue;
use axum::http::header::{ACCEPT_ENCODING, AUTHORIZATION, HOST};
use axum::response::Response;
use banyan_api::url::RemoteUrl;
use banyan_runtime::blocking;
use banyan_runtime::net::{BoxStream, tls};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use rustls::pki_types::ServerName;
use tokio::time::Instant;
use tokio_rustls::TlsConnector;
use tokio_util::task::AbortOnDropHandle;

use super::{JobError, JobParts, Result};

/// Time to connect to one address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// A connection that was unused for longer is not used again: a router may have forgotten it.
const IDLE_TIME_MAX: Duration = Duration::from_secs(25);

/// Another server.
pub(super) struct Remote {
    parts: Arc<JobParts>,
    url: RemoteUrl,
    authorization: Option<HeaderValue>,
    tls: Option<TlsConnector>,
    idle: Mutex<Vec<(Connection, Instant)>>,
}

/// Closed when it is dropped.
pub(super) struct Connection {
    sender: SendRequest<Body>,
    _driver: AbortOnDropHandle<hyper::Result<()>>,
}

impl Remote {
    /// Reads the trusted authorities, so each attempt of a job has the current ones.
    pub(super) fn new(parts: &Arc<JobParts>, url: RemoteUrl, secret: Option<&[u8]>) -> Result<Self> {
        let tls = url
            .has_tls
            .then(|| blocking::read(true, || tls::remotes::connector(parts.ca.as_deref())));
        Ok(Self {
            parts: Arc::clone(parts),
            url,
            authorization: secret.map(HeaderValue::from_bytes).transpose().map_err(JobError::new)?,
            tls: tls.transpose().map_err(JobError::new)?,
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
        self.send_on(self.connect().await?, make()?).await
    }

    /// Takes back a connection whose response was read.
    pub(super) fn release(&self, connection: Connection) {
        self.idle.lock().push((connection, Instant::now()));
    }

    async fn send_on(&self, mut connection: Connection, mut request: Request) -> Result<(Response, Connection)> {
        let headers = request.headers_mut();
        headers.insert(HOST, self.url.authority.parse().map_err(JobError::new)?);
        headers.insert(ACCEPT_ENCODING, HeaderValue::from_static("gzip"));
        headers.extend(self.authorization.clone().map(|value| (AUTHORIZATION, value)));
        connection.sender.ready().await?;
        let response = connection.sender.send_request(request).await?;
        Ok((response.map(Body::new), connection))
    }

    /// Tries the addresses of the host in turn, from a random one: a name can stand for all nodes of a cluster.
    async fn connect(&self) -> Result<Connection> {
        let RemoteUrl { host, port, .. } = &self.url;
        let mut addresses = self.parts.service.net().resolve(&format!("{host}:{port}")).await?;
        addresses.retain(|address| self.parts.remotes.permit(host, address.ip()));
        addresses.sort_by_cached_key(|_| self.parts.service.random());
        let mut result = Err(JobError::new("the setting `sync_remotes` does not permit this host"));
        while let (Err(_), Some(address)) = (&result, addresses.pop()) {
            let connected = tokio::time::timeout(CONNECT_TIMEOUT, self.connect_to(address)).await;
            result = connected.unwrap_or_else(|_| Err(JobError::new("connecting timed out")));
        }
        result
    }

    async fn connect_to(&self, address: SocketAddr) -> Result<Connection> {
        let mut stream = self.parts.service.net().connect(&address.to_string()).await?;
        if let Some(tls) = &self.tls {
            let name = ServerName::try_from(self.url.host.trim_matches(['[', ']']).to_owned());
            let secured = tls.connect(name.map_err(JobError::new)?, stream).await;
            let advise = |error| {
                JobError::new(format!(
                    "TLS: {error}; the setting `sync_ca` names the trusted authorities"
                ))
            };
            stream = Box::new(secured.map_err(advise)?) as BoxStream;
        }
        let (sender, driver) = http1::handshake(TokioIo::new(stream)).await.map_err(JobError::new)?;
        Ok(Connection {
            sender,
            _driver: AbortOnDropHandle::new(tokio::spawn(driver)),
        })
    }
}

impl From<hyper::Error> for JobError {
    fn from(error: hyper::Error) -> Self {
        // hyper's own text leaves the cause out.
        Self::new(std::error::Error::source(&error).unwrap_or(&error))
    }
}
