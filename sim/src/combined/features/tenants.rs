//! Both customers use the same client identifiers and names of groups, and nothing of one reaches the other (I-93).

use banyan_core::command::Operation;
use banyan_core::state::{Assigned, CloseReason, Outcome};

use super::{Feature, Kind, losses};
use crate::combined::Breach;
use crate::combined::journal::{Entry, Journal, is_within};
use crate::combined::world::World;
use crate::model::Principal;

const ID: &str = "I-93";
const ASSIGNED: &str = "messages assigned in a tenant";

pub(in crate::combined) const KIND: Kind = Kind {
    name: "tenants",
    share: 0.6,
    events: &[ASSIGNED],
    adapt: |_| {},
    create: |_| Box::new(Tenants),
};

struct Tenants;

impl Feature for Tenants {
    fn check_entry(&self, world: &World, entry: &Entry) -> Result<(), Breach> {
        let journal = world.journal.borrow();
        let customer_of = |who: &Principal| world.customers.iter().find(|customer| customer.has_user(who));
        let owner_of = |fence| customer_of(journal.connection(fence)?.who.as_ref()?);
        let assigned = entry.effects.applied.assigned.iter();
        for assigned in assigned.filter(|assigned| assigned.change.topic.as_str() != losses::JOB) {
            let customer = owner_of(assigned.fence).expect("only customers join groups");
            let topic = assigned.change.topic.as_str();
            let letter = letter_of(&journal, assigned);
            if !customer.may_read(topic) || letter.is_some_and(|letter| !is_within(customer.name, letter)) {
                let message = format!(
                    "a worker of {} gets {topic}, from the dead letter {letter:?}",
                    customer.name
                );
                return Err((ID, message));
            }
            world.count(ASSIGNED, 1);
        }
        let mut connecting = Vec::new();
        for (command, outcome) in &entry.effects.commands {
            match (&command.operation, outcome) {
                (Operation::Connect(connect), Outcome::NotOwner) => {
                    return Err((
                        ID,
                        format!("the client identifier {:?} is taken by another user", connect.client_id),
                    ));
                }
                (_, Outcome::Connected { fence, .. }) => connecting.extend(owner_of(*fence).map(|owner| owner.name)),
                _ => {}
            }
        }
        let closed = entry.effects.applied.closed.iter();
        let replaced = closed.filter(|closed| closed.reason == CloseReason::TakenOver);
        let mut owners = replaced.filter_map(|closed| owner_of(closed.fence));
        match owners.find(|owner| !connecting.contains(&owner.name)) {
            Some(owner) => Err((
                ID,
                format!("another customer has taken over a session of {}", owner.name),
            )),
            None => Ok(()),
        }
    }
}

/// The topic of the dead letter from which a message was sent again. Such a message is no change, and the next revision deletes the letter.
fn letter_of<'a>(journal: &'a Journal, assigned: &Assigned) -> Option<&'a str> {
    let revision = assigned.change.revision;
    let deletion = journal.changes_at(revision + 1).first()?;
    journal.changes_at(revision).is_empty().then_some(&deletion.topic)
}
