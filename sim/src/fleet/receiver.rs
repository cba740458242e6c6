//! A persistent session that connects to any node for a moment, and then sleeps. Some of its connections read nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use banyan_mqtt::QoS;
use banyan_mqtt::packet::{Ack, Packet, Publish, RetainHandling, Subscribe, SubscribeFilter};
use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::Value;
use tokio::time::{Instant, sleep, sleep_until};

use super::ledger::Reader;
use super::{Fleet, Phase, TIMEOUT, up_to_ms};
use crate::client::late::LateAcks;
use crate::client::mqtt::{Incoming, MqttClient, MqttError, SessionOptions};
use crate::history::Serial;

/// The user properties by which a node recognises the link of another cluster.
const LINK_CONTROLS: [&str; 2] = ["banyan-cursors", "banyan-own-properties"];

pub(super) struct Receiver {
    pub(super) client_id: String,
    /// The token of its tenant.
    pub(super) token: Option<String>,
    pub(super) reader: Reader,
    pub(super) filters: Vec<String>,
    pub(super) qos: QoS,
}

/// The client's part of the session (§4.1).
#[derive(Default)]
struct Session {
    is_subscribed: bool,
    /// Identifiers of received QoS 2 messages that are not released.
    unreleased: BTreeSet<u16>,
    /// The identifiers of the received messages of its own subscriptions.
    packet_ids: BTreeMap<Serial, u16>,
    late: LateAcks,
}

impl Receiver {
    pub(super) async fn run(self, fleet: &Fleet) {
        let (mut random, mut session) = (
            fleet.random(&format!(
                "{}{}",
                self.client_id,
                self.token.as_deref().unwrap_or_default()
            )),
            Session::default(),
        );
        loop {
            // Every end of a connection is followed by the next one.
            let _ = self.connect_once(fleet, &mut session, &mut random).await;
            let sleeps = fleet.phase.get() == Phase::Traffic && random.random_ratio(2, 3);
            sleep(up_to_ms(if sleeps { 8_000 } else { 200 }, &mut random)).await;
        }
    }

    /// A link gets DUP on each repetition, also after the death of a node.
    const fn is_link(&self) -> bool {
        matches!(self.reader, Reader::Archive(_) | Reader::Device(_, 0 | 4 | 8))
    }

    async fn connect_once(&self, fleet: &Fleet, session: &mut Session, random: &mut StdRng) -> Result<(), MqttError> {
        let options = SessionOptions {
            clean_start: false,
            expiry_s: 24 * 3_600,
            will: None,
            receive_maximum: [Some(1), Some(16), None, None][random.random_range(0..4)],
        };
        let address = fleet.any_address(random);
        let login = (self.client_id.as_str(), self.token.clone());
        let controls: &[_] = if self.is_link() { &LINK_CONTROLS } else { &[] };
        let (mut mqtt, _) = MqttClient::resume_with(&fleet.net, &address, login, options, controls, TIMEOUT).await?;
        session.late.begin(fleet.phase.get() == Phase::Traffic, random);
        // Shorter than the Keep Alive.
        let until = Instant::now() + up_to_ms([300, 4_000][random.random_range(0..2)], random);
        if !session.is_subscribed {
            mqtt.send(&subscribe(&self.filters, self.qos));
        } else if random.random_ratio(1, 5) && fleet.phase.get() != Phase::Ending {
            sleep_until(until).await;
            return Ok(());
        }
        loop {
            match mqtt.next(until).await {
                Ok(Incoming::SubAck(suback)) if !suback.reasons.iter().any(|reason| reason.is_failure()) => {
                    session.is_subscribed = true;
                    fleet.unsubscribed.update(|count| count - 1);
                }
                // A notice that a value has expired.
                Ok(Incoming::Message(publish)) if publish.packet_id.is_none() && publish.payload.is_empty() => {}
                Ok(Incoming::Message(publish)) => {
                    session.late.before(&mut mqtt, &publish).await?;
                    let packet_id = self.take(fleet, session, &publish);
                    match publish.qos {
                        QoS::ExactlyOnce => mqtt.send(&Packet::PubRec(ack(packet_id))),
                        _ => session.late.acknowledge(&mut mqtt, packet_id, random).await?,
                    }
                }
                Ok(Incoming::PubRel(released)) => {
                    session.unreleased.remove(&released.packet_id);
                    mqtt.send(&Packet::PubComp(ack(released.packet_id)));
                }
                Ok(_) => {}
                Err(MqttError::Timeout) if random.random_bool(0.5) => break,
                Err(error) => return Err(error),
            }
        }
        mqtt.disconnect().await;
        Ok(())
    }

    /// Records a message, and returns its packet identifier.
    fn take(&self, fleet: &Fleet, session: &mut Session, publish: &Publish) -> u16 {
        let packet_id = publish.packet_id.expect("QoS 1 or 2");
        let is_exact = publish.qos == QoS::ExactlyOnce;
        let mut ledger = fleet.ledger.borrow_mut();
        if let Some(gap) = gap_of(publish) {
            ledger.on_gap(self.reader, gap);
        } else if (!is_exact || session.unreleased.insert(packet_id)) && !publish.payload.is_empty() {
            let serial = Serial::of_payload(&publish.payload).expect("a serial");
            ledger.on_received(self.reader, serial, is_exact);
            let former = session.packet_ids.insert(serial, packet_id);
            if former.is_some_and(|former| former != packet_id || self.is_link() && !publish.dup)
                && !matches!(self.reader, Reader::Group(_))
            {
                let fault = format!(
                    "{:?} has received the message {serial} again, as a new one",
                    self.reader
                );
                ledger.failure.get_or_insert(("I-32", fault));
            }
        }
        packet_id
    }
}

/// The revisions of a gap, if `publish` is the notice of one.
pub(crate) fn gap_of(publish: &Publish) -> Option<RangeInclusive<u64>> {
    publish.topic.starts_with(b"$SYS/gap/").then(|| {
        let gap: Value = serde_json::from_slice(&publish.payload).expect("JSON");
        let revision = |name: &str| gap[name].as_u64().expect("a revision");
        revision("from")..=revision("through")
    })
}

pub(crate) fn subscribe(filters: &[String], qos: QoS) -> Packet {
    let filters = filters.iter().map(|filter| SubscribeFilter {
        filter: filter.clone().into(),
        qos,
        no_local: false,
        retain_as_published: false,
        retain_handling: RetainHandling::DoNotSend,
    });
    Packet::Subscribe(Box::new(Subscribe {
        packet_id: 1,
        subscription_id: None,
        user_properties: Vec::new(),
        filters: filters.collect(),
    }))
}

fn ack(packet_id: u16) -> Ack {
    Ack {
        packet_id,
        ..Ack::default()
    }
}
