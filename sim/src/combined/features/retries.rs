//! An operator sends the dead letters of groups and sinks again. Their accounts then owe each of those messages once more.

use futures_util::future::LocalBoxFuture;
use serde_json::Value;

use super::groups::{self, GROUP};
use super::{Feature, Kind, link_sink, webhook};
use crate::combined::account::RETRIES;
use crate::combined::world::World;

pub(super) const KIND: Kind = Kind {
    name: "retries",
    share: 0.7,
    events: &[RETRIES],
    adapt: |_| {},
    create: |_| Box::new(Retries),
};

struct Retries;

impl Feature for Retries {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        let of_groups = world.customers.iter().filter(|_| world.has(&groups::KIND));
        let of_groups = of_groups.map(|customer| customer.target("groups", GROUP, "/retry"));
        let sinks = [(webhook::KIND, webhook::SINK), (link_sink::KIND, link_sink::SINK)].into_iter();
        let of_sinks = sinks
            .filter(|(kind, _)| world.has(kind))
            .map(|(_, sink)| format!("{sink}/retry"));
        let targets = Vec::from_iter(of_groups.chain(of_sinks));
        Box::pin(async move {
            let mut operator = world.operator("retries");
            while !targets.is_empty() && operator.goes_on(1..=1_500).await {
                let target = operator.pick(&targets);
                operator.request("POST", &target, &Value::Null).await;
            }
        })
    }
}
