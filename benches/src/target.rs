//! Systems that accept writes, as the publishers see them; MQTT is the first.

use std::borrow::Cow;

use banyan_mqtt::Packet;
use banyan_mqtt::packet::{Ack, ProtocolVersion};

use crate::client::{Client, ClientError};
use crate::message::{Message, Naming};

/// A kind of system, with everything that its connections share.
pub(crate) trait Target: 'static {
    /// One connection.
    type Writer: Writer;

    /// Connects to `address` (`host:port`); `client_id` is unique among the connections.
    async fn connect(&self, address: &str, client_id: &str) -> Result<Self::Writer, ClientError>;
}

/// A connection that sends writes and receives their acknowledgements.
pub(crate) trait Writer {
    /// Number of writes in flight that the other side permits.
    fn inflight_max(&self) -> u16 {
        u16::MAX
    }

    /// Queues a write to topic number `topic`. `id` identifies it until its answer; 0 is not used.
    fn write(&mut self, topic: u32, id: u16, serial: u64);

    /// Sends what is queued, as far as possible without waiting.
    fn flush(&mut self) -> Result<(), ClientError>;

    /// Waits for data, while sending the rest of the queue. Safe to cancel.
    async fn wait(&mut self) -> Result<(), ClientError>;

    /// The next answer among the received data.
    fn next_answer(&mut self) -> Result<Option<Answer>, ClientError>;

    /// Closes the connection.
    fn close(self);
}

/// The answer to one write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Answer {
    pub(crate) id: u16,
    /// The reason, if the write failed.
    pub(crate) refused: Option<Cow<'static, str>>,
}

/// Retained QoS 1 messages.
#[derive(Debug, Clone)]
pub(crate) struct Mqtt {
    version: ProtocolVersion,
    pub(crate) message: Message,
}

impl Mqtt {
    /// Messages to topics below `prefix`, each with `payload_bytes` of payload.
    pub(crate) fn new(version: ProtocolVersion, prefix: &str, naming: Naming, payload_bytes: usize) -> Self {
        Self {
            version,
            message: Message::new(version, prefix, naming, payload_bytes),
        }
    }
}

impl Target for Mqtt {
    type Writer = MqttWriter;

    async fn connect(&self, address: &str, client_id: &str) -> Result<MqttWriter, ClientError> {
        Ok(MqttWriter {
            client: Client::connect(address, self.version, client_id).await?,
            message: self.message.clone(),
        })
    }
}

/// An MQTT connection that publishes.
pub(crate) struct MqttWriter {
    client: Client,
    message: Message,
}

impl Writer for MqttWriter {
    fn inflight_max(&self) -> u16 {
        self.client.receive_maximum
    }

    fn write(&mut self, topic: u32, id: u16, serial: u64) {
        self.message.write(topic, id, serial, self.client.unsent());
    }

    fn flush(&mut self) -> Result<(), ClientError> {
        self.client.flush()
    }

    async fn wait(&mut self) -> Result<(), ClientError> {
        self.client.wait().await
    }

    fn next_answer(&mut self) -> Result<Option<Answer>, ClientError> {
        match self.client.next_packet()? {
            None => Ok(None),
            Some(Packet::PubAck(Ack { packet_id, reason, .. })) => Ok(Some(Answer {
                id: packet_id,
                refused: reason.is_failure().then(|| reason.name().into()),
            })),
            Some(Packet::Disconnect(disconnect)) => Err(ClientError::Disconnected(disconnect.reason)),
            Some(_) => Err(ClientError::Unexpected),
        }
    }

    fn close(self) {
        self.client.disconnect();
    }
}
