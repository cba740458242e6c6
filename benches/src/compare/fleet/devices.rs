//! The clients of a fleet: devices with one message in flight each, workers, and a back end that sends commands.

use std::cell::Cell;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use banyan_core::metadata::Metadata;
use banyan_mqtt::packet::{Packet, ProtocolVersion, Publish, QoS};
use bytes::Bytes;
use rustls::ClientConfig;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::client::{Client, ClientError, Session, answer};
use crate::compare::measurement::PAYLOAD_BYTES;
use crate::compare::system::{Member, System};
use crate::noise;

/// Clients that connect at a time: fewer than the backlog of Mosquitto's listener.
const CONNECTING_MAX: usize = 90;
/// Without this limit, the backlog of workers that pause could wait in their sockets instead of the broker.
const RECEIVE_MAXIMUM: u16 = 4_096;
/// Longest wait for a message that was published.
const STALL_TIMEOUT: Duration = Duration::from_secs(15);

/// How clients connect.
#[derive(Clone)]
pub(super) struct Connecting {
    addresses: Vec<String>,
    tls: Option<Arc<ClientConfig>>,
    is_persistent: bool,
}

impl Connecting {
    /// To all members of `system`, with TLS if it has that.
    pub(super) fn to(system: &System, is_persistent: bool) -> Self {
        let address = |member: &Member| system.tls.as_ref().map_or(&member.address, |_| &member.mqtts).clone();
        Self {
            addresses: system.members.iter().map(address).collect(),
            tls: system.tls.clone(),
            is_persistent,
        }
    }

    /// Connects the back end, which has a clean session at the first member.
    pub(super) async fn back_end(&self) -> Result<Client, ClientError> {
        let (address, tls) = (&self.addresses[0], self.tls.clone());
        Client::connect_over(address, tls, ProtocolVersion::V5, "back-end", Session::CLEAN).await
    }

    /// Connects `count` clients named `NAME-NUMBER`. Each subscribes to its `filters` unless its session is present.
    pub(super) async fn all(
        &self,
        name: &str,
        count: usize,
        filters: impl Fn(usize) -> Vec<String>,
    ) -> Result<Vec<Client>, ClientError> {
        let session = Session {
            clean_start: !self.is_persistent,
            expiry_s: self.is_persistent.then_some(3_600),
            receive_maximum: Some(RECEIVE_MAXIMUM),
        };
        let (places, mut tasks) = (Rc::new(Semaphore::new(CONNECTING_MAX)), JoinSet::new());
        for number in 0..count {
            let (address, places) = (
                self.addresses[number % self.addresses.len()].clone(),
                Rc::clone(&places),
            );
            let (client_id, filters, tls) = (format!("{name}-{number}"), filters(number), self.tls.clone());
            tasks.spawn_local(async move {
                let _place = places.acquire().await;
                let mut client = Client::connect_over(&address, tls, ProtocolVersion::V5, &client_id, session).await?;
                if !client.session_present {
                    for filter in filters {
                        client.subscribe(&filter, QoS::AtLeastOnce, Vec::new()).await?;
                    }
                }
                Ok((number, client))
            });
        }
        in_order(tasks).await
    }
}

async fn in_order(tasks: JoinSet<Result<(usize, Client), ClientError>>) -> Result<Vec<Client>, ClientError> {
    let mut clients = tasks.join_all().await.into_iter().collect::<Result<Vec<_>, _>>()?;
    clients.sort_by_key(|(number, _)| *number);
    Ok(clients.into_iter().map(|(_, client)| client).collect())
}

/// A message of QoS 1.
pub(in crate::compare) fn message(topic: String, retain: bool, payload: Bytes) -> Publish {
    Publish {
        dup: false,
        qos: QoS::AtLeastOnce,
        retain,
        topic: topic.into(),
        packet_id: Some(1),
        message_expiry_s: None,
        topic_alias: None,
        subscription_ids: Vec::new(),
        metadata: Metadata::empty(),
        payload,
    }
}

/// A message of QoS 1 with the usual payload.
pub(super) fn usual_message(topic: String, retain: bool) -> Publish {
    message(topic, retain, noise::payload(&[], PAYLOAD_BYTES))
}

/// The messages of all running clients.
#[derive(Default)]
pub(super) struct Counts {
    pub(super) received: Cell<u64>,
    /// Of those that they have published.
    pub(super) acknowledged: Cell<u64>,
    /// The value of `received` at which `reached` is notified.
    awaited: Cell<u64>,
    reached: Notify,
}

impl Counts {
    /// Waits until `count` messages were received.
    pub(super) async fn until_received(&self, count: u64) -> Result<(), ClientError> {
        self.awaited.set(count);
        while self.received.get() < count {
            let reached = timeout(STALL_TIMEOUT, self.reached.notified()).await;
            reached.map_err(|_| ClientError::Other(format!("{} messages are missing", count - self.received.get())))?;
        }
        Ok(())
    }
}

/// Clients that acknowledge what they receive.
pub(super) struct Running {
    tasks: JoinSet<Result<(usize, Client), ClientError>>,
    stop: watch::Sender<()>,
}

impl Running {
    /// Starts `clients`. Each publishes its `own` message again whenever it is acknowledged.
    pub(super) fn start(clients: Vec<Client>, own: impl Fn(usize) -> Option<Publish>, counts: &Rc<Counts>) -> Self {
        let (stop, mut tasks) = (watch::Sender::new(()), JoinSet::new());
        for (number, client) in clients.into_iter().enumerate() {
            let running = run(client, own(number), Rc::clone(counts), stop.subscribe());
            tasks.spawn_local(async move { Ok((number, running.await?)) });
        }
        Self { tasks, stop }
    }

    /// Returns the clients once none has a message in flight.
    pub(super) async fn stop(self) -> Result<Vec<Client>, ClientError> {
        drop(self.stop);
        let stopped = timeout(STALL_TIMEOUT, in_order(self.tasks)).await;
        stopped.map_err(|_| ClientError::Stalled(STALL_TIMEOUT.as_secs()))?
    }
}

async fn run(
    mut client: Client,
    own: Option<Publish>,
    counts: Rc<Counts>,
    mut stop: watch::Receiver<()>,
) -> Result<Client, ClientError> {
    let mut stop = pin!(stop.changed());
    let (mut is_stopping, mut is_in_flight) = (false, false);
    loop {
        if let Some(own) = own.as_ref().filter(|_| !is_stopping && !is_in_flight) {
            let payload = noise::payload(&[], PAYLOAD_BYTES);
            client.send(&Packet::Publish(Box::new(Publish { payload, ..own.clone() })));
            is_in_flight = true;
        }
        client.flush()?;
        if is_stopping && !is_in_flight {
            return Ok(client);
        }
        tokio::select! {
            biased;
            _ = &mut stop, if !is_stopping => is_stopping = true,
            received = client.wait() => received?,
        }
        while let Some(packet) = client.next_packet()? {
            if let Packet::Publish(publish) = packet {
                client.send(&Packet::PubAck(answer(
                    publish.packet_id.ok_or(ClientError::Unexpected)?,
                )));
                counts.received.update(|count| count + 1);
                if counts.received.get() == counts.awaited.get() {
                    counts.reached.notify_one();
                }
            } else {
                acknowledgement(&packet)?;
                counts.acknowledged.update(|count| count + 1);
                is_in_flight = false;
            }
        }
    }
}

/// Fails unless `packet` is a successful PUBACK.
pub(in crate::compare) fn acknowledgement(packet: &Packet) -> Result<(), ClientError> {
    match packet {
        Packet::PubAck(ack) if ack.reason.is_failure() => Err(ClientError::Refused(ack.reason)),
        Packet::PubAck(_) => Ok(()),
        Packet::Disconnect(disconnect) => Err(ClientError::Disconnected(disconnect.reason)),
        _ => Err(ClientError::Unexpected),
    }
}

/// Publishes a message to each of `topics` at once, and waits for the acknowledgements.
pub(crate) async fn publish(
    client: &mut Client,
    topics: impl Iterator<Item = String>,
    retain: bool,
) -> Result<(), ClientError> {
    publish_all(client, topics.map(|topic| usual_message(topic, retain))).await
}

/// Publishes `messages` at once, and waits for the acknowledgements.
pub(in crate::compare) async fn publish_all(
    client: &mut Client,
    messages: impl Iterator<Item = Publish>,
) -> Result<(), ClientError> {
    let mut in_flight = 0;
    for message in messages {
        in_flight += 1;
        let packet_id = Some(in_flight);
        client.send(&Packet::Publish(Box::new(Publish { packet_id, ..message })));
    }
    client.flush()?;
    while in_flight > 0 {
        match client.next_packet()? {
            Some(packet) => in_flight = acknowledgement(&packet).map(|()| in_flight - 1)?,
            None => client.wait().await?,
        }
    }
    Ok(())
}
