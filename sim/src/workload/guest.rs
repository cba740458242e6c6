//! A client with limited rights over MQTT: it subscribes to everything, whatever it may read, and publishes without knowing
//! whether it may. Two users share one of its client identifiers.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use banyan_core::metadata::Metadata;
use banyan_mqtt::QoS;
use banyan_mqtt::packet::Will;
use banyan_mqtt::reason::ReasonCode;
use bytes::Bytes;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use tokio::time::Instant;

use super::plan::{Guest, around};
use super::session::WILL_CLIENTS;
use super::subscriber::{CONNECT_TIMEOUT, MARKER_TOPIC, SILENCE_MAX};
use super::topics::Topics;
use super::{Context, NodeAddresses};
use crate::client::Credentials;
use crate::client::mqtt::{
    Incoming, MqttClient, MqttError, SessionOptions, SubscribeOptions, answer_of, delivery, message_of,
};
use crate::client::tap::{Found, TapNet};
use crate::history::{
    Answer, Call, KILLED, OpId, Operation, ProtocolError, Received, Reception, Serial, Sighting, Time, Transport,
};

/// Client identifier that all limited clients use now and then.
const SHARED_ID: &str = "guests";
/// Interval of PINGREQ: the answers limit how old a message can be.
const PING_EVERY: Duration = Duration::from_millis(250);
/// Mean pause between two messages, and before it connects again.
const PAUSE: Duration = Duration::from_millis(400);
/// At the end of the run, it has received everything once nothing arrives for this long.
const QUIET: Duration = Duration::from_secs(2);
/// Time limit for that.
const END: Duration = Duration::from_secs(15);
/// Longest Session Expiry Interval, seconds.
const EXPIRY_MAX_S: u32 = 20;

pub(super) async fn run(client: u32, behaviour: Guest, topics: Topics, context: Context, rng: StdRng) {
    let mut guest = GuestClient {
        client,
        behaviour,
        topics,
        context,
        rng,
        counter: 0,
        wills: 0,
        has_will: true,
        is_complete: false,
        end_at: None,
    };
    while !guest.is_complete && !guest.is_over() {
        if let Some(credentials) = guest.context.keys.of(client).get() {
            guest.live_once(&credentials).await;
        }
        let pause = around(PAUSE, &mut guest.rng);
        tokio::time::sleep(pause).await;
    }
}

struct GuestClient {
    client: u32,
    behaviour: Guest,
    topics: Topics,
    context: Context,
    rng: StdRng,
    counter: u32,
    wills: u32,
    /// Whether it has a will: not after a refusal, until it has connected once.
    has_will: bool,
    is_complete: bool,
    /// Time at which it gives up, once the run ends.
    end_at: Option<Instant>,
}

/// A message without an answer.
struct Pending {
    packet_id: u16,
    call: Call,
    id: OpId,
}

impl GuestClient {
    /// Whether the deadline after the end of the run has passed.
    fn is_over(&mut self) -> bool {
        self.context.stop.subscriptions.is_cancelled()
            && *self.end_at.get_or_insert_with(|| Instant::now() + END) <= Instant::now()
    }

    async fn live_once(&mut self, credentials: &Credentials) {
        let Some(node) = self.context.nodes.choose(&mut self.rng).cloned() else {
            return;
        };
        let client_id = match self.rng.random_bool(0.3) {
            true => SHARED_ID.to_owned(),
            false => format!("guest-{}", self.client),
        };
        let will = self.has_will.then(|| self.next_will(&credentials.who.user));
        let began_at = (self.context.now)();
        let net = TapNet::new(
            Arc::clone(&self.context.net),
            self.behaviour.steward,
            self.on_mark(credentials, &client_id, &node),
        );
        let options = SessionOptions {
            clean_start: self.rng.random_bool(0.1),
            // A session that ends with its connection receives shared messages without recording them first.
            expiry_s: match self.rng.random_bool(0.3) {
                true => 0,
                false => self.rng.random_range(1..=EXPIRY_MAX_S),
            },
            will: will.as_ref().map(|(_, will)| will.clone()),
            receive_maximum: Some(self.behaviour.receive_maximum),
        };
        let token = Some(credentials.token.clone());
        let connected = MqttClient::resume(&net, &node.mqtt, &client_id, token, options, CONNECT_TIMEOUT).await;
        // A will that it may not publish is refused with the connection.
        self.has_will = !matches!(connected, Err(MqttError::Refused(ReasonCode::NotAuthorized)));
        let (mut mqtt, session_present) = match connected {
            Ok(connected) => connected,
            Err(error) => return self.note(&node, &error),
        };
        let mut reception = Reception {
            who: credentials.who.clone(),
            client_id,
            node: node.node,
            began_at,
            will: will.map(|(serial, _)| serial),
            session_present,
            messages: Vec::new(),
            complete_at: None,
        };
        let mut pending = None;
        let served = self.serve(&node, &mut mqtt, &mut reception, &mut pending).await;
        match served {
            Ok(()) => {
                let reasons = [ReasonCode::Success, ReasonCode::DisconnectWithWill];
                mqtt.leave(reasons[usize::from(self.rng.random_bool(0.5))]).await;
            }
            Err(error) => self.note(&node, &error),
        }
        if let Some(Pending { id, .. }) = pending {
            let unknown = Answer::Unknown(KILLED.to_owned());
            self.context.recorder.finish(id, (self.context.now)(), unknown);
        }
        self.is_complete = reception.complete_at.is_some();
        self.context.recorder.reception(reception);
    }

    async fn serve(
        &mut self,
        node: &NodeAddresses,
        mqtt: &mut MqttClient,
        reception: &mut Reception,
        pending: &mut Option<Pending>,
    ) -> Result<(), MqttError> {
        let everything = mqtt.subscribe("#", SubscribeOptions::default());
        if self.rng.random_bool(0.5) {
            let shared = ["$share/guests/hot/#", "$share/guests/cold/#", "$share/guests/hot/0"];
            mqtt.subscribe(
                shared[self.rng.random_range(0..shared.len())],
                SubscribeOptions::default(),
            );
        }
        let mut leave_at = Instant::now() + around(self.behaviour.stay, &mut self.rng);
        let (mut next_at, mut ping_at) = (Instant::now(), Instant::now());
        let (mut heard_at, mut moved_at) = (Instant::now(), Instant::now());
        let mut pings = VecDeque::new();
        let mut after: Time = reception.began_at;
        let mut has_state = false;
        loop {
            let now = Instant::now();
            let is_ending = self.context.stop.subscriptions.is_cancelled();
            // Without an answer since the last message, its acknowledgements may be lost, and the node waits for them.
            let last_at = reception
                .messages
                .last()
                .map_or(reception.began_at, |message| message.at);
            if is_ending && has_state && after > last_at && now.duration_since(moved_at) > QUIET {
                reception.complete_at = Some((self.context.now)());
                return Ok(());
            }
            if !is_ending && leave_at <= now {
                return Ok(());
            }
            if now.duration_since(heard_at) > SILENCE_MAX || self.is_over() {
                return Err(MqttError::Timeout);
            }
            if ping_at <= now {
                mqtt.ping();
                pings.push_back((self.context.now)());
                ping_at = now + PING_EVERY;
            }
            if next_at <= now && pending.is_none() && !self.context.stop.requests.is_cancelled() {
                *pending = self.publish(node, mqtt, &reception.who);
                next_at = now + around(PAUSE, &mut self.rng);
            }
            let incoming = match mqtt.next((now + Duration::from_millis(100)).min(ping_at)).await {
                Ok(incoming) => incoming,
                Err(MqttError::Timeout) => continue,
                Err(error) => return Err(error),
            };
            heard_at = Instant::now();
            match incoming {
                Incoming::PingResp => after = pings.pop_front().unwrap_or(after),
                Incoming::PubAck(ack) => {
                    if let Some(Pending { call, id, .. }) = pending.take_if(|one| one.packet_id == ack.packet_id) {
                        let answer = answer_of(&call, &ack);
                        self.context.recorder.finish(id, (self.context.now)(), answer);
                    }
                }
                Incoming::Message(publish) if publish.topic == MARKER_TOPIC => {
                    has_state = true;
                    publish.packet_id.into_iter().for_each(|id| mqtt.acknowledge(id));
                }
                Incoming::Message(publish) => {
                    moved_at = Instant::now();
                    let message = delivery(&publish, (self.context.now)());
                    reception.messages.push(Received {
                        after,
                        at: message.at,
                        topic: message.topic,
                        serial: message.serial,
                        revision: message.revision,
                    });
                    if !is_ending && !self.behaviour.acknowledge_after.is_zero() {
                        tokio::time::sleep(around(self.behaviour.acknowledge_after, &mut self.rng)).await;
                    }
                    publish.packet_id.into_iter().for_each(|id| mqtt.acknowledge(id));
                }
                // Nothing may be read.
                Incoming::SubAck(ack) if ack.packet_id == everything && ack.reasons[0].is_failure() => {
                    leave_at = leave_at.min(now + PAUSE * 4);
                }
                _ => {}
            }
        }
    }

    /// Publishes an event, whether the rules permit it or not.
    fn publish(
        &mut self,
        node: &NodeAddresses,
        mqtt: &mut MqttClient,
        who: &crate::model::Principal,
    ) -> Option<Pending> {
        self.counter += 1;
        let call = Call::Event {
            topic: self.topics.event(&mut self.rng),
            serial: Serial {
                client: self.client,
                counter: self.counter,
            },
        };
        let message = message_of(&call, 0)?;
        let operation = Operation {
            client: self.client,
            node: node.node,
            transport: Transport::Mqtt,
            call: call.clone(),
            invoked_at: (self.context.now)(),
            returned_at: None,
            answer: None,
        };
        Some(Pending {
            packet_id: mqtt.publish(&message),
            call,
            id: self.context.recorder.begin_limited(operation, who.clone()),
        })
    }

    fn next_will(&mut self, user: &str) -> (Serial, Will) {
        self.wills += 1;
        let serial = Serial {
            client: WILL_CLIENTS + self.client,
            counter: self.wills,
        };
        let topic = format!("will/{user}");
        self.context.recorder.will(&topic, serial);
        let will = Will {
            topic: Bytes::from(topic),
            payload: Bytes::from(serial.payload(0)),
            qos: QoS::AtLeastOnce,
            retain: false,
            delay_s: self.rng.random_range(0..=3),
            message_expiry_s: None,
            metadata: Metadata::empty(),
        };
        (serial, will)
    }

    fn on_mark(&self, credentials: &Credentials, client_id: &str, node: &NodeAddresses) -> Found {
        let (recorder, now) = (self.context.recorder.clone(), Arc::clone(&self.context.now));
        let (who, client_id, node) = (credentials.who.clone(), client_id.to_owned(), node.node);
        let since = now();
        Arc::new(move |mark| {
            recorder.sighting(Sighting {
                who: who.clone(),
                client_id: client_id.clone(),
                node,
                since,
                at: now(),
                mark,
            });
        })
    }

    fn note(&self, node: &NodeAddresses, error: &MqttError) {
        if matches!(error, MqttError::Decode(_) | MqttError::Unexpected(_)) {
            self.context.recorder.protocol_error(ProtocolError {
                at: (self.context.now)(),
                client: self.client,
                node: node.node,
                invariant: ProtocolError::ID,
                what: error.to_string(),
            });
        }
    }
}
