//! Clients that begin a large transfer and then neither send nor read.

use std::net::SocketAddr;
use std::sync::Arc;
use std::{fmt, io};

use axum::http::Request;
use banyan_runtime::net::BoxStream;
use bytes::Bytes;
use rustls::ClientConfig;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpSocket;
use tokio_rustls::TlsConnector;

use crate::bytes::{UPGRADE, announced, connect, field, packet, session_expiry, subscribe};

/// Size of a large value, and of each upload, bytes.
pub const LARGE_BYTES: usize = 4_000_000;
/// Socket buffers of a client, so that thousands do not exhaust the memory of the kernel, bytes.
const SOCKET_BYTES: u32 = 32 * 1024;
/// An upload sends this part of its body again and again.
static FILLING: [u8; 50_000] = [b' '; 50_000];

/// The listeners of a node.
#[derive(Clone)]
pub struct Target {
    pub mqtt: SocketAddr,
    pub mqtts: SocketAddr,
    pub http: SocketAddr,
    pub https: SocketAddr,
    pub tls: Arc<ClientConfig>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Protocol {
    Mqtt,
    WebSocket,
    Http1,
    Http2,
}

#[derive(Debug, Clone, Copy)]
enum Transfer {
    /// A PUBLISH that lacks its end.
    Publish,
    /// A WebSocket message that lacks its end, before any CONNECT.
    Message,
    Subscribe(&'static str),
    SubscribePersistently(&'static str),
    /// A SUBSCRIBE with this user property.
    SubscribeWith(&'static str, &'static str),
    /// Method and path of a request whose body lacks its end.
    Upload(&'static str, &'static str),
    /// A path, and a header if it is not empty.
    Get(&'static str, [&'static str; 2]),
}

/// One way to stall.
#[derive(Clone, Copy)]
pub struct Kind {
    protocol: Protocol,
    has_tls: bool,
    transfer: Transfer,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let tls = if self.has_tls { "+TLS" } else { "" };
        write!(f, "{:?}{tls} {:?}", self.protocol, self.transfer)
    }
}

/// Every transfer over every protocol that has it. TLS is beneath both, and is used for every other kind.
pub fn kinds() -> Vec<Kind> {
    use Transfer::{Get, Publish, Subscribe, SubscribePersistently, SubscribeWith, Upload};
    const PLAIN: [&str; 2] = ["", ""];
    const NDJSON: [&str; 2] = ["accept", "application/x-ndjson"];
    let mqtt = [
        Publish,
        Subscribe("big/#"),
        SubscribeWith("banyan-since", "1"),
        SubscribeWith("banyan-where", "$.text"),
        SubscribePersistently("big/#"),
        Subscribe("live/#"),
        Subscribe("$view/wide/rows/#"),
    ];
    let http = [
        Upload("PUT", "/v1/topics/upload"),
        Upload("POST", "/v1/transactions"),
        Upload("POST", "/couch/big/_bulk_docs"),
        Get("/v1/topics/big/0", PLAIN),
        Get("/v1/topics/big/0?view=record", PLAIN),
        Get("/v1/topics?filter=big/%23", PLAIN),
        Get("/v1/topics?filter=big/%23", NDJSON),
        Get("/v1/topics?filter=big/%23&where=$.text", ["accept-encoding", "gzip"]),
        Get("/v1/children/big", PLAIN),
        Get("/v1/changes?filter=big/%23", PLAIN),
        Get("/v1/changes?filter=live/%23&feed=eventsource&since=now", PLAIN),
        Get("/v1/messages?filter=live/%23", PLAIN),
        Get("/v1/views/wide/rows", PLAIN),
        Get("/v1/views/wide/rows", NDJSON),
        Get("/v1/views/wide/changes?feed=continuous", PLAIN),
        Get("/couch/big/0", PLAIN),
        Get("/couch/big/_all_docs?include_docs=true", PLAIN),
        Get("/couch/big/_changes?feed=continuous&include_docs=true", PLAIN),
        Get("/v1/cluster/snapshot", PLAIN),
    ];
    let pairs = |protocols: [Protocol; 2], transfers: &[Transfer]| {
        let kinds = transfers.iter().enumerate().flat_map(|(at, &transfer)| {
            [0, 1].map(|which| Kind {
                protocol: protocols[which],
                has_tls: (at + which) % 2 == 1,
                transfer,
            })
        });
        kinds.collect::<Vec<_>>()
    };
    [
        pairs([Protocol::Mqtt, Protocol::WebSocket], &mqtt),
        pairs([Protocol::WebSocket; 2], &[Transfer::Message]),
        pairs([Protocol::Http1, Protocol::Http2], &http),
    ]
    .concat()
}

impl Kind {
    /// Stalls as client `number`, and calls `begun` once the node can know what it requests. Returns only with an error.
    pub async fn stall(self, mut stream: BoxStream, number: usize, begun: impl FnOnce()) -> io::Result<()> {
        if self.protocol == Protocol::Http2 {
            return self.stall_http2(stream, begun).await;
        }
        let (mut opening, filling_bytes) = self.opening(number);
        if self.protocol == Protocol::WebSocket {
            stream.write_all(UPGRADE).await?;
            stream.flush().await?;
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(stream.read_u8().await?);
            }
            opening = [frame_header(opening.len() + filling_bytes), opening].concat();
        }
        stream.write_all(&opening).await?;
        stream.flush().await?;
        begun();
        for _ in 1..filling_bytes / FILLING.len() {
            stream.write_all(&FILLING).await?;
        }
        stream.flush().await?;
        std::future::pending().await
    }

    /// Whether the node lets the client wait between connecting and its request.
    pub fn may_wait(self) -> bool {
        self.protocol != Protocol::Mqtt
    }

    pub async fn open(self, target: &Target) -> io::Result<BoxStream> {
        let socket = TcpSocket::new_v4()?;
        socket.set_send_buffer_size(SOCKET_BYTES)?;
        socket.set_recv_buffer_size(SOCKET_BYTES)?;
        let address = match (self.protocol, self.has_tls) {
            (Protocol::Mqtt, false) => target.mqtt,
            (Protocol::Mqtt, true) => target.mqtts,
            (_, false) => target.http,
            (_, true) => target.https,
        };
        let stream = socket.connect(address).await?;
        if !self.has_tls {
            return Ok(BoxStream::new(stream));
        }
        let name = "localhost".try_into().expect("a name");
        Ok(BoxStream::new(
            TlsConnector::from(target.tls.clone()).connect(name, stream).await?,
        ))
    }

    /// The first bytes, and the number of further ones that they announce.
    fn opening(self, number: usize) -> (Vec<u8>, usize) {
        let session = |properties: &[u8], next: Vec<u8>| [connect(&format!("c{number}"), 0, properties), next].concat();
        match self.transfer {
            Transfer::Publish => {
                let topic = [field("upload"), vec![0]].concat();
                let head = [announced(0x30, topic.len() + LARGE_BYTES), topic].concat();
                (session(&[], head), LARGE_BYTES)
            }
            Transfer::Message => (Vec::new(), LARGE_BYTES),
            Transfer::Subscribe(filter) => (session(&[], subscribe(filter, 0)), 0),
            Transfer::SubscribePersistently(filter) => (session(&session_expiry(), subscribe(filter, 1)), 0),
            Transfer::SubscribeWith(name, value) => {
                let property = [vec![0x26], field(name), field(value)].concat();
                let body = [vec![0, 1, property.len() as u8], property, field("big/#"), vec![0]];
                (session(&[], packet(0x82, &body.concat())), 0)
            }
            Transfer::Upload(method, path) => {
                let headers =
                    format!("host: localhost\r\ncontent-type: application/json\r\ncontent-length: {LARGE_BYTES}");
                (
                    format!("{method} {path} HTTP/1.1\r\n{headers}\r\n\r\n").into(),
                    LARGE_BYTES,
                )
            }
            Transfer::Get(path, header) => {
                let header = (!header[0].is_empty()).then(|| header.join(": ") + "\r\n");
                let head = format!(
                    "GET {path} HTTP/1.1\r\nhost: localhost\r\n{}\r\n",
                    header.unwrap_or_default()
                );
                (head.into(), 0)
            }
        }
    }

    /// The connection goes on reading frames, but never opens the window of the response. An upload announces no length.
    async fn stall_http2(self, stream: BoxStream, begun: impl FnOnce()) -> io::Result<()> {
        let (method, path, [name, value]) = match self.transfer {
            Transfer::Upload(method, path) => (method, path, ["content-type", "application/json"]),
            Transfer::Get(path, header) => ("GET", path, header),
            other => panic!("HTTP has no {other:?}"),
        };
        let mut request = Request::builder().method(method).uri(format!("http://localhost{path}"));
        if !name.is_empty() {
            request = request.header(name, value);
        }
        let (client, connection) = h2::client::handshake(stream).await.map_err(io::Error::other)?;
        let requesting = async {
            let request = request.body(()).expect("a request");
            let mut client = client.ready().await?;
            let (_response, mut body) = client.send_request(request, method == "GET")?;
            begun();
            for _ in (1..LARGE_BYTES / FILLING.len()).filter(|_| method != "GET") {
                body.send_data(Bytes::from_static(&FILLING), false)?;
            }
            std::future::pending::<Result<(), h2::Error>>().await
        };
        tokio::try_join!(connection, requesting)
            .map(drop)
            .map_err(io::Error::other)
    }
}

/// The header of a binary frame of `bytes`, with a mask that changes nothing.
fn frame_header(bytes: usize) -> Vec<u8> {
    let length = match bytes {
        ..126 => vec![0x80 | bytes as u8],
        _ => [&[0x80 | 127][..], &(bytes as u64).to_be_bytes()].concat(),
    };
    [&[0x82], &length[..], &[0; 4]].concat()
}
