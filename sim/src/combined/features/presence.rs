//! The presence of all clients is written into the common subtree, where quotas, lists and sessions meet it.

use futures_util::future::LocalBoxFuture;
use serde_json::json;

use super::{Feature, Kind};
use crate::combined::Breach;
use crate::combined::journal::{Entry, is_within};
use crate::combined::world::World;

/// The subtree of presence. It is too deep for the filters of groups and sinks.
pub(super) const PRESENCE: &str = "common/presence/of";
const CHANGES: &str = "changes of presence";

pub(super) const KIND: Kind = Kind {
    name: "presence",
    share: 0.4,
    events: &[CHANGES],
    adapt: |_| {},
    create: |_| Box::new(Presence),
};

struct Presence;

impl Feature for Presence {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        Box::pin(async {
            let setting = json!({ "topic": format!("{PRESENCE}/%c"), "keep_s": 3_600 });
            world.operator("presence").insist("PUT", "/v1/presence", &setting).await;
        })
    }

    fn check_entry(&self, world: &World, entry: &Entry) -> Result<(), Breach> {
        let journal = world.journal.borrow();
        let changes = journal
            .changes_of(entry)
            .iter()
            .filter(|change| is_within(PRESENCE, &change.topic));
        world.count(CHANGES, changes.count() as u64);
        Ok(())
    }
}
