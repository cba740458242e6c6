//! The clients and checks of the scenario `links`: two sites, each linked with a centre by a sink and a source.
//!
//! Devices set no retain, so keep rules make their values. Links carry the same topics in both directions. In each cluster an
//! absent session collects all messages, and is read after the healing.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use banyan_core::metadata::Metadata;
use banyan_mqtt::QoS;
use banyan_mqtt::packet::{Packet, Publish};
use futures_util::future::join_all;
use rand::Rng;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::client::Client;
use super::{Mesh, violation};
use crate::client::mqtt::{Incoming, MqttClient, MqttError, SessionOptions, SubscribeOptions};
use crate::cluster::node::mqtt_address;
use crate::components::net::SimNet;
use crate::history::Violation;
use crate::invariants::coverage::{LINKS_CARRIED, LINKS_ECHOES, LINKS_KEPT, LINKS_LOST};

const CENTRE: usize = 0;
const FILTER: &str = "tele/#";
const TIMEOUT: Duration = Duration::from_secs(2);
/// A link that fails waits longer each time, and may have begun its longest wait just before the healing.
const CATCH_UP: Duration = Duration::from_secs(200);
/// A session that gets nothing for this time has all its messages.
const SILENCE: Duration = Duration::from_secs(3);

/// The payloads of each topic, in their order.
type Messages = BTreeMap<String, Vec<String>>;

/// The messages that devices have published.
#[derive(Default)]
struct Sent {
    acknowledged: Messages,
    /// The payloads of those with QoS 0.
    of_qos_0: BTreeSet<String>,
}

/// The differences that full disks may cause. The sink of a site may also repeat a batch of which the centre has refused a message.
struct Excuses {
    /// The payloads of the messages of QoS 0. Such a message bypasses the log: it reaches a connected link, and no absent session.
    of_qos_0: BTreeSet<String>,
}

pub(super) async fn run(mesh: &Mesh) -> Result<(), Violation> {
    join_all(mesh.clients("operator").map(set_up)).await;
    join_all(
        mesh.clients("linker")
            .filter(|client| client.cluster != CENTRE)
            .map(link),
    )
    .await;
    mesh.is_set_up.set(true);

    let sent = RefCell::default();
    let devices = join_all(mesh.clients("device").map(|client| report(client, &sent)));
    mesh.stop.run_until_cancelled(devices).await;
    let Sent { acknowledged, of_qos_0 } = sent.into_inner();
    let excuses = mesh.had_full_disk.get().then_some(Excuses { of_qos_0 });

    let mut auditors = join_all(mesh.clients("auditor").map(Auditor::new)).await;
    let until = Instant::now() + CATCH_UP;
    loop {
        let counts = join_all(auditors.iter_mut().map(Auditor::read)).await;
        let is_silent = counts.iter().all(|count| *count == 0);
        let is_equal = |site: &Auditor<'_>| {
            difference(site.client.cluster, &site.got, &auditors[CENTRE].got, excuses.as_ref()).is_none()
        };
        if Instant::now() >= until || (is_silent && auditors.iter().all(is_equal)) {
            break;
        }
    }
    for auditor in &mut auditors {
        auditor.check_rules(&acknowledged).await?;
    }
    let (centre, sites) = auditors.split_first_mut().expect("there are clusters");
    for site in sites {
        site.check_link(&centre.got, excuses.as_ref()).await?;
    }
    Ok(())
}

async fn set_up(mut client: Client<'_>) {
    let rules = [
        ("values", json!({ "filter": "tele/+/value" })),
        ("events", json!({ "filter": "tele/+/event", "events": true })),
        (
            "twins",
            json!({ "filter": "raw/+", "to": "tele/%2/twin", "merge": true }),
        ),
    ];
    for (name, rule) in rules {
        client.retry("PUT", &format!("/v1/keeps/{name}"), &rule).await;
    }
    loop {
        let mut session = connect(&mut client, "auditor", u32::MAX).await;
        session.subscribe(FILTER, SubscribeOptions::default());
        let answer = session.next(Instant::now() + TIMEOUT).await;
        if matches!(answer, Ok(Incoming::SubAck(suback)) if !suback.reasons[0].is_failure()) {
            return session.disconnect().await;
        }
    }
}

async fn link(mut client: Client<'_>) {
    let url = format!("mqtt://{}", mqtt_address(client.mesh.members[CENTRE][client.cluster]));
    let sink = json!({ "filters": [FILTER], "to": url });
    client.retry("PUT", "/v1/sinks/out", &sink).await;
    let source = json!({ "filters": [FILTER], "from": url });
    client.retry("PUT", "/v1/sources/in", &source).await;
    while client.retry("GET", "/v1/sources/in", &Value::Null).await["connected"].is_null() {
        client.pause(200).await;
    }
}

async fn connect(client: &mut Client<'_>, id: &str, expiry_s: u32) -> MqttClient {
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

/// Publishes bursts of QoS 0 that end with a message of QoS 1.
async fn report(mut client: Client<'_>, sent: &RefCell<Sent>) {
    let name = client.name.clone();
    loop {
        let mut connection = connect(&mut client, &name, 0).await;
        loop {
            for _ in 0..client.rng.random_range(0..4) {
                let (_, payload) = publish(&mut client, &mut connection, QoS::AtMostOnce);
                sent.borrow_mut().of_qos_0.insert(payload);
            }
            let (topic, payload) = publish(&mut client, &mut connection, QoS::AtLeastOnce);
            match connection.next(Instant::now() + TIMEOUT).await {
                Ok(Incoming::PubAck(ack)) if !ack.reason.is_failure() => {
                    sent.borrow_mut().acknowledged.entry(topic).or_default().push(payload);
                }
                _ => break,
            }
            client.pause(150).await;
        }
        client.move_to(client.cluster);
    }
}

/// Returns the topic under which the message is kept, and its payload.
fn publish(client: &mut Client<'_>, connection: &mut MqttClient, qos: QoS) -> (String, String) {
    // A message that bypasses the log overtakes the backlog of a link. The other cluster would keep it as the newest value, and
    // then discard the earlier values as late.
    let first = usize::from(qos == QoS::AtMostOnce && client.mesh.plan.fills_disks);
    let kind = ["value", "event", "twin"][client.rng.random_range(first..3)];
    let (kept, payload) = (format!("tele/{}/{kind}", client.name), client.next_body().to_string());
    let topic = if kind == "twin" {
        format!("raw/{}", client.name)
    } else {
        kept.clone()
    };
    connection.send(&Packet::Publish(Box::new(Publish {
        dup: false,
        qos,
        retain: false,
        topic: topic.into(),
        packet_id: (qos == QoS::AtLeastOnce).then_some(1),
        message_expiry_s: None,
        topic_alias: None,
        subscription_ids: Vec::new(),
        metadata: Metadata::default(),
        payload: payload.clone().into(),
    })));
    (kept, payload)
}

/// Reads the session that was absent during the faults.
struct Auditor<'a> {
    client: Client<'a>,
    connection: MqttClient,
    got: Messages,
}

impl<'a> Auditor<'a> {
    async fn new(mut client: Client<'a>) -> Self {
        let connection = connect(&mut client, "auditor", u32::MAX).await;
        Self {
            client,
            connection,
            got: Messages::new(),
        }
    }

    /// Reads until the session is silent, but not for ever. Returns the number of messages.
    async fn read(&mut self) -> usize {
        let mut count = 0;
        while count < 10_000 {
            match self.connection.next(Instant::now() + SILENCE).await {
                Ok(Incoming::Message(message)) => {
                    message
                        .packet_id
                        .into_iter()
                        .for_each(|id| self.connection.acknowledge(id));
                    let [topic, payload] =
                        [&message.topic, &message.payload].map(|bytes| String::from_utf8_lossy(bytes).into_owned());
                    let payloads = self.got.entry(topic).or_default();
                    // The session itself repeats a message if the auditor has reconnected.
                    if !(message.dup && payloads.contains(&payload)) {
                        payloads.push(payload);
                    }
                }
                Err(MqttError::Timeout) => break,
                _ => self.connection = connect(&mut self.client, "auditor", u32::MAX).await,
            }
            count += 1;
        }
        count
    }

    /// I-90: the session has each acknowledged message of its cluster, and a topic's value is its last message.
    async fn check_rules(&mut self, acknowledged: &Messages) -> Result<(), Violation> {
        let cluster = self.client.cluster;
        let fail = |what: String| Err(violation("I-90", format!("cluster {cluster}: {what}")));
        let own = format!("tele/device{cluster}/");
        for (topic, payloads) in acknowledged.iter().filter(|(topic, _)| topic.starts_with(&own)) {
            let mut got = self.got.get(topic).into_iter().flatten();
            if let Some(missing) = payloads.iter().find(|payload| !got.any(|each| each == *payload)) {
                return fail(format!(
                    "{missing} on {topic} was acknowledged, and is missing or out of order"
                ));
            }
            self.client.mesh.count(LINKS_KEPT, payloads.len());
        }
        for (topic, payloads) in &self.got {
            let record = self
                .client
                .retry("GET", &format!("/v1/topics/{topic}?view=record"), &Value::Null)
                .await;
            let last = payloads.last().filter(|_| !topic.ends_with("/event"));
            if record["payload"].as_str() != last.map(String::as_str) {
                return fail(format!(
                    "the last message of {topic} is {last:?}, but its record is {record}"
                ));
            }
        }
        Ok(())
    }

    /// I-91: the site has the messages of the centre, each once and in their order.
    async fn check_link(&mut self, centre: &Messages, excuses: Option<&Excuses>) -> Result<(), Violation> {
        let source = self.client.retry("GET", "/v1/sources/in", &Value::Null).await;
        let sink = self.client.retry("GET", "/v1/sinks/out", &Value::Null).await;
        if let Some(difference) = difference(self.client.cluster, &self.got, centre, excuses) {
            let message = format!("cluster {}: {difference}; {source} {sink}", self.client.cluster);
            return Err(violation("I-91", message));
        }
        if !source["gap"].is_null() {
            return Err(violation(
                "I-91",
                format!("nothing is missing, but a gap is reported: {source}"),
            ));
        }
        let count = |value: &Value| value.as_u64().unwrap_or_default() as usize;
        let [here, there] = [&self.got, centre].map(|got| BTreeSet::from_iter(got.values().flatten()));
        self.client
            .mesh
            .count(LINKS_LOST, here.symmetric_difference(&there).count());
        self.client.mesh.count(LINKS_CARRIED, count(&source["received"]));
        self.client.mesh.count(LINKS_ECHOES, count(&source["echoes"]));
        Ok(())
    }
}

/// Describes the first difference between the messages of the site `cluster` and those of the centre.
fn difference(cluster: usize, site: &Messages, centre: &Messages, excuses: Option<&Excuses>) -> Option<String> {
    centre.keys().chain(site.keys()).find_map(|topic| {
        let [mut here, mut there] = [site, centre].map(|got| got.get(topic).cloned().unwrap_or_default());
        if let Some(Excuses { of_qos_0 }) = excuses {
            here.retain(|payload| !of_qos_0.contains(payload) || there.contains(payload));
            there.retain(|payload| !of_qos_0.contains(payload) || here.contains(payload));
            if topic.starts_with(&format!("tele/device{cluster}/")) {
                // Each message must still arrive after the one before it.
                let mut due = here.iter().peekable();
                there.retain(|payload| due.next_if_eq(&payload).is_some() || !here.contains(payload));
            }
        }
        let at = (0..here.len().max(there.len())).find(|at| here.get(*at) != there.get(*at))?;
        let [here, there] = [here, there].map(|payloads| String::from_iter(payloads.into_iter().skip(at).take(5)));
        Some(format!(
            "from message {at} on, {topic} has [{here}] here and [{there}] in the centre"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_disks_excuse_only_lost_qos_0_and_the_repetitions_of_a_sink() {
        let excuses = Excuses {
            of_qos_0: ["0".to_owned()].into(),
        };
        let differs = |cluster, lists: [&str; 2], excuses| {
            let [site, centre] = lists.map(|list| {
                [(
                    "tele/device1/event".to_owned(),
                    list.chars().map(String::from).collect(),
                )]
                .into()
            });
            difference(cluster, &site, &centre, excuses).is_some()
        };
        for lists in [["102", "12"], ["12", "102"], ["123", "12123"]] {
            assert!(!differs(1, lists, Some(&excuses)), "{lists:?}");
            assert!(differs(1, lists, None), "{lists:?}");
        }
        for lists in [["123", "13"], ["13", "123"], ["12", "21"], ["112", "12"]] {
            assert!(differs(1, lists, Some(&excuses)), "{lists:?}");
        }
        assert!(differs(2, ["12", "112"], Some(&excuses)), "a source repeats nothing");
    }
}
