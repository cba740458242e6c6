//! TLS and HTTP/1.1 to another server, over the network of the node's components. Redirects are not followed: a node connects only to the hosts
//! that an administrator has named. So plain HTTP, which a proxy can read and answer, uses one only if its definition says so. With TLS,
//! the environment decides. A route that fails is never replaced by the other.
//!
//! | file | responsibility |
//! |---|---|
//! | this one | HTTP |
//! | `dial` | the choice of an address, and TLS |
//! | `proxy` | the HTTP proxy of the environment |
//! | `traffic` | tells a stalled connection from a slow one |

pub(crate) mod dial;
mod proxy;
mod traffic;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{HOST, RETRY_AFTER};
use axum::http::{HeaderMap, HeaderValue};
use axum::response::Response;
use banyan_api::url::RemoteUrl;
use banyan_runtime::blocking;
use banyan_runtime::net::BoxStream;
use banyan_runtime::net::tls::remotes::{Authorities, Trust};
use banyan_service::jobs::local_node::NodeHandle;
use banyan_settings::Remotes;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use tokio_util::task::AbortOnDropHandle;

use self::dial::Tls;
use self::proxy::{Forwarding, HttpProxy};
pub(crate) use self::traffic::{Traffic, transfer_time};

/// A connection that was unused for longer is not used again. Common servers close theirs after 2 to 5 s, which could cross a request.
pub(crate) const IDLE_TIME_MAX: Duration = Duration::from_millis(1_500);
/// Longest `Retry-After` that is observed.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3600);

/// Opens connections to one server.
pub(crate) struct Connector {
    node: NodeHandle,
    url: RemoteUrl,
    tls: Option<Tls>,
    proxy: Option<HttpProxy>,
    traffic: Option<Traffic>,
}

/// The authorities that certify a server.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Ca<'a> {
    System,
    File(&'a Path),
    /// The setting `ca` of a sink or a source.
    Pem(&'a str),
}

/// The servers to which jobs may connect.
#[derive(Debug, Clone, Default)]
pub struct Permitted {
    /// The setting `sync_remotes`.
    pub remotes: Remotes,
    /// The setting `sync_ca`.
    pub ca: Option<PathBuf>,
}

impl Permitted {
    /// The authorities of a job: its `own`, or else those of the node.
    pub(crate) fn authorities<'a>(&'a self, own: Option<&'a str>) -> Ca<'a> {
        own.map_or(Ca::of(self.ca.as_deref()), Ca::Pem)
    }
}

/// The text of an error whose cause is in this cluster, and not at the other server.
pub(crate) fn of_cluster(error: impl std::fmt::Display) -> String {
    format!("this cluster: {error}")
}

/// Why no connection was opened. The caller names the settings that help.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum ConnectError {
    #[error("the setting `sync_remotes` does not permit this host")]
    NotPermitted,
    /// Other authorities may remedy it.
    #[error("TLS: {0}")]
    Tls(String),
    /// An error whose text says what to do.
    #[error("{0}")]
    Explained(String),
    #[error("{0}")]
    Other(String),
}

/// Closed when it is dropped.
pub(crate) struct Connection {
    host: HeaderValue,
    forwarding: Option<Forwarding>,
    sender: SendRequest<Body>,
    _driver: AbortOnDropHandle<hyper::Result<()>>,
}

impl<'a> Ca<'a> {
    /// `file`, or else the system.
    pub(crate) fn of(file: Option<&'a Path>) -> Self {
        file.map_or(Self::System, Self::File)
    }

    /// Reads them, for `own` to make a trust of. Those of the system always certify a host.
    pub(crate) fn trust(self, own: fn(Authorities) -> Trust) -> Result<Trust, ConnectError> {
        let authorities = match self {
            Self::System => return Ok(Trust::System),
            Self::File(path) => blocking::read(true, || Authorities::read(path)),
            Self::Pem(text) => Authorities::parse(Path::new("ca"), text.as_bytes()),
        };
        authorities
            .map(own)
            .map_err(|error| ConnectError::Tls(error.to_string()))
    }
}

impl Connector {
    /// Reads the trusted authorities, and the proxy of the environment. `names_proxy` is the setting `proxy` of the definition.
    pub(crate) fn new(node: &NodeHandle, url: RemoteUrl, ca: Ca<'_>, names_proxy: bool) -> Result<Self, ConnectError> {
        let proxy = match url.has_tls || names_proxy {
            true => HttpProxy::of(&url)?,
            false => None,
        };
        if names_proxy && proxy.is_none() {
            return Err(ConnectError::Explained(format!(
                "the environment of node {} has no proxy for this host; check `http_proxy` and `no_proxy`, or set `proxy` to false",
                node.id()
            )));
        }
        Ok(Self {
            node: Arc::clone(node),
            tls: url
                .has_tls
                .then(|| Tls::new(ca.trust(Trust::Host)?, &url.host))
                .transpose()?,
            proxy,
            traffic: None,
            url,
        })
    }

    /// The same connector, whose requests count in `traffic`.
    pub(crate) fn watched_by(self, traffic: &Traffic) -> Self {
        let traffic = Some(traffic.clone());
        Self { traffic, ..self }
    }

    /// Opens a connection.
    pub(crate) async fn connect(&self, permitted: &Remotes) -> Result<Connection, ConnectError> {
        let mut stream = self.open(permitted).await?;
        if let Some(traffic) = &self.traffic {
            stream = traffic.watch(stream);
        }
        let (sender, driver) = http1::handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
        Ok(Connection {
            host: self.url.authority.parse().map_err(io::Error::other)?,
            forwarding: self.proxy.as_ref().and_then(|proxy| proxy.forwarding(&self.url)),
            sender,
            _driver: AbortOnDropHandle::new(tokio::spawn(driver)),
        })
    }

    async fn open(&self, permitted: &Remotes) -> Result<BoxStream, ConnectError> {
        let (node, RemoteUrl { host, port, .. }) = (&self.node, &self.url);
        let secure = async |stream| match &self.tls {
            Some(tls) => tls.secure(stream).await.map(BoxStream::new),
            None => Ok(stream),
        };
        if let Some(proxy) = &self.proxy {
            return dial::in_time(async { secure(proxy.open(node, &self.url, permitted).await?).await }).await;
        }
        match dial::dial(node, host, *port, Some(permitted), secure).await {
            Err(ConnectError::Other(cause)) if proxy::named_for(&self.url).is_some() => Err(ConnectError::Other(
                format!("{cause} (plain HTTP uses the proxy of the node only with the setting `proxy`)"),
            )),
            opened => opened,
        }
    }
}

impl Connection {
    /// Whether a further request can be sent; `false` if the server has closed the connection.
    pub(crate) async fn is_ready(&mut self) -> bool {
        self.sender.ready().await.is_ok()
    }

    /// The body of the response can be read while the connection is held.
    pub(crate) async fn send(&mut self, mut request: Request) -> hyper::Result<Response> {
        request.headers_mut().insert(HOST, self.host.clone());
        self.forwarding
            .iter()
            .for_each(|forwarding| forwarding.address(&mut request));
        self.sender.ready().await?;
        let response = self.sender.send_request(request).await?;
        Ok(response.map(Body::new))
    }

    /// Names the proxy, if one may have answered in place of the server.
    pub(crate) fn proxy(&self) -> Option<&str> {
        self.forwarding.as_ref().map(|forwarding| forwarding.name.as_str())
    }
}

impl ConnectError {
    /// The text of the error for the provider or login service of an issuer.
    pub(crate) fn for_issuers(self) -> String {
        match self {
            Self::NotPermitted => "link-local addresses are not permitted".to_owned(),
            Self::Tls(error) => {
                format!("TLS: {error}; for a private CA, start the nodes with the variable SSL_CERT_FILE")
            }
            other => other.to_string(),
        }
    }

    /// The text of the error for a sync job.
    pub(crate) fn with_settings_of_jobs(&self) -> String {
        match self {
            Self::Tls(_) => format!("{self}; the setting `sync_ca` names the trusted authorities"),
            _ => self.to_string(),
        }
    }
}

/// The wait that a response demands. The header has seconds or a date (RFC 9110, section 10.2.3).
pub(crate) fn retry_after(headers: &HeaderMap, node: &NodeHandle) -> Duration {
    let text = headers
        .get(RETRY_AFTER)
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default();
    let now = UNIX_EPOCH + Duration::from_micros(node.log_time_us());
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
        Self::Other(error.to_string())
    }
}
