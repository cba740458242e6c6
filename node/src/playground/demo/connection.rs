//! One MQTT 5.0 connection, with one request in flight. After an error it must be dropped.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::net::Ipv4Addr;
use std::time::Duration;

use banyan_mqtt::packet::{Ack, Connect, Publish};
use banyan_mqtt::{DecodeLimits, Packet, ProtocolVersion, ReasonCode, decode_as_client, encode};
use bytes::BytesMut;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};

use super::packets;

/// Time after which a node that does not answer counts as failed.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// Users can publish to the demo's topics, and a message that cannot be decoded would return on every connection.
const NO_LIMITS: DecodeLimits = DecodeLimits {
    packet_bytes_max: u32::MAX,
};

pub(super) struct Connection {
    stream: TcpStream,
    undecoded: BytesMut,
    /// Messages that arrived during a request.
    inbox: VecDeque<Publish>,
}

impl Connection {
    /// Connects to a node on this machine. [`ErrorKind::PermissionDenied`]: the rules refuse the client.
    pub(super) async fn open(port: u16, connect: Box<Connect>) -> io::Result<Self> {
        let stream = timeout(ANSWER_TIMEOUT, TcpStream::connect((Ipv4Addr::LOCALHOST, port))).await??;
        stream.set_nodelay(true)?;
        let mut connection = Self {
            stream,
            undecoded: BytesMut::new(),
            inbox: VecDeque::new(),
        };
        match connection.request(Packet::Connect(connect)).await? {
            Packet::ConnAck(ack) => check(ack.reason).map(|()| connection),
            _ => Err(ErrorKind::InvalidData.into()),
        }
    }

    pub(super) async fn subscribe(&mut self, filter: String) -> io::Result<()> {
        match self.request(packets::subscribe(filter)).await? {
            Packet::SubAck(ack) => ack.reasons.into_iter().try_for_each(check),
            _ => Err(ErrorKind::InvalidData.into()),
        }
    }

    /// Waits for the PUBACK. A refusal, such as a failed condition, is not an error: every node would return it.
    pub(super) async fn publish(&mut self, message: Publish) -> io::Result<()> {
        self.request(Packet::Publish(Box::new(message))).await.map(drop)
    }

    pub(super) async fn ping(&mut self) -> io::Result<()> {
        self.request(Packet::PingReq).await.map(drop)
    }

    /// Returns the next message, or `None` from `deadline` on.
    pub(super) async fn receive(&mut self, deadline: Instant) -> io::Result<Option<Publish>> {
        if Instant::now() >= deadline {
            return Ok(None);
        }
        if let Some(message) = self.inbox.pop_front() {
            return Ok(Some(message));
        }
        match timeout_at(deadline, self.read()).await.ok().transpose()? {
            Some(Packet::Publish(message)) => Ok(Some(*message)),
            Some(_) => Err(ErrorKind::InvalidData.into()),
            None => Ok(None),
        }
    }

    pub(super) async fn acknowledge(&mut self, message: &Publish) -> io::Result<()> {
        let Some(packet_id) = message.packet_id else {
            return Ok(());
        };
        self.write(Packet::PubAck(Ack {
            packet_id,
            ..Ack::default()
        }))
        .await
    }

    async fn request(&mut self, packet: Packet) -> io::Result<Packet> {
        self.write(packet).await?;
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        loop {
            match timeout_at(deadline, self.read()).await?? {
                Packet::Publish(message) => self.inbox.push_back(*message),
                answer => return Ok(answer),
            }
        }
    }

    async fn write(&mut self, packet: Packet) -> io::Result<()> {
        let mut bytes = BytesMut::new();
        encode(&packet, ProtocolVersion::V5, &mut bytes);
        timeout(ANSWER_TIMEOUT, self.stream.write_all(&bytes)).await?
    }

    /// Cancel-safe.
    async fn read(&mut self) -> io::Result<Packet> {
        loop {
            match decode_as_client(&mut self.undecoded, ProtocolVersion::V5, &NO_LIMITS).map_err(io::Error::other)? {
                Some(Packet::Disconnect(_)) => return Err(ErrorKind::ConnectionAborted.into()),
                Some(packet) => return Ok(packet),
                None => {}
            }
            if self.stream.read_buf(&mut self.undecoded).await? == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
        }
    }
}

fn check(reason: ReasonCode) -> io::Result<()> {
    match reason {
        ReasonCode::NotAuthorized | ReasonCode::BadUserNameOrPassword => {
            Err(io::Error::new(ErrorKind::PermissionDenied, reason.name()))
        }
        _ if reason.is_failure() => Err(io::Error::other(reason.name())),
        _ => Ok(()),
    }
}
