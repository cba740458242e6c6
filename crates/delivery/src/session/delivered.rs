//! Records the messages that persistent sessions have acknowledged, for many sessions in one command.

use std::sync::Arc;

use banyan_broker::{Broker, Outbox};
use banyan_core::command::{Delivered, Operation};
use banyan_core::limits::CAUGHT_UP_FENCES_MAX;
use banyan_core::position::MessagePosition;
use banyan_core::state::Outcome;
use banyan_origin::{Completion, Origin};
use tokio::time::{Instant, sleep_until};

use crate::progress::ACK_DELAY;

/// A command takes no further session once it has this many messages.
const MESSAGES_MAX: usize = 8 * 1024;

/// The sessions of one command, each with its new cursor.
#[derive(Default)]
pub struct Recorded(Vec<(Arc<Outbox>, MessagePosition)>);

impl Recorded {
    /// Takes the first of `outboxes`, and returns their command.
    pub fn begin(broker: &Broker, outboxes: &mut impl Iterator<Item = Arc<Outbox>>) -> (Self, Delivered) {
        let (dispatched, mut message_count) = (broker.dispatched_revision(), 0);
        let (mut recorded, mut command) = (Self::default(), Delivered::default());
        while command.0.len() < CAUGHT_UP_FENCES_MAX
            && message_count < MESSAGES_MAX
            && let Some(outbox) = outboxes.next()
        {
            let Some(session) = Broker::delivered_to(&outbox, dispatched) else {
                broker.end_recording(&outbox, None);
                continue;
            };
            message_count += session.messages.len();
            recorded.0.push((outbox, session.cursor));
            command.0.push(session);
        }
        (recorded, command)
    }

    /// Handles the `outcome` of the command, if it is known. The sessions that it has not recorded wait for another one.
    pub fn end(self, broker: &Broker, outcome: Option<&Outcome>) {
        let count = match outcome {
            Some(Outcome::Counted { count }) => *count,
            _ => 0,
        };
        for (at, (outbox, cursor)) in self.0.into_iter().enumerate() {
            broker.end_recording(&outbox, (at < count).then_some(cursor));
        }
    }
}

/// Records the delivered messages of the sessions of `broker`, until the process ends.
pub async fn run(broker: Arc<Broker>, origin: Origin) {
    let mut began = Instant::now();
    loop {
        broker.await_delivered().await;
        // After a pause, the first acknowledgement waits for others.
        let next = began + ACK_DELAY;
        began = if next > Instant::now() {
            next
        } else {
            Instant::now() + ACK_DELAY / 2
        };
        sleep_until(began).await;
        let mut outboxes = broker.take_delivered().into_iter();
        while let (recorded, command) = Recorded::begin(&broker, &mut outboxes)
            && !command.0.is_empty()
        {
            let (completion, reply) = Completion::oneshot();
            origin.propose(Operation::Delivered(command), completion);
            recorded.end(&broker, reply.await.ok().and_then(Result::ok).as_ref());
        }
    }
}
