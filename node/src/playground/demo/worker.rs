//! A member of the group `maintenance`: assesses the results of self-tests, and writes each assessment as a value.

use std::io;
use std::time::Duration;

use banyan_mqtt::packet::Publish;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::client::{Client, Endpoints};
use super::packets;

/// Number of members of the group.
pub(super) const COUNT: usize = 3;
const SUBSCRIPTION: &str = "$share/maintenance/sites/+/+/self-test";
const PING_INTERVAL: Duration = Duration::from_secs(5);
/// Vibration above which a machine needs an inspection, mm/s.
const VIBRATION_MAX: f64 = 4.5;

pub(super) async fn run(endpoints: &Endpoints, index: usize) {
    let name = format!("worker-{}", index + 1);
    let mut client = Client::new(endpoints, index, packets::connect(name.clone()));
    loop {
        let Err(error) = consume(&client, &name).await;
        client.fail_over(&error).await;
    }
}

async fn consume(client: &Client<'_>, name: &str) -> io::Result<!> {
    let mut connection = client.connect().await?;
    connection.subscribe(SUBSCRIPTION.to_owned()).await?;
    loop {
        let next_ping = Instant::now() + PING_INTERVAL;
        while let Some(result) = connection.receive(next_ping).await? {
            if let Some(assessment) = assess(&result, name) {
                connection.publish(assessment).await?;
            }
            // After the write, so that the result is delivered again if the connection fails in between.
            connection.acknowledge(&result).await?;
        }
        connection.ping().await?;
    }
}

/// Returns `None` for a message that is not the result of a self-test.
fn assess(result: &Publish, worker: &str) -> Option<Publish> {
    let topic = std::str::from_utf8(&result.topic).ok()?;
    let device = topic.strip_prefix("sites/")?.strip_suffix("/self-test")?;
    let vibration = serde_json::from_slice::<Value>(&result.payload).ok()?["vibration"].as_f64()?;
    let status = if vibration > VIBRATION_MAX { "inspect" } else { "ok" };
    let assessment = json!({"status": status, "vibration": vibration, "worker": worker});
    Some(packets::value(format!("maintenance/{device}"), assessment.to_string()))
}
