//! Five ways to lose an acknowledged change, each in a subtree of its own (I-98):
//!
//! | client | promise |
//! |---|---|
//! | a door whose reports all have one timestamp | each takes effect |
//! | a worker that fails each time, without a limit of deliveries | its fifth report makes a dead letter |
//! | a command that a keep rule stores | no new subscription gets it (checked with the other [rules](super::keep_rules)) |
//! | a value that replaces a document | the attachment stays |
//! | the operator, whose presence has no `%c` | it does not expire (checked with [presence](super::presence)) |

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use banyan_core::command::{Operation, Undelivered, Verdict};
use banyan_core::feature::{BREAKS_TIES, FeatureLevel};
use banyan_core::position::MessagePosition;
use banyan_core::state::Outcome;
use banyan_mqtt::packet::{Ack, Packet};
use banyan_mqtt::{QoS, ReasonCode};
use futures_util::future::{LocalBoxFuture, join, join4};
use rand::RngExt;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{Feature, Kind, full_disks};
use crate::client::http::encoded;
use crate::client::mqtt::{Incoming, MqttError};
use crate::combined::Breach;
use crate::combined::journal::{Entry, unwrapped};
use crate::combined::world::{CLEAN, Client, TIMEOUT, World};
use crate::fleet::subscribe;

const ID: &str = "I-98";
const TIES: &str = "changes that win a tie";
const LETTERS: &str = "dead letters after five reports";
const ATTACHMENTS: &str = "attachments that outlast a write";

/// These topics are too deep for the filters of groups and sinks.
const DOOR: &str = "own/of/door/state";
pub(super) const JOB: &str = "own/of/worker/job";
pub(super) const COMMAND: &str = "own/of/pump/command";
const DATABASE: &str = "own/of/documents";
/// The failures of a message from which it is given up.
const REPORTS_MAX: u32 = 5;

pub(super) const KIND: Kind = Kind {
    name: "losses",
    share: 0.4,
    events: &[TIES, LETTERS, ATTACHMENTS],
    adapt: |_| {},
    create: |_| Box::<Losses>::default(),
};

#[derive(Default)]
struct Losses {
    /// Whether the entries from now on have the latest level.
    has_risen: Cell<bool>,
    reports: RefCell<BTreeMap<MessagePosition, u32>>,
}

impl Feature for Losses {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        let at_latest_level = async {
            world.until(|| self.has_risen.get()).await;
            join4(fail(world), offer_jobs(world), command(world), replace_documents(world)).await;
        };
        Box::pin(async {
            join(report_door(world), at_latest_level).await;
        })
    }

    fn check_entry(&self, world: &World, entry: &Entry) -> Result<(), Breach> {
        let journal = world.journal.borrow();
        let level = journal.state().feature_level();
        if !self
            .has_risen
            .replace(level == FeatureLevel::KNOWN && level >= BREAKS_TIES)
        {
            return Ok(());
        }
        let has_letter = (journal.changes_of(entry).iter()).any(|change| change.dead_topic.as_deref() == Some(JOB));
        for (command, outcome) in &entry.effects.commands {
            match (unwrapped(&command.operation), outcome) {
                (Operation::Put(put), Outcome::Applied { .. }) if put.topic.as_str() == DOOR => world.count(TIES, 1),
                (_, Outcome::Superseded { winner })
                    if journal.changes_at(*winner).iter().any(|one| one.topic == DOOR) =>
                {
                    return Err((ID, format!("{command:?} loses against revision {winner}")));
                }
                (Operation::Progress(progress), Outcome::SessionChanged) => {
                    for undelivered in &progress.undelivered {
                        let Undelivered::Assigned(position, Verdict::Failed(_)) = undelivered else {
                            continue;
                        };
                        let mut reports = self.reports.borrow_mut();
                        let count = reports.entry(*position).or_default();
                        *count += 1;
                        // A full disk has no room for the letter.
                        if has_letter && *count < REPORTS_MAX && progress.undelivered.len() == 1
                            || !has_letter && *count >= REPORTS_MAX && !world.has(&full_disks::KIND)
                        {
                            let fault = format!("report {count} of {position} makes a dead letter: {has_letter}");
                            return Err((ID, fault));
                        }
                        world.count(LETTERS, has_letter.into());
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}

async fn publish(client: &mut Client<'_>, message: Value) {
    client.request("POST", "/v1/publish", &message).await;
}

async fn report_door(world: &World) {
    let mut door = world.operator("door");
    while door.goes_on(1..=600).await {
        let payload = door.pick(&["open", "closed", "ajar", ""]);
        let message = json!({ "topic": DOOR, "payload": payload, "retain": true, "timestamp": 1_700_000_000 });
        publish(&mut door, message).await;
    }
}

async fn command(world: &World) {
    let mut operator = world.operator("pump");
    while operator.goes_on(500..=2_000).await {
        let body = operator.new_body().1;
        publish(&mut operator, json!({ "topic": COMMAND, "json": body, "qos": 1 })).await;
    }
}

/// One job at a time, so that its pauses end during the traffic.
async fn offer_jobs(world: &World) {
    let mut operator = world.operator("jobs");
    let group = "/v1/groups/failing";
    operator
        .insist(
            "PUT",
            &format!("{group}/policy"),
            &json!({ "dead_letters": "own/of/letters" }),
        )
        .await;
    while operator.goes_on(100..=1_000).await {
        if operator
            .get(group)
            .await
            .is_some_and(|shown| shown["items"][0]["waiting_messages"] == 0)
        {
            let body = operator.new_body().1;
            publish(&mut operator, json!({ "topic": JOB, "json": body, "qos": 1 })).await;
        }
    }
}

async fn fail(world: &World) {
    let mut worker = world.operator("failing worker");
    while worker.goes_on(1..=200).await {
        let _ = fail_once_connected(&mut worker).await;
    }
}

async fn fail_once_connected(worker: &mut Client<'_>) -> Result<(), MqttError> {
    let mut mqtt = worker.connect_with("failing", CLEAN, &["banyan-failures"]).await?;
    mqtt.send(&subscribe(&[format!("$share/failing/{JOB}")], QoS::AtLeastOnce));
    // Shorter than the Keep Alive.
    let until = Instant::now() + TIMEOUT * worker.random.random_range(1..=4);
    loop {
        match mqtt.next(until).await {
            Ok(Incoming::Message(job)) if let Some(packet_id) = job.packet_id => mqtt.send(&Packet::PubAck(Ack {
                packet_id,
                reason: ReasonCode::UnspecifiedError,
                ..Ack::default()
            })),
            Err(MqttError::Timeout) => break,
            other => drop(other?),
        }
    }
    mqtt.disconnect().await;
    Ok(())
}

async fn replace_documents(world: &World) {
    let mut operator = world.operator("documents");
    operator
        .insist("PUT", &format!("/v1/sync/databases/{DATABASE}"), &json!({}))
        .await;
    while operator.goes_on(500..=2_000).await {
        let (number, value) = operator.new_body();
        let (topic, path) = (
            format!("{DATABASE}/d{number}"),
            format!("{}/d{number}", encoded(DATABASE)),
        );
        let document = json!({ "_attachments": { "photo": { "content_type": "image/png", "data": "AAAA" } } });
        if let Some((201, _)) = operator.request("PUT", &format!("/couch/{path}"), &document).await
            && let Some((200, _)) = operator.request("PUT", &format!("/v1/topics/{topic}"), &value).await
            && let Some(read) = operator.get(&format!("/couch/{path}")).await
            // A node that refuses writes for lack of room cannot revise the document.
            && !(read["n"].is_null() && world.has(&full_disks::KIND))
        {
            let found = json!([read["n"], read["_attachments"]["photo"]["length"]]);
            world.compare((ID, ATTACHMENTS), &topic, &found, &json!([number, 3]));
        }
    }
}
