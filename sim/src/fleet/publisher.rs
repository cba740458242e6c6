//! Sends each message once, with QoS 2 and one in flight. A message without an answer is abandoned.

use banyan_core::metadata::Metadata;
use banyan_mqtt::QoS;
use banyan_mqtt::packet::{Ack, Packet, Publish};
use rand::Rng;
use rand::rngs::StdRng;
use tokio::time::{Instant, sleep};

use super::ledger::Reader;
use super::worker::key_of;
use super::{DEVICES, Fleet, Kind, Phase, TIMEOUT, up_to_ms};
use crate::client::Login;
use crate::client::mqtt::{Incoming, MqttClient, MqttError, number_property};
use crate::history::Serial;

const READING_BYTES: usize = 1_000;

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
    let is_reading = serial.client > 0 || fleet.kind != Kind::Devices;
    let (topic, readers) = match random.random_range(0..=DEVICES) {
        _ if fleet.kind == Kind::Sinks => (
            format!("data/{}/{}", serial.client, serial.counter % 20),
            vec![Reader::Archive],
        ),
        _ if fleet.kind == Kind::Workers => {
            let (client, key) = key_of(serial);
            (
                format!("data/{client}-{key}/{}", serial.counter % 3),
                vec![Reader::Group],
            )
        }
        _ if is_reading => (format!("data/{}", serial.client), vec![Reader::Archive, Reader::Group]),
        DEVICES => ("all".to_owned(), (0..DEVICES).map(Reader::Device).collect()),
        device => (format!("cmd/{device}"), vec![Reader::Device(device)]),
    };
    let retain = random.random_ratio(1, 3);
    let packet_id = (serial.counter % 1_000) as u16 + 1;
    mqtt.send(&Packet::Publish(Box::new(Publish {
        dup: false,
        qos: QoS::ExactlyOnce,
        retain,
        topic: topic.clone().into(),
        packet_id: Some(packet_id),
        message_expiry_s: None,
        topic_alias: None,
        subscription_ids: Vec::new(),
        metadata: Metadata::empty(),
        payload: serial.payload(if is_reading { READING_BYTES } else { 0 }).into(),
    })));
    let until = Instant::now() + TIMEOUT;
    let received = loop {
        if let Incoming::PubRec(received) = mqtt.next(until).await? {
            break received;
        }
    };
    if received.reason.is_failure() {
        return Err(MqttError::Refused(received.reason));
    }
    // An event that no session stores may have no revision, but all of these have subscribers.
    let revision = number_property(&received.user_properties, "revision").expect("a revision in PUBREC");
    fleet.ledger.borrow_mut().on_acknowledged(serial, revision, &readers);
    if retain && fleet.kind == Kind::Sinks {
        fleet.copy.borrow_mut().on_acknowledged(topic, revision);
    }
    mqtt.send(&Packet::PubRel(Ack {
        packet_id,
        ..Ack::default()
    }));
    while !matches!(mqtt.next(until).await?, Incoming::PubComp(_)) {}
    sleep(up_to_ms(if is_reading { 30 } else { 200 }, random)).await;
    Ok(())
}
