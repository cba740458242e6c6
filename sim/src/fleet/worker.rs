//! The clients of the scenario `workers`: members of a group with a policy, which are slow, hang, leave and crash, and their operator.

use banyan_mqtt::QoS;
use banyan_mqtt::packet::{Packet, Publish, Unsubscribe};
use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until};

use super::ledger::Reader;
use super::receiver::{gap_of, subscribe};
use super::{Fleet, Phase, TIMEOUT, WORKERS, up_to_ms};
use crate::client::Login;
use crate::client::late::LateAcks;
use crate::client::mqtt::{Incoming, MqttClient, MqttError, SessionOptions, SubscribeOptions};
use crate::history::Serial;

const FILTER: &str = "$share/workers/data/#";
/// One message in this many crashes every worker.
const POISON_EVERY: u32 = 300;
/// The keys of each publisher.
const KEYS: u32 = 4;

/// The key of a reading.
pub(super) const fn key_of(serial: Serial) -> (u32, u32) {
    (serial.client, serial.counter % KEYS)
}

/// Sets the policy, and then changes its timeout and reads the dead letters.
pub(super) async fn operate(fleet: &Fleet) {
    let mut random = fleet.random("operator");
    let mut policy = json!({ "key_levels": fleet.is_ordered().then_some(2), "ack_timeout_s": 2, "max_deliveries": 4 });
    fleet.set_up("/v1/groups/workers/policy", &policy, &mut random).await;
    loop {
        let _ = read_dead_letters(fleet, &mut random).await;
        sleep(up_to_ms(1_000, &mut random)).await;
        if fleet.phase.get() == Phase::Traffic {
            policy["ack_timeout_s"] = random.random_range(2..=3).into();
            fleet
                .repeat("PUT", "/v1/groups/workers/policy", &policy, &mut random)
                .await;
        }
    }
}

async fn read_dead_letters(fleet: &Fleet, random: &mut StdRng) -> Result<(), MqttError> {
    let (address, login) = (fleet.any_address(random), Login::default());
    let mut mqtt = MqttClient::connect(&fleet.net, &address, "operator", &login, None, TIMEOUT).await?;
    mqtt.subscribe("dead-letters/workers/+", SubscribeOptions::default());
    let until = Instant::now() + TIMEOUT;
    loop {
        if let Incoming::Message(letter) = mqtt.next(until).await? {
            letter
                .packet_id
                .into_iter()
                .for_each(|packet_id| mqtt.acknowledge(packet_id));
            // The marker has no serial.
            if let Some(serial) = Serial::of_payload(&letter.payload) {
                fleet.ledger.borrow_mut().on_dead_letter(serial);
            }
        }
    }
}

/// The worker with the number [`WORKERS`] has no persistent session.
pub(super) async fn run(fleet: &Fleet, number: u32) {
    let client_id = format!("worker-{number}");
    let random = fleet.random(&client_id);
    let is_persistent = number < WORKERS;
    let mut worker = Worker {
        fleet,
        client_id,
        random,
        is_persistent,
        is_subscribed: false,
        late: LateAcks::default(),
    };
    loop {
        // Every end of a connection is followed by the next one.
        let _ = worker.connect_once().await;
        let sleeps = fleet.phase.get() == Phase::Traffic && worker.random.random_ratio(1, 4);
        sleep(up_to_ms(if sleeps { 4_000 } else { 200 }, &mut worker.random)).await;
    }
}

struct Worker<'a> {
    fleet: &'a Fleet,
    client_id: String,
    random: StdRng,
    is_persistent: bool,
    is_subscribed: bool,
    late: LateAcks,
}

impl Worker<'_> {
    async fn connect_once(&mut self) -> Result<(), MqttError> {
        let fleet = self.fleet;
        let options = SessionOptions {
            clean_start: !self.is_persistent,
            expiry_s: if self.is_persistent { 24 * 3_600 } else { 0 },
            will: None,
            receive_maximum: [Some(1), Some(16), None, None][self.random.random_range(0..4)],
        };
        let address = fleet.any_address(&mut self.random);
        let (mut mqtt, _) = MqttClient::resume(&fleet.net, &address, &self.client_id, None, options, TIMEOUT).await?;
        self.late.begin(fleet.phase.get() == Phase::Traffic, &mut self.random);
        // Shorter than the Keep Alive.
        let until = Instant::now() + up_to_ms(8_000, &mut self.random);
        if !self.is_persistent || !self.is_subscribed {
            mqtt.send(&subscribe(&[FILTER.to_owned()], QoS::AtLeastOnce));
        } else if fleet.phase.get() == Phase::Traffic && self.random.random_ratio(1, 10) {
            sleep_until(until).await;
            return Ok(());
        }
        self.work(&mut mqtt, until).await?;
        if !self.is_persistent {
            let filters = vec![FILTER.into()];
            mqtt.send(&Packet::Unsubscribe(Unsubscribe {
                packet_id: 2,
                user_properties: Vec::new(),
                filters,
            }));
            self.work(&mut mqtt, Instant::now() + TIMEOUT / 2).await?;
        }
        if self.random.random_bool(0.5) {
            mqtt.disconnect().await;
        }
        Ok(())
    }

    async fn work(&mut self, mqtt: &mut MqttClient, until: Instant) -> Result<(), MqttError> {
        while Instant::now() < until {
            match mqtt.next(until).await {
                Ok(Incoming::SubAck(suback)) if !suback.reasons[0].is_failure() && !self.is_subscribed => {
                    self.is_subscribed = true;
                    self.fleet.unsubscribed.update(|count| count - 1);
                }
                Ok(Incoming::Message(publish)) => {
                    self.late.before(mqtt, &publish).await?;
                    self.handle(&publish).await?;
                    if let Some(packet_id) = publish.packet_id {
                        self.late.acknowledge(mqtt, packet_id, &mut self.random).await?;
                    }
                    mqtt.flush(TIMEOUT).await?;
                }
                // The only unexpected packet is UNSUBACK.
                Ok(_) | Err(MqttError::Timeout | MqttError::Unexpected(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    async fn handle(&mut self, publish: &Publish) -> Result<(), MqttError> {
        if let Some(gap) = gap_of(publish) {
            self.fleet.ledger.borrow_mut().on_gap(Reader::Group(0), gap);
            return Ok(());
        }
        // An expiry has none.
        let Some(serial) = Serial::of_payload(&publish.payload) else {
            return Ok(());
        };
        if self.random.random_ratio(1, 4) {
            sleep(up_to_ms(20, &mut self.random)).await;
        }
        if (serial.counter + 50 * serial.client).is_multiple_of(POISON_EVERY) {
            return Err(MqttError::Closed);
        }
        self.fleet.ledger.borrow_mut().on_done(
            serial,
            (self.fleet.is_ordered() && publish.packet_id.is_some()).then(|| key_of(serial)),
        );
        Ok(())
    }
}
