//! Ports that stay reserved while their node is down.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use socket2::{Domain, Socket, Type};

/// First port: below the range that systems use for outgoing connections, so that no client can occupy the port of a
/// node that restarts.
const FIRST: u32 = 10_240;
/// Number of ports in the range.
const COUNT: u32 = 20_000;

/// A TCP port of loopback, reserved among all users of this type. The reservation is the UDP port of the same number,
/// held open, so that the node can bind, close and bind the TCP port again.
#[derive(Debug)]
pub struct ReservedPort {
    number: u16,
    _mark: UdpSocket,
}

impl ReservedPort {
    /// Reserves a port.
    ///
    /// # Panics
    /// If all are in use.
    #[expect(clippy::new_without_default, reason = "each call reserves a port")]
    pub fn new() -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        // Test programs that run in parallel start at distant ports.
        let start = std::process::id().wrapping_mul(7_919);
        for _ in 0..COUNT {
            let offset = start.wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed)) % COUNT;
            let number = u16::try_from(FIRST + offset).expect("the range ends below 65,536");
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, number));
            if let (Ok(mark), Ok(())) = (UdpSocket::bind(address), probe(address)) {
                return Self { number, _mark: mark };
            }
        }
        panic!("no free port");
    }

    /// Reserves `N` ports with consecutive numbers.
    pub fn neighbours<const N: usize>() -> [Self; N] {
        loop {
            let ports: [Self; N] = std::array::from_fn(|_| Self::new());
            if ports.is_sorted_by(|a, b| a.number + 1 == b.number) {
                return ports;
            }
        }
    }

    /// Its number.
    pub fn number(&self) -> u16 {
        self.number
    }
}

/// Fails if a program listens at `address`. The probe itself does not listen: a child process that another thread is starting holds a
/// copy of it for a moment, which would keep the node from binding.
fn probe(address: SocketAddr) -> std::io::Result<()> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    socket.bind(&address.into())
}

/// Reserves `count` ports for the members of one cluster.
pub fn reserve(count: usize) -> Arc<[ReservedPort]> {
    (0..count).map(|_| ReservedPort::new()).collect()
}
