//! The live copy: all values below `stock`, and the position from which any node can continue.

use std::collections::BTreeMap;
use std::fmt;

use rumqttc::v5::mqttbytes::QoS;
use rumqttc::v5::mqttbytes::v5::{Filter, Packet, Publish, SubscribeProperties, SubscribeReasonCode};
use serde_json::Value;

use crate::connection::{Connection, Failure, find, property, revision};

pub struct Record {
    pub revision: u64,
    /// `null` if the payload is not JSON.
    pub json: Value,
}

#[derive(Default)]
pub struct LiveCopy {
    pub records: BTreeMap<String, Record>,
    /// Grows with each load and each change.
    pub version: u64,
    /// The highest revision that has arrived.
    pub revision: u64,
    cluster: String,
    /// The copy has all changes up to this revision. Without a position, the next load replaces the copy.
    position: Option<u64>,
}

impl LiveCopy {
    /// Subscribes, and returns when the copy is current. After a failure, the records are unchanged.
    pub async fn load(&mut self, connection: &mut Connection) -> Result<(), Failure> {
        let since = self.position.filter(|_| self.cluster == connection.cluster);
        subscribe(connection, since).await?;

        let mut load = Vec::new();
        let position = loop {
            if let Packet::Publish(message) = connection.receive().await? {
                match self.revision_of(&message)? {
                    Some(revision) if message.topic == "$SYS/marker" => break revision,
                    Some(revision) if message.retain => load.push((message, revision)),
                    _ => {}
                }
            }
        };
        match since {
            Some(since) => eprintln!("resumed after revision {since}: {} changes", load.len()),
            None => self.records.clear(),
        }
        for (message, revision) in &load {
            self.apply(message, *revision);
        }
        self.cluster.clone_from(&connection.cluster);
        self.position = Some(position);
        self.revision = position;
        self.version += 1;
        Ok(())
    }

    /// Handles a message after the load, and returns whether it was a change. Without the retain flag, it is an event.
    pub fn follow(&mut self, message: &Publish) -> Result<bool, Failure> {
        let Some(revision) = self.revision_of(message)?.filter(|_| message.retain) else {
            return Ok(false);
        };
        self.apply(message, revision);
        // More changes of the same transaction may follow, with the same revision.
        self.position = self.position.max(revision.checked_sub(1));
        self.revision = self.revision.max(revision);
        self.version += 1;
        Ok(true)
    }

    /// Fails at a reset, with which the node reports that it cannot continue from the position.
    fn revision_of(&mut self, message: &Publish) -> Result<Option<u64>, Failure> {
        let properties = message.properties.as_ref().map_or(&[][..], |all| &all.user_properties);
        if find(properties, "reset-revision").is_some() {
            self.position = None;
            return Err(Failure::Reconnect("the copy must be loaded again".to_owned()));
        }
        Ok(revision(properties))
    }

    fn apply(&mut self, message: &Publish, revision: u64) {
        let topic = String::from_utf8_lossy(&message.topic).into_owned();
        if message.payload.is_empty() {
            self.records.remove(&topic);
        } else {
            let json = serde_json::from_slice(&message.payload).unwrap_or_default();
            self.records.insert(topic, Record { revision, json });
        }
    }
}

async fn subscribe(connection: &mut Connection, since: Option<u64>) -> Result<(), Failure> {
    let filter = Filter {
        // "Retain As Published", which distinguishes values from events.
        preserve_retain: true,
        ..Filter::new("stock/#", QoS::AtLeastOnce)
    };
    let mut user_properties = vec![property("banyan-marker", "on")];
    user_properties.extend(since.map(|position| property("banyan-since", position)));
    let properties = SubscribeProperties {
        id: None,
        user_properties,
    };
    connection
        .client
        .subscribe_many_with_properties([filter], properties)
        .await?;

    let ack = loop {
        if let Packet::SubAck(ack) = connection.receive().await? {
            break ack;
        }
    };
    let is_narrowed = ack
        .properties
        .is_some_and(|all| find(&all.user_properties, "narrowed").is_some());
    if is_narrowed || ack.return_codes == [SubscribeReasonCode::NotAuthorized] {
        return Err(Failure::Fatal(
            "this program needs the right to read all of stock/#".to_owned(),
        ));
    }
    match ack.return_codes[..] {
        [SubscribeReasonCode::Success(_)] => Ok(()),
        _ => Err(Failure::Reconnect(format!(
            "subscription refused: {:?}",
            ack.return_codes
        ))),
    }
}

/// One JSON object, with a member for each topic.
impl fmt::Display for LiveCopy {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        let values = self.records.iter().map(|(topic, record)| (topic, record.json.clone()));
        Value::from_iter(values).fmt(formatter)
    }
}
