//! The HTTP proxy of the environment. It forwards plain requests, and opens a tunnel for TLS (RFC 9110 §9.3.6).

use std::fmt::Display;
use std::time::Duration;

use axum::extract::Request;
use axum::http::HeaderValue;
use axum::http::header::PROXY_AUTHORIZATION;
use banyan_api::record::encode_base64;
use banyan_api::url::RemoteUrl;
use banyan_runtime::net::BoxStream;
use banyan_runtime::net::proxies::Proxy;
use banyan_runtime::net::tls::remotes::Trust;
use banyan_runtime::simulation;
use banyan_service::jobs::local_node::NodeHandle;
use banyan_settings::Remotes;
use percent_encoding::percent_decode_str;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use super::dial::{Tls, dial};
use super::{ConnectError, excerpt};

/// Time for the addresses of a target. In a network with a proxy, public names often have none.
const LOOKUP_TIME: Duration = Duration::from_secs(1);
/// Longest answer to `CONNECT`, bytes.
const HEAD_BYTES_MAX: usize = 16 * 1024;

pub(super) struct HttpProxy {
    /// The proxy, its variable and the way around it, for errors.
    name: String,
    server: RemoteUrl,
    tls: Option<Tls>,
    authorization: Option<String>,
}

/// The parts that a plain request needs for a proxy.
pub(super) struct Forwarding {
    /// The proxy and its variable, for errors.
    pub(super) name: String,
    origin: String,
    authorization: Option<HeaderValue>,
}

impl HttpProxy {
    /// The proxy for `target`, if there is one.
    pub(super) fn of(target: &RemoteUrl) -> Result<Option<Self>, ConnectError> {
        let Some(named) = named_for(target) else {
            return Ok(None);
        };
        let name = match target.has_tls {
            true => named.to_string(),
            false => format!("through {}; to connect directly, set `proxy` to false", named.name()),
        };
        let (scheme, rest) = named.url.split_once("://").unwrap_or(("http", &named.url));
        let (login, address) = rest.rsplit_once('@').unwrap_or(("", rest));
        let server = RemoteUrl::parse_document(&format!("{scheme}://{address}"));
        let server = server.map_err(|_| failed(&name, "write a proxy such as http://proxy.example:3128"))?;
        let colon = if login.contains(':') { "" } else { ":" };
        let decoded = Vec::from_iter(percent_decode_str(login).chain(colon.bytes()));
        Ok(Some(Self {
            tls: server
                .has_tls
                .then(|| Tls::new(Trust::System, &server.host))
                .transpose()?,
            authorization: (!login.is_empty()).then(|| format!("Basic {}", encode_base64(&decoded))),
            server,
            name,
        }))
    }

    /// Opens a stream for the requests to `target`, or for its TLS.
    pub(super) async fn open(
        &self,
        node: &NodeHandle,
        target: &RemoteUrl,
        permitted: &Remotes,
    ) -> Result<BoxStream, ConnectError> {
        let address = format!("{}:{}", target.host, target.port);
        // The proxy chooses among the addresses.
        let is_permitted = match timeout(LOOKUP_TIME, node.net().resolve(&address)).await {
            Ok(Ok(found)) if !found.is_empty() => found.iter().all(|one| permitted.permit(&target.host, one.ip())),
            _ => permitted.permit_name(&target.host),
        };
        if !is_permitted {
            return Err(ConnectError::NotPermitted);
        }
        let greet = async |mut stream| {
            if let Some(tls) = &self.tls {
                stream = BoxStream::new(tls.secure(stream).await?);
            }
            if target.has_tls {
                self.request_tunnel(&mut stream, &address).await?;
            }
            Ok(stream)
        };
        dial(node, &self.server.host, self.server.port, None, greet)
            .await
            .map_err(|error| match error {
                ConnectError::Tls(cause) | ConnectError::Explained(cause) | ConnectError::Other(cause) => {
                    failed(&self.name, cause)
                }
                ConnectError::NotPermitted => failed(&self.name, "it has no address"),
            })
    }

    async fn request_tunnel(&self, stream: &mut BoxStream, address: &str) -> Result<(), ConnectError> {
        let login = self
            .authorization
            .as_ref()
            .map(|value| format!("Proxy-Authorization: {value}\r\n"));
        let request = format!(
            "CONNECT {address} HTTP/1.1\r\nHost: {address}\r\n{}\r\n",
            login.unwrap_or_default()
        );
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;
        // Byte by byte, because the bytes of the target follow.
        let mut head = Vec::new();
        while !head.ends_with(b"\n\r\n") && !head.ends_with(b"\n\n") && head.len() < HEAD_BYTES_MAX {
            head.push(stream.read_u8().await?);
        }
        let head = String::from_utf8_lossy(&head);
        match head.lines().next().and_then(|line| line.split_once(' ')) {
            Some((_, status)) if status.starts_with('2') => Ok(()),
            other => Err(ConnectError::Other(format!(
                "the tunnel was refused with {}",
                excerpt(other.unwrap_or_default().1)
            ))),
        }
    }

    /// `None` if the requests to `target` pass through a tunnel.
    pub(super) fn forwarding(&self, target: &RemoteUrl) -> Option<Forwarding> {
        (!target.has_tls).then(|| Forwarding {
            name: self.name.clone(),
            origin: format!("http://{}", target.authority),
            authorization: self.authorization.as_ref().and_then(|value| value.parse().ok()),
        })
    }
}

impl Forwarding {
    /// Gives `request` the absolute form of its target (RFC 9112 §3.2.2), and the login at the proxy.
    pub(super) fn address(&self, request: &mut Request) {
        if let Ok(absolute) = format!("{}{}", self.origin, request.uri()).parse() {
            *request.uri_mut() = absolute;
        }
        let login = self.authorization.clone().map(|value| (PROXY_AUTHORIZATION, value));
        request.headers_mut().extend(login);
    }
}

/// The proxy that the environment names for `target`.
pub(super) fn named_for(target: &RemoteUrl) -> Option<Proxy> {
    let scheme = if target.has_tls { "https" } else { "http" };
    Proxy::of(&format!("{scheme}://{}:{}/", target.host, target.port)).filter(|_| !simulation::is_active())
}

fn failed(proxy: &str, cause: impl Display) -> ConnectError {
    ConnectError::Explained(format!("{cause}, {proxy}"))
}
