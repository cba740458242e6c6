//! The customers exist, and the rules hold on every way by which their users write (I-52) and read (I-50).

use std::cell::RefCell;
use std::collections::BTreeMap;

use banyan_core::command::{Command, Operation, Step};
use banyan_core::publisher;
use banyan_core::state::Outcome;
use banyan_mqtt::QoS;
use banyan_mqtt::packet::{Packet, Unsubscribe};
use futures_util::future::{LocalBoxFuture, join_all};
use tokio::time::Instant;

use super::{Feature, Kind};
use crate::client::mqtt::{Incoming, MqttError, SessionOptions};
use crate::combined::Breach;
use crate::combined::customer::Customer;
use crate::combined::journal::{Entry, Form, Journal, Logged, is_event_only, unwrapped};
use crate::combined::world::{CLEAN, Client, TIMEOUT, World};
use crate::fleet::subscribe;
use crate::model::{Principal, Rules};
use crate::reference::is_passed_over;

const JUDGED: &str = "writes judged by the rules";
const UNKEPT: &str = "events that a deny rule excludes from keeping";
const WATCHED: &str = "narrowed deliveries";

pub(super) const KIND: Kind = Kind {
    name: "rights",
    share: 1.0,
    events: &[JUDGED, UNKEPT, WATCHED],
    adapt: |_| {},
    create: |_| Box::<Rights>::default(),
};

#[derive(Default)]
struct Rights {
    /// The model of the rules, by the revision from which they apply.
    versions: RefCell<BTreeMap<u64, Rules>>,
}

impl Rights {
    /// Checks that no `deny` excludes the value `change` for its user, whichever feature has written it.
    fn check_value(&self, change: &Logged) -> Result<(), Breach> {
        let Logged { topic, revision, .. } = change;
        let is_of_cluster = change.dead_topic.is_some() || topic.ends_with("/twin") || topic.ends_with("/last");
        let versions = self.versions.borrow();
        let rules = versions.range(..revision).next_back().map(|(_, rules)| rules);
        match rules.zip(change.user.as_ref()) {
            Some((rules, user)) if !is_of_cluster && rules.deny(user, "put", topic) => Err((
                "I-52",
                format!("revision {revision} has a value of {user}, although a rule denies it to put {topic}"),
            )),
            _ => Ok(()),
        }
    }
}

impl Feature for Rights {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        let customers = world.customers.iter().map(async |customer| {
            customer.create(world).await;
            let mut client = customer.client(world, "watcher").await;
            while client.goes_on(1..=3_000).await {
                let _ = watch(&mut client, customer).await;
            }
        });
        Box::pin(async move { drop(join_all(customers).await) })
    }

    fn check_entry(&self, world: &World, entry: &Entry) -> Result<(), Breach> {
        let journal = world.journal.borrow();
        let latest = self.versions.borrow().values().next_back().cloned();
        let mut rules = latest.unwrap_or_default();
        for (command, outcome) in entry
            .effects
            .commands
            .iter()
            .filter(|(_, outcome)| !is_passed_over(outcome))
        {
            if let (Operation::Security(change), Outcome::SecurityChanged { revision, .. }) =
                (&command.operation, outcome)
                && let Some(changed) = rules.changed(change, *revision, journal.state().feature_level())
            {
                self.versions.borrow_mut().insert(*revision, changed.clone());
                rules = changed;
            }
            for (action, topic, publisher) in writes_of(&command.operation) {
                let who = writer_of(&journal, command, publisher);
                if !rules.permit(who.as_ref(), "", action, topic) {
                    let index = entry.effects.index;
                    return Err((
                        "I-52",
                        format!("log index {index} has a request of {who:?}, who might not {action} {topic}"),
                    ));
                }
                if is_event_only(&command.operation) {
                    if !who.as_ref().is_some_and(|who| rules.deny(&who.user, "put", topic)) {
                        return Err((
                            "I-90",
                            format!("an event of {who:?} on {topic} is not kept, without a deny rule"),
                        ));
                    }
                    world.count(UNKEPT, 1);
                }
                world.count(JUDGED, 1);
            }
        }
        let mut values = journal
            .changes_of(entry)
            .iter()
            .filter(|change| change.form == Form::Value);
        values.try_for_each(|change| self.check_value(change))
    }

    fn is_awaited(&self, world: &World) -> bool {
        !world.customers.iter().all(Customer::exists)
    }
}

/// The action, the topic and the publisher of each write in `operation`.
fn writes_of(operation: &Operation) -> Vec<(&'static str, &str, &[u8])> {
    match unwrapped(operation) {
        Operation::Put(put) => vec![("put", put.topic.as_str(), &put.publisher)],
        Operation::Delete(delete) => vec![("delete", delete.topic.as_str(), &delete.publisher)],
        Operation::Event(event) => vec![("event", event.topic.as_str(), &event.publisher)],
        Operation::Revert(revert) => {
            let actions = revert
                .topics
                .iter()
                .map(|(topic, value)| (value.as_ref().map_or("delete", |_| "put"), topic));
            actions
                .map(|(action, topic)| (action, topic.as_str(), &revert.publisher[..]))
                .collect()
        }
        Operation::Transaction(transaction) => {
            let steps = transaction.then.iter().filter_map(|step| match step {
                Step::Write(write) => Some(write),
                _ => None,
            });
            steps.flat_map(writes_of).collect()
        }
        _ => Vec::new(),
    }
}

/// The user of the command's connection. Over HTTP, the publisher is the user.
fn writer_of(journal: &Journal, command: &Command, publisher: &[u8]) -> Option<Principal> {
    match command.sender {
        Some(sender) => journal.connection(sender.fence)?.who.clone(),
        None => Some(Principal {
            user: publisher::name(publisher).to_owned(),
            created: None,
            token: None,
        }),
    }
}

/// Subscribes to all topics for a moment. Its session outlives the connection, so the log has its subscriptions.
async fn watch(client: &mut Client<'_>, customer: &Customer) -> Result<(), MqttError> {
    let (world, filters) = (client.world, ["#".to_owned()]);
    let mut mqtt = client
        .connect(&customer.id("watcher"), SessionOptions { expiry_s: 1, ..CLEAN })
        .await?;
    mqtt.send(&subscribe(&filters, QoS::AtMostOnce));
    let until = Instant::now() + TIMEOUT / 2;
    while let Ok(incoming) = mqtt.next(until).await {
        if let Incoming::Message(publish) = incoming {
            let topic = String::from_utf8_lossy(&publish.topic);
            match customer.may_read(&topic) {
                true => world.count(WATCHED, 1),
                false => world.fail(("I-50", format!("the customer {} has received {topic}", customer.name))),
            }
        }
    }
    mqtt.send(&Packet::Unsubscribe(Unsubscribe {
        packet_id: 2,
        user_properties: Vec::new(),
        filters: filters.map(Into::into).into(),
    }));
    mqtt.disconnect().await;
    Ok(())
}
