//! Deny rules for the users of both customers come and go. The feature `rights` judges each write by them.

use futures_util::future::LocalBoxFuture;
use serde_json::json;

use super::{Feature, Kind};
use crate::combined::customer::RESTRICTED;
use crate::combined::world::World;

const CHANGES: &str = "changes of deny rules";
const RULES: [&[&str]; 5] = [
    &["deny put,delete +/+/limits"],
    &["deny put,delete +/d2/state"],
    &["deny write +/+/limits"],
    &["deny write +/d1/#", "deny event +/+/raw"],
    &[],
];

pub(super) const KIND: Kind = Kind {
    name: "deny rules",
    share: 0.6,
    events: &[CHANGES],
    adapt: |_| {},
    create: |_| Box::new(DenyRules),
};

struct DenyRules;

impl Feature for DenyRules {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        Box::pin(async {
            let mut operator = world.operator("deny rules");
            while operator.goes_on(1..=3_000).await {
                let role = json!({ "rules": operator.pick(&RULES) });
                operator.insist("PUT", RESTRICTED, &role).await;
                world.count(CHANGES, 1);
            }
        })
    }
}
