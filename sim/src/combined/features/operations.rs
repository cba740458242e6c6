//! An operator creates a join token, and ends the sessions of devices, whose wills then meet keep rules and quotas.

use futures_util::future::LocalBoxFuture;
use serde_json::Value;

use super::writes::DEVICES;
use super::{Feature, Kind};
use crate::combined::world::World;

const KICKS: &str = "sessions ended by the operator";

pub(super) const KIND: Kind = Kind {
    name: "operations",
    share: 0.5,
    events: &[KICKS],
    adapt: |_| {},
    create: |_| Box::new(Operations),
};

struct Operations;

impl Feature for Operations {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        Box::pin(async {
            let mut operator = world.operator("sessions");
            operator
                .request("POST", "/v1/cluster/members?learner=true", &Value::Null)
                .await;
            while operator.goes_on(1..=3_000).await {
                let (customer, device) = (operator.pick(&world.customers.each_ref()), operator.pick(&DEVICES));
                let answer = operator
                    .request("DELETE", &customer.target("sessions", device, ""), &Value::Null)
                    .await;
                world.count(KICKS, matches!(answer, Some((200..300, _))).into());
            }
        })
    }
}
