//! Connects to the first host of a URL that accepts writes, with the TLS of its `sslmode`.
//!
//! A server is *verified* if a trusted authority certifies it for its host. Any other server must prove by SCRAM that it knows the
//! password, and never gets it. `verify-ca` is not enough, because a provider certifies the servers of all its customers.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use banyan_runtime::net::BoxStream;
use banyan_runtime::net::tls::remotes::Trust;
use banyan_service::jobs::local_node::NodeHandle;
use banyan_settings::Remotes;
use tokio_postgres::{Client, Config, config};
use tokio_util::task::AbortOnDropHandle;

use super::login::{ServerStream, WeakLogin};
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

/// The attempts to connect to one host.
struct Attempts<'a> {
    servers: &'a Servers,
    node: &'a NodeHandle,
    permitted: &'a Remotes,
    host: &'a str,
    port: u16,
    /// Whether the server has requested a [`WeakLogin`].
    needs_verification: AtomicBool,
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
            let of_host = Attempts {
                servers: self,
                node,
                permitted,
                host,
                port: *port,
                needs_verification: AtomicBool::default(),
            };
            let connecting = of_host.connect(trust.clone(), ca);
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
}

impl Attempts<'_> {
    /// Connects as the `sslmode` says. If the server does not use SCRAM, it gets another attempt in which it is verified.
    async fn connect(self, trust: Trust, ca: Ca<'_>) -> Result<Connection, TargetError> {
        use config::SslMode::{Disable, Prefer, Require};
        let (first, second) = match self.servers.url.ssl_mode {
            SslMode::Disable => return self.attempt(Disable, trust).await,
            SslMode::Allow => (Disable, Some(Prefer)),
            SslMode::Prefer => (Prefer, Some(Disable)),
            SslMode::Require | SslMode::VerifyCa | SslMode::VerifyFull => (Require, None),
        };
        let mut ended = self.attempt(first, trust.clone()).await;
        if let Some(second) = second
            && let Err(error) = &ended
        {
            let former = error.text.clone();
            ended = self
                .attempt(second, trust)
                .await
                .map_err(|error| match error.text == former {
                    true => error,
                    false => TargetError::new(format!("{former}. Then: {}", error.text)),
                });
        }
        match ended {
            Err(weak) if self.needs_verification.load(Ordering::Relaxed) => {
                let ca = if self.servers.url.trusts_system { Ca::System } else { ca };
                let verified = self.attempt(Require, ca.trust(Trust::Host)?).await;
                verified.map_err(|error| {
                    TargetError::new(format!("{}. An attempt to verify it failed: {}", weak.text, error.text))
                })
            }
            ended => ended,
        }
    }

    async fn attempt(&self, mode: config::SslMode, trust: Trust) -> Result<Connection, TargetError> {
        let is_verified = mode == config::SslMode::Require && matches!(trust, Trust::System | Trust::Host(_));
        let tls = &Tls::new(trust, self.host)?;
        let greet = move |stream| self.log_in(stream, mode, tls, is_verified);
        dial(self.node, self.host, self.port, Some(self.permitted), greet).await
    }

    async fn log_in(
        &self,
        stream: BoxStream,
        mode: config::SslMode,
        tls: &Tls,
        is_verified: bool,
    ) -> Result<Connection, TargetError> {
        let Servers { config, traffic, .. } = self.servers;
        let stream = ServerStream::open(traffic.watch(stream), mode, tls).await?;
        // Without a password there is none to lose, and none that the server could prove to know.
        let needs_scram = !is_verified && config.get_password().is_some();
        let (client, driver) = match stream.log_in(config.clone(), needs_scram).await {
            Ok(opened) => opened,
            Err(error) => {
                let Some(weak) = WeakLogin::of(&error) else {
                    return Err(error.into());
                };
                self.needs_verification.store(true, Ordering::Relaxed);
                return Err(TargetError::new(weak));
            }
        };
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
