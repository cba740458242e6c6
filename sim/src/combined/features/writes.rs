//! The traffic. Devices publish over MQTT with any QoS, and back ends write and list over HTTP. Nothing is sent twice.
//!
//! An acknowledged write is in the log (I-12), a refused one is not, none is there twice (I-14), and each list is the state at its
//! revision as far as the customer may read it (I-16).

use std::cell::RefCell;
use std::collections::BTreeSet;

use banyan_core::metadata::Metadata;
use banyan_core::state::Outcome;
use banyan_mqtt::packet::{Ack, Packet, Publish, Will};
use banyan_mqtt::{QoS, ReasonCode};
use futures_util::future::{LocalBoxFuture, join_all, join3};
use rand::RngExt;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{Feature, Kind};
use crate::client::http::{elements, encoded};
use crate::client::mqtt::{Incoming, MqttClient, MqttError, SessionOptions, number_property};
use crate::combined::Breach;
use crate::combined::customer::Customer;
use crate::combined::journal::{Entry, Logged, Published, body_of};
use crate::combined::world::{CLEAN, Client, TIMEOUT, World};

const ACKNOWLEDGED: &str = "acknowledged writes";
const LISTS: &str = "lists of customers";
const FORBIDDEN: &str = "forbidden writes";
/// The purposes of the MQTT clients of each customer.
pub(super) const DEVICES: [&str; 2] = ["sensor", "gateway"];

pub(super) const KIND: Kind = Kind {
    name: "writes",
    share: 1.0,
    events: &[ACKNOWLEDGED, LISTS, FORBIDDEN],
    adapt: |_| {},
    create: |_| Box::<Writes>::default(),
};

#[derive(Default)]
struct Writes {
    /// The topic and the number of each acknowledged write, with its revision if the answer had one.
    acknowledged: RefCell<Vec<(String, u64, Option<u64>)>>,
    refused: RefCell<BTreeSet<u64>>,
    /// The numbers of the puts and events that have succeeded in the log.
    applied: RefCell<BTreeSet<u64>>,
}

impl Feature for Writes {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        let customers = world.customers.iter().map(|customer| {
            let devices = DEVICES.map(|purpose| self.run_device(world, customer, purpose));
            join3(
                join_all(devices),
                self.run_backend(world, customer),
                list(world, customer),
            )
        });
        Box::pin(async move { drop(join_all(customers).await) })
    }

    fn check_entry(&self, _: &World, entry: &Entry) -> Result<(), Breach> {
        for (command, outcome) in &entry.effects.commands {
            if let Outcome::Applied { revision, .. } | Outcome::Published { revision } = outcome
                && let Some(number) = Published::of(&command.operation).and_then(|message| message.body["n"].as_u64())
                && !self.applied.borrow_mut().insert(number)
            {
                return Err((
                    "I-14",
                    format!("the write {number} is applied again at revision {revision}"),
                ));
            }
        }
        Ok(())
    }

    fn check_end(&self, world: &World) -> Result<(), Breach> {
        let journal = world.journal.borrow();
        for (topic, number, revision) in self.acknowledged.borrow().iter() {
            let candidates = revision.map_or(&journal.changes[..], |revision| journal.changes_at(revision));
            if !candidates
                .iter()
                .any(|change| change.topic == *topic && change.number() == Some(*number))
            {
                return Err((
                    "I-12",
                    format!("the log lacks the write {number} of {topic}, acknowledged with revision {revision:?}"),
                ));
            }
        }
        let refused = self.refused.borrow();
        let effect = journal
            .changes
            .iter()
            .find(|change| change.number().is_some_and(|number| refused.contains(&number)));
        effect.map_or(Ok(()), |change| {
            Err(("refused", format!("a refused write has made {change:?}")))
        })
    }
}

impl Writes {
    fn on_acknowledged(&self, world: &World, topic: String, number: u64, revision: Option<u64>) {
        self.acknowledged.borrow_mut().push((topic, number, revision));
        world.count(ACKNOWLEDGED, 1);
    }

    async fn run_device(&self, world: &World, customer: &Customer, purpose: &str) {
        world.until(|| customer.exists()).await;
        let mut client = world.client(&format!("{purpose} of {}", customer.name), &customer.device);
        while client.goes_on(1..=300).await {
            let will = Will {
                topic: format!("{}/d2/state", customer.name).into(),
                payload: client.new_body().1.to_string().into(),
                qos: QoS::AtLeastOnce,
                retain: client.random.random(),
                delay_s: 0,
                message_expiry_s: None,
                metadata: Metadata::default(),
            };
            let options = SessionOptions {
                will: Some(will),
                // Only a session that outlives its connection records the identifiers of QoS 2 in the log.
                expiry_s: client.pick(&[0, 2]),
                ..CLEAN
            };
            let Ok(mut mqtt) = client.connect(&customer.id(purpose), options).await else {
                continue;
            };
            while self.publish(&mut client, &mut mqtt, customer).await.is_ok() {
                if !client.goes_on(1..=100).await {
                    return mqtt.disconnect().await;
                }
            }
        }
    }

    async fn publish(
        &self,
        client: &mut Client<'_>,
        mqtt: &mut MqttClient,
        customer: &Customer,
    ) -> Result<(), MqttError> {
        let (world, root) = (client.world, customer.root_to_write(client));
        let (topic, (number, body)) = (client.topic_in(root), client.new_body());
        let qos = client.pick(&[
            QoS::AtMostOnce,
            QoS::AtLeastOnce,
            QoS::AtLeastOnce,
            QoS::AtLeastOnce,
            QoS::ExactlyOnce,
        ]);
        let packet_id = (number % 1_000) as u16 + 1;
        mqtt.send(&Packet::Publish(Box::new(Publish {
            dup: false,
            qos,
            retain: client.random.random_ratio(1, 3),
            topic: topic.clone().into(),
            packet_id: (qos != QoS::AtMostOnce).then_some(packet_id),
            message_expiry_s: None,
            topic_alias: None,
            subscription_ids: Vec::new(),
            metadata: Metadata::default(),
            payload: body.to_string().into(),
        })));
        if qos == QoS::AtMostOnce {
            world.unacknowledged.borrow_mut().insert(number);
            return mqtt.flush(TIMEOUT).await;
        }
        let until = Instant::now() + TIMEOUT;
        let ack = loop {
            if let Incoming::PubAck(ack) | Incoming::PubRec(ack) = mqtt.next(until).await? {
                break ack;
            }
        };
        if ack.reason.is_failure() {
            self.refused.borrow_mut().insert(number);
            world.count(FORBIDDEN, (ack.reason == ReasonCode::NotAuthorized).into());
            return Ok(());
        }
        self.on_acknowledged(world, topic, number, number_property(&ack.user_properties, "revision"));
        if qos == QoS::ExactlyOnce {
            mqtt.send(&Packet::PubRel(Ack {
                packet_id,
                ..Ack::default()
            }));
        }
        Ok(())
    }

    async fn run_backend(&self, world: &World, customer: &Customer) {
        let mut client = customer.client(world, "back end").await;
        while client.goes_on(1..=300).await {
            let root = customer.root_to_write(&mut client);
            let (topic, (number, body)) = (client.topic_in(root), client.new_body());
            let (single, other) = (format!("/v1/topics/{topic}"), client.topic_in(root));
            let (method, target, body) = match client.random.random_range(0..10) {
                0..4 => ("PUT", single, body),
                4..7 if other != topic => {
                    let steps = json!([{ "delete": { "topic": other } }, { "put": { "topic": topic, "json": body } }]);
                    ("POST", "/v1/transactions".to_owned(), json!({ "then": steps }))
                }
                4..9 => ("DELETE", single, Value::Null),
                _ => {
                    let filter = encoded(&format!("{}/#", client.device_in(root)));
                    ("DELETE", format!("/v1/topics?filter={filter}"), Value::Null)
                }
            };
            match client.request(method, &target, &body).await {
                Some((200 | 201, answer)) if method != "DELETE" => {
                    self.on_acknowledged(world, topic, number, answer["revision"].as_u64());
                }
                Some((status @ (400..500 | 503 | 507), _)) => {
                    self.refused.borrow_mut().insert(number);
                    world.count(FORBIDDEN, (status == 403).into());
                }
                _ => {}
            }
        }
    }
}

/// Lists all topics. The node narrows the list to the rights of the customer.
async fn list(world: &World, customer: &Customer) {
    let mut client = customer.client(world, "lister").await;
    while client.goes_on(500..=3_000).await {
        if let Some((revision, read)) = read_list(&mut client, "filter=%23").await {
            let journal = world.journal_at(revision).await;
            let expected = summary(
                journal
                    .values_at("#", revision)
                    .filter(|value| customer.may_read(&value.topic)),
            );
            world.compare(
                ("I-16", LISTS),
                &format!("the list at revision {revision}"),
                &read,
                &expected,
            );
        }
    }
}

/// The revision of a whole list, and its [`summary`].
pub(super) async fn read_list(client: &mut Client<'_>, query: &str) -> Option<(u64, Value)> {
    let page = client.get(&format!("/v1/topics?{query}&limit=1000")).await?;
    let revision = page["revision"].as_u64().filter(|_| page["next"].is_null())?;
    Some((revision, summary_of_page(&page)))
}

/// The [`summary`] of the items of `page`.
pub(super) fn summary_of_page(page: &Value) -> Value {
    let items = elements(&page["items"]).iter().map(|item| {
        let payload = item["payload"]
            .as_str()
            .map_or_else(|| item["json"].to_string(), str::to_owned);
        (
            item["topic"].as_str().unwrap_or_default(),
            json!([item["revision"], body_of(payload.as_bytes())]),
        )
    });
    Value::from_iter(items)
}

/// The revision and the body of each of `values`, by topic.
pub(super) fn summary<'a>(values: impl Iterator<Item = &'a Logged>) -> Value {
    Value::from_iter(values.map(|value| (value.topic.as_str(), json!([value.revision, value.body]))))
}
