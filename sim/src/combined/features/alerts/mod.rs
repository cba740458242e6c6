//! Two alerts watch the cold rooms of both customers, while an operator changes and deletes them. The rooms report, fall silent, send `null`
//! and values of the wrong type, expire and are deleted, and their owners delete and forge alert topics.
//!
//! Each transition has a cause in the values over time (I-96), and a healthy cluster makes each within 2 s (I-97). Each customer lists exactly
//! the raised alerts that it may read.

mod model;

use std::cell::RefCell;

use futures_util::future::{LocalBoxFuture, join_all, join3};
use rand::RngExt;
use serde_json::{Value, json};

use self::model::{Model, NAMES, ROOMS, SILENCE_S};
use super::{Feature, Kind};
use crate::client::http::{elements, encoded};
use crate::cluster::Cluster;
use crate::combined::Breach;
use crate::combined::customer::Customer;
use crate::combined::journal::Entry;
use crate::combined::world::{Client, World};
use crate::history::Time;

const RAISED: &str = "raised alerts";
const CLEARED: &str = "cleared alerts";
const CORRECTED: &str = "corrected alert topics";
const LISTS: &str = "lists of raised alerts";
/// A cluster has elected its leader and placed its jobs this long after the healing.
const SETTLING_US: Time = 12_000_000;

pub(super) const KIND: Kind = Kind {
    name: "alerts",
    share: 0.5,
    events: &[RAISED, CLEARED, CORRECTED, LISTS],
    adapt: |_| {},
    create: |_| Box::<Alerts>::default(),
};

#[derive(Default)]
struct Alerts(RefCell<Model>);

impl Feature for Alerts {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        let rooms = (world.customers.iter()).flat_map(|customer| ROOMS.map(|room| run_room(world, customer, room)));
        let lists = world.customers.iter().map(|customer| self.list(world, customer));
        Box::pin(async move { drop(join3(define(world), join_all(rooms), join_all(lists)).await) })
    }

    fn act_on(&self, cluster: &mut Cluster, world: &World) {
        self.0.borrow_mut().now = cluster.now();
        let healthy_from = world.healed_at.get().map(|at| at + SETTLING_US);
        self.0.borrow_mut().healthy_from = healthy_from;
        if healthy_from.is_some()
            && let Err(breach) = self.0.borrow().check_current(world, healthy_from)
        {
            world.fail(breach);
        }
    }

    fn check_entry(&self, world: &World, entry: &Entry) -> Result<(), Breach> {
        self.0.borrow_mut().follow(world, entry)
    }

    fn check_end(&self, world: &World) -> Result<(), Breach> {
        self.0.borrow().check_current(world, None)
    }
}

impl Alerts {
    async fn list(&self, world: &World, customer: &Customer) {
        let mut client = customer.client(world, "reader of alerts").await;
        while client.goes_on(500..=3_000).await {
            let Some(page) = client.get("/v1/raised-alerts").await else {
                continue;
            };
            let revision = page["revision"].as_u64().expect("answers have revisions");
            let read = elements(&page["items"]).iter();
            let read = Value::from_iter(read.map(|item| json!([item["since"], item["topic"]])));
            drop(world.journal_at(revision).await);
            let mut expected = self.0.borrow().raised_at(revision);
            expected.retain(|(_, topic)| customer.may_read(topic));
            let what = format!("the list of alerts of {} at revision {revision}", customer.name);
            world.compare(("I-96", LISTS), &what, &read, &json!(expected));
        }
    }
}

async fn define(world: &World) {
    let mut operator = world.operator("alerts");
    // All values of one room expire, and only the probe of another.
    for root in ["a/cold/r0", "b/cold/r0/probe"] {
        let defaults = json!({ "expiry_s": SILENCE_S + 2 });
        operator.insist("PUT", &format!("/v1/defaults/{root}"), &defaults).await;
    }
    for name in NAMES {
        set(&mut operator, name).await;
    }
    while operator.goes_on(2_000..=15_000).await {
        let name = operator.pick(&[NAMES[0], NAMES[0], NAMES[1]]);
        if operator.random.random_ratio(1, 3) {
            operator
                .request("DELETE", &format!("/v1/alerts/{name}"), &Value::Null)
                .await;
            operator.pause(1..=2_000).await;
        }
        set(&mut operator, name).await;
    }
}

/// The alert refuses values that customers have forged while it did not exist.
async fn set(operator: &mut Client<'_>, name: &str) {
    let settings = match name == NAMES[0] {
        true => json!({
            "filter": "+/cold/+",
            "where": format!("$.probe.size >= {}", operator.pick(&[6, 8])),
            "for_s": operator.pick(&[0, 2, 4]),
            "until": "$.probe.size < 3",
            "select": ["$.probe.n"],
        }),
        false => json!({ "filter": "+/cold/+", "where": format!("age($.probe) > {SILENCE_S}") }),
    };
    loop {
        match operator.request("PUT", &format!("/v1/alerts/{name}"), &settings).await {
            Some((200 | 201, _)) => return,
            Some((409, problem))
                if problem["detail"]
                    .as_str()
                    .is_some_and(|text| text.contains("would delete")) =>
            {
                let target = format!("/v1/topics?filter={}", encoded(&format!("+/cold/+/alerts/{name}")));
                operator.request("DELETE", &target, &Value::Null).await;
            }
            _ => operator.pause(100..=600).await,
        }
    }
}

async fn run_room(world: &World, customer: &Customer, room: &str) {
    let mut client = customer.client(world, &format!("room {room}")).await;
    let root = format!("{}/cold/{room}", customer.name);
    let mut size = 0;
    loop {
        let pause_ms = client.pick(&[1_000, 1_000, 2_500, 8_000]);
        if !client.goes_on(1..=pause_ms).await {
            return;
        }
        let (_, mut body) = client.new_body();
        if client.random.random_ratio(1, 3) {
            size = client.random.random_range(0..12);
        }
        body["size"] = size.into();
        let topic = |below: &str| format!("/v1/topics/{root}/{below}");
        let alert = topic(&format!("alerts/{}", client.pick(&NAMES)));
        let (method, target, body) = match client.random.random_range(0..24) {
            0 => ("DELETE", topic("probe"), Value::Null),
            1 => (
                "DELETE",
                format!("/v1/topics?filter={}", encoded(&format!("{root}/#"))),
                Value::Null,
            ),
            2 => ("DELETE", topic("meta"), Value::Null),
            3 | 4 => ("DELETE", alert, Value::Null),
            5 | 6 => ("PUT", alert, body),
            7..10 => ("PUT", topic("meta"), body),
            10 => {
                body["size"] = if client.random.random() {
                    "large".into()
                } else {
                    Value::Null
                };
                ("PUT", topic("probe"), body)
            }
            11..15 => {
                // A state that lasts less than a turn of the alerts.
                let (_, mut brief) = client.new_body();
                brief["size"] = 4.into();
                client.request("PUT", &topic("probe"), &brief).await;
                ("PUT", topic("probe"), body)
            }
            _ => ("PUT", topic("probe"), body),
        };
        client.request(method, &target, &body).await;
    }
}
