//! What the task of a connection waits for, and how it handles each event.
//!
//! With thousands of connections, the memory of each has left the processor's caches when its next message arrives. So the time
//! for a message depends on how much of that memory the task looks at. The outbox and the stop of the node are therefore not
//! polled: they ring at the connection's [`Answers`](banyan_service::Answers).

use std::io;
use std::ops::ControlFlow;
use std::pin::Pin;
use std::task::{Context, Poll};

use banyan_core::cause::Cause;
use banyan_mqtt::reason::ReasonCode;
use banyan_runtime::net::MessageTooLarge;
use banyan_service::clients::Driver;
use banyan_service::{News, Reply, RequestId};
use bytes::BytesMut;
use futures_util::{FutureExt, StreamExt};
use tokio::time::{Instant, Sleep};

use super::buffers::{self, Transferred};
use super::large_packets::LargePacket;
use super::task::{Task, WRITE_BYTES_MAX};

/// Something that a task must handle.
pub(super) enum Event {
    /// Results of requests, or a ring.
    News(News),
    /// A rare wait has ended, and its result was handled.
    Continued,
    Deadline,
    /// The results of a write and of a read.
    Transferred(Transferred, Transferred),
}

impl Task {
    /// The next event. The socket may be ready many times in a row, so it comes late. Only the deadline follows it, because a
    /// packet that has arrived postpones the keep alive. The [throttle](banyan_runtime::net::throttle) gives it a turn in a flood.
    pub(super) fn poll_event(
        &mut self,
        timer: Option<Pin<&mut Sleep>>,
        wants_read: bool,
        cx: &mut Context<'_>,
    ) -> Poll<Event> {
        if let Poll::Ready(news) = self.answers.poll_take(cx) {
            return Poll::Ready(Event::News(news));
        }
        if self.poll_rare(cx).is_ready() {
            return Poll::Ready(Event::Continued);
        }
        let missing = self.large_packet.missing_bytes(self.read.len());
        let read = wants_read.then_some(&mut self.read);
        let exchanged = buffers::poll_exchange(&mut self.stream, &mut self.write.bytes, read, missing, cx);
        if let Poll::Ready((written, read)) = exchanged {
            return Poll::Ready(Event::Transferred(written, read));
        }
        timer.map_or(Poll::Pending, |timer| timer.poll(cx).map(|()| Event::Deadline))
    }

    /// Continues one of the waits that most connections do not have.
    fn poll_rare(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if let Some(held) = &mut self.held
            && let Poll::Ready(decided) = held.poll_unpin(cx)
        {
            self.decided(decided);
        } else if let Some(subscribing) = &mut self.subscribing
            && let Poll::Ready(Some(prepared)) = subscribing.poll_next_unpin(cx)
        {
            self.subscribe_prepared(*prepared);
        } else if let Some(transaction) = &mut self.transaction
            && let Poll::Ready((token, ended)) = transaction.poll_unpin(cx)
        {
            self.end_transaction(token, ended);
        } else if let Some(waiting) = &mut self.session_requests.waiting_progress
            && let Poll::Ready(permit) = waiting.permit.poll_unpin(cx)
        {
            self.release_progress(Some(permit));
        } else if self.large_packet.poll_granted(cx).is_pending() && self.poll_queries(cx).is_pending() {
            return self
                .driver
                .active_mut()
                .map_or(Poll::Pending, |driver| driver.poll_room(cx));
        }
        Poll::Ready(())
    }

    /// Handles the result of a request.
    pub(super) fn on_result(&mut self, id: RequestId, reply: Reply) -> io::Result<()> {
        match id {
            RequestId::Packet(token) => self.on_outcome(token, reply),
            RequestId::Session(number) => {
                self.driver.rouse();
                // Flush pending packets first to preserve their order.
                self.carry_out();
                self.on_answer(number, reply)
                    .inspect_err(|_| self.insight().cause = Some(Cause::Unavailable))?;
            }
        }
        Ok(())
    }

    /// Counts what the socket has taken and given. Breaks if the client has closed the connection.
    pub(super) fn on_transferred(&mut self, written: Transferred, read: Transferred) -> io::Result<ControlFlow<()>> {
        // A failed write fails again. First handle what the client has sent: a DISCONNECT cancels its will.
        let written = written.filter(|written| written.is_ok() || read.is_none());
        if let Some(written) = written.transpose()? {
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            self.connection.count_bytes(0, written);
            // The client takes bytes, and its pings were not read because so many wait for it.
            if self.write.bytes.len() + written >= WRITE_BYTES_MAX {
                self.connection.on_stall();
            }
            if let Some(driver) = self.driver.active_mut() {
                driver.count_sent(written);
            }
        }
        if let Some(count) = read.transpose().inspect_err(|error| self.report_too_large(error))? {
            if count == 0 {
                return Ok(ControlFlow::Break(()));
            }
            self.connection.count_bytes(count, 0);
            self.large_packet.received(count);
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Handles every deadline that has passed.
    pub(super) fn on_deadline(&mut self) -> io::Result<()> {
        self.driver.rouse();
        if let Some(driver) = self.driver.get_mut() {
            driver.end_leases(Instant::now());
        }
        if self.large_packet.is_waiting() {
            self.connection.on_stall();
        }
        let now_ms = self.now_ms();
        self.connection.on_tick(now_ms, &mut self.effects);
        self.check_stalled()?;
        self.carry_out();
        Ok(())
    }

    /// Ends the connection if the client holds memory that others wait for, and does not transfer it.
    fn check_stalled(&mut self) -> io::Result<()> {
        let budgets = self.service.budgets();
        let is_pausing = !self.connection.wants_read();
        let text = if self.large_packet.is_stalled(is_pausing, &budgets.input) {
            budgets.log_stalled(self.peer.address, "input");
            (self.read, self.large_packet) = (BytesMut::new(), LargePacket::None);
            "the packet arrived too slowly while other clients waited to send theirs"
        } else if self.driver.get_mut().is_some_and(Driver::is_stalled) {
            budgets.log_stalled(self.peer.address, "output");
            "messages were taken too slowly while other clients waited for theirs"
        } else {
            return Ok(());
        };
        // A DISCONNECT would wait behind the unsent bytes, and keep their memory.
        if !self.write.bytes.is_empty() {
            self.insight().cause = Some(Cause::Limit);
            return Err(io::Error::other(text));
        }
        self.connection
            .on_shutdown(ReasonCode::QuotaExceeded, text, &mut self.effects);
        Ok(())
    }

    /// Logs `error` if it reports a message of the underlying protocol that exceeds the largest packet.
    fn report_too_large(&mut self, error: &io::Error) {
        let source = error.get_ref();
        if let Some(MessageTooLarge { bytes }) = source.and_then(|source| source.downcast_ref()) {
            let bytes_max = self.settings.connection.packet_bytes_max;
            let client_id = self.connection.client_id();
            self.settings.refusals.packet(client_id, *bytes, bytes_max);
            self.insight().cause = Some(Cause::Limit);
        }
    }
}
