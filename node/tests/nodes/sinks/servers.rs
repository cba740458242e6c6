//! Mocks of the servers between a sink and its target, and of a database that takes any password.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, ToSocketAddrs};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, channel};

use rcgen::SanType;
use rustls::{ServerConnection, StreamOwned};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};
use tokio_rustls::TlsAcceptor;

use super::PATIENCE;
use crate::listeners::certificates::{Authority, Identity, SERVER};

/// 127.0.0.1 in a notation that the resolver accepts, and that a node does not take for its own machine. So a proxy applies to it.
pub(crate) const HOST: &str = "0x7f000001";

/// The environment of a node with `proxy` for all hosts.
pub(crate) fn behind(proxy: &str) -> Vec<(&str, &str)> {
    vec![
        ("http_proxy", proxy),
        ("https_proxy", proxy),
        ("no_proxy", "none.invalid"),
    ]
}

/// A certificate for `host` alone.
pub(crate) fn certificate_of(host: &str, authority: &Authority) -> Identity {
    authority.issue_with("host", &[SERVER], |params| {
        params.subject_alt_names = vec![SanType::DnsName(host.try_into().expect("a name"))];
    })
}

/// Speaks the protocol of PostgreSQL up to the password.
pub(crate) struct Database {
    pub(crate) address: SocketAddr,
    logins: Receiver<Option<String>>,
}

impl Database {
    pub(crate) fn start(identity: &Identity) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (address, config, (sender, logins)) = (listener.local_addr().unwrap(), identity.server(), channel());
        std::thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                let _test_has_ended = match password_of(StreamOwned::new(
                    ServerConnection::new(Arc::clone(&config)).unwrap(),
                    stream,
                )) {
                    Ok(password) => sender.send(Some(password)),
                    // An alert of TLS.
                    Err(error) if error.kind() == io::ErrorKind::InvalidData => sender.send(None),
                    Err(_) => Ok(()),
                };
            }
        });
        Self { address, logins }
    }

    /// The passwords of all connections since the last call, and of one after `connect`; `None` where a client refused the certificate.
    pub(crate) fn logins(&self, connect: impl FnOnce()) -> Vec<Option<String>> {
        let mut logins = Vec::from_iter(self.logins.try_iter());
        connect();
        logins.push(self.logins.recv_timeout(PATIENCE).expect("a connection"));
        logins.dedup();
        logins
    }
}

fn password_of(mut stream: StreamOwned<ServerConnection, std::net::TcpStream>) -> io::Result<String> {
    fn message(stream: &mut impl Read) -> io::Result<Vec<u8>> {
        let mut length = [0; 4];
        stream.read_exact(&mut length)?;
        let mut body = vec![0; u32::from_be_bytes(length) as usize - 4];
        stream.read_exact(&mut body).map(|()| body)
    }
    let _ssl_request = message(&mut stream.sock)?;
    stream.sock.write_all(b"S")?;
    let _startup = message(&mut stream)?;
    // AuthenticationCleartextPassword
    stream.write_all(b"R\0\0\0\x08\0\0\0\x03")?;
    stream.read_exact(&mut [0])?;
    Ok(String::from_utf8_lossy(&message(&mut stream)?).replace('\0', ""))
}

/// An HTTPS server in front of a plain one, and a proxy that opens tunnels to it.
pub(crate) struct Tunnels {
    /// With the name of this machine, because TLS does not accept [`HOST`].
    pub(crate) server: String,
    pub(crate) proxy: String,
    /// Whether the proxy answers with 403.
    pub(crate) refuses: Arc<AtomicBool>,
    opened_count: Arc<AtomicUsize>,
    runtime: Runtime,
}

impl Tunnels {
    pub(crate) fn start(authority: &Authority, plain_port: u16) -> Self {
        let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap();
        let mut addresses = (host.trim(), 0)
            .to_socket_addrs()
            .expect("an address for the name of this machine");
        let own = addresses.find(SocketAddr::is_ipv4).expect("an address of IPv4");
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let [server, proxy] =
            [own, ([127, 0, 0, 1], 0).into()].map(|at| runtime.block_on(tokio::net::TcpListener::bind(at)).unwrap());
        let address = server.local_addr().unwrap();
        let tunnels = Self {
            server: format!("https://{}:{}", host.trim(), address.port()),
            proxy: format!("http://{}", proxy.local_addr().unwrap()),
            refuses: Arc::default(),
            opened_count: Arc::default(),
            runtime,
        };
        let acceptor = TlsAcceptor::from(certificate_of(host.trim(), authority).server());
        let (refuses, opened_count) = (Arc::clone(&tunnels.refuses), Arc::clone(&tunnels.opened_count));
        tunnels.runtime.spawn(async move {
            while let Ok((near, _)) = server.accept().await {
                let securing = acceptor.accept(near);
                tokio::spawn(async move {
                    copy_bidirectional(
                        &mut securing.await?,
                        &mut TcpStream::connect(("127.0.0.1", plain_port)).await?,
                    )
                    .await
                });
            }
        });
        tunnels.runtime.spawn(async move {
            while let Ok((near, _)) = proxy.accept().await {
                let is_opened = !refuses.load(Ordering::SeqCst);
                opened_count.fetch_add(is_opened.into(), Ordering::SeqCst);
                tokio::spawn(tunnel(near, is_opened.then_some(address)));
            }
        });
        tunnels
    }

    pub(crate) fn opened_count(&self) -> usize {
        self.opened_count.load(Ordering::SeqCst)
    }
}

async fn tunnel(mut near: TcpStream, server: Option<SocketAddr>) -> io::Result<()> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(near.read_u8().await?);
    }
    let Some(server) = server else {
        return near.write_all(b"HTTP/1.1 403 Forbidden\r\n\r\n").await;
    };
    let mut far = TcpStream::connect(server).await?;
    near.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    copy_bidirectional(&mut near, &mut far).await.map(drop)
}
