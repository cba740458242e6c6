//! What a connection must complete before it is served: a PROXY header, then the TLS handshake, if the listener
//! requires them.
//!
//! A slow client blocks no one else: each connection does this on a task of its own, within a time limit, and
//! [`Listener::accept`] returns connections in the order in which they are ready.
//!
//! Upper layers see a plain byte stream with an address. A listener that requires neither step passes its connections through unchanged, as
//! all those of the simulator do.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use rustls::ServerConfig;
use rustls::server::Acceptor;
use tokio::task::JoinSet;
use tokio_rustls::LazyConfigAcceptor;

use super::network::Network;
use super::settled::Settled;
use super::tls::certificate::ClientCertificate;
use super::tls::claim::with_claimed_name;
use super::tls::refusal;
use super::{BoxStream, Listener, Peer, proxy};
use crate::log_limit::LogLimit;

/// Least time for the PROXY header and the TLS handshake.
const ENTRANCE_TIMEOUT: Duration = Duration::from_secs(5);
/// Largest number of connections of a listener in this phase, for each second of that time; further ones wait in its backlog. So a longer
/// time does not make it easier to block the listener with silent connections.
const ENTERING_PER_S: usize = 200;
/// The same for any time.
const ENTERING_MAX: usize = 12_000;

/// Returns the TLS configuration for the next connection, since certificates may be replaced.
pub type PickConfig = Arc<dyn Fn() -> Arc<ServerConfig> + Send + Sync>;

/// Receives a client that has failed, with the name in its refused certificate, the step and an explanation.
pub type ReportFailure = Arc<dyn Fn(&Peer, Option<String>, Step, String) + Send + Sync>;

/// The progress of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// The PROXY header is awaited.
    ProxyHeader,
    /// The first message of TLS is awaited.
    ClientHello,
    /// The rest of the TLS handshake is awaited.
    Handshake,
}

/// Accepts the client certificates that PROXY headers name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProxyCertificates {
    /// The networks of the proxies. Other senders of a header could claim any name.
    pub proxies: Vec<Network>,
    /// The issuer whose users these clients are; `None`: they are stored users.
    pub issuer: Option<Arc<str>>,
}

/// Requirements of a listener. None by default.
#[derive(Clone, Default)]
pub struct Entrance {
    /// Each connection begins with a PROXY header, which contains the client's address.
    pub proxy_protocol: bool,
    /// `None`: the certificates in these headers are ignored.
    pub proxy_certificates: Option<ProxyCertificates>,
    /// The time for both steps, if it is longer than five seconds.
    pub patience: Duration,
    /// TLS configuration; `None` for plain TCP.
    pub tls: Option<PickConfig>,
    /// Takes the place of the log.
    pub report: Option<ReportFailure>,
}

impl Entrance {
    /// Wraps `listener`, which then returns only connections that meet the requirements.
    #[must_use]
    pub fn guard(self, listener: Box<dyn Listener>) -> Box<dyn Listener> {
        if !self.proxy_protocol && self.tls.is_none() {
            return listener;
        }
        Box::new(Guarded {
            listener,
            entrance: Arc::new(self),
            entering: JoinSet::new(),
            log: LogLimit::default(),
        })
    }

    fn timeout(&self) -> Duration {
        self.patience.max(ENTRANCE_TIMEOUT)
    }

    /// The certificate whose `name` is in the header of `proxy`.
    fn certificate_of(&self, proxy: &Peer, name: String) -> Option<Arc<ClientCertificate>> {
        let ProxyCertificates { proxies, issuer } = self.proxy_certificates.as_ref()?;
        let is_trusted = proxies.iter().any(|network| network.contains(proxy.address.ip()));
        is_trusted.then(|| ClientCertificate::of_proxy(name, issuer.clone()))
    }

    /// Reads the PROXY header and does the TLS handshake. `client` is the peer's address, and is replaced by the one in
    /// the PROXY header. `step` follows the progress.
    async fn pass(&self, mut stream: BoxStream, client: &mut Peer, step: &mut Step) -> io::Result<BoxStream> {
        if self.proxy_protocol {
            match proxy::read(&mut stream).await {
                Ok(None) => {}
                Ok(Some(named)) => {
                    client.certificate = named
                        .certificate_name
                        .and_then(|name| self.certificate_of(client, name));
                    client.address = named.address;
                }
                Err(proxy::ProxyError::Io(error)) => return Err(error),
                Err(error) => return Err(io::Error::new(io::ErrorKind::InvalidData, error)),
            }
        }
        match &self.tls {
            None => Ok(stream),
            Some(pick) => {
                *step = Step::ClientHello;
                let hello = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
                *step = Step::Handshake;
                let encrypted = hello.into_stream(pick()).await?;
                let certificates = encrypted.get_ref().1.peer_certificates();
                client.is_exposed = false;
                client.certificate = certificates.and_then(ClientCertificate::of);
                Ok(BoxStream::new(Settled::new(encrypted)))
            }
        }
    }
}

type Entered = (Peer, Option<String>, Step, io::Result<BoxStream>);

struct Guarded {
    listener: Box<dyn Listener>,
    entrance: Arc<Entrance>,
    entering: JoinSet<Entered>,
    log: LogLimit,
}

impl Guarded {
    fn begin(&mut self, stream: BoxStream, peer: Peer) {
        let entrance = Arc::clone(&self.entrance);
        self.entering.spawn(async move {
            let (mut client, mut step) = (peer, Step::ProxyHeader);
            let passing = tokio::time::timeout(entrance.timeout(), entrance.pass(stream, &mut client, &mut step));
            let (passed, name) = with_claimed_name(passing).await;
            (
                client,
                name,
                step,
                passed.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())),
            )
        });
    }

    fn refused(&self, client: &Peer, name: Option<String>, step: Step, error: &io::Error) {
        use io::ErrorKind::{BrokenPipe, ConnectionReset, TimedOut, UnexpectedEof};
        let has_left = matches!(error.kind(), UnexpectedEof | ConnectionReset | BrokenPipe);
        match &self.entrance.report {
            Some(report) if step == Step::Handshake || !has_left => {
                let detail = match step {
                    _ if has_left => {
                        "the client has ended the handshake; it may not trust the node's certificate".into()
                    }
                    Step::ProxyHeader if error.kind() == TimedOut => "no PROXY header in time".into(),
                    _ if error.kind() == TimedOut => format!(
                        "the handshake was not complete within {} s; for slow devices, raise connect_timeout_ms",
                        self.entrance.timeout().as_secs()
                    ),
                    _ if let Some(explanation) = refusal::explain(error) => explanation,
                    Step::ClientHello => format!("no usable ClientHello; check that the client uses TLS: {error}"),
                    Step::ProxyHeader | Step::Handshake => error.to_string(),
                };
                report(client, name, step, detail);
            }
            // Port checks disconnect like this.
            _ if has_left => tracing::debug!(%client, %error, "connection ended before it was served"),
            _ => {
                if let Some(more) = self.log.pass() {
                    tracing::warn!(%client, %error, more, "connection closed before it was served");
                }
            }
        }
    }
}

impl Listener for Guarded {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxStream, Peer)>> {
        let entering_max = ENTERING_MAX.min(ENTERING_PER_S * self.entrance.timeout().as_secs() as usize);
        Box::pin(async move {
            loop {
                tokio::select! {
                    biased;
                    Some(entered) = self.entering.join_next() => match entered {
                        Ok((client, .., Ok(stream))) => return Ok((stream, client)),
                        Ok((client, name, step, Err(error))) => self.refused(&client, name, step, &error),
                        Err(error) => tracing::error!(%error, "panic while accepting a connection"),
                    },
                    accepted = self.listener.accept(), if self.entering.len() < entering_max => {
                        let (stream, peer) = accepted?;
                        self.begin(stream, peer);
                    }
                }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
    use tokio::sync::mpsc;
    use tokio::time::Instant;

    use super::*;

    /// A PROXY header without a client address.
    const LOCAL: &[u8] = b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0";

    fn somewhere() -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], 1))
    }

    struct TestListener(mpsc::UnboundedReceiver<DuplexStream>);

    impl Listener for TestListener {
        fn local_addr(&self) -> io::Result<SocketAddr> {
            Ok(somewhere())
        }

        fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxStream, Peer)>> {
            Box::pin(async {
                match self.0.recv().await {
                    Some(stream) => Ok((BoxStream::new(stream), somewhere().into())),
                    None => std::future::pending().await,
                }
            })
        }
    }

    /// A silent connection blocks no one else, and is closed after the timeout.
    #[tokio::test(start_paused = true)]
    async fn silent_connection_times_out() {
        let (give, given) = mpsc::unbounded_channel();
        let entrance = Entrance {
            proxy_protocol: true,
            ..Entrance::default()
        };
        let mut listener = entrance.guard(Box::new(TestListener(given)));
        let [mut silent, mut quick] = std::array::from_fn(|_| {
            let (near, far) = tokio::io::duplex(64);
            give.send(near).unwrap();
            far
        });
        quick.write_all(LOCAL).await.unwrap();
        let start = Instant::now();
        listener.accept().await.unwrap();
        assert_eq!(start.elapsed(), Duration::ZERO);
        let mut byte = [0];
        tokio::select! {
            _ = listener.accept() => panic!("no other connection was accepted"),
            read = silent.read(&mut byte) => assert_eq!(read.unwrap(), 0),
        }
        assert_eq!(start.elapsed(), ENTRANCE_TIMEOUT);
    }
}
