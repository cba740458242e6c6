//! Mocks of the servers between a sink and its target, and of a database that requests a login.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, ToSocketAddrs};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use parking_lot::Mutex;
use rcgen::SanType;
use rustls::{ServerConnection, StreamOwned};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};
use tokio_rustls::TlsAcceptor;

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

/// The requests of PostgreSQL for a login.
pub(crate) const CLEAR: &[u8] = b"R\0\0\0\x08\0\0\0\x03";
pub(crate) const MD5: &[u8] = b"R\0\0\0\x0c\0\0\0\x05salt";
pub(crate) const SCRAM: &[u8] = b"R\0\0\0\x17\0\0\0\x0aSCRAM-SHA-256\0\0";
/// It accepts the user without a password, and awaits a query.
pub(crate) const TRUST: &[u8] = b"R\0\0\0\x08\0\0\0\0S\0\0\0\x19server_encoding\0UTF8\0Z\0\0\0\x05I";

/// Speaks the protocol of PostgreSQL up to the answer to its request for a login.
pub(crate) struct Database {
    pub(crate) address: SocketAddr,
    answers: Arc<Mutex<Vec<String>>>,
}

impl Database {
    /// It offers TLS if it has an `identity`.
    pub(crate) fn start(identity: Option<&Identity>, request: &'static [u8]) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let database = Self {
            address: listener.local_addr().unwrap(),
            answers: Arc::default(),
        };
        let (config, answers) = (identity.map(Identity::server), Arc::clone(&database.answers));
        let serve = move |mut stream: std::net::TcpStream| {
            // Only `SSLRequest` is so short.
            if message(&mut stream)?.len() == 4 {
                stream.write_all(if config.is_some() { b"S" } else { b"N" })?;
                if let Some(config) = &config {
                    let mut stream = StreamOwned::new(ServerConnection::new(Arc::clone(config)).unwrap(), stream);
                    message(&mut stream)?;
                    return request_login(&mut stream, request, &answers);
                }
                message(&mut stream)?;
            }
            request_login(&mut stream, request, &answers)
        };
        std::thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                let _client_has_left = serve(stream);
            }
        });
        database
    }

    /// The messages with which clients have answered since the last call.
    pub(crate) fn take_answers(&self) -> Vec<String> {
        std::mem::take(&mut self.answers.lock())
    }
}

fn message(stream: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut body = vec![0; u32::from_be_bytes(length) as usize - 4];
    stream.read_exact(&mut body).map(|()| body)
}

fn request_login(stream: &mut (impl Read + Write), request: &[u8], answers: &Mutex<Vec<String>>) -> io::Result<()> {
    // A client must not depend on getting the request in one piece.
    for byte in request {
        stream.write_all(&[*byte])?;
        stream.flush()?;
    }
    stream.read_exact(&mut [0])?;
    let answer = String::from_utf8_lossy(&message(stream)?).replace('\0', "");
    answers.lock().push(answer);
    Ok(())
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
