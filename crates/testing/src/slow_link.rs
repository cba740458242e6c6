//! A TCP proxy that delays all data, to simulate a long distance or a low bandwidth. It can also drop connections, as a firewall does.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use banyan_peer::Channel;

use crate::wait;

/// Time for the port to become free.
const BIND_TIMEOUT: Duration = Duration::from_secs(10);
/// Largest read.
const CHUNK_BYTES: usize = 64 * 1024;

/// A connection that one node opens to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerConnection {
    /// The node that opens it.
    pub from: u64,
    /// The node that accepts it.
    pub to: u64,
    /// Its purpose.
    pub channel: Channel,
}

impl PeerConnection {
    /// The connection that `bytes` open, if they are the hello of a channel (`crates/peer/src/handshake.rs`).
    #[must_use]
    pub fn of_hello(bytes: &[u8]) -> Option<Self> {
        let hello = bytes.get(26..)?.strip_prefix(b"BNYN")?;
        let id = |at: usize| Some(u64::from_be_bytes(*hello.get(at..)?.first_chunk()?));
        Some(Self {
            from: id(10)?,
            to: id(18)?,
            channel: *Channel::ALL.get(usize::from(*hello.get(26)?))?,
        })
    }
}

/// A proxy to one address. Its connections last until one of their ends closes.
#[derive(Debug, Clone)]
pub struct SlowLink {
    delay_us: Arc<AtomicU64>,
    bytes_per_s: Arc<AtomicU64>,
    blocked: Arc<Mutex<Vec<PeerConnection>>>,
}

impl SlowLink {
    /// Forwards connections from `listen` to `target`, each byte `delay` later, in both directions.
    ///
    /// # Panics
    /// If `listen` stays in use.
    pub fn start(listen: SocketAddr, target: SocketAddr, delay: Duration) -> Self {
        // A process that another test is starting holds a copy of the socket that probed this port, until it runs its program.
        let listener = wait::until("free port", BIND_TIMEOUT, || TcpListener::bind(listen).ok());
        let link = Self {
            delay_us: Arc::default(),
            bytes_per_s: Arc::new(u64::MAX.into()),
            blocked: Arc::default(),
        };
        link.set_delay(delay);
        let accepting = link.clone();
        thread::spawn(move || {
            for near in listener.incoming().map_while(Result::ok) {
                // If the node is down, refuse the connection as the node would.
                if let Ok(far) = TcpStream::connect(target) {
                    accepting.forward(&near, &far);
                    accepting.forward(&far, &near);
                }
            }
        });
        link
    }

    /// Changes the delay of all data received from now on.
    pub fn set_delay(&self, delay: Duration) {
        let delay_us = u64::try_from(delay.as_micros()).expect("a short delay");
        self.delay_us.store(delay_us, Ordering::Relaxed);
    }

    /// Limits each direction of each connection to `bytes_per_s`.
    pub fn set_rate(&self, bytes_per_s: u64) {
        self.bytes_per_s.store(bytes_per_s, Ordering::Relaxed);
    }

    /// Drops all that the openers of these `connections` send from now on, in place of the former ones. A connection that has lost
    /// bytes stays silent.
    pub fn set_blocked(&self, connections: Vec<PeerConnection>) {
        *self.blocked.lock().expect("no panic") = connections;
    }

    fn forward(&self, from: &TcpStream, to: &TcpStream) {
        let (mut from, mut to) = (from.try_clone().expect("a handle"), to.try_clone().expect("a handle"));
        to.set_nodelay(true).expect("an open socket");
        let (sender, under_way) = mpsc::channel::<(Instant, Vec<u8>)>();
        let Self {
            delay_us,
            bytes_per_s,
            blocked,
        } = self.clone();
        thread::spawn(move || {
            let mut buffer = vec![0; CHUNK_BYTES];
            let (mut opened, mut is_stuck) = (None, false);
            while let Ok(count @ 1..) = from.read(&mut buffer) {
                opened = opened.or_else(|| PeerConnection::of_hello(&buffer[..count]));
                is_stuck |= opened.is_some_and(|opened| blocked.lock().expect("no panic").contains(&opened));
                if is_stuck {
                    continue;
                }
                let arrives_at = Instant::now() + Duration::from_micros(delay_us.load(Ordering::Relaxed));
                if sender.send((arrives_at, buffer[..count].to_vec())).is_err() {
                    break;
                }
            }
        });
        thread::spawn(move || {
            for (arrives_at, bytes) in under_way {
                let sending_us = bytes.len() as u64 * 1_000_000 / bytes_per_s.load(Ordering::Relaxed);
                thread::sleep(arrives_at.saturating_duration_since(Instant::now()) + Duration::from_micros(sending_us));
                if to.write_all(&bytes).is_err() {
                    break;
                }
            }
            let _already_closed = to.shutdown(Shutdown::Both);
        });
    }
}
