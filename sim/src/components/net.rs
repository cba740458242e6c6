//! The network of a host: turmoil's TCP. Bits may flip between nodes.
//!
//! All sent data enters one running digest: two runs that differ in a single byte anywhere have different digests.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use banyan_peer::Channel;
use banyan_runtime::net::{BoxStream, Listener, Net, Peer};
use banyan_testing::slow_link::PeerConnection;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep_until};
use turmoil::net::{TcpListener, TcpStream};

use super::firewall::Firewall;
use super::uplink::{Passage, Uplink};

/// Port on which nodes listen for each other.
pub const PEER_PORT: u16 = 7400;
/// Port on which nodes listen for MQTT.
pub const MQTT_PORT: u16 = 1883;
/// Port on which nodes listen for HTTP.
pub const HTTP_PORT: u16 = 8080;

/// The state of all connections of the simulation.
pub struct Wire(Mutex<State>, Firewall);

struct State {
    random: StdRng,
    digest: u64,
    bytes: u64,
    /// Probability that a write between nodes has a flipped bit.
    flip: f64,
    flips: u64,
    /// Whether snapshots do not get through: a planted bug.
    blocks_snapshots: bool,
    job_requests: Vec<String>,
}

impl Wire {
    /// Creates the state with the randomness `random`.
    #[must_use]
    pub fn new(random: StdRng) -> Arc<Self> {
        let state = State {
            random,
            digest: 0,
            bytes: 0,
            flip: 0.0,
            flips: 0,
            blocks_snapshots: false,
            job_requests: Vec::new(),
        };
        Arc::new(Self(Mutex::new(state), Firewall::default()))
    }

    /// The rules that drop connections between nodes.
    #[must_use]
    pub fn firewall(&self) -> &Firewall {
        &self.1
    }

    /// Plants a bug: connections for snapshots break before anything is sent.
    pub fn block_snapshots(&self) {
        self.0.lock().blocks_snapshots = true;
    }

    fn breaks(&self, connection: PeerConnection) -> bool {
        connection.channel == Channel::Snapshot && self.0.lock().blocks_snapshots
    }

    /// Sets the probability that a write between nodes has a flipped bit.
    pub fn set_flip(&self, probability: f64) {
        self.0.lock().flip = probability;
    }

    /// Number of flipped bits so far.
    #[must_use]
    pub fn flips(&self) -> u64 {
        self.0.lock().flips
    }

    /// Digest and number of all bytes sent so far.
    #[must_use]
    pub fn sent(&self) -> (u64, u64) {
        let state = self.0.lock();
        (state.digest, state.bytes)
    }

    /// Method and target of the HTTP requests that nodes have sent, without the first `skipped`.
    #[must_use]
    pub fn job_requests(&self, skipped: usize) -> Vec<String> {
        self.0.lock().job_requests[skipped..].to_vec()
    }

    /// Records the request that `bytes` begin with, if any.
    fn add_job_request(&self, bytes: &[u8]) {
        let line = bytes.split(|byte| *byte == b'\r').next();
        if let Some(request) = line.and_then(|line| line.strip_suffix(b" HTTP/1.1")) {
            self.0
                .lock()
                .job_requests
                .push(String::from_utf8_lossy(request).into_owned());
        }
    }

    /// Adds sent `bytes` to the digest.
    fn add(&self, bytes: &[u8]) {
        const FACTOR: u64 = 0x517c_c1b7_2722_0a95;
        let mut state = self.0.lock();
        let (words, rest) = bytes.as_chunks::<8>();
        let mut digest = state.digest;
        for word in words {
            digest = (digest.rotate_left(5) ^ u64::from_le_bytes(*word)).wrapping_mul(FACTOR);
        }
        for byte in rest {
            digest = (digest.rotate_left(5) ^ u64::from(*byte)).wrapping_mul(FACTOR);
        }
        state.digest = (digest.rotate_left(5) ^ bytes.len() as u64).wrapping_mul(FACTOR);
        state.bytes += bytes.len() as u64;
    }

    /// Returns `bytes` with one flipped bit, at random.
    fn flipped(&self, bytes: &[u8]) -> Option<Vec<u8>> {
        let mut state = self.0.lock();
        let probability = state.flip;
        if probability == 0.0 || bytes.is_empty() || !state.random.random_bool(probability) {
            return None;
        }
        state.flips += 1;
        let mut flipped = bytes.to_vec();
        let at = state.random.random_range(0..flipped.len());
        flipped[at] ^= 1 << state.random.random_range(0..8);
        Some(flipped)
    }
}

/// The network of one host.
#[derive(Clone)]
pub struct SimNet {
    wire: Arc<Wire>,
    is_of_node: bool,
    uplink: Arc<Uplink>,
}

impl SimNet {
    /// Creates the network of a client.
    #[must_use]
    pub fn new(wire: Arc<Wire>) -> Self {
        Self {
            wire,
            is_of_node: false,
            uplink: Arc::default(),
        }
    }

    /// Creates the network of a node.
    #[must_use]
    pub fn of_node(wire: Arc<Wire>) -> Self {
        Self {
            is_of_node: true,
            ..Self::new(wire)
        }
    }

    /// Its link to other nodes.
    #[must_use]
    pub fn uplink(&self) -> &Uplink {
        &self.uplink
    }

    fn stream(&self, stream: TcpStream, between_nodes: bool, is_of_job: bool) -> BoxStream {
        BoxStream::new(SimStream {
            stream,
            wire: Arc::clone(&self.wire),
            between_nodes,
            is_of_job,
            uplink: Arc::clone(&self.uplink),
            opened: None,
            is_stuck: false,
            pause: None,
        })
    }
}

impl Net for SimNet {
    fn bind<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let listener = TcpListener::bind(address).await?;
            Ok(Box::new(SimListener {
                listener,
                net: self.clone(),
            }) as Box<dyn Listener>)
        })
    }

    fn resolve<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        Box::pin(async move {
            let (host, port) = address.rsplit_once(':').ok_or(io::ErrorKind::InvalidInput)?;
            Ok(vec![SocketAddr::new(
                turmoil::lookup(host),
                port.parse().map_err(io::Error::other)?,
            )])
        })
    }

    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<BoxStream>> {
        Box::pin(async move {
            let stream = TcpStream::connect(address).await?;
            let between_nodes = stream.peer_addr()?.port() == PEER_PORT;
            Ok(self.stream(stream, between_nodes, self.is_of_node && !between_nodes))
        })
    }
}

struct SimListener {
    listener: TcpListener,
    net: SimNet,
}

impl Listener for SimListener {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxStream, Peer)>> {
        Box::pin(async {
            let (stream, peer) = self.listener.accept().await?;
            let between_nodes = stream.local_addr()?.port() == PEER_PORT;
            Ok((self.net.stream(stream, between_nodes, false), peer.into()))
        })
    }
}

struct SimStream {
    stream: TcpStream,
    wire: Arc<Wire>,
    between_nodes: bool,
    is_of_job: bool,
    uplink: Arc<Uplink>,
    /// Its hello, on the side that has opened it.
    opened: Option<PeerConnection>,
    /// Whether one of its packets is lost for good.
    is_stuck: bool,
    /// The wait for a thin uplink.
    pause: Option<Pin<Box<Sleep>>>,
}

impl AsyncRead for SimStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for SimStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, mut bytes: &[u8]) -> Poll<io::Result<usize>> {
        if self.between_nodes && self.opened.is_none() {
            self.opened = PeerConnection::of_hello(bytes);
        }
        if let Some(connection) = self.opened {
            if self.wire.breaks(connection) {
                return Poll::Ready(Err(io::Error::from(io::ErrorKind::ConnectionReset)));
            }
            self.is_stuck |= self.wire.firewall().blocks(connection);
        }
        if let Some(pause) = &mut self.pause {
            ready!(pause.as_mut().poll(cx));
        }
        match self.between_nodes.then(|| self.uplink.pass(bytes.len())) {
            None | Some(Passage::Whole) => {}
            Some(Passage::Lost) => self.is_stuck = true,
            Some(Passage::Part(taken, until)) => {
                (bytes, self.pause) = (&bytes[..taken], Some(Box::pin(sleep_until(until))));
            }
        }
        if self.is_stuck {
            return Poll::Ready(Ok(bytes.len()));
        }
        let flipped = self.between_nodes.then(|| self.wire.flipped(bytes)).flatten();
        let sent = Pin::new(&mut self.stream).poll_write(cx, flipped.as_deref().unwrap_or(bytes));
        if let Poll::Ready(Ok(written)) = &sent {
            self.wire.add(&bytes[..*written]);
            if self.is_of_job {
                self.wire.add_job_request(bytes);
            }
        }
        sent
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
