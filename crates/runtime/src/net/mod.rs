//! Network access behind a trait: TCP here, simulated links in the simulator.
//!
//! | module | responsibility |
//! |---|---|
//! | [`counted`] | counts open connections |
//! | [`entrance`] | steps that a connection passes before it is served |
//! | [`open_files`] | keeps file descriptors free for the node itself |
//! | [`proxy`] | the header of the PROXY protocol |
//! | [`rarely`] | waits for rare events at no cost to frequent ones |
//! | `stream` | the byte stream of a connection |
//! | [`throttle`] | lets other tasks run while many clients send |
//! | [`tls`] | certificates from files, reloaded when they change; mutual TLS between nodes |
//! | [`settled`] | layers over TCP that need no flushing |
//! | [`network`] | ranges of IP addresses |
//! | [`proxies`] | the HTTP proxy that the environment names |

pub mod counted;
pub mod entrance;
pub mod network;
pub mod open_files;
pub mod proxies;
pub mod proxy;
pub mod rarely;
pub mod settled;
mod stream;
pub mod throttle;
pub mod tls;

use std::net::SocketAddr;
use std::sync::Arc;
use std::{fmt, io};

use futures_util::future::BoxFuture;

pub use self::stream::BoxStream;

/// The other end of an accepted connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// Its address.
    pub address: SocketAddr,
    /// Its certificate, which the TLS layer has verified; `None` unless that has exactly one common name.
    pub certificate: Option<Arc<tls::certificate::ClientCertificate>>,
    /// Whether the network between can read what it sends: it is on another machine, and does not use TLS.
    pub is_exposed: bool,
}

impl Peer {
    /// Its address; an IPv4 address also if a listener of IPv6 has accepted it.
    #[must_use]
    pub fn canonical_address(&self) -> SocketAddr {
        SocketAddr::new(self.address.ip().to_canonical(), self.address.port())
    }
}

impl From<SocketAddr> for Peer {
    fn from(address: SocketAddr) -> Self {
        Self {
            address,
            certificate: None,
            is_exposed: !address.ip().to_canonical().is_loopback(),
        }
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.address.fmt(f)
    }
}

/// A read error: a message of the underlying protocol is larger than the largest packet.
#[derive(Debug, thiserror::Error)]
#[error("a message of {bytes} bytes is too large")]
pub struct MessageTooLarge {
    /// Size of the message.
    pub bytes: usize,
}

/// Accepts connections.
pub trait Listener: Send {
    /// The local address, with the port that the system chose if port 0 was requested.
    ///
    /// # Errors
    /// The socket is closed.
    fn local_addr(&self) -> io::Result<SocketAddr>;

    /// Returns the next connection and its other end. Cancelling loses no connection.
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxStream, Peer)>>;
}

/// The network of a node.
pub trait Net: Send + Sync {
    /// Listens on `address` (`host:port`).
    fn bind<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>>;

    /// Connects to `address` (`host:port`). The caller sets the deadline.
    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<BoxStream>>;

    /// The addresses of `address` (`host:port`), for callers that must check them before they connect.
    fn resolve<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        Box::pin(async move { Ok(tokio::net::lookup_host(address).await?.collect()) })
    }
}

/// TCP of the operating system, without Nagle's delay.
#[derive(Debug, Default)]
pub struct Tcp;

/// Largest amount of data that the system accepts for a client before it can be sent, bytes. By default these are
/// megabytes: a slow client would receive thousands of old values before the first new one.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 128 * 1024;

struct TcpListener(tokio::net::TcpListener);

impl Listener for TcpListener {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }

    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxStream, Peer)>> {
        Box::pin(async {
            let (stream, peer) = self.0.accept().await?;
            stream.set_nodelay(true)?;
            #[cfg(target_os = "linux")]
            socket2::SockRef::from(&stream).set_tcp_notsent_lowat(UNSENT_BYTES_MAX)?;
            Ok((BoxStream::new(stream), peer.into()))
        })
    }
}

/// The most connections that wait to be accepted. Linux lowers it to `net.core.somaxconn`.
const BACKLOG: i32 = 65_535;

impl Net for Tcp {
    fn bind<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let listener = tokio::net::TcpListener::bind(address).await?;
            // Tokio has begun to listen with 128.
            socket2::SockRef::from(&listener).listen(BACKLOG)?;
            Ok(Box::new(TcpListener(listener)) as Box<dyn Listener>)
        })
    }

    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<BoxStream>> {
        Box::pin(async move {
            let stream = tokio::net::TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            Ok(BoxStream::new(stream))
        })
    }
}
