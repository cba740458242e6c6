//! Each customer follows a live query over the devices of all subtrees. Each result was true at its revision, as far as the customer
//! may read (I-76), and the last one is current (I-77).

use std::cell::RefCell;
use std::collections::BTreeMap;

use banyan_api::object::{ObjectPage, ObjectUpdate};
use futures_util::future::{LocalBoxFuture, join_all};
use serde_json::{Value, json};

use super::{Feature, Kind};
use crate::client::http::elements;
use crate::client::mqtt::{Incoming, MqttError};
use crate::combined::Breach;
use crate::combined::customer::Customer;
use crate::combined::journal::Journal;
use crate::combined::world::{CLEAN, Client, TIMEOUT, World};

const RESULTS: &str = "results of live queries";

pub(super) const KIND: Kind = Kind {
    name: "queries",
    share: 0.5,
    events: &[RESULTS],
    adapt: |_| {},
    create: |_| Box::<Queries>::default(),
};

/// The last result of each customer.
#[derive(Default)]
struct Queries([RefCell<Value>; 2]);

impl Feature for Queries {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        let customers = world.customers.iter().zip(&self.0).map(async |(customer, last)| {
            let mut client = customer.client(world, "dashboard").await;
            loop {
                let _ = follow(&mut client, customer, last).await;
                client.pause(1..=300).await;
            }
        });
        Box::pin(async move { drop::<Vec<()>>(join_all(customers).await) })
    }

    fn check_end(&self, world: &World) -> Result<(), Breach> {
        for (customer, last) in world.customers.iter().zip(&self.0) {
            let (last, current) = (
                last.borrow(),
                truth(&world.journal.borrow(), customer, world.revision()),
            );
            if *last != current {
                return Err((
                    "I-77",
                    format!("the customer {} has {last} instead of {current}", customer.name),
                ));
            }
        }
        Ok(())
    }
}

/// For each subtree, the number of devices with a small `size`, and the sum of their numbers `n`.
fn truth(journal: &Journal, customer: &Customer, revision: u64) -> Value {
    let mut groups = BTreeMap::<&str, [u64; 2]>::new();
    for state in journal.values_at("+/+/state", revision) {
        if customer.may_read(&state.topic) && state.body["size"].as_u64().is_some_and(|size| size < 8) {
            let [count, sum] = groups
                .entry(state.topic.split('/').next().unwrap_or_default())
                .or_default();
            (*count, *sum) = (*count + 1, *sum + state.number().expect("a state has a number"));
        }
    }
    json!(groups)
}

/// Returns when the connection or the query ends.
async fn follow(client: &mut Client<'_>, customer: &Customer, last: &RefCell<Value>) -> Result<(), MqttError> {
    let query = json!({ "filter": "+/+", "where": "$.state.size < 8", "group_by": "topic[0]", "total": "$.state.n" });
    let (world, mut mqtt) = (client.world, client.connect(&customer.id("dashboard"), CLEAN).await?);
    mqtt.query("$query/q", &query.to_string());
    let mut page = ObjectPage::default();
    loop {
        let publish = match mqtt.next_or_ping(TIMEOUT).await? {
            Incoming::Message(publish) => publish,
            Incoming::SubAck(suback) if suback.reasons[0].is_failure() => return Ok(()),
            _ => continue,
        };
        // Otherwise it is the error that ends the query.
        let Ok(update) = serde_json::from_slice::<ObjectUpdate>(&publish.payload) else {
            return Ok(());
        };
        update.apply(&mut page);
        let groups = json!(page.groups);
        let groups = elements(&groups).iter();
        let read = groups.map(|group| {
            (
                group["key"].as_str().unwrap_or_default(),
                json!([group["count"], group["sum"]]),
            )
        });
        let (read, expected) = (
            Value::from_iter(read),
            truth(&*world.journal_at(page.revision).await, customer, page.revision),
        );
        let what = format!("the result of {} at revision {}", customer.name, page.revision);
        world.compare(("I-76", RESULTS), &what, &read, &expected);
        last.replace(read);
    }
}
