//! The subtree of each customer has a view. Its rows follow from the values at their revision (I-70).

use futures_util::future::{LocalBoxFuture, join_all};
use serde_json::{Value, json};

use super::{Feature, Kind};
use crate::client::http::elements;
use crate::combined::world::World;

const ANSWERS: &str = "answers of views";

pub(super) const KIND: Kind = Kind {
    name: "views",
    share: 0.5,
    events: &[ANSWERS],
    adapt: |_| {},
    create: |_| Box::new(Views),
};

struct Views;

impl Feature for Views {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        let customers = world.customers.iter().map(async |customer| {
            let (target, filter) = (format!("/v1/views/{}", customer.name), format!("{}/#", customer.name));
            let view = json!({ "filter": filter, "key": ["$.size"], "value": "$.n" });
            world.operator(&target).insist("PUT", &target, &view).await;
            let mut client = customer.client(world, "viewer").await;
            while client.goes_on(1..=1_500).await {
                let Some(page) = client.get(&format!("{target}/rows?limit=1000")).await else {
                    continue;
                };
                let revision = page["revision"].as_u64().expect("a page has a revision");
                let rows = elements(&page["items"]).iter();
                let rows = rows.map(|row| {
                    (
                        row["topic"].as_str().unwrap_or_default(),
                        json!([row["key"], row["value"]]),
                    )
                });
                let journal = world.journal_at(revision).await;
                let values = journal
                    .values_at(&filter, revision)
                    .filter(|value| value.number().is_some());
                let expected =
                    values.map(|value| (value.topic.as_str(), json!([[value.body["size"]], value.number()])));
                let what = format!("the view of {filter} at revision {revision}");
                world.compare(
                    ("I-70", ANSWERS),
                    &what,
                    &Value::from_iter(rows),
                    &Value::from_iter(expected),
                );
            }
        });
        Box::pin(async move { drop(join_all(customers).await) })
    }
}
