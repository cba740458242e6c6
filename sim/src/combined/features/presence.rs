//! The presence of all clients is written into the common subtree, where quotas, lists and sessions meet it.

use std::cell::Cell;

use banyan_core::feature::KEEPS_PRESENCE;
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
    create: |_| Box::<Presence>::default(),
};

#[derive(Default)]
struct Presence {
    /// Whether the entries from now on keep the presence of offline users.
    has_risen: Cell<bool>,
}

const fn is_by_user(world: &World) -> bool {
    world.seed % 4 == 1 || world.seed % 16 == 8
}

impl Feature for Presence {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        Box::pin(async {
            let level = if is_by_user(world) { "%u" } else { "%c" };
            let setting = json!({ "topic": format!("{PRESENCE}/{level}"), "keep_s": 3_600 });
            world.operator("presence").insist("PUT", "/v1/presence", &setting).await;
        })
    }

    fn check_entry(&self, world: &World, entry: &Entry) -> Result<(), Breach> {
        let journal = world.journal.borrow();
        let changes = journal
            .changes_of(entry)
            .iter()
            .filter(|change| is_within(PRESENCE, &change.topic));
        for change in changes {
            world.count(CHANGES, 1);
            // The topic of a removed user expires, but the operator is never removed.
            let must_stay = is_by_user(world) && change.topic.ends_with("/admin");
            if must_stay && change.expires && self.has_risen.get() {
                return Err(("I-98", format!("the presence of an offline user expires: {change:?}")));
            }
        }
        self.has_risen.set(journal.state().feature_level() >= KEEPS_PRESENCE);
        Ok(())
    }
}
