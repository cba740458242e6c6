//! Each customer has two workers, in one group for its subtree and one for the common subtree. They crash on some messages, which
//! become dead letters within the customer's subtree.

use futures_util::future::{LocalBoxFuture, join, join_all};
use serde_json::json;

use super::{Feature, Kind};
use crate::combined::Breach;
use crate::combined::account::{Account, Consumer, Key, LETTERS};
use crate::combined::consumer::{Reaction, Receiver, subscribes};
use crate::combined::customer::Customer;
use crate::combined::journal::Entry;
use crate::combined::world::World;

/// The purpose of the groups.
pub(super) const GROUP: &str = "workers";
const WORKERS: [&str; 2] = ["worker-0", "worker-1"];
/// One message in this many crashes every worker.
const POISON_EVERY: u64 = 30;

pub(super) const KIND: Kind = Kind {
    name: "groups",
    share: 0.6,
    events: &[LETTERS],
    adapt: |_| {},
    create: |world| {
        Box::new(Groups(world.customers.each_ref().map(|customer| {
            let (target, letters) = (customer.target("groups", GROUP, ""), letters_of(customer));
            Account::new(Consumer::Group, target, customer.filters("+/+"), Some(letters))
        })))
    },
};

/// The account of each customer, for both of its groups.
struct Groups([Account; 2]);

fn letters_of(customer: &Customer) -> String {
    format!("{}/failed", customer.name)
}

impl Feature for Groups {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        let groups = world.customers.iter().zip(&self.0);
        let groups = groups.map(|(customer, account)| join(work(world, customer, account), account.audit(world)));
        Box::pin(async move { drop(join_all(groups).await) })
    }

    fn check_entry(&self, world: &World, entry: &Entry) -> Result<(), Breach> {
        for (customer, account) in world.customers.iter().zip(&self.0) {
            let joins = WORKERS.iter().any(|worker| subscribes(world, entry, customer, worker));
            account.follow(world, entry, joins);
        }
        Ok(())
    }

    fn check_end(&self, world: &World) -> Result<(), Breach> {
        self.0.iter().try_for_each(|account| account.check_end(world))
    }
}

async fn work(world: &World, customer: &Customer, account: &Account) {
    let mut operator = world.operator(&letters_of(customer));
    let policy = json!({
        "key_levels": operator.pick(&[None, None, Some(2)]),
        "ack_timeout_s": 2,
        "max_deliveries": 3,
        "dead_letters": letters_of(customer),
        "shared": true,
    });
    operator
        .insist("PUT", &customer.target("groups", GROUP, "/policy"), &policy)
        .await;
    let react = |key: &Key| match account.is_poison(world, key, POISON_EVERY) {
        true => Reaction::Crash,
        false => Reaction::Acknowledge,
    };
    let shared = |filter| format!("$share/{}/{filter}", customer.id(GROUP));
    let workers = WORKERS.map(|purpose| Receiver {
        customer,
        purpose,
        filters: account.filters().iter().map(shared).collect(),
        account,
        sleep_max_ms: 1_000,
        react: &react,
    });
    join_all(workers.map(|worker| worker.run(world))).await;
}
