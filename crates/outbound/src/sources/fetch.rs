//! Joins the values that a second connection has read to the messages of the session.
//!
//! A value waits for the answer to a ping on the first connection. So it follows the earlier messages of its topic that were under way.

use std::collections::VecDeque;

use banyan_mqtt::ProtocolVersion;
use tokio::sync::mpsc::{Receiver, UnboundedSender, channel, unbounded_channel};

use crate::link::{Endpoint, Incoming, Part, Unread};

/// An action that the runner must take.
pub(super) enum Step {
    Ping,
    End(Result<(), Unread>),
}

/// The runner's side of the second connection.
pub(super) struct Fetch {
    /// Starts it, with the number of topics that the source knows.
    starts: UnboundedSender<usize>,
    parts: Receiver<Part>,
    next: Option<Part>,
    values: VecDeque<Incoming>,
    is_released: bool,
}

impl Fetch {
    /// Also returns the future that runs the second connection.
    pub(super) fn new<'a>(
        endpoint: &'a Endpoint,
        version: ProtocolVersion,
        filters: Vec<String>,
    ) -> (Self, impl Future<Output = !> + 'a) {
        let ((starts, mut started), (sender, parts)) = (unbounded_channel(), channel(1));
        let connection = async move {
            while let Some(known_count) = started.recv().await {
                let result = endpoint.read_retained(version, &filters, known_count, &sender).await;
                // The runner drops this future together with the receiver.
                let _ = sender.send(Part::End(result)).await;
            }
            std::future::pending().await
        };
        let fetch = Self {
            starts,
            parts,
            next: None,
            values: VecDeque::new(),
            is_released: false,
        };
        (fetch, connection)
    }

    pub(super) fn start(&self, known_count: usize) {
        let _ = self.starts.send(known_count);
    }

    /// Waits until [`step`](Self::step) has an action. It can be cancelled.
    pub(super) async fn fill(&mut self) {
        match (self.values.is_empty(), &self.next) {
            (true, None) => self.next = self.parts.recv().await,
            (true, Some(_)) => {}
            (false, _) => std::future::pending().await,
        }
    }

    /// The next action. It is called between two batches.
    pub(super) fn step(&mut self) -> Option<Step> {
        if !self.values.is_empty() {
            return None;
        }
        Some(match self.next.take().or_else(|| self.parts.try_recv().ok())? {
            Part::Values(values) => {
                (self.values, self.is_released) = (values.into(), false);
                Step::Ping
            }
            Part::End(result) => Step::End(result),
        })
    }

    pub(super) const fn note_pong(&mut self) {
        self.is_released = true;
    }

    /// The next value that may be written.
    pub(super) fn take(&mut self) -> Option<Incoming> {
        self.values.pop_front_if(|_| self.is_released)
    }
}
