//! TLS and HTTP/1.1 to another server, over the network of the node's components. Redirects are not followed: a node connects only to the hosts
//! that an administrator has named.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{HOST, RETRY_AFTER};
use axum::http::{HeaderMap, HeaderValue};
use axum::response::Response;
use banyan_api::url::RemoteUrl;
use banyan_runtime::blocking;
use banyan_runtime::net::{BoxStream, tls};
use banyan_service::Service;
use banyan_settings::Remotes;
use futures_util::stream::{FuturesUnordered, StreamExt};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_util::task::AbortOnDropHandle;

/// Time to connect to one address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Head start of each attempt over that for the next address (RFC 8305 §5).
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Longest `Retry-After` that is observed.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3600);

/// The message with which a client of PostgreSQL requests TLS: its length, and the code 80877103.
const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xD2, 0x16, 0x2F];

/// Opens connections to one server.
pub(crate) struct Connector {
    service: Service,
    url: RemoteUrl,
    tls: Option<TlsConnector>,
    is_postgres: bool,
}

/// Why no connection was opened. The caller names the settings that help.
#[derive(Debug)]
pub(crate) enum ConnectError {
    NotPermitted,
    /// PostgreSQL has declined TLS.
    NoTls,
    Tls(io::Error),
    Other(io::Error),
}

/// Closed when it is dropped.
pub(crate) struct Connection {
    host: HeaderValue,
    sender: SendRequest<Body>,
    _driver: AbortOnDropHandle<hyper::Result<()>>,
}

impl Connector {
    /// Reads the trusted authorities: those in the file `ca`, or else those of the system.
    pub(crate) fn new(service: &Service, url: RemoteUrl, ca: Option<&Path>) -> Result<Self, ConnectError> {
        let tls = url
            .has_tls
            .then(|| blocking::read(true, || tls::remotes::connector(ca)));
        let tls = tls
            .transpose()
            .map_err(|error| ConnectError::Tls(io::Error::other(error)))?;
        Ok(Self {
            service: service.clone(),
            url,
            tls,
            is_postgres: false,
        })
    }

    /// The same for PostgreSQL, where TLS begins on request.
    pub(crate) fn for_postgres(self) -> Self {
        Self {
            is_postgres: true,
            ..self
        }
    }

    /// Opens a connection for HTTP.
    pub(crate) async fn connect(&self, permitted: &Remotes) -> Result<Connection, ConnectError> {
        let stream = TokioIo::new(self.open(permitted).await?);
        let (sender, driver) = http1::handshake(stream).await.map_err(io::Error::other)?;
        Ok(Connection {
            host: self.url.authority.parse().map_err(io::Error::other)?,
            sender,
            _driver: AbortOnDropHandle::new(tokio::spawn(driver)),
        })
    }

    /// Tries the permitted addresses of the host in turn, from a random one: a name can stand for all nodes of a cluster.
    pub(crate) async fn open(&self, permitted: &Remotes) -> Result<BoxStream, ConnectError> {
        let RemoteUrl { host, port, .. } = &self.url;
        let mut addresses = self.service.net().resolve(&format!("{host}:{port}")).await?;
        addresses.retain(|address| permitted.permit(host, address.ip()));
        addresses.sort_by_cached_key(|_| self.service.random());
        first_success(addresses.into_iter().map(|address| self.connect_to(address)).collect()).await
    }

    async fn connect_to(&self, address: SocketAddr) -> Result<BoxStream, ConnectError> {
        let mut stream = self.service.net().connect(&address.to_string()).await?;
        if let Some(tls) = &self.tls {
            if self.is_postgres {
                stream.write_all(&SSL_REQUEST).await?;
                if stream.read_u8().await? != b'S' {
                    return Err(ConnectError::NoTls);
                }
            }
            let name = ServerName::try_from(self.url.host.trim_matches(['[', ']']).to_owned());
            let secured = tls.connect(name.map_err(io::Error::other)?, stream).await;
            stream = BoxStream::new(secured.map_err(ConnectError::Tls)?);
        }
        Ok(stream)
    }
}

/// Begins the next of `attempts` when one has failed or is slow, so that a silent address does not use up the caller's time.
async fn first_success<T>(mut attempts: Vec<impl Future<Output = Result<T, ConnectError>>>) -> Result<T, ConnectError> {
    let (mut running, mut error) = (FuturesUnordered::new(), ConnectError::NotPermitted);
    loop {
        if let Some(attempt) = attempts.pop() {
            running.push(timeout(CONNECT_TIMEOUT, attempt));
        }
        let Ok(ended) = timeout(ATTEMPT_DELAY, running.next()).await else {
            continue;
        };
        error = match ended {
            None => return Err(error),
            Some(Ok(Ok(connection))) => return Ok(connection),
            Some(Ok(Err(error))) => error,
            Some(Err(_)) => io::Error::other("connecting timed out").into(),
        };
    }
}

impl Connection {
    /// Whether a request can be sent; `false` if the server has closed the connection.
    pub(crate) async fn is_ready(&mut self) -> bool {
        self.sender.ready().await.is_ok()
    }

    /// The body of the response can be read while the connection is held.
    pub(crate) async fn send(&mut self, mut request: Request) -> hyper::Result<Response> {
        request.headers_mut().insert(HOST, self.host.clone());
        self.sender.ready().await?;
        Ok(self.sender.send_request(request).await?.map(Body::new))
    }
}

impl ConnectError {
    /// Its text for a job or a sink.
    pub(crate) fn with_settings_of_jobs(&self) -> String {
        match self {
            Self::NotPermitted => "the setting `sync_remotes` does not permit this host".to_owned(),
            Self::NoTls => {
                "the server offers no TLS; switch it on there, or add ?sslmode=disable to the URL".to_owned()
            }
            Self::Tls(error) => format!("TLS: {error}; the setting `sync_ca` names the trusted authorities"),
            Self::Other(error) => error.to_string(),
        }
    }
}

/// The wait that a response demands. The header has seconds or a date (RFC 9110, section 10.2.3).
pub(crate) fn retry_after(headers: &HeaderMap, service: &Service) -> Duration {
    let text = headers
        .get(RETRY_AFTER)
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default();
    let now = UNIX_EPOCH + Duration::from_micros(service.log_time_us());
    let until_date = || httpdate::parse_http_date(text).ok()?.duration_since(now).ok();
    let wait = text.parse().ok().map(Duration::from_secs).or_else(until_date);
    wait.unwrap_or_default().min(RETRY_AFTER_MAX)
}

/// The start of a text from another server, which is stored and shown.
pub(crate) fn excerpt(text: &str) -> String {
    text.chars()
        .take(300)
        .map(|one| if one.is_control() { ' ' } else { one })
        .collect()
}

impl From<io::Error> for ConnectError {
    fn from(error: io::Error) -> Self {
        Self::Other(error)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_silent_address_delays_the_next_only_briefly() {
        let answers_after = async |seconds| {
            sleep(Duration::from_secs(seconds)).await;
            Ok(seconds)
        };
        let start = Instant::now();
        assert_eq!(
            first_success(vec![answers_after(0), answers_after(99)]).await.unwrap(),
            0
        );
        assert_eq!(start.elapsed(), ATTEMPT_DELAY);
        assert!(matches!(
            first_success(vec![answers_after(99)]).await,
            Err(ConnectError::Other(_))
        ));
    }
}
