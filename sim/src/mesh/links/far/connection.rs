//! The packets of one connection to the other broker.

use std::time::Duration;

use banyan_mqtt::packet::{Ack, ConnAck, Connect, Packet, Publish, RetainHandling, SubAck, Subscribe, UnsubAck};
use banyan_mqtt::{DecodeLimits, ProtocolVersion, QoS, ReasonCode, decode, encode};
use banyan_runtime::net::BoxStream;
use bytes::BytesMut;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep_until, timeout};

use super::faults::{Condition, Refusal};
use super::{Contents, FarBroker, Session, text};
use crate::model::matches;

/// The messages in flight in each direction, as with Mosquitto.
const WINDOW: u16 = 20;
const CONNECT_TIME: Duration = Duration::from_secs(10);
const PUBACK: u8 = 0x40;
const DISCONNECT: u8 = 0xE0;

struct Connection<'a> {
    broker: &'a FarBroker<'a>,
    number: u64,
    /// `None` before the CONNECT.
    connect: Option<Box<Connect>>,
    client_id: String,
    output: BytesMut,
}

impl FarBroker<'_> {
    pub(super) async fn serve(&self, mut stream: BoxStream) {
        self.connection_count.update(|count| count + 1);
        let mut connection = Connection {
            broker: self,
            number: self.connection_count.get(),
            connect: None,
            client_id: String::new(),
            output: BytesMut::new(),
        };
        connection.run(&mut stream).await;
        self.contents.borrow_mut().sessions.retain(|_, session| {
            let is_own = session.connection == Some(connection.number);
            if is_own {
                session.detach();
            }
            session.is_persistent || !is_own
        });
        // Closing with unread bytes would reset the connection, and discard the last packets.
        let closing = async {
            stream.write_all(&connection.output).await?;
            stream.shutdown().await?;
            tokio::io::copy(&mut stream, &mut tokio::io::sink()).await
        };
        let _closed_either_way = timeout(Duration::from_secs(1), closing).await;
    }
}

/// Each method returns `None` if the connection ends.
impl Connection<'_> {
    async fn run(&mut self, stream: &mut BoxStream) -> Option<()> {
        let (mut input, mut heard_at) = (BytesMut::new(), Instant::now());
        loop {
            let changed = self.broker.changed.notified();
            while let Some(packet) = decode(&mut input, self.version(), &DecodeLimits::default()).ok()? {
                self.handle(packet)?;
            }
            if self.connect.is_some() {
                self.send_due()?;
            }
            stream.write_all_buf(&mut self.output).await.ok()?;
            let patience = self.connect.as_ref().map_or(CONNECT_TIME, |connect| {
                Duration::from_millis(1_500) * u32::from(connect.keep_alive_s)
            });
            input.reserve(16 * 1024);
            tokio::select! {
                biased;
                read = stream.read_buf(&mut input) => heard_at = read.is_ok_and(|count| count > 0).then(Instant::now)?,
                () = changed => {}
                () = sleep_until(heard_at + patience) => return None,
            }
        }
    }

    fn version(&self) -> Option<ProtocolVersion> {
        self.connect.as_ref().map(|connect| connect.version)
    }

    fn queue(&mut self, packet: &Packet) -> Option<()> {
        encode(packet, self.version()?, &mut self.output);
        Some(())
    }

    /// The session, unless another connection has taken it, or a fault has ended this one.
    fn session<'c>(
        &mut self,
        sessions: &'c mut std::collections::BTreeMap<String, Session>,
    ) -> Option<&'c mut Session> {
        let session = sessions.get_mut(&self.client_id)?;
        if session.connection? != self.number {
            self.disconnect(ReasonCode::SessionTakenOver as u8)?;
        }
        Some(session)
    }

    fn disconnect(&mut self, code: u8) -> Option<()> {
        if self.version() == Some(ProtocolVersion::V5) {
            self.output.extend([DISCONNECT, 1, code]);
        }
        None
    }

    fn handle(&mut self, packet: Packet) -> Option<()> {
        let broker = self.broker;
        if let Packet::Connect(connect) = packet {
            return self.accept(connect);
        }
        let mut contents = broker.contents.borrow_mut();
        let session = self.session(&mut contents.sessions)?;
        match packet {
            Packet::Publish(message) => {
                drop(contents);
                self.receive(&message)
            }
            Packet::PubAck(ack) => {
                let mut sent = session.queue.iter().take(session.sent_count);
                if let Some(at) = sent.position(|message| message.packet_id == Some(ack.packet_id)) {
                    session.queue.remove(at);
                    session.sent_count -= 1;
                }
                Some(())
            }
            Packet::Subscribe(subscribe) => self.subscribe(&mut contents, *subscribe),
            Packet::Unsubscribe(request) => {
                for filter in &request.filters {
                    session.subscriptions.remove(&text(filter));
                }
                self.queue(&Packet::UnsubAck(UnsubAck {
                    packet_id: request.packet_id,
                    reasons: vec![ReasonCode::Success; request.filters.len()],
                    ..UnsubAck::default()
                }))
            }
            Packet::PingReq => self.queue(&Packet::PingResp),
            _ => None,
        }
    }

    fn accept(&mut self, connect: Box<Connect>) -> Option<()> {
        if self.broker.condition.get() == Condition::Down {
            return None;
        }
        self.client_id = text(&connect.client_id);
        let sessions = &mut self.broker.contents.borrow_mut().sessions;
        let former = sessions
            .remove(&self.client_id)
            .filter(|former| former.is_persistent && !connect.clean_start);
        let connack = ConnAck {
            session_present: former.is_some(),
            receive_maximum: Some(WINDOW),
            maximum_qos: Some(1),
            ..ConnAck::default()
        };
        let mut session = former.unwrap_or_default();
        session.detach();
        session.connection = Some(self.number);
        session.is_persistent = match connect.version {
            ProtocolVersion::V3 => !connect.clean_start,
            ProtocolVersion::V5 => connect.session_expiry_s > Some(0),
        };
        sessions.insert(self.client_id.clone(), session);
        self.broker.changed.notify_waiters();
        self.connect = Some(connect);
        self.queue(&Packet::ConnAck(Box::new(connack)))
    }

    fn receive(&mut self, message: &Publish) -> Option<()> {
        match (self.broker.refusal_of(message), message.packet_id) {
            (None, packet_id) => {
                self.broker.publish(message, Some(&self.client_id));
                packet_id.map_or(Some(()), |packet_id| {
                    self.queue(&Packet::PubAck(Ack {
                        packet_id,
                        ..Ack::default()
                    }))
                })
            }
            // The encoder writes only the codes of the standard.
            (Some(Refusal::PubAck(code)), packet_id) if self.version() == Some(ProtocolVersion::V5) => {
                let acks = packet_id
                    .map(u16::to_be_bytes)
                    .map(|[high, low]| [PUBACK, 3, high, low, code]);
                self.output.extend(acks.into_iter().flatten());
                Some(())
            }
            (Some(Refusal::Disconnect(code)), _) => self.disconnect(code),
            (Some(_), _) => None,
        }
    }

    fn subscribe(&mut self, contents: &mut Contents, subscribe: Subscribe) -> Option<()> {
        let is_permitted = !matches!(self.broker.condition.get(), Condition::Withdrawn(_));
        let reason = match is_permitted {
            true => ReasonCode::GrantedQoS1,
            false => ReasonCode::NotAuthorized,
        };
        self.queue(&Packet::SubAck(SubAck {
            packet_id: subscribe.packet_id,
            reasons: vec![reason; subscribe.filters.len()],
            ..SubAck::default()
        }))?;
        let (session, is_bridge) = (self.session(&mut contents.sessions)?, self.connect.as_ref()?.is_bridge);
        for mut options in subscribe.filters.into_iter().filter(|_| is_permitted) {
            options.no_local |= is_bridge;
            options.retain_as_published |= is_bridge;
            let filter = text(&options.filter);
            let is_new = session.subscriptions.insert(filter.clone(), options.clone()).is_none();
            let wants_retained = match options.retain_handling {
                RetainHandling::Send => true,
                RetainHandling::SendIfNew => is_new,
                RetainHandling::DoNotSend => false,
            };
            let retained = contents.retained.iter().filter(|_| wants_retained);
            for (_, message) in retained.filter(|(topic, _)| matches(&filter, topic)) {
                session.enqueue(message, options.qos.min(QoS::AtLeastOnce), true);
            }
            contents.lost_filters.remove(&self.client_id);
        }
        Some(())
    }

    /// Queues the messages for which the window has room.
    fn send_due(&mut self) -> Option<()> {
        let sessions = &mut self.broker.contents.borrow_mut().sessions;
        let session = self.session(sessions)?;
        while let Some(message) = session.queue.get_mut(session.sent_count) {
            if session.sent_count >= WINDOW.into() {
                break;
            }
            self.queue(&Packet::Publish(Box::new(message.clone())))?;
            message.dup = true;
            match message.packet_id {
                Some(_) => session.sent_count += 1,
                None => drop(session.queue.remove(session.sent_count)),
            }
        }
        Some(())
    }
}
