//! One MQTT connection to one node.

use std::time::Duration;

use rumqttc::v5::mqttbytes::v5::Packet;
use rumqttc::v5::{AsyncClient, ClientError, ConnectionError, Event, EventLoop, MqttOptions};
use tokio::sync::mpsc;

pub enum Failure {
    /// A new connection may succeed.
    Reconnect(String),
    Fatal(String),
}

impl From<ClientError> for Failure {
    fn from(_: ClientError) -> Self {
        Self::Reconnect("the connection has ended".to_owned())
    }
}

pub struct Connection {
    pub client: AsyncClient,
    /// Revisions and write ids are valid only in the cluster with this id.
    pub cluster: String,
    packets: mpsc::Receiver<Result<Packet, ConnectionError>>,
}

impl Connection {
    pub async fn open(host: &str, port: u16) -> Result<Self, Failure> {
        let mut options = MqttOptions::new(format!("stock-{}", random_id()), host, port);
        options.set_keep_alive(Duration::from_secs(5));
        options.set_max_packet_size(Some(8 << 20));
        options.set_user_properties(vec![property("banyan-annotate", "on")]);
        let (client, events) = AsyncClient::new(options, 8);
        let (sender, packets) = mpsc::channel(64);
        tokio::spawn(forward(events, sender));

        let cluster = String::new();
        let mut connection = Self {
            client,
            cluster,
            packets,
        };
        if let Packet::ConnAck(ack) = connection.receive().await?
            && let Some(properties) = ack.properties
            && let Some(cluster) = find(&properties.user_properties, "cluster")
        {
            connection.cluster = cluster.to_owned();
            return Ok(connection);
        }
        Err(Failure::Fatal(format!(
            "{host}:{port} is not a node of Banyan: check the address"
        )))
    }

    /// The next packet from the node. It is safe to cancel this call.
    pub async fn receive(&mut self) -> Result<Packet, Failure> {
        match self.packets.recv().await {
            Some(Ok(packet)) => Ok(packet),
            Some(Err(error)) => Err(Failure::Reconnect(error.to_string())),
            None => Err(Failure::Reconnect("the connection has ended".to_owned())),
        }
    }
}

/// Stops at the first error. If it went on, rumqttc would reconnect to the same node, without the subscription.
async fn forward(mut events: EventLoop, packets: mpsc::Sender<Result<Packet, ConnectionError>>) {
    while !packets.is_closed() {
        match events.poll().await {
            Ok(Event::Incoming(packet)) => _ = packets.send(Ok(packet)).await,
            Ok(Event::Outgoing(_)) => {}
            Err(error) => {
                _ = packets.send(Err(error)).await;
                return;
            }
        }
    }
}

pub fn property(name: &str, value: impl ToString) -> (String, String) {
    (name.to_owned(), value.to_string())
}

/// The last user property with this name. An earlier one is the writer's, and not the node's.
pub fn find<'a>(properties: &'a [(String, String)], name: &str) -> Option<&'a str> {
    let (_, value) = properties.iter().rfind(|(other, _)| other == name)?;
    Some(value)
}

pub fn revision(properties: &[(String, String)]) -> Option<u64> {
    find(properties, "revision")?.parse().ok()
}

pub fn random_id() -> String {
    format!("{:032x}", rand::random::<u128>())
}
