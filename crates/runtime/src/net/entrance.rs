//! What a connection must complete before it is served: a PROXY header, then the TLS handshake, if the listener
//! requires them.
//!
//! A slow client blocks no one else: each connection does this on a task of its own, within [`ENTRANCE_TIMEOUT`], and
//! [`Listener::accept`] returns connections in the order in which they are ready.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use rustls::ServerConfig;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

use super::settled::Settled;
use super::tls::certificate::ClientCertificate;
use super::{BoxStream, Listener, Peer, proxy};
use crate::log_limit::LogLimit;

/// Time for the PROXY header and the TLS handshake.
pub const ENTRANCE_TIMEOUT: Duration = Duration::from_secs(5);
/// Largest number of connections of a listener in this phase; further ones wait in its backlog.
const ENTERING_MAX: usize = 1000;

/// Returns the TLS configuration for the next connection, since certificates may be replaced.
pub type PickConfig = Arc<dyn Fn() -> Arc<ServerConfig> + Send + Sync>;

/// Requirements of a listener. None by default.
#[derive(Clone, Default)]
pub struct Entrance {
    /// Each connection begins with a PROXY header, which contains the client's address.
    pub proxy_protocol: bool,
    /// TLS configuration; `None` for plain TCP.
    pub tls: Option<PickConfig>,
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

    /// Reads the PROXY header and does the TLS handshake. `client` is the peer's address, and is replaced by the one in
    /// the PROXY header.
    async fn pass(&self, mut stream: BoxStream, client: &mut Peer) -> io::Result<BoxStream> {
        if self.proxy_protocol {
            match proxy::read(&mut stream).await {
                Ok(named) => client.address = named.unwrap_or(client.address),
                Err(proxy::ProxyError::Io(error)) => return Err(error),
                Err(error) => return Err(io::Error::new(io::ErrorKind::InvalidData, error)),
            }
        }
        match &self.tls {
            None => Ok(stream),
            Some(pick) => {
                let encrypted = TlsAcceptor::from(pick()).accept(stream).await?;
                let certificates = encrypted.get_ref().1.peer_certificates();
                client.is_exposed = false;
                client.certificate = certificates.and_then(ClientCertificate::of);
                Ok(Box::new(Settled::new(encrypted)))
            }
        }
    }
}

type Entered = (Peer, io::Result<BoxStream>);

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
            let mut client = peer;
            let passed = tokio::time::timeout(ENTRANCE_TIMEOUT, entrance.pass(stream, &mut client)).await;
            (client, passed.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())))
        });
    }

    fn refused(&self, client: &Peer, error: &io::Error) {
        match error.kind() {
            // Port checks disconnect like this.
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe => {
                tracing::debug!(%client, %error, "connection ended before it was served");
            }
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
        Box::pin(async move {
            loop {
                tokio::select! {
                    biased;
                    Some(entered) = self.entering.join_next() => match entered {
                        Ok((client, Ok(stream))) => return Ok((stream, client)),
                        Ok((client, Err(error))) => self.refused(&client, &error),
                        Err(error) => tracing::error!(%error, "panic while accepting a connection"),
                    },
                    accepted = self.listener.accept(), if self.entering.len() < ENTERING_MAX => {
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
                    Some(stream) => Ok((Box::new(stream) as BoxStream, somewhere().into())),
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
            tls: None,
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
