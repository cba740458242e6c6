//! Sends each message once, most with QoS 2, and one in flight. A message without an answer is abandoned.

use banyan_core::metadata::MetadataBuilder;
use banyan_mqtt::QoS;
use banyan_mqtt::packet::{Ack, Packet, Publish};
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::time::{Instant, sleep};

use super::ledger::Reader;
use super::worker::key_of;
use super::{DEVICES, Fleet, Kind, Phase, TIMEOUT, up_to_ms};
use crate::client::Login;
use crate::client::mqtt::{Incoming, MqttClient, MqttError, number_property};
use crate::history::Serial;

const READING_BYTES: usize = 1_000;

/// The way in which a message is published.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Plain,
    Qos0,
    /// It lasts for a second.
    Expiring,
    /// A write with an old timestamp.
    Late,
    /// A write with the same timestamp as all others of its topic.
    Tied,
}

impl Form {
    pub(super) fn of(serial: Serial, kind: Kind) -> Self {
        match (serial.counter + serial.client) % 23 {
            _ if is_command(serial, kind) => Self::Plain,
            // Neither sessions nor groups without a policy count these.
            0..3 if kind != Kind::Devices => Self::Qos0,
            3..5 => Self::Expiring,
            5 => Self::Late,
            6..8 => Self::Tied,
            _ => Self::Plain,
        }
    }
}

fn is_command(serial: Serial, kind: Kind) -> bool {
    serial.client == 0 && kind == Kind::Devices
}

/// The readers whose filters match `topic`.
pub(super) fn readers_of(fleet: &Fleet, topic: &str) -> Vec<Reader> {
    let of_side = |side| match (fleet.kind, topic.split_once('/')) {
        (Kind::Sinks, _) => vec![Reader::Archive(0)],
        (Kind::Workers, _) => vec![Reader::Group(0)],
        (Kind::Devices, Some(("data", _))) => vec![Reader::Archive(side), Reader::Group(side)],
        (Kind::Devices, Some((_, device))) => vec![Reader::Device(side, device.parse().expect("a number"))],
        (Kind::Devices, None) => (0..DEVICES).map(|number| Reader::Device(side, number)).collect(),
    };
    fleet.sides().flat_map(of_side).collect()
}

fn topic_of(serial: Serial, kind: Kind, random: &mut StdRng) -> String {
    let Serial { client, counter } = serial;
    let own = match Form::of(serial, kind) {
        // Other values would replace most before they expire.
        Form::Expiring => Some(format!("x{}", counter % 50)),
        Form::Tied => Some("tied".to_owned()),
        _ => None,
    };
    match (kind, random.random_range(0..=DEVICES)) {
        (Kind::Sinks, _) => format!("data/{client}/{}", own.unwrap_or_else(|| (counter % 20).to_string())),
        (Kind::Workers, _) => format!(
            "data/{client}-{}/{}",
            key_of(serial).1,
            own.unwrap_or_else(|| (counter % 3).to_string())
        ),
        _ if !is_command(serial, kind) => format!("data/{client}{}", own.unwrap_or_default()),
        (_, DEVICES) => "all".to_owned(),
        (_, device) => format!("cmd/{device}"),
    }
}

pub(super) async fn run(fleet: &Fleet, client: u32) {
    let client_id = format!("publisher-{client}");
    let (mut random, mut serial) = (fleet.random(&client_id), Serial { client, counter: 0 });
    loop {
        sleep(up_to_ms(200, &mut random)).await;
        if fleet.phase.get() != Phase::Traffic {
            continue;
        }
        let (address, login) = (fleet.any_address(&mut random), Login::default());
        let Ok(mut mqtt) = MqttClient::connect(&fleet.net, &address, &client_id, &login, None, TIMEOUT).await else {
            continue;
        };
        while fleet.phase.get() == Phase::Traffic {
            serial.counter += 1;
            if publish(fleet, &mut mqtt, serial, &mut random).await.is_err() {
                break;
            }
        }
    }
}

async fn publish(fleet: &Fleet, mqtt: &mut MqttClient, serial: Serial, random: &mut StdRng) -> Result<(), MqttError> {
    let (is_reading, form) = (!is_command(serial, fleet.kind), Form::of(serial, fleet.kind));
    let topic = topic_of(serial, fleet.kind, random);
    let (has_timestamp, is_delivered) = (
        matches!(form, Form::Late | Form::Tied),
        matches!(form, Form::Plain | Form::Tied),
    );
    let retain = random.random_ratio(1, 3) || has_timestamp;
    let packet_id = (serial.counter % 1_000) as u16 + 1;
    let mut metadata = MetadataBuilder::new();
    if has_timestamp {
        metadata.user_property("timestamp", "1000000000");
    }
    mqtt.send(&Packet::Publish(Box::new(Publish {
        dup: false,
        qos: if form == Form::Qos0 {
            QoS::AtMostOnce
        } else {
            QoS::ExactlyOnce
        },
        retain,
        topic: topic.clone().into(),
        packet_id: (form != Form::Qos0).then_some(packet_id),
        message_expiry_s: (form == Form::Expiring).then_some(1),
        topic_alias: None,
        subscription_ids: Vec::new(),
        metadata: metadata.build().expect("valid properties"),
        payload: serial.payload(if is_reading { READING_BYTES } else { 0 }).into(),
    })));
    if form == Form::Qos0 {
        return Ok(());
    }
    let until = Instant::now() + TIMEOUT;
    let received = loop {
        if let Incoming::PubRec(received) = mqtt.next(until).await? {
            break received;
        }
    };
    if received.reason.is_failure() {
        return Err(MqttError::Refused(received.reason));
    }
    // Only I-35 covers the others, but a sink sends a value also after its expiry.
    if is_delivered || form == Form::Expiring && retain && fleet.kind == Kind::Sinks {
        // An event that no session stores may have no revision, but all of these have subscribers.
        let revision = number_property(&received.user_properties, "revision").expect("a revision in PUBREC");
        fleet
            .ledger
            .borrow_mut()
            .on_acknowledged(serial, revision, &readers_of(fleet, &topic));
        if retain && is_delivered && fleet.kind == Kind::Sinks {
            fleet.copy.borrow_mut().on_acknowledged(topic, revision);
        }
    }
    mqtt.send(&Packet::PubRel(Ack {
        packet_id,
        ..Ack::default()
    }));
    while !matches!(mqtt.next(until).await?, Incoming::PubComp(_)) {}
    sleep(up_to_ms(if is_reading { 30 } else { 200 }, random)).await;
    Ok(())
}
