//! A source receives messages from a broker, for the same topics that the customers write. It commits each at least once, and
//! before it acknowledges it (I-91).

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use banyan_core::metadata::Metadata;
use banyan_mqtt::packet::{Packet, Publish, SubAck};
use banyan_mqtt::{QoS, ReasonCode};
use banyan_runtime::net::BoxStream;
use futures_util::future::{LocalBoxFuture, join};
use rand::RngExt;
use serde_json::{Value, json};

use super::{Feature, Kind};
use crate::client::mqtt::MqttError;
use crate::cluster::CLIENTS;
use crate::combined::Breach;
use crate::combined::broker::Broker;
use crate::combined::journal::number_in;
use crate::combined::world::{COMMON, World};

const SOURCE: &str = "/v1/sources/far";
const ACKNOWLEDGED: &str = "messages of the source";
const PORT: u16 = 9002;
/// Time after which the broker looks for new messages to send.
const SEND_INTERVAL: Duration = Duration::from_millis(100);

pub(super) const KIND: Kind = Kind {
    name: "source",
    share: 0.5,
    events: &[ACKNOWLEDGED],
    adapt: |_| {},
    create: |_| Box::<Source>::default(),
};

#[derive(Default)]
struct Source {
    broker: Broker,
    is_subscribed: Cell<bool>,
    /// The messages that the broker has for the source, by their packet identifiers, which rise.
    waiting: RefCell<BTreeMap<u16, Publish>>,
    acknowledged: RefCell<Vec<Publish>>,
}

impl Feature for Source {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        Box::pin(async {
            join(world.listen(PORT, |stream| self.serve(world, stream)), self.feed(world)).await;
        })
    }

    fn check_end(&self, world: &World) -> Result<(), Breach> {
        let journal = world.journal.borrow();
        let mut rest = &journal.changes[..];
        for Publish { topic, payload, .. } in self.acknowledged.borrow().iter() {
            let number = number_in(payload);
            let Some(place) = rest
                .iter()
                .position(|change| change.number() == number && change.topic == *topic)
            else {
                return Err((
                    "I-91",
                    format!("the log lacks the acknowledged message {number:?} of the source, or has it too early"),
                ));
            };
            rest = &rest[place..];
        }
        match self.waiting.borrow().len() {
            0 => Ok(()),
            count => Err(("I-91", format!("{count} messages still wait for the source"))),
        }
    }
}

impl Source {
    /// Sets the source, and publishes at the broker.
    async fn feed(&self, world: &World) {
        let (mut operator, roots) = (world.operator("source"), ["a", "b", COMMON]);
        let source =
            json!({ "filters": roots.map(|root| format!("{root}/+/+")), "from": format!("mqtt://{CLIENTS}:{PORT}") });
        operator.insist("PUT", &format!("{SOURCE}?try=false"), &source).await;
        let mut packet_id = 0;
        while operator.goes_on(1..=400).await {
            let root = operator.pick(&roots);
            packet_id += 1;
            let message = Publish {
                dup: false,
                qos: QoS::AtLeastOnce,
                retain: operator.random.random_ratio(1, 4),
                topic: operator.topic_in(root).into(),
                packet_id: Some(packet_id),
                message_expiry_s: None,
                topic_alias: None,
                subscription_ids: Vec::new(),
                metadata: Metadata::default(),
                payload: operator.new_body().1.to_string().into(),
            };
            self.waiting.borrow_mut().insert(packet_id, message);
        }
        operator.insist("POST", &format!("{SOURCE}/run"), &Value::Null).await;
    }

    async fn serve(&self, world: &World, stream: BoxStream) -> Result<(), MqttError> {
        let (mut link, mut unsent) = (self.broker.accept(stream, self.is_subscribed.get()).await?, 0);
        loop {
            match link.next(SEND_INTERVAL).await? {
                Some(Packet::Subscribe(subscribe)) => {
                    self.is_subscribed.set(true);
                    let suback = SubAck {
                        packet_id: subscribe.packet_id,
                        reasons: vec![ReasonCode::GrantedQoS1; subscribe.filters.len()],
                        ..SubAck::default()
                    };
                    link.send(&Packet::SubAck(suback)).await?;
                }
                Some(Packet::PubAck(ack)) => {
                    self.acknowledged
                        .borrow_mut()
                        .extend(self.waiting.borrow_mut().remove(&ack.packet_id));
                    world.count(ACKNOWLEDGED, 1);
                }
                _ => {}
            }
            let due = Vec::from_iter(
                self.waiting
                    .borrow()
                    .range(unsent..)
                    .map(|(id, message)| (*id, message.clone())),
            );
            for (packet_id, message) in due.into_iter().filter(|_| self.is_subscribed.get()) {
                link.send(&Packet::Publish(Box::new(message))).await?;
                unsent = packet_id + 1;
            }
        }
    }
}
