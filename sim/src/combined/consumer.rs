//! A persistent session that reads the messages of an account at any node, sleeps, and returns.

use std::time::Duration;

use banyan_core::command::Operation;
use banyan_core::state::Outcome;
use banyan_mqtt::QoS;
use rand::RngExt;
use tokio::time::Instant;

use super::account::{Account, Key};
use super::customer::Customer;
use super::journal::{Entry, number_in};
use super::world::{Client, TIMEOUT, World};
use crate::client::late::LateAcks;
use crate::client::mqtt::{Incoming, MqttError, SessionOptions, number_property};
use crate::fleet::{gap_of, subscribe};

/// The reaction of a receiver to a message.
pub(super) enum Reaction {
    Acknowledge,
    /// It never answers.
    Ignore,
    /// It drops its connection.
    Crash,
}

pub(super) struct Receiver<'a> {
    pub(super) customer: &'a Customer,
    /// The purpose from which its client identifier follows.
    pub(super) purpose: &'a str,
    /// The filters of its SUBSCRIBE.
    pub(super) filters: Vec<String>,
    pub(super) account: &'a Account,
    /// The longest time for which it is absent, milliseconds.
    pub(super) sleep_max_ms: u64,
    pub(super) react: &'a dyn Fn(&Key) -> Reaction,
}

/// Whether `entry` subscribes the session that `customer` has for `purpose`.
pub(super) fn subscribes(world: &World, entry: &Entry, customer: &Customer, purpose: &str) -> bool {
    let journal = world.journal.borrow();
    entry.effects.commands.iter().any(|(command, outcome)| {
        let connection = command.sender.and_then(|sender| journal.connection(sender.fence));
        matches!(
            (&command.operation, outcome),
            (Operation::Subscribe(_), Outcome::Subscribed { .. })
        ) && connection.is_some_and(|connection| connection.client_id == customer.stored_id(purpose))
    })
}

impl Receiver<'_> {
    pub(super) async fn run(self, world: &World) {
        let (mut client, mut is_subscribed) = (self.customer.client(world, self.purpose).await, false);
        let mut late = LateAcks::default();
        loop {
            let has_crashed = self
                .connect_once(&mut client, &mut is_subscribed, &mut late)
                .await
                .is_err();
            let sleeps = !has_crashed && client.random.random_ratio(1, 2);
            client.pause(1..=if sleeps { self.sleep_max_ms } else { 200 }).await;
        }
    }

    /// After the traffic the connection stays, since each new one would change the presence.
    async fn connect_once(
        &self,
        client: &mut Client<'_>,
        is_subscribed: &mut bool,
        late: &mut LateAcks,
    ) -> Result<(), MqttError> {
        let world = client.world;
        let options = SessionOptions {
            clean_start: false,
            expiry_s: 24 * 3_600,
            will: None,
            receive_maximum: client.pick(&[Some(16), None, None]),
        };
        let mut mqtt = client.connect(&self.customer.id(self.purpose), options).await?;
        if !*is_subscribed {
            mqtt.send(&subscribe(&self.filters, QoS::AtLeastOnce));
        }
        let until = Instant::now() + Duration::from_millis(client.random.random_range(500..5_000));
        let mut owes_answers = false;
        late.begin(world.has_traffic(), &mut client.random);
        while Instant::now() < until || !(world.has_traffic() || owes_answers) {
            let publish = match mqtt.next_or_ping(TIMEOUT / 2).await? {
                Incoming::Message(publish) => publish,
                Incoming::SubAck(suback) if suback.reasons.iter().any(|reason| reason.is_failure()) => {
                    return Err(MqttError::Unexpected("a refused subscription"));
                }
                Incoming::SubAck(suback) => {
                    *is_subscribed = true;
                    self.account
                        .on_subscribed(number_property(&suback.user_properties, "revision").unwrap_or(0));
                    continue;
                }
                _ => continue,
            };
            late.before(&mut mqtt, &publish).await?;
            if let Some(gap) = gap_of(&publish) {
                self.account.on_gap(world, gap);
            // An empty message of QoS 0 stands for a value that has expired while it waited.
            } else if publish.packet_id.is_some() || !publish.payload.is_empty() {
                let key = (
                    String::from_utf8_lossy(&publish.topic).into_owned(),
                    number_in(&publish.payload),
                );
                match (self.react)(&key) {
                    Reaction::Acknowledge => self.account.on_received(world, key),
                    Reaction::Ignore => {
                        self.account.on_arrived(&key);
                        owes_answers = true;
                        continue;
                    }
                    Reaction::Crash => {
                        mqtt.flush(TIMEOUT).await?;
                        return Err(MqttError::Closed);
                    }
                }
            }
            if let Some(packet_id) = publish.packet_id {
                late.acknowledge(&mut mqtt, packet_id, &mut client.random).await?;
            }
        }
        mqtt.disconnect().await;
        Ok(())
    }
}
