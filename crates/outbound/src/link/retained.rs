//! Reads the retained messages of a broker on a second connection, which has no queue.
//!
//! Mosquitto puts the answer to a SUBSCRIBE of QoS 1 into the queue of the session. If that is full, it drops the further values, and
//! new messages too. With QoS 0 it drops values only while the line is behind, so the SUBSCRIBE is repeated until it brings no new topic.

use std::collections::BTreeSet;
use std::time::Duration;

use banyan_budget::JobBuffer;
use banyan_mqtt::packet::{Connect, Disconnect, RetainHandling, Subscribe, SubscribeFilter};
use banyan_mqtt::{Packet, ProtocolVersion, QoS};
use banyan_service::jobs::links::client_id_of;
use banyan_service::jobs::sinks::{BATCH_BYTES_MAX, BATCH_ITEMS_MAX};
use bytes::Bytes;
use tokio::sync::mpsc::Sender;
use tokio::time::{Instant, sleep_until};
use xxhash_rust::xxh3::xxh3_64;

use super::wire::{Ending, Greeting, Wire};
use super::{Endpoint, Incoming, SESSION_EXPIRY_S};

/// The silence after which a ping tests whether all values have arrived. Some brokers look them up slowly.
const SILENCE: Duration = Duration::from_secs(2);
/// The longest wait for the answer to that ping.
const ANSWER_TIME: Duration = Duration::from_secs(60);
/// The Session Expiry Interval of the connection that tests its client identifier, seconds.
const PROBE_EXPIRY_S: u32 = 600;
const ATTEMPTS_MAX: usize = 5;
/// The parts in memory: one is being read, one waits, and one is being written.
const PART_COUNT: usize = 3;

/// What the second connection passes to its source.
pub(crate) enum Part {
    /// Retained messages, each of another topic.
    Values(Vec<Incoming>),
    End(Result<(), Unread>),
}

/// Why the values were not read to their end.
#[derive(Debug)]
pub(crate) enum Unread {
    /// The broker takes the client identifier from the login, so the second connection has displaced the first.
    SameSession,
    Failed(String),
}

impl From<Ending> for Unread {
    fn from(ending: Ending) -> Self {
        Self::Failed(ending.text)
    }
}

impl Endpoint {
    /// Sends the retained messages of `filters` to `parts`. `known_count` is the number of their topics at the last time.
    pub(crate) async fn read_retained(
        &self,
        version: ProtocolVersion,
        filters: &[String],
        mut known_count: usize,
        parts: &Sender<Part>,
    ) -> Result<(), Unread> {
        let mut reader = Reader {
            wire: self.connect_second(version).await?,
            topics: BTreeSet::new(),
            values: Vec::new(),
            buffer: self.node.job_memory().buffer(),
        };
        for _ in 0..ATTEMPTS_MAX {
            reader.attempt(filters, parts).await?;
            if std::mem::replace(&mut known_count, reader.topics.len()) == reader.topics.len() {
                break;
            }
        }
        reader.wire.close().await;
        Ok(())
    }

    /// Connects with a new client identifier. A clean start would erase the session of the source if the broker replaced that identifier,
    /// so a connection without one tests that first.
    async fn connect_second(&self, version: ProtocolVersion) -> Result<Wire, Unread> {
        let client_id = Bytes::from(client_id_of(&format!("{:016x}", self.node.random())));
        let greet = async |clean_start: bool| {
            let stream = self.open(self.settings.alpn.as_deref()).await;
            let connect = Connect {
                clean_start,
                keep_alive_s: 0,
                session_expiry_s: (!clean_start).then_some(PROBE_EXPIRY_S),
                user_name: self.settings.user.clone().map(Bytes::from),
                password: self.secrets.credential.clone().map(Bytes::from),
                ..Connect::new(version, client_id.clone())
            };
            let stream = stream.map_err(|error| Unread::Failed(error.to_string()))?;
            match Wire::greet(stream, connect, &self.node.job_memory()).await {
                Greeting::Accepted(wire) => Ok(*wire),
                Greeting::Refused(ack) => Err(Unread::Failed(ack.reason.to_string())),
                Greeting::Failed(error) | Greeting::Silent(error) => Err(Unread::Failed(error)),
            }
        };
        let mut probe = greet(false).await?;
        if probe.ack.session_present {
            let disconnect = Disconnect {
                session_expiry_s: Some(SESSION_EXPIRY_S),
                ..Disconnect::default()
            };
            // The source connects again in any case, and that sets the expiry too.
            let _ = probe.send(&Packet::Disconnect(disconnect)).await;
            return Err(Unread::SameSession);
        }
        probe.close().await;
        greet(true).await
    }
}

struct Reader {
    wire: Wire,
    /// The hashes of the topics that have arrived.
    topics: BTreeSet<u64>,
    /// The next part, and its size.
    values: Vec<Incoming>,
    buffer: JobBuffer,
}

impl Reader {
    /// Subscribes, and reads until no retained message precedes the answer to a ping.
    async fn attempt(&mut self, filters: &[String], parts: &Sender<Part>) -> Result<(), Unread> {
        for (packet_id, filter) in (1..).zip(filters) {
            self.wire
                .send(&subscribe(packet_id, filter))
                .await
                .map_err(Ending::from)?;
        }
        // For an unanswered ping: whether no value has arrived since.
        let (mut ping, mut due) = (None, Instant::now() + SILENCE);
        loop {
            while !self.is_full()
                && let Some(incoming) = self.wire.input.take()?
            {
                match incoming {
                    Incoming::Packet(Packet::PingResp) if ping == Some(true) && self.values.is_empty() => return Ok(()),
                    Incoming::Packet(Packet::PingResp) => ping = None,
                    Incoming::Packet(Packet::SubAck(ack)) if ack.reasons.iter().any(|reason| reason.is_failure()) => {
                        return Err(Unread::Failed("the broker refuses the subscription".to_owned()));
                    }
                    other if self.add(other.clone()) => ping = ping.map(|_| false),
                    _ => continue,
                }
                due = Instant::now() + ping.map_or(SILENCE, |_| ANSWER_TIME);
            }
            let (may_read, Wire { input, stream, .. }) = (!self.is_full(), &mut self.wire);
            tokio::select! {
                biased;
                Ok(permit) = parts.reserve(), if !self.values.is_empty() => {
                    permit.send(Part::Values(std::mem::take(&mut self.values)));
                    self.buffer.set(0);
                    due = due.max(Instant::now() + SILENCE);
                }
                () = sleep_until(due), if self.values.is_empty() => {
                    if ping.replace(true).is_some() {
                        return Err(Unread::Failed("the broker does not answer".to_owned()));
                    }
                    due = Instant::now() + ANSWER_TIME;
                    self.wire.send(&Packet::PingReq).await.map_err(Ending::from)?;
                }
                filled = input.fill(stream), if may_read => filled?,
                else => return Err(Unread::Failed("the source has stopped".to_owned())),
            }
        }
    }

    fn is_full(&self) -> bool {
        self.values.len() >= BATCH_ITEMS_MAX
            || self.buffer.bytes() >= self.buffer.room().min(PART_COUNT * BATCH_BYTES_MAX)
    }

    /// Keeps a retained message of a new topic. Returns whether `incoming` is a retained message.
    fn add(&mut self, mut incoming: Incoming) -> bool {
        let (topic, bytes) = match &mut incoming {
            Incoming::Packet(Packet::Publish(publish)) if publish.retain => {
                // The QoS of its publisher is unknown. With 0, no session or sink of the cluster would keep the message.
                publish.qos = QoS::AtLeastOnce;
                let bytes = publish.topic.len() + publish.metadata.as_bytes().len() + publish.payload.len();
                (xxh3_64(&publish.topic), bytes)
            }
            Incoming::Unreadable { topic, .. } if !self.topics.contains(&xxh3_64(topic.as_bytes())) => {
                (xxh3_64(topic.as_bytes()), topic.len())
            }
            _ => return false,
        };
        if self.topics.insert(topic) {
            self.values.push(incoming);
            self.buffer.set(self.buffer.bytes() + PART_COUNT * bytes);
        }
        true
    }
}

fn subscribe(packet_id: u16, filter: &str) -> Packet {
    Packet::Subscribe(Box::new(Subscribe {
        packet_id,
        subscription_id: None,
        user_properties: Vec::new(),
        filters: vec![SubscribeFilter {
            filter: filter.to_owned().into(),
            qos: QoS::AtMostOnce,
            no_local: false,
            retain_as_published: false,
            retain_handling: RetainHandling::Send,
        }],
    }))
}
