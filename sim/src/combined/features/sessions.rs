//! Each customer has a persistent session for all that it may read, which often sleeps.

use futures_util::future::{LocalBoxFuture, join, join_all};

use super::{Feature, Kind};
use crate::combined::Breach;
use crate::combined::account::{Account, Consumer, GAPS, RECEIVED};
use crate::combined::consumer::{Reaction, Receiver, subscribes};
use crate::combined::journal::Entry;
use crate::combined::world::World;

const PURPOSE: &str = "archive";

pub(super) const KIND: Kind = Kind {
    name: "sessions",
    share: 0.6,
    events: &[RECEIVED, GAPS],
    adapt: |_| {},
    create: |world| {
        Box::new(Sessions(world.customers.each_ref().map(|customer| {
            Account::new(
                Consumer::Session,
                customer.target("sessions", PURPOSE, ""),
                customer.filters("#"),
                None,
            )
        })))
    },
};

/// The account of each customer.
struct Sessions([Account; 2]);

impl Feature for Sessions {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        let sessions = world.customers.iter().zip(&self.0).map(|(customer, account)| {
            let receiver = Receiver {
                customer,
                purpose: PURPOSE,
                filters: account.filters().to_vec(),
                account,
                sleep_max_ms: 4_000,
                react: &|_| Reaction::Acknowledge,
            };
            join(receiver.run(world), account.audit(world))
        });
        Box::pin(async move { drop(join_all(sessions).await) })
    }

    fn check_entry(&self, world: &World, entry: &Entry) -> Result<(), Breach> {
        for (customer, account) in world.customers.iter().zip(&self.0) {
            account.follow(world, entry, subscribes(world, entry, customer, PURPOSE));
        }
        Ok(())
    }

    fn check_end(&self, world: &World) -> Result<(), Breach> {
        self.0.iter().try_for_each(|account| account.check_end(world))
    }
}
