//! Acknowledgements that arrive on a later connection than their message, as those of MQTT.js do.

use std::time::Duration;

use banyan_mqtt::QoS;
use banyan_mqtt::packet::Publish;
use rand::RngExt;

use super::mqtt::{MqttClient, MqttError};

/// The time for sending the last acknowledgement of a connection.
const FLUSH_TIME: Duration = Duration::from_secs(2);

/// A client that sometimes loses its connection while it handles the first message. On its next connection it acknowledges that
/// message, for the first or the second time, and crashes before it has handled the message that has arrived there.
#[derive(Default)]
pub(crate) struct LateAcks {
    /// The identifier of a handled message of a former connection.
    owed: Option<u16>,
    /// Whether this connection ends after its first message.
    is_cut: bool,
}

impl LateAcks {
    /// Begins a connection. It is cut only while there is traffic.
    pub(crate) fn begin(&mut self, has_traffic: bool, random: &mut impl RngExt) {
        self.owed.take_if(|_| !has_traffic);
        self.is_cut = has_traffic && random.random_ratio(1, 6);
    }

    /// Must precede the handling of `publish`.
    ///
    /// # Errors
    /// The client has crashed.
    pub(crate) async fn before(&mut self, mqtt: &mut MqttClient, publish: &Publish) -> Result<(), MqttError> {
        let Some(packet_id) = self.owed.take_if(|_| publish.qos == QoS::AtLeastOnce) else {
            return Ok(());
        };
        mqtt.acknowledge(packet_id);
        mqtt.flush(FLUSH_TIME).await?;
        Err(MqttError::Closed)
    }

    /// Acknowledges the handled message with `packet_id` and QoS 1, now or later.
    ///
    /// # Errors
    /// The connection is cut.
    pub(crate) async fn acknowledge(
        &mut self,
        mqtt: &mut MqttClient,
        packet_id: u16,
        random: &mut impl RngExt,
    ) -> Result<(), MqttError> {
        if !self.is_cut || random.random_bool(0.5) {
            mqtt.acknowledge(packet_id);
        }
        if !self.is_cut {
            return Ok(());
        }
        self.owed = Some(packet_id);
        mqtt.flush(FLUSH_TIME).await?;
        Err(MqttError::Closed)
    }
}
