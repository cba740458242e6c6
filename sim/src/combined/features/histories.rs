//! The subtree of each customer has a history. Its lists of the past, its feed and its reverts agree with the journal.

use futures_util::future::{LocalBoxFuture, join_all};
use rand::RngExt;
use serde_json::{Value, json};

use super::writes::{read_list, summary};
use super::{Feature, Kind};
use crate::client::http::{elements, encoded};
use crate::combined::customer::Customer;
use crate::combined::journal::{Form, is_within};
use crate::combined::world::{Client, World};
use crate::invariants::history::ID;

const LISTS: &str = "lists of the past";
const FEEDS: &str = "feeds of every change";
const REVERTS: &str = "reverted topics";
/// Clients read up to this many revisions back.
const DEPTH: u64 = 120;

pub(super) const KIND: Kind = Kind {
    name: "histories",
    share: 0.5,
    events: &[LISTS, FEEDS, REVERTS],
    adapt: |_| {},
    create: |_| Box::new(Histories),
};

struct Histories;

impl Feature for Histories {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        let customers = world.customers.iter().map(async |customer| {
            let mut operator = world.operator(&format!("history {}", customer.name));
            let history =
                json!({ "filter": format!("{}/#", customer.name), "keep_changes": operator.pick(&[30, 1_000]) });
            operator
                .insist("PUT", &format!("/v1/histories/{}", customer.name), &history)
                .await;
            let mut client = customer.client(world, "historian").await;
            let has_rights_since = world.revision();
            while client.goes_on(1..=1_000).await {
                let past = client
                    .random
                    .random_range(world.revision().max(DEPTH + 1) - DEPTH..=world.revision());
                match client.random.random_range(0..3) {
                    0 => list(&mut client, customer, past).await,
                    1 => follow(&mut client, customer, past, has_rights_since).await,
                    _ => revert(&mut client, customer, past).await,
                };
            }
        });
        Box::pin(async move { drop(join_all(customers).await) })
    }
}

async fn list(client: &mut Client<'_>, customer: &Customer, past: u64) -> Option<()> {
    let (world, filter) = (client.world, format!("{}/#", customer.name));
    let (_, read) = read_list(client, &format!("filter={}&as_of={past}", encoded(&filter))).await?;
    let expected = summary(world.journal.borrow().values_at(&filter, past));
    world.compare((ID, LISTS), &format!("{filter} as of {past}"), &read, &expected);
    Some(())
}

/// If the customer had no rights yet at `since`, the feed may also begin at the horizon.
async fn follow(client: &mut Client<'_>, customer: &Customer, since: u64, has_rights_since: u64) -> Option<()> {
    let (world, filter) = (client.world, encoded(&format!("{}/#", customer.name)));
    let page = client
        .get(&format!(
            "/v1/changes?every=true&filter={filter}&limit=1000&since={since}"
        ))
        .await?;
    let revision = page["revision"].as_u64().filter(|_| page["more"] == false)?;
    let read = elements(&page["items"])
        .iter()
        .skip_while(|item| since < has_rights_since && item["revision"].as_u64() <= Some(since))
        .map(|item| json!([item["revision"], item["topic"]]));
    let journal = world.journal_at(revision).await;
    let changes = journal.changes.iter().filter(|change| {
        (since + 1..=revision).contains(&change.revision)
            && change.form != Form::Event
            && is_within(customer.name, &change.topic)
    });
    let expected = Value::from_iter(changes.map(|change| json!([change.revision, change.topic])));
    world.compare(
        (ID, FEEDS),
        &format!("the feed since {since}"),
        &Value::from_iter(read),
        &expected,
    );
    Some(())
}

/// Each topic that the revert writes gets the value that it had at revision `to`. One that it deletes had none, or one that expires.
async fn revert(client: &mut Client<'_>, customer: &Customer, to: u64) -> Option<()> {
    let (world, filter) = (client.world, format!("{}/#", client.device_in(customer.name)));
    let request = json!({ "filter": filter, "to": to, "unchanged_since": world.revision() });
    let (_, answer) = client.request("POST", "/v1/history/revert", &request).await?;
    let has_changed = ["written", "deleted"]
        .iter()
        .any(|name| answer[name].as_u64() > Some(0));
    let revision = answer["revision"].as_u64().filter(|_| has_changed)?;
    let journal = world.journal_at(revision).await;
    for change in journal.changes_at(revision) {
        let earlier = journal.value_at(&change.topic, to);
        let earlier = earlier.filter(|earlier| !earlier.expires || change.form == Form::Value);
        let what = format!("{} after the revert to {to} at revision {revision}", change.topic);
        world.compare(
            (ID, REVERTS),
            &what,
            &change.body,
            earlier.map_or(&Value::Null, |earlier| &earlier.body),
        );
    }
    Some(())
}
