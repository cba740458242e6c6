//! The storage for messages is small, and one session acknowledges nothing until the leader has shed its messages.

use std::cell::Cell;

use banyan_core::command::Operation;
use banyan_runtime::simulation;
use futures_util::future::{LocalBoxFuture, join};

use super::{Feature, Kind};
use crate::combined::Breach;
use crate::combined::account::{Account, Consumer, Key};
use crate::combined::consumer::{Reaction, Receiver, subscribes};
use crate::combined::journal::Entry;
use crate::combined::world::World;
use crate::reference::is_passed_over;

const PURPOSE: &str = "hoarder";
const SHED: &str = "consumers shed";
/// The bound on waiting messages, and on unacknowledged ones: a few seconds of traffic.
const KEEP_BYTES: u64 = 16 * 1024;

pub(super) const KIND: Kind = Kind {
    name: "shedding",
    share: 0.25,
    events: &[SHED],
    adapt: |plan| plan.knobs.message_keep_bytes = KEEP_BYTES,
    create: |world| {
        simulation::shed_early();
        let customer = &world.customers[0];
        Box::new(Shedding {
            account: Account::new(
                Consumer::Session,
                customer.target("sessions", PURPOSE, ""),
                customer.filters("#"),
                None,
            ),
            was_shed: Cell::new(false),
        })
    },
};

struct Shedding {
    account: Account,
    was_shed: Cell<bool>,
}

impl Feature for Shedding {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        Box::pin(async {
            let react = |_: &Key| match world.has_traffic() && !self.was_shed.get() {
                true => Reaction::Ignore,
                false => Reaction::Acknowledge,
            };
            let receiver = Receiver {
                customer: &world.customers[0],
                purpose: PURPOSE,
                filters: self.account.filters().to_vec(),
                account: &self.account,
                sleep_max_ms: 200,
                react: &react,
            };
            join(receiver.run(world), self.account.audit(world)).await;
        })
    }

    fn check_entry(&self, world: &World, entry: &Entry) -> Result<(), Breach> {
        self.account
            .follow(world, entry, subscribes(world, entry, &world.customers[0], PURPOSE));
        for (command, outcome) in &entry.effects.commands {
            if matches!(command.operation, Operation::Shed(_)) && !is_passed_over(outcome) {
                self.was_shed.set(true);
                world.count(SHED, 1);
            }
        }
        Ok(())
    }

    fn is_awaited(&self, _: &World) -> bool {
        !self.was_shed.get()
    }

    fn check_end(&self, world: &World) -> Result<(), Breach> {
        self.account.check_end(world)
    }
}
