//! Follows one query over MQTT at any node, and records each state of its result.

use std::time::Duration;

use banyan_api::object::{ObjectPage, ObjectUpdate, QueryFailed};
use banyan_mqtt::ReasonCode;
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::time::{Instant, sleep};

use super::truth::Reader;
use super::{Clients, TIMEOUT};
use crate::client::mqtt::{Incoming, MqttClient, MqttError};
use crate::cluster::links::host;
use crate::components::net::MQTT_PORT;
use crate::components::random::stream;
use crate::fleet::Phase;

pub(super) async fn run(clients: &Clients, reader: Reader) {
    let client_id = format!("{:?}-{}", reader.0, reader.1);
    let mut random = stream(clients.seed, &client_id);
    loop {
        sleep(Duration::from_millis(random.random_range(1..300))).await;
        let _ = follow(clients, reader, &client_id, &mut random).await;
    }
}

/// Returns when the connection or the query ends.
async fn follow(clients: &Clients, reader: Reader, client_id: &str, random: &mut StdRng) -> Result<(), MqttError> {
    let address = format!("{}:{MQTT_PORT}", host(random.random_range(1..=clients.node_count)));
    let login = if reader.1 { &clients.customer } else { &clients.admin };
    let mut client = MqttClient::connect(&clients.net, &address, client_id, login, None, TIMEOUT).await?;
    let acknowledged = clients.ledger.borrow().revision();
    client.query("$query/q", &reader.0.parameters().to_string());
    let (mut result, mut is_pinging) = (ObjectPage::default(), false);
    loop {
        let publish = match client.next(Instant::now() + TIMEOUT).await {
            Ok(Incoming::Message(publish)) => publish,
            Ok(Incoming::SubAck(suback)) if suback.reasons != [ReasonCode::Success] => return Ok(()),
            Err(MqttError::Timeout) if !is_pinging => {
                client.ping();
                is_pinging = true;
                continue;
            }
            other => {
                other?;
                is_pinging = false;
                continue;
            }
        };
        let Ok(update) = serde_json::from_slice::<ObjectUpdate>(&publish.payload) else {
            let failed = serde_json::from_slice::<QueryFailed>(&publish.payload);
            if !failed.as_ref().is_ok_and(|failed| failed.error.status >= 500) {
                clients
                    .ledger
                    .borrow_mut()
                    .fail(format!("{client_id} has received {failed:?}"));
            }
            return Ok(());
        };
        let revision_min = result.revision.max(acknowledged);
        update.apply(&mut result);
        clients.ledger.borrow_mut().observe(reader, &result, revision_min);
        // A slow reader skips results.
        if clients.phase.get() == Phase::Traffic && random.random_ratio(1, 100) {
            sleep(Duration::from_millis(random.random_range(1..3_000))).await;
        }
    }
}
