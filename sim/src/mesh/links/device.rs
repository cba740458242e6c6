//! The device of each place.
//!
//! | last level of a topic | message |
//! |---|---|
//! | `value`, `event`, `twin` | without retain; a keep rule makes it a value, a stored event, or a merged copy |
//! | `setN` | retained, and sometimes a deletion. `N` rises, since later writes would repair a stale value. In a cluster, those with an even `N` all have one timestamp |

use std::sync::Arc;
use std::time::Duration;

use banyan_core::metadata::MetadataBuilder;
use banyan_mqtt::QoS;
use banyan_mqtt::packet::{Packet, Publish};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use tokio::time::{Instant, sleep};

use super::far::FarBroker;
use super::ledger::{Sent, payload};
use super::plan::{FAR, Imaging, LinksPlan};
use crate::client::mqtt::{Incoming, MqttClient, SessionOptions};
use crate::cluster::node::mqtt_address;
use crate::components::clock::simulated_us;
use crate::components::net::SimNet;
use crate::components::random::stream;
use crate::mesh::Mesh;
use crate::mesh::client::Client;
use crate::workload::around;

pub(super) const TIMEOUT: Duration = Duration::from_secs(2);
/// Interval at which the retained messages move on to new topics.
const TURNOVER_US: u64 = 700_000;

pub(super) struct Device<'a> {
    mesh: &'a Mesh,
    place: usize,
    roots: Vec<String>,
    /// A rollback takes tie numbers back, so it would leave the greater ones of the other clusters in force.
    has_ties: bool,
    rng: StdRng,
    count: u64,
}

/// Connects to any node of the client's cluster.
pub(super) async fn connect(client: &mut Client<'_>, id: &str, expiry_s: u32) -> MqttClient {
    let net = SimNet::new(Arc::clone(&client.mesh.wire));
    loop {
        let options = SessionOptions {
            clean_start: expiry_s == 0,
            expiry_s,
            will: None,
            receive_maximum: None,
        };
        if let Ok((connection, _)) =
            MqttClient::resume(&net, &mqtt_address(client.node), id, None, options, TIMEOUT).await
        {
            return connection;
        }
        client.move_to(client.cluster);
        client.pause(100).await;
    }
}

impl<'a> Device<'a> {
    pub(super) fn new(mesh: &'a Mesh, plan: &LinksPlan, place: usize) -> Self {
        Self {
            mesh,
            place,
            roots: plan.roots(place),
            has_ties: place != FAR && !matches!(plan.imaging, Imaging::RolledBack(_)),
            rng: stream(mesh.seed, &format!("messages of device{place}")),
            count: 0,
        }
    }

    /// Publishes bursts of QoS 0 that end with a message of QoS 1. After the faults, each root gets a last value, which only a
    /// working link carries.
    pub(super) async fn run(mut self, far: &FarBroker<'_>) {
        let mut client = (self.place != FAR).then(|| Client::new(self.mesh, "device", self.place));
        let (mut connection, mut unfinished) = (None, self.roots.clone());
        while let Some(root) = unfinished.last() {
            if let Some(client) = client.as_mut().filter(|_| connection.is_none()) {
                client.move_to(client.cluster);
                connection = Some(connect(client, "device", 0).await);
            }
            let is_last = self.mesh.stop.is_cancelled() && far.is_calm();
            let burst = match is_last {
                true => vec![self.message(root, "last", QoS::AtLeastOnce)],
                false => self.burst(),
            };
            let index = self.mesh.links.borrow().sent.len() - 1;
            let is_acknowledged = match &mut connection {
                Some(connection) => {
                    for message in burst {
                        connection.send(&Packet::Publish(Box::new(message)));
                    }
                    let answer = connection.next(Instant::now() + TIMEOUT).await;
                    matches!(answer, Ok(Incoming::PubAck(ack)) if !ack.reason.is_failure())
                }
                None => {
                    burst.iter().for_each(|message| far.publish(message, None));
                    true
                }
            };
            self.mesh.links.borrow_mut().sent[index].is_acknowledged = is_acknowledged;
            connection.take_if(|_| !is_acknowledged);
            unfinished.pop_if(|_| is_last && is_acknowledged);
            let pause_ms = if self.mesh.stop.is_cancelled() { 500 } else { 150 };
            sleep(around(Duration::from_millis(pause_ms), &mut self.rng)).await;
        }
    }

    fn burst(&mut self) -> Vec<Publish> {
        let levels = vec![QoS::AtMostOnce; self.rng.random_range(0..4)];
        let messages = levels.into_iter().chain([QoS::AtLeastOnce]).map(|qos| {
            let root = self.roots.choose(&mut self.rng).expect("there is a root").clone();
            let kinds = match self.place {
                FAR => &["event", "set"][..],
                _ if root.starts_with("sites/") => &["value", "event", "set"],
                _ => &["value", "event", "twin", "set"],
            };
            let kind = kinds.choose(&mut self.rng).expect("there are kinds");
            self.message(&root, kind, qos)
        });
        messages.collect()
    }

    /// Creates the next message, and enters it in the ledger.
    fn message(&mut self, root: &str, kind: &str, qos: QoS) -> Publish {
        self.count += 1;
        let (mut kept, mut payload) = (format!("{root}/{kind}"), payload(self.place, self.count));
        let mut metadata = MetadataBuilder::new();
        if kind == "set" {
            let number = simulated_us() / TURNOVER_US + self.rng.random_range(0..3);
            kept = format!("{kept}{number}");
            if number.is_multiple_of(2) && self.has_ties {
                metadata.user_property("banyan-timestamp", "1000000000");
            }
            if self.rng.random_bool(0.15) {
                payload.clear();
            }
        }
        let retain = matches!(kind, "set" | "last");
        self.mesh.links.borrow_mut().sent.push(Sent {
            place: self.place,
            topic: kept.clone(),
            payload: payload.clone(),
            at: simulated_us(),
            is_retained: retain,
            is_qos_0: qos == QoS::AtMostOnce,
            is_acknowledged: false,
        });
        Publish {
            dup: false,
            qos,
            retain,
            topic: match kind {
                "twin" => format!("raw/device{}", self.place).into(),
                _ => kept.into(),
            },
            packet_id: (qos == QoS::AtLeastOnce).then_some(1),
            message_expiry_s: None,
            topic_alias: None,
            subscription_ids: Vec::new(),
            metadata: metadata.build().expect("valid properties"),
            payload: payload.into(),
        }
    }
}
