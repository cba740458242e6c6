//! Quotas on the subtrees are set, changed and removed. They count the stored values, stop exactly the writes that would exceed
//! them, and let dead letters and presence pass (I-92).

use banyan_core::state::Outcome;
use futures_util::future::LocalBoxFuture;
use rand::RngExt;
use serde_json::{Value, json};

use super::presence::PRESENCE;
use super::{Feature, Kind};
use crate::combined::Breach;
use crate::combined::journal::{Entry, Form, Journal, Logged, Published, is_within};
use crate::combined::world::{COMMON, World};

const ID: &str = "I-92";
const REFUSALS: &str = "writes refused by a quota";
const EXEMPT: &str = "letters and presence over quota";
/// One of them lies within another.
const ROOTS: [&str; 4] = ["a", "b", COMMON, "a/d1"];

pub(super) const KIND: Kind = Kind {
    name: "quotas",
    share: 0.6,
    events: &[REFUSALS, EXEMPT],
    adapt: |_| {},
    create: |_| Box::new(Quotas),
};

struct Quotas;

impl Feature for Quotas {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        Box::pin(async {
            let mut operator = world.operator("quotas");
            while operator.goes_on(1..=1_000).await {
                let root = operator.pick(&ROOTS);
                // Near the current use, so that the quota is soon full, or is exceeded from the start.
                let used = world.journal.borrow().usage_at(root, world.revision());
                let [bytes, topics] = used.map(|used| 1 + used * operator.random.random_range(70..130) / 100);
                let quota = operator.pick(&[json!({ "bytes": bytes }), json!({ "topics": topics })]);
                match operator.random.random_ratio(1, 6) {
                    true => drop(
                        operator
                            .request("DELETE", &format!("/v1/quotas/{root}"), &Value::Null)
                            .await,
                    ),
                    false => drop(operator.insist("PUT", &format!("/v1/quotas/{root}"), &quota).await),
                }
            }
            // Sources and sync jobs wait for room.
            for root in ROOTS {
                operator
                    .insist("PUT", &format!("/v1/quotas/{root}"), &json!({ "topics": 1_000_000 }))
                    .await;
            }
        })
    }

    fn check_entry(&self, world: &World, entry: &Entry) -> Result<(), Breach> {
        let journal = world.journal.borrow();
        for changes in journal
            .changes_of(entry)
            .chunk_by(|one, next| one.revision == next.revision)
        {
            check_growth(world, &journal, changes)?;
        }
        for (command, outcome) in &entry.effects.commands {
            if let (Outcome::OverQuota(over), Some(message)) = (outcome, Published::of(&command.operation)) {
                let mut revisions = entry.effects.revisions.clone();
                if !message.is_retained || !revisions.any(|at| journal.lacks_room(&message.topic, message.bytes, at)) {
                    return Err((
                        ID,
                        format!("{} on {} is refused without need: {over}", message.body, message.topic),
                    ));
                }
                let unit = ["bytes", "topics"].iter().position(|unit| *unit == over.unit);
                let mut quotas = entry
                    .effects
                    .revisions
                    .clone()
                    .flat_map(|at| journal.quotas_at(&message.topic, at));
                if !quotas.any(|(root, limits)| root == over.root && unit.map(|unit| limits[unit]) == Some(over.limit))
                {
                    return Err((
                        ID,
                        format!("a refusal on {} names none of its quotas: {over}", message.topic),
                    ));
                }
                world.count(REFUSALS, 1);
            }
        }
        let revision = *entry.effects.revisions.end();
        let quotas = journal.state().definitions().quotas;
        let rows = quotas.iter();
        for (root, row) in
            rows.filter(|(_, row)| row.uncounted.is_none() && revision > *entry.effects.revisions.start())
        {
            let counted = [row.bytes - journal.surplus(root)[0], row.topics];
            let stored = journal.usage_at(root, revision);
            if counted != stored {
                let message = format!(
                    "at revision {revision}, {root} has {stored:?} bytes and topics, and its quota counts {counted:?}"
                );
                return Err((ID, message));
            }
        }
        Ok(())
    }
}

/// The `changes` of one revision add nothing to a quota that is exceeded afterwards.
fn check_growth(world: &World, journal: &Journal, changes: &[Logged]) -> Result<(), Breach> {
    for change in changes.iter().filter(|change| change.form == Form::Value) {
        let Logged { topic, revision, .. } = change;
        for (root, limits) in journal.quotas_at(topic, *revision) {
            let [before, after] = [revision - 1, *revision].map(|at| journal.usage_at(root, at));
            if (0..2).all(|unit| after[unit] <= before[unit].max(limits[unit])) {
                continue;
            }
            if change.dead_topic.is_none() && !is_within(PRESENCE, topic) && !change.is_alert {
                let message = format!(
                    "revision {revision} writes {topic}, and takes {root} from {before:?} to {after:?} bytes and topics, beyond {limits:?}"
                );
                return Err((ID, message));
            }
            world.count(EXEMPT, 1);
        }
    }
    Ok(())
}
