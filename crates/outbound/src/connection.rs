//! HTTP/1.1 to another server, over the network of the node's components. Redirects are not followed: a node connects only to the hosts
//! that an administrator has named.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::http::HeaderValue;
use axum::http::header::HOST;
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
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_util::task::AbortOnDropHandle;

/// Time to connect to one address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Head start of each attempt over that for the next address (RFC 8305 §5).
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Opens connections to one server.
pub(crate) struct Connector {
    service: Service,
    url: RemoteUrl,
    tls: Option<TlsConnector>,
}

/// Why no connection was opened. The caller names the settings that help.
#[derive(Debug)]
pub(crate) enum ConnectError {
    NotPermitted,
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
        })
    }

    /// Tries the permitted addresses of the host in turn, from a random one: a name can stand for all nodes of a cluster.
    pub(crate) async fn connect(&self, permitted: &Remotes) -> Result<Connection, ConnectError> {
        let RemoteUrl { host, port, .. } = &self.url;
        let mut addresses = self.service.net().resolve(&format!("{host}:{port}")).await?;
        addresses.retain(|address| permitted.permit(host, address.ip()));
        addresses.sort_by_cached_key(|_| self.service.random());
        first_success(addresses.into_iter().map(|address| self.connect_to(address)).collect()).await
    }

    async fn connect_to(&self, address: SocketAddr) -> Result<Connection, ConnectError> {
        let mut stream = self.service.net().connect(&address.to_string()).await?;
        if let Some(tls) = &self.tls {
            let name = ServerName::try_from(self.url.host.trim_matches(['[', ']']).to_owned());
            let secured = tls.connect(name.map_err(io::Error::other)?, stream).await;
            stream = Box::new(secured.map_err(ConnectError::Tls)?) as BoxStream;
        }
        let (sender, driver) = http1::handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
        Ok(Connection {
            host: self.url.authority.parse().map_err(io::Error::other)?,
            sender,
            _driver: AbortOnDropHandle::new(tokio::spawn(driver)),
        })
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
    /// The body of the response can be read while the connection is held.
    pub(crate) async fn send(&mut self, mut request: Request) -> hyper::Result<Response> {
        request.headers_mut().insert(HOST, self.host.clone());
        self.sender.ready().await?;
        Ok(self.sender.send_request(request).await?.map(Body::new))
    }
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
