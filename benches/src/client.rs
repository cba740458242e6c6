//! One MQTT connection: the handshake, then packets in and bytes out. Thousands of them share a few threads, so this is
//! not the client of `banyan-testing`, which blocks its thread.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use banyan_mqtt::packet::{
    Ack, Connect, Disconnect, Packet, ProtocolVersion, QoS, RetainHandling, Subscribe, SubscribeFilter, UserProperties,
    Will,
};
use banyan_mqtt::{DecodeError, DecodeLimits, ReasonCode, decode_as_client, encode};
use bytes::{Bytes, BytesMut};
use rustls::ClientConfig;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::socket::Socket;

/// Time to connect and to receive CONNACK.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Why a connection could not be made, or ended.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ClientError {
    #[error("{}", .0.kind())]
    Io(#[from] io::Error),
    #[error("closed by the broker")]
    Closed,
    #[error("no answer to CONNECT within {} s", CONNECT_TIMEOUT.as_secs())]
    Timeout,
    #[error("refused: {0}")]
    Refused(ReasonCode),
    #[error("DISCONNECT from the broker: {0}")]
    Disconnected(ReasonCode),
    #[error("no acknowledgement for {0} s")]
    Stalled(u64),
    #[error("the broker sent invalid MQTT: {0}")]
    Decode(#[from] DecodeError),
    #[error("the broker sent an unexpected packet")]
    Unexpected,
    #[error("HTTP/2: {0}")]
    Http2(#[from] h2::Error),
    #[error("{0}")]
    Other(String),
}

/// A connection after CONNACK.
pub(crate) struct Client {
    socket: Socket,
    version: ProtocolVersion,
    /// The broker's Receive Maximum.
    pub(crate) receive_maximum: u16,
    /// Session Present of CONNACK.
    pub(crate) session_present: bool,
}

/// What a client shows in CONNECT.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Login {
    pub(crate) user_name: Option<Bytes>,
    pub(crate) password: Option<Bytes>,
}

/// Session options of CONNECT.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Session {
    pub(crate) clean_start: bool,
    /// Session Expiry Interval, seconds.
    pub(crate) expiry_s: Option<u32>,
    /// Receive Maximum of the client.
    pub(crate) receive_maximum: Option<u16>,
}

impl Session {
    /// A session that ends with its connection.
    pub(crate) const CLEAN: Self = Self {
        clean_start: true,
        expiry_s: None,
        receive_maximum: None,
    };
}

impl Client {
    /// Connects to `address` (`host:port`) with a clean session and no keep alive.
    pub(crate) async fn connect(address: &str, version: ProtocolVersion, client_id: &str) -> Result<Self, ClientError> {
        Self::connect_session(address, version, client_id, Session::CLEAN).await
    }

    /// As [`connect`](Self::connect), with the given session options.
    pub(crate) async fn connect_session(
        address: &str,
        version: ProtocolVersion,
        client_id: &str,
        session: Session,
    ) -> Result<Self, ClientError> {
        Self::connect_over(address, None, version, client_id, session).await
    }

    /// As [`connect_session`](Self::connect_session), over `tls` if there is any.
    pub(crate) async fn connect_over(
        address: &str,
        tls: Option<Arc<ClientConfig>>,
        version: ProtocolVersion,
        client_id: &str,
        session: Session,
    ) -> Result<Self, ClientError> {
        let handshake = Self::handshake(address, tls, connect_packet(version, client_id, session));
        timeout(CONNECT_TIMEOUT, handshake)
            .await
            .map_err(|_| ClientError::Timeout)?
    }

    /// As [`connect_session`](Self::connect_session) with MQTT 5.0 and `login`; waits as long as it takes.
    pub(crate) async fn log_in(
        address: &str,
        client_id: &str,
        session: Session,
        login: Login,
    ) -> Result<Self, ClientError> {
        let connect = Connect {
            user_name: login.user_name,
            password: login.password,
            ..connect_packet(ProtocolVersion::V5, client_id, session)
        };
        Self::handshake(address, None, connect).await
    }

    /// As [`connect_session`](Self::connect_session) with MQTT 5.0 and `will`; waits as long as it takes.
    pub(crate) async fn connect_device(
        address: &str,
        client_id: &str,
        session: Session,
        will: Option<Will>,
    ) -> Result<Self, ClientError> {
        let connect = connect_packet(ProtocolVersion::V5, client_id, session);
        Self::handshake(address, None, Connect { will, ..connect }).await
    }

    async fn handshake(address: &str, tls: Option<Arc<ClientConfig>>, connect: Connect) -> Result<Self, ClientError> {
        let mut client = Self {
            socket: Socket::connect(address).await?,
            version: connect.version,
            receive_maximum: u16::MAX,
            session_present: false,
        };
        if let Some(tls) = tls {
            client.socket.start_tls(tls)?;
        }
        client.send(&Packet::Connect(Box::new(connect)));
        loop {
            client.flush()?;
            client.wait().await?;
            match client.next_packet()? {
                None => {}
                Some(Packet::ConnAck(connack)) if connack.reason.is_failure() => {
                    return Err(ClientError::Refused(connack.reason));
                }
                Some(Packet::ConnAck(connack)) => {
                    client.receive_maximum = connack.receive_maximum.unwrap_or(u16::MAX);
                    client.session_present = connack.session_present;
                    return Ok(client);
                }
                Some(_) => return Err(ClientError::Unexpected),
            }
        }
    }

    /// The send buffer: append bytes here, [`flush`](Self::flush) sends them.
    pub(crate) fn unsent(&mut self) -> &mut BytesMut {
        &mut self.socket.unsent
    }

    /// Queues a packet.
    pub(crate) fn send(&mut self, packet: &Packet) {
        encode(packet, self.version, &mut self.socket.unsent);
    }

    /// Subscribes, and waits for SUBACK.
    pub(crate) async fn subscribe(
        &mut self,
        filter: &str,
        qos: QoS,
        user_properties: UserProperties,
    ) -> Result<(), ClientError> {
        self.send(&Packet::Subscribe(Box::new(Subscribe {
            packet_id: 1,
            subscription_id: None,
            user_properties,
            filters: vec![SubscribeFilter {
                filter: Bytes::copy_from_slice(filter.as_bytes()),
                qos,
                no_local: false,
                retain_as_published: false,
                retain_handling: RetainHandling::Send,
            }],
        })));
        loop {
            match self.next_packet()? {
                Some(Packet::SubAck(suback)) => {
                    let refused = suback.reasons.iter().find(|reason| reason.is_failure());
                    return refused.map_or(Ok(()), |reason| Err(ClientError::Refused(*reason)));
                }
                Some(Packet::Publish(publish)) if publish.retain => {}
                Some(_) => return Err(ClientError::Unexpected),
                None => {
                    self.flush()?;
                    self.wait().await?;
                }
            }
        }
    }

    /// Returns the socket, for a connection that stays idle.
    pub(crate) fn into_socket(self) -> TcpStream {
        self.socket.into_stream()
    }

    /// See [`Socket::flush`].
    pub(crate) fn flush(&mut self) -> Result<(), ClientError> {
        self.socket.flush()
    }

    /// See [`Socket::wait`].
    pub(crate) async fn wait(&mut self) -> Result<(), ClientError> {
        self.socket.wait().await
    }

    /// The next packet received, if it is complete.
    pub(crate) fn next_packet(&mut self) -> Result<Option<Packet>, ClientError> {
        Ok(decode_as_client(
            &mut self.socket.received,
            self.version,
            &DecodeLimits::default(),
        )?)
    }

    /// Sends DISCONNECT, if the socket accepts it at once.
    pub(crate) fn disconnect(mut self) {
        self.send(&Packet::Disconnect(Disconnect::default()));
        let _gone_either_way = self.flush();
    }
}

fn connect_packet(version: ProtocolVersion, client_id: &str, session: Session) -> Connect {
    Connect {
        clean_start: session.clean_start,
        session_expiry_s: session.expiry_s,
        receive_maximum: session.receive_maximum,
        ..Connect::new(version, Bytes::copy_from_slice(client_id.as_bytes()))
    }
}

/// A successful acknowledgement without optional fields.
pub(crate) fn answer(packet_id: u16) -> Ack {
    Ack {
        packet_id,
        ..Ack::default()
    }
}
