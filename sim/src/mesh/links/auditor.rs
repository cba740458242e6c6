//! Finds the messages and values of a cluster. A session that is absent during the faults collects the messages.

use std::time::Duration;

use serde_json::Value;
use tokio::time::Instant;

use super::checks::Place;
use super::device::{TIMEOUT, connect};
use super::ledger::Messages;
use super::operator::{SINK, SOURCE};
use crate::client::http::{elements, encoded};
use crate::client::mqtt::{Incoming, MqttClient, MqttError, SubscribeOptions};
use crate::mesh::client::{Client, text};

const ID: &str = "auditor";
/// A session that gets nothing for this time has all its messages.
const SILENCE: Duration = Duration::from_secs(3);

pub(super) struct Auditor<'a> {
    client: Client<'a>,
    connection: MqttClient,
    got: Messages,
}

/// Creates the session.
pub(super) async fn subscribe(client: &mut Client<'_>) {
    loop {
        let mut session = connect(client, ID, u32::MAX).await;
        session.subscribe("#", SubscribeOptions::default());
        let answer = session.next(Instant::now() + TIMEOUT).await;
        if matches!(answer, Ok(Incoming::SubAck(suback)) if !suback.reasons[0].is_failure()) {
            return session.disconnect().await;
        }
    }
}

impl<'a> Auditor<'a> {
    pub(super) async fn new(mut client: Client<'a>) -> Self {
        let connection = connect(&mut client, ID, u32::MAX).await;
        Self {
            client,
            connection,
            got: Messages::new(),
        }
    }

    /// Reads until the session is silent, but not for ever. Returns the number of messages.
    pub(super) async fn read(&mut self) -> usize {
        let (mut count, until) = (0, Instant::now() + 10 * SILENCE);
        self.connection.ping();
        while Instant::now() < until {
            match self.connection.next(Instant::now() + SILENCE).await {
                Ok(Incoming::Message(message)) => {
                    message
                        .packet_id
                        .into_iter()
                        .for_each(|id| self.connection.acknowledge(id));
                    let [topic, payload] =
                        [&message.topic, &message.payload].map(|bytes| String::from_utf8_lossy(bytes).into_owned());
                    let payloads = self.got.entry(topic).or_default();
                    // The session itself repeats a message if the auditor has reconnected.
                    if !(payload.is_empty() || message.dup && payloads.contains(&payload)) {
                        payloads.push(payload);
                    }
                }
                Ok(Incoming::PingResp) => continue,
                Err(MqttError::Timeout) => break,
                _ => self.connection = connect(&mut self.client, ID, u32::MAX).await,
            }
            count += 1;
        }
        count
    }

    /// The messages so far, with the current values and links.
    pub(super) async fn inspect(&mut self) -> Place {
        let mut place = Place {
            messages: self.got.clone(),
            sink: self.client.retry("GET", SINK, &Value::Null).await,
            source: self.client.retry("GET", SOURCE, &Value::Null).await,
            ..Place::default()
        };
        let mut query = format!("filter={}", encoded("#"));
        loop {
            let target = format!("/v1/topics?limit=1000&{query}");
            let page = self.client.retry("GET", &target, &Value::Null).await;
            for item in elements(&page["items"]) {
                let payload = item["payload"]
                    .as_str()
                    .map_or_else(|| item["json"].to_string(), str::to_owned);
                place.values.insert(text(&item["topic"]).to_owned(), payload);
            }
            let Some(cursor) = page["next"].as_str() else {
                return place;
            };
            query = format!("cursor={}", encoded(cursor));
        }
    }
}
