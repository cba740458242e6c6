//! A TCP proxy that delays all data, to simulate a long distance or a low bandwidth.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use crate::wait;

/// Time for the port to become free.
const BIND_TIMEOUT: Duration = Duration::from_secs(10);
/// Largest read.
const CHUNK_BYTES: usize = 64 * 1024;

/// A proxy to one address. Its connections last until one of their ends closes.
#[derive(Debug, Clone)]
pub struct SlowLink {
    delay_us: Arc<AtomicU64>,
    bytes_per_s: Arc<AtomicU64>,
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

    fn forward(&self, from: &TcpStream, to: &TcpStream) {
        let (mut from, mut to) = (from.try_clone().expect("a handle"), to.try_clone().expect("a handle"));
        to.set_nodelay(true).expect("an open socket");
        let (sender, under_way) = mpsc::channel::<(Instant, Vec<u8>)>();
        let Self { delay_us, bytes_per_s } = self.clone();
        thread::spawn(move || {
            let mut buffer = vec![0; CHUNK_BYTES];
            while let Ok(count @ 1..) = from.read(&mut buffer) {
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
