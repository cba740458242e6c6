//! The faults of the other broker. Each seed chooses among them.

use std::time::Duration;

use banyan_mqtt::packet::Publish;
use rand::RngExt;
use rand::seq::IndexedRandom;
use tokio::time::sleep;

use super::{FarBroker, text};
use crate::components::clock::simulated_us;
use crate::components::random::stream;
use crate::invariants::coverage::{LINKS_CUTS, LINKS_FORGETTINGS, LINKS_WITHDRAWALS};
use crate::mesh::links::ledger::parse_payload;
use crate::mesh::links::plan::FAR;

/// The broker never accepts one message in this many, if its site has `--skip-refused`.
const POISON_EVERY: u64 = 70;
const NOT_AUTHORIZED: u8 = 0x87;

/// The answer to a message that is not accepted. With 3.1.1, it is always `Close`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Refusal {
    PubAck(u8),
    Disconnect(u8),
    Close,
}

/// Answers to a single message. The standard lacks the code 0x95 for PUBACK, but Mosquitto sends it.
const REFUSALS: [Refusal; 7] = [
    Refusal::PubAck(0x99),
    Refusal::PubAck(0x95),
    Refusal::PubAck(NOT_AUTHORIZED),
    Refusal::Disconnect(0x90),
    Refusal::Disconnect(0x95),
    Refusal::Disconnect(0x81),
    Refusal::Close,
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Condition {
    Working,
    /// It closes each new connection.
    Down,
    /// Its clients have lost their rights: it refuses all messages in this way, and all subscriptions.
    Withdrawn(Refusal),
    /// Its faults have ended.
    Calm,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    /// It closes all connections, and is down for a moment.
    Cut,
    /// The same, and it loses its sessions and retained messages.
    Forget,
    Withdraw,
}

impl FarBroker<'_> {
    pub(in crate::mesh::links) fn is_calm(&self) -> bool {
        self.condition.get() == Condition::Calm
    }

    /// Returns once the last fault has ended. That may be after the healing of the clusters.
    pub(in crate::mesh::links) async fn inject_faults(&self) {
        let rng = &mut stream(self.mesh.seed, "faults of the other broker");
        let mut faults = vec![Fault::Cut, Fault::Forget, Fault::Withdraw];
        faults.retain(|_| self.plan.hub == FAR && rng.random_bool(0.6));
        while let Some(fault) = faults.choose(rng) {
            sleep(Duration::from_millis(rng.random_range(1_000..7_000))).await;
            if self.mesh.stop.is_cancelled() {
                break;
            }
            let refusals = [
                Refusal::PubAck(NOT_AUTHORIZED),
                Refusal::Disconnect(NOT_AUTHORIZED),
                Refusal::Close,
            ];
            let withdrawn = Condition::Withdrawn(*refusals.choose(rng).expect("there are refusals"));
            let (event, condition, length_max_ms) = match fault {
                Fault::Cut => (LINKS_CUTS, Condition::Down, 1_500),
                Fault::Forget => (LINKS_FORGETTINGS, Condition::Down, 1_500),
                Fault::Withdraw if rng.random_bool(0.2) => (LINKS_WITHDRAWALS, withdrawn, 60_000),
                Fault::Withdraw => (LINKS_WITHDRAWALS, withdrawn, 6_000),
            };
            let length_ms = rng.random_range(0..length_max_ms);
            tracing::info!(event, ?condition, length_ms, "fault of the other broker");
            self.mesh.count(event, 1);
            self.condition.set(condition);
            if condition == Condition::Down {
                self.close_all(*fault == Fault::Forget);
            }
            sleep(Duration::from_millis(length_ms)).await;
            self.condition.set(Condition::Working);
        }
        self.condition.set(Condition::Calm);
    }

    fn close_all(&self, forgets: bool) {
        let (contents, ledger) = (&mut *self.contents.borrow_mut(), &mut *self.mesh.links.borrow_mut());
        contents.sessions.retain(|_, session| {
            session.detach();
            session.is_persistent
        });
        if forgets {
            ledger.forgot_at = Some(simulated_us());
            contents.retained.clear();
            for (id, session) in std::mem::take(&mut contents.sessions) {
                let queued = session.queue.iter().map(|message| text(&message.payload));
                ledger.forgotten.entry(id.clone()).or_default().extend(queued);
                let filters = contents.lost_filters.entry(id).or_default();
                filters.extend(session.subscriptions.into_keys());
            }
        }
        self.changed.notify_waiters();
    }

    pub(super) fn refusal_of(&self, message: &Publish) -> Option<Refusal> {
        let payload = text(&message.payload);
        let is_poison = parse_payload(&payload).is_some_and(|(site, number)| {
            let skips = self.plan.options.get(site).is_some_and(|options| options.skips_refused);
            skips && number.is_multiple_of(POISON_EVERY) && !message.topic.ends_with(b"/last")
        });
        let refusal = is_poison.then(|| {
            let rng = &mut stream(self.mesh.seed, &payload);
            self.mesh.links.borrow_mut().refused.insert(payload);
            *REFUSALS.choose(rng).expect("there are refusals")
        });
        match self.condition.get() {
            Condition::Withdrawn(refusal) => Some(refusal),
            _ => refusal,
        }
    }
}
