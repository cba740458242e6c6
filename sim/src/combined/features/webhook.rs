//! A sink sends the messages of all subtrees to a webhook, which fails at times, loses answers, and refuses some messages.

use std::cell::{Cell, RefCell};
use std::io;

use banyan_runtime::net::BoxStream;
use futures_util::future::{LocalBoxFuture, join3};
use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::{Value, json};
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::time::timeout;

use super::{Feature, Kind};
use crate::cluster::CLIENTS;
use crate::combined::Breach;
use crate::combined::account::{Account, Consumer, Key};
use crate::combined::journal::{Entry, number_in};
use crate::combined::world::{COMMON, TIMEOUT, World};
use crate::components::random::stream;
use crate::fleet::read_request;

pub(super) const SINK: &str = "/v1/sinks/hook";
const ITEMS: &str = "items at the webhook";
const PORT: u16 = 9000;
/// The webhook refuses one message in this many.
const POISON_EVERY: u64 = 70;

pub(super) const KIND: Kind = Kind {
    name: "webhook",
    share: 0.5,
    events: &[ITEMS],
    adapt: |_| {},
    create: |world| {
        Box::new(Webhook {
            account: account_of(Consumer::Webhook, SINK),
            random: stream(world.seed, "webhook").into(),
            last_position: Cell::default(),
        })
    },
};

struct Webhook {
    account: Account,
    random: RefCell<StdRng>,
    /// The revision and the ordinal of the last item. Earlier ones are repetitions.
    last_position: Cell<[u64; 2]>,
}

fn name_of(target: &str) -> &str {
    target.rsplit('/').next().unwrap_or_default()
}

/// The account of the sink at `target`, for the topics of all devices.
pub(super) fn account_of(consumer: Consumer, target: &str) -> Account {
    let filters = ["a", "b", COMMON].map(|root| format!("{root}/+/+"));
    let letters = format!("dead-letters/sink:{}", name_of(target));
    Account::new(consumer, target.to_owned(), filters.into(), Some(letters))
}

/// Sets the sink at `target`. After the traffic, ends the pause in which it may wait after its failures.
pub(super) async fn operate(world: &World, target: &str, account: &Account, to: String) {
    let mut operator = world.operator(name_of(target));
    let sink = json!({ "filters": account.filters(), "to": to, "skip_refused": true });
    operator.insist("PUT", &format!("{target}?try=false"), &sink).await;
    world.until(|| !world.has_traffic()).await;
    operator.insist("POST", &format!("{target}/run"), &Value::Null).await;
}

/// Adds `entry` to the account of the sink at `target`.
pub(super) fn follow(world: &World, entry: &Entry, target: &str, account: &Account) {
    let exists = world
        .journal
        .borrow()
        .state()
        .definitions()
        .sinks
        .contains_key(name_of(target));
    account.follow(world, entry, exists);
}

impl Feature for Webhook {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        Box::pin(async {
            join3(
                world.listen(PORT, |stream| self.serve(world, stream)),
                operate(world, SINK, &self.account, format!("http://{CLIENTS}:{PORT}")),
                self.account.audit(world),
            )
            .await;
        })
    }

    fn check_entry(&self, world: &World, entry: &Entry) -> Result<(), Breach> {
        follow(world, entry, SINK, &self.account);
        Ok(())
    }

    fn check_end(&self, world: &World) -> Result<(), Breach> {
        self.account.check_end(world)
    }
}

fn key_of(item: &Value) -> Key {
    let number = item["payload"]
        .as_str()
        .and_then(|payload| number_in(payload.as_bytes()));
    (
        item["topic"].as_str().unwrap_or_default().to_owned(),
        number.or(item["json"]["n"].as_u64()),
    )
}

impl Webhook {
    async fn serve(&self, world: &World, stream: BoxStream) -> io::Result<()> {
        let mut stream = BufReader::new(stream);
        loop {
            let items = timeout(TIMEOUT, read_request(&mut stream)).await??;
            let fault = world
                .has_traffic()
                .then(|| self.random.borrow_mut().random_range(0..100));
            let status = match fault {
                Some(0) => 503,
                _ if items
                    .iter()
                    .any(|item| self.account.is_poison(world, &key_of(item), POISON_EVERY)) =>
                {
                    422
                }
                _ => {
                    items.iter().for_each(|item| self.take(world, item));
                    200
                }
            };
            if fault == Some(1) {
                return Ok(());
            }
            let answer = format!("HTTP/1.1 {status} \r\ncontent-length: 0\r\n\r\n");
            stream.write_all(answer.as_bytes()).await?;
        }
    }

    fn take(&self, world: &World, item: &Value) {
        let number = |name| item[name].as_u64().expect("a number");
        let position = (!item["cursor"].is_null()).then(|| ["revision", "ordinal"].map(number));
        let is_repeated = position.is_some_and(|position| position <= self.last_position.get());
        self.last_position.update(|last| last.max(position.unwrap_or_default()));
        match (item["kind"] == "gap", is_repeated) {
            // The sink has lost the confirmations of these messages. The gap must not excuse a loss.
            (true, true) => self.account.on_gap(world, 0..=0),
            (true, false) => self.account.on_gap(world, number("from")..=number("through")),
            (false, true) => {}
            (false, false) => self.account.on_received(world, key_of(item)),
        }
        world.count(ITEMS, 1);
    }
}
