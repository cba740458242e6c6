//! Connects to the first host of a URL that accepts writes, with the TLS of its `sslmode`.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use banyan_runtime::net::BoxStream;
use banyan_runtime::net::tls::remotes::{self, Trust};
use banyan_service::jobs::local_node::NodeHandle;
use banyan_settings::Remotes;
use futures_util::future::{BoxFuture, TryFutureExt};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::tls::{ChannelBinding, TlsConnect, TlsStream};
use tokio_postgres::{Client, Config, config};
use tokio_util::task::AbortOnDropHandle;

use super::url::{PostgresUrl, SslMode};
use crate::connection::dial::{Tls, dial, first_success};
use crate::connection::{Ca, ConnectError, Traffic};
use crate::sinks::target::TargetError;

/// The time after which the next host is tried beside one that is silent.
const HEAD_START: Duration = Duration::from_secs(2);

/// Closed when it is dropped.
pub(super) struct Connection {
    pub(super) client: Client,
    _driver: AbortOnDropHandle<Result<(), tokio_postgres::Error>>,
}

/// The servers of one database, and the login.
pub(super) struct Servers {
    url: PostgresUrl,
    config: Config,
    pub(super) traffic: Traffic,
}

impl Servers {
    pub(super) fn new(url: PostgresUrl, sink_name: &str, password: Option<&str>) -> Self {
        let mut config = Config::new();
        config.user(&url.user).dbname(&url.database);
        config.application_name(
            url.application_name
                .clone()
                .unwrap_or_else(|| format!("banyan {sink_name}")),
        );
        config.channel_binding(match url.channel_binding {
            // A proxy that ends TLS breaks the binding.
            None => config::ChannelBinding::Disable,
            Some(false) => config::ChannelBinding::Prefer,
            Some(true) => config::ChannelBinding::Require,
        });
        if let Some(options) = &url.options {
            config.options(options);
        }
        if let Some(password) = password {
            config.password(password);
        }
        Self {
            url,
            config,
            traffic: Traffic::default(),
        }
    }

    pub(super) async fn connect(
        &self,
        node: &NodeHandle,
        permitted: &Remotes,
        ca: Ca<'_>,
    ) -> Result<Connection, TargetError> {
        let (trust, mut hosts) = (self.trust(ca)?, Vec::from_iter(&self.url.hosts));
        if self.url.is_shuffled {
            hosts.sort_by_cached_key(|_| node.random());
        }
        let mut attempts = Vec::new();
        for (host, port) in hosts {
            let connecting = self.connect_to(node, permitted, Tls::new(trust.clone(), host)?, host, *port);
            attempts.push(async move {
                let ended = tokio::time::timeout(self.url.connect_timeout.unwrap_or(Duration::MAX), connecting).await;
                let ended = ended.unwrap_or_else(|_| {
                    Err(TargetError::new(
                        "no connection within connect_timeout; check the address and the firewall",
                    ))
                });
                ended.map_err(|error| match self.url.hosts.len() {
                    1 => error.text,
                    _ => format!("{host}:{port}: {}", error.text),
                })
            });
        }
        first_success(attempts, HEAD_START)
            .await
            .map_err(|errors| TargetError::new(errors.join(". ")))
    }

    /// As in libpq, `require` verifies the issuer if the sink has a CA, and a public CA must certify the host.
    fn trust(&self, ca: Ca<'_>) -> Result<Trust, ConnectError> {
        match (self.url.ssl_mode, ca) {
            (SslMode::Disable | SslMode::Allow | SslMode::Prefer, _) => Ok(Trust::Any),
            _ if self.url.trusts_system => Ok(Trust::System),
            (SslMode::Require, Ca::System | Ca::File(_)) => Ok(Trust::Any),
            (SslMode::Require | SslMode::VerifyCa, ca) => ca.trust(Trust::Issuer),
            (SslMode::VerifyFull, ca) => ca.trust(Trust::Host),
        }
    }

    async fn connect_to(
        &self,
        node: &NodeHandle,
        permitted: &Remotes,
        tls: Tls,
        host: &str,
        port: u16,
    ) -> Result<Connection, TargetError> {
        use config::SslMode::{Disable, Prefer, Require};
        let attempt = |mode| {
            let tls = &tls;
            dial(node, host, port, Some(permitted), move |stream| {
                self.log_in(stream, mode, tls.clone())
            })
        };
        let (first, second) = match self.url.ssl_mode {
            SslMode::Disable => return attempt(Disable).await,
            SslMode::Allow => (Disable, Prefer),
            SslMode::Prefer => (Prefer, Disable),
            SslMode::Require | SslMode::VerifyCa | SslMode::VerifyFull => return attempt(Require).await,
        };
        let with_other_mode = |first: TargetError| async move {
            attempt(second).await.map_err(|second| match second.text == first.text {
                true => first,
                false => TargetError::new(format!("{}. Then: {}", first.text, second.text)),
            })
        };
        attempt(first).or_else(with_other_mode).await
    }

    async fn log_in(&self, stream: BoxStream, mode: config::SslMode, tls: Tls) -> Result<Connection, TargetError> {
        let (mut config, stream) = (self.config.clone(), self.traffic.watch(stream));
        let (client, driver) = config.ssl_mode(mode).connect_raw(stream, Handshake(tls)).await?;
        if driver.parameter("server_encoding") != Some("UTF8") {
            return Err(TargetError::new(
                "the database cannot hold all topics; create one with ENCODING 'UTF8'",
            ));
        }
        let connection = Connection {
            client,
            _driver: AbortOnDropHandle::new(tokio::spawn(driver)),
        };
        let read_only = connection
            .client
            .query_typed_one("SELECT current_setting('transaction_read_only')", &[])
            .await?;
        match read_only.try_get::<_, &str>(0)? {
            "off" => Ok(connection),
            _ => Err(TargetError::new(
                "the server is read-only; name the primary server, or all that may become it",
            )),
        }
    }
}

/// Begins TLS once the server has agreed to it.
struct Handshake(Tls);

struct Secured(tokio_rustls::client::TlsStream<BoxStream>);

impl TlsConnect<BoxStream> for Handshake {
    type Stream = Secured;
    type Error = ConnectError;
    type Future = BoxFuture<'static, Result<Secured, ConnectError>>;

    fn connect(self, stream: BoxStream) -> Self::Future {
        Box::pin(async move { self.0.secure(stream).await.map(Secured) })
    }
}

impl TlsStream for Secured {
    fn channel_binding(&self) -> ChannelBinding {
        let certificate = self.0.get_ref().1.peer_certificates().and_then(<[_]>::first);
        certificate
            .map(remotes::end_point)
            .map_or_else(ChannelBinding::none, ChannelBinding::tls_server_end_point)
    }
}

impl AsyncRead for Secured {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Secured {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}
