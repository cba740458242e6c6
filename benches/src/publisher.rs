//! The loop of one connection: keeps the window full, measures, and continues with the next address when the connection
//! fails.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::{Duration, Instant};

use crate::client::ClientError;
use crate::load::TopicOrder;
use crate::record::Record;
use crate::target::{Target, Writer};

/// Pause between two connection attempts.
const RECONNECT_PAUSE: Duration = Duration::from_millis(20);

/// Interval for checking phases and stalled connections.
const TICK: Duration = Duration::from_millis(100);

/// State shared by all publishers. They run on one thread.
pub(crate) struct Shared<T> {
    pub(crate) target: T,
    pub(crate) addresses: Vec<String>,
    pub(crate) connections: u32,
    pub(crate) topics: u32,
    /// Of all connections together.
    pub(crate) order: RefCell<TopicOrder>,
    pub(crate) inflight: u16,
    /// Time between two messages of a connection; `None`: as fast as they are acknowledged.
    pub(crate) interval: Option<Duration>,
    /// A connection without an acknowledgement for this long is closed.
    pub(crate) stall_timeout: Duration,
    pub(crate) record: RefCell<Record>,
    /// Messages still to be sent, shared by all publishers.
    pub(crate) remaining: Cell<u64>,
    /// Whether sending is over.
    pub(crate) stopping: Cell<bool>,
    /// Distinguishes the client identifiers and serial numbers of this run.
    pub(crate) run_id: u32,
}

/// One connection.
pub(crate) struct Publisher<T: Target> {
    shared: Rc<Shared<T>>,
    index: u32,
    /// Index of the current address.
    address: usize,
    /// Messages sent so far.
    sent: u64,
    /// When the next message is due, if there is an interval.
    due: Instant,
    /// Whether the window has been full since the last message was sent.
    was_full: bool,
    window: Window,
}

impl<T: Target> Publisher<T> {
    pub(crate) fn new(shared: Rc<Shared<T>>, index: u32) -> Self {
        let address = index as usize % shared.addresses.len();
        // Spreads the first messages of all connections over the interval.
        let first = shared.interval.unwrap_or_default() * index / shared.connections.max(1);
        Self {
            shared,
            index,
            address,
            sent: 0,
            due: Instant::now() + first,
            was_full: false,
            window: Window::default(),
        }
    }

    /// Publishes until stopped or until no message remains, and everything in flight is acknowledged.
    pub(crate) async fn run(mut self) {
        let mut is_first = true;
        while !self.is_done() {
            match self.connect().await {
                Ok(writer) => {
                    if !std::mem::take(&mut is_first) {
                        self.shared.record.borrow_mut().reconnects += 1;
                    }
                    match self.publish(writer).await {
                        Ok(()) => return,
                        Err(error) => self.failed(&error),
                    }
                }
                Err(error) => self.failed(&error),
            }
            tokio::time::sleep(RECONNECT_PAUSE).await;
        }
    }

    async fn connect(&self) -> Result<T::Writer, ClientError> {
        let client_id = format!("banyan-bench-{:08x}-{}", self.shared.run_id, self.index);
        let address = &self.shared.addresses[self.address];
        self.shared.target.connect(address, &client_id).await
    }

    fn failed(&mut self, error: &ClientError) {
        let mut record = self.shared.record.borrow_mut();
        record.connection_error(&format!("{}: {error}", self.shared.addresses[self.address]));
        self.window.drain().for_each(|sent| record.give_up(sent));
        self.address = (self.address + 1) % self.shared.addresses.len();
    }

    /// Uses one connection until there is nothing left to do, or it fails.
    async fn publish(&mut self, mut writer: T::Writer) -> Result<(), ClientError> {
        self.window = Window::new(self.shared.inflight.min(writer.inflight_max()));
        let mut tick = tokio::time::interval(TICK);
        let mut last_answer = Instant::now();
        loop {
            self.fill(&mut writer);
            if self.window.is_empty() && self.is_done() {
                writer.close();
                return Ok(());
            }
            writer.flush()?;
            let waits_until_due = self.shared.interval.is_some() && !self.window.is_full();
            tokio::select! {
                biased;
                received = writer.wait() => {
                    received?;
                    last_answer = Instant::now();
                    self.take_answers(&mut writer, last_answer)?;
                }
                () = tokio::time::sleep_until(self.due.into()), if waits_until_due => {}
                _ = tick.tick() => {
                    if self.window.is_empty() {
                        last_answer = Instant::now();
                    } else if last_answer.elapsed() > self.shared.stall_timeout {
                        return Err(ClientError::Stalled(self.shared.stall_timeout.as_secs()));
                    }
                }
            }
        }
    }

    fn is_done(&self) -> bool {
        self.shared.stopping.get() || self.shared.remaining.get() == 0
    }

    /// Sends as many messages as the window allows.
    fn fill(&mut self, writer: &mut T::Writer) {
        if self.window.is_full() {
            return;
        }
        let now = Instant::now();
        let shared = &self.shared;
        while !shared.stopping.get() && shared.remaining.get() > 0 {
            if shared.interval.is_some() && self.due > now {
                self.was_full = self.window.is_full();
                return;
            }
            // A message that had to wait for the window counts from when it was due, so that a slow broker cannot hide
            // its latency. Otherwise only the timer was late, by up to 1 ms.
            let sent = if self.was_full && shared.interval.is_some() {
                self.due
            } else {
                now
            };
            let Some(packet_id) = self.window.take(sent) else {
                self.was_full = true;
                return;
            };
            self.due += shared.interval.unwrap_or_default();
            let topic = shared.order.borrow_mut().take(shared.topics);
            let serial = u64::from(self.index) * 1_000_000_000_000 + self.sent;
            writer.write(topic, packet_id, serial);
            self.sent += 1;
            if now >= shared.record.borrow().begin {
                shared.remaining.set(shared.remaining.get() - 1);
            }
        }
    }

    fn take_answers(&mut self, writer: &mut T::Writer, now: Instant) -> Result<(), ClientError> {
        let shared = Rc::clone(&self.shared);
        let mut record = shared.record.borrow_mut();
        while let Some(answer) = writer.next_answer()? {
            let sent = self.window.give_back(answer.id).ok_or(ClientError::Unexpected)?;
            match answer.refused {
                None => record.acknowledge(sent, now, self.address),
                Some(reason) => record.refuse(sent, &reason),
            }
        }
        Ok(())
    }
}

impl<T: Target> Drop for Publisher<T> {
    /// The result of messages still in flight at the end of the run is unknown.
    fn drop(&mut self) {
        let mut record = self.shared.record.borrow_mut();
        self.window.drain().for_each(|sent| record.give_up(sent));
    }
}

/// Identifiers 1 to N, with the send times of those in flight.
#[derive(Debug, Default)]
struct Window {
    free: Vec<u16>,
    sent: Vec<Option<Instant>>,
}

impl Window {
    fn new(size: u16) -> Self {
        Self {
            free: (1..=size).rev().collect(),
            sent: vec![None; usize::from(size)],
        }
    }

    fn is_full(&self) -> bool {
        self.free.is_empty()
    }

    fn is_empty(&self) -> bool {
        self.free.len() == self.sent.len()
    }

    fn take(&mut self, now: Instant) -> Option<u16> {
        let packet_id = self.free.pop()?;
        self.sent[usize::from(packet_id) - 1] = Some(now);
        Some(packet_id)
    }

    /// Releases an identifier; returns the send time, `None` if it is not in flight.
    fn give_back(&mut self, packet_id: u16) -> Option<Instant> {
        let sent = self.sent.get_mut(usize::from(packet_id).checked_sub(1)?)?.take()?;
        self.free.push(packet_id);
        Some(sent)
    }

    /// Empties the window; returns the send time of each message in flight.
    fn drain(&mut self) -> impl Iterator<Item = Instant> {
        std::mem::take(self).sent.into_iter().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packet_id_is_released_once() {
        let mut window = Window::new(2);
        let now = Instant::now();
        assert_eq!(
            (window.take(now), window.take(now), window.take(now)),
            (Some(1), Some(2), None)
        );
        assert!(window.is_full() && !window.is_empty());
        assert_eq!(window.give_back(2), Some(now));
        assert_eq!(window.give_back(2), None);
        assert_eq!((window.give_back(0), window.give_back(3)), (None, None));
        assert_eq!(window.take(now), Some(2));
        assert_eq!(window.drain().count(), 2);
        assert!(window.is_empty());
    }
}
