//! The values of one device in each subtree expire by a default, also while consumers wait for them.

use futures_util::future::LocalBoxFuture;
use serde_json::json;

use super::{Feature, Kind};
use crate::combined::Breach;
use crate::combined::journal::{Entry, Form};
use crate::combined::world::{COMMON, World};

const EXPIRED: &str = "expired topics";

pub(super) const KIND: Kind = Kind {
    name: "expiry",
    share: 0.5,
    events: &[EXPIRED],
    adapt: |_| {},
    create: |_| Box::new(Expiry),
};

struct Expiry;

impl Feature for Expiry {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        Box::pin(async {
            let mut operator = world.operator("expiry");
            for root in ["a", "b", COMMON] {
                operator
                    .insist("PUT", &format!("/v1/defaults/{root}/d0"), &json!({ "expiry_s": 1 }))
                    .await;
            }
        })
    }

    fn check_entry(&self, world: &World, entry: &Entry) -> Result<(), Breach> {
        let journal = world.journal.borrow();
        let expiries = journal
            .changes_of(entry)
            .iter()
            .filter(|change| change.form == Form::Expiry);
        world.count(EXPIRED, expiries.count() as u64);
        Ok(())
    }
}
