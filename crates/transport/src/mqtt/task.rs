//! The task of one connection: socket, timers and events.
//!
//! It owns the socket and the state machine. In each iteration it moves the messages that can be sent into the write
//! buffer, then waits for the first [event](super::events): received bytes, room in the socket, results of writes, responses
//! of the cluster, new deliveries, or a deadline. Everything that became ready is sent with one write.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;

use banyan_budget::TINY_BYTES_MAX;
use banyan_core::cause::Cause;
use banyan_mqtt::codec;
use banyan_mqtt::connection::effect::Effect;
use banyan_mqtt::connection::effect::Token;
use banyan_mqtt::connection::{Connection, Counters, FilterLimit};
use banyan_mqtt::packet::QoS;
use banyan_mqtt::reason::ReasonCode;
use banyan_runtime::net::rarely::Rarely;
use banyan_runtime::net::{BoxStream, Peer};
use banyan_runtime::simulation;
use banyan_security::{Access, Permissions};
use banyan_service::clients::{Driver, LOST, Outbox};
use banyan_service::{Answers, News, RequestId, Service};
use bytes::BytesMut;
use futures_util::FutureExt;
use futures_util::stream::FuturesUnordered;
use tokio::io::AsyncWriteExt;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::admission::AdmissionPermit;
use super::buffers::WriteBuffer;
use super::driver_slot::DriverSlot;
use super::ending::Insight;
use super::events::Event;
use super::held::Held;
use super::large_packets::LargePacket;
use super::queries::Queries;
use super::session_requests::{SessionRequest, SessionRequests};
use super::subscribe::Subscribing;
use super::transaction::RunningTransaction;
use super::{MqttSettings, buffers};

/// Size at which no further messages are added to the write buffer, bytes.
pub(super) const WRITE_BYTES_TARGET: usize = 64 * 1024;
/// Size of unsent data at which the node stops reading from the client, bytes.
pub(super) const WRITE_BYTES_MAX: usize = 4 * WRITE_BYTES_TARGET;
/// Number of SUBSCRIBEs with unsent retained messages at which the node stops reading from the client, unless they wait
/// for its acknowledgements.
const REPLAYS_MAX: usize = 8;
/// Number of SUBSCRIBEs whose retained messages wait for acknowledgements at which the client is disconnected.
const REPLAYS_WAITING_MAX: usize = 4096;
/// Time for a client to read the last bytes before the connection is cut.
const LINGER: Duration = Duration::from_secs(2);
/// Time for a redirected client to acknowledge received messages, so that it does not receive them again elsewhere.
const SETTLE: Duration = Duration::from_millis(500);
/// Time to acknowledge pending writes when the node stops or redirects the client.
const DRAIN: Duration = Duration::from_secs(2);

/// Serves one connection until it ends, and holds its `permit` so long.
///
/// This is no `async fn`, whose future would keep room for the arguments beside the [`Task`] that they are moved into.
pub(super) fn run(
    stream: BoxStream,
    peer: Peer,
    service: Service,
    settings: Arc<MqttSettings>,
    stop: CancellationToken,
    permit: AdmissionPermit,
) -> impl Future<Output = ()> {
    let mut connection = Connection::new(Arc::clone(&settings.connection), service.random(), 0);
    let clock = service.clone();
    connection.set_cluster_clock(move || clock.now_us());
    let answers = Arc::<Answers>::default();
    let mut task = Task {
        stream,
        connection,
        peer,
        access: Access::nobody(),
        rules_revision: Some(0),
        is_signing: false,
        service,
        settings,
        start: Instant::now(),
        held: None,
        transaction: None,
        events_after: Some(0),
        logged_events: VecDeque::new(),
        driver: DriverSlot::default(),
        read: BytesMut::new(),
        large_packet: LargePacket::None,
        write: WriteBuffer::default(),
        effects: Vec::new(),
        news_waker: Waker::from(Arc::clone(&answers)),
        answers,
        session_requests: SessionRequests::default(),
        subscribing: None,
        queries: None,
        closing: false,
        insight: None,
    };
    async move {
        let result = task.serve(&stop).await;
        // If no reason was recorded before, the connection was lost.
        task.leave(LOST, result.err().as_ref());
        drop((task, permit));
    }
}

/// The state of one connection.
pub(super) struct Task {
    pub(super) stream: BoxStream,
    /// The state machine of the protocol.
    pub(super) connection: Connection,
    /// The address of the client.
    pub(super) peer: Peer,
    /// The rights of the client: none before its credentials are checked.
    pub(super) access: Arc<Access>,
    /// The revision of the rules that `connection` applies; `None` after the client has presented another credential.
    rules_revision: Option<u64>,
    /// Whether the messages of `connection` name its user.
    is_signing: bool,
    pub(super) service: Service,
    pub(super) settings: Arc<MqttSettings>,
    /// The time from which `connection` counts its milliseconds.
    start: Instant,
    /// A CONNECT that waits for a leader, or the check of credentials.
    pub(super) held: Option<Held>,
    /// The transaction in progress.
    pub(super) transaction: Option<RunningTransaction>,
    /// The revision that its events of QoS 0 follow, which includes its writes; `None` after a further write.
    pub(super) events_after: Option<u64>,
    /// Its events of QoS 0 that wait for the log. They are delivered even if the log cannot take them.
    pub(super) logged_events: VecDeque<(Token, banyan_core::command::Event)>,
    /// The sender of messages to the client.
    pub(super) driver: DriverSlot,
    /// The received bytes that `connection` has not handled yet.
    pub(super) read: BytesMut,
    /// The reservation for the packet at the start of `read`.
    pub(super) large_packet: LargePacket,
    pub(super) write: WriteBuffer,
    /// The effects of `connection` that are not carried out yet.
    pub(super) effects: Vec<Effect>,
    /// The results for messages published by the client, and for `session_requests`.
    pub(super) answers: Arc<Answers>,
    /// The waker for sources that the task does not poll, such as its outbox. It sets [`News::has_rung`] in `answers`.
    pub(super) news_waker: Waker,
    pub(super) session_requests: SessionRequests,
    /// The SUBSCRIBEs that wait for this node to catch up; `None` while there are none, because an empty set owns memory.
    pub(super) subscribing: Option<FuturesUnordered<Subscribing>>,
    /// Its live queries; `None` until the first one.
    pub(super) queries: Option<Box<Queries>>,
    /// Whether all work has ended, except sending the write buffer.
    pub(super) closing: bool,
    /// The facts about the end of the connection that are known so far.
    pub(super) insight: Option<Box<Insight>>,
}

/// The times at which the phases of an orderly end are over.
#[derive(Default)]
struct Leaving {
    /// The client is being redirected: it gets no new messages, and may acknowledge earlier ones.
    settling: Option<Instant>,
    /// Nothing more is read, and pending writes are acknowledged.
    draining: Option<Instant>,
}

impl Task {
    async fn serve(&mut self, stop: &CancellationToken) -> io::Result<()> {
        let stopped = pin!(stop.cancelled());
        let mut stopped = Rarely::new(stopped);
        // Postponing a timer is cheaper than making a new one, and each packet postpones the keep alive.
        let mut timer = pin!(tokio::time::sleep_until(self.start));
        let mut leaving = Leaving::default();
        // The stop must be polled once before it can ring.
        self.news_waker.wake_by_ref();
        loop {
            if !self.closing {
                self.advance(&mut leaving)?;
            }
            if self.closing {
                return Box::pin(self.finish()).await;
            }
            // While a CONNECT is held, read only to detect that the client has disconnected: it may have reconnected by
            // then.
            let is_watched = self.held.is_some() && self.read.is_empty();
            let wants_read = (self.wants_read() || is_watched) && leaving.draining.is_none();
            // A pending write is counted with its answer.
            if !self.write.bytes.is_empty() || !self.connection.has_pending_writes() {
                self.count();
            }
            self.rest(&leaving);
            let deadline = self.deadline(leaving.draining.or(leaving.settling));
            if let Some(deadline) = deadline.filter(|deadline| *deadline != timer.deadline()) {
                timer.as_mut().reset(deadline);
            }
            let mut armed = deadline.map(|_| timer.as_mut());
            match poll_fn(|cx| self.poll_event(armed.as_mut().map(Pin::as_mut), wants_read, cx)).await {
                Event::News(News { results, has_rung }) => {
                    if has_rung {
                        self.driver.rouse();
                        let mut ringing = Context::from_waker(&self.news_waker);
                        if leaving.draining.is_none() && stopped.poll_unpin(&mut ringing).is_ready() {
                            self.delay_will();
                            leaving.draining = Some(Instant::now() + DRAIN);
                        }
                    }
                    let is_late = results.iter().any(|(id, _)| matches!(id, RequestId::Packet(_)));
                    if is_late && let Some(late) = simulation::late_answer() {
                        Box::pin(tokio::time::sleep(late)).await;
                    }
                    if !results.is_empty() {
                        results
                            .into_iter()
                            .try_for_each(|(id, reply)| self.on_result(id, reply))?;
                        self.take_bytes();
                    }
                }
                Event::Continued => {
                    self.driver.rouse();
                    self.take_bytes();
                }
                Event::Transferred(written, read) => {
                    if self.on_transferred(written, read)?.is_break() {
                        return Ok(());
                    }
                }
                Event::Deadline => self.on_deadline()?,
            }
        }
    }

    /// Does all that needs no waiting.
    fn advance(&mut self, leaving: &mut Leaving) -> io::Result<()> {
        self.note_room_for_queries();
        if self.driver.is_active() {
            if leaving.draining.is_none() && self.is_handed_over() {
                let until = *leaving.settling.get_or_insert_with(|| {
                    self.delay_will();
                    Instant::now() + SETTLE
                });
                if self.is_settled() || Instant::now() >= until {
                    leaving.draining = Some(Instant::now() + DRAIN);
                }
            }
            self.check_close(leaving.draining);
        }
        if leaving.draining.is_none() && (self.driver.is_active() || !self.read.is_empty()) {
            // Also handles bytes that were left unread while the client had too much unsent data.
            self.take_bytes();
        }
        if self.driver.is_active() {
            // A group assigns messages before the SUBSCRIBE is answered. MQTT lets them precede SUBACK, but programs rely on the order.
            let is_held = leaving.settling.is_some() || self.session_requests.joins_group();
            self.pump(if is_held { 0 } else { WRITE_BYTES_TARGET })
                .inspect_err(|_| self.insight().cause = Some(Cause::Unavailable))?;
        }
        Ok(())
    }

    /// Frees buffers and collections that are empty, and counts the others.
    fn rest(&mut self, leaving: &Leaving) {
        if self.read.is_empty() {
            self.read = BytesMut::new();
        }
        self.subscribing.take_if(|subscribing| subscribing.is_empty());
        self.effects = Vec::new();
        let write_bytes = self.write.rest();
        if write_bytes > TINY_BYTES_MAX {
            self.driver.rouse();
        }
        let is_window_full = !self.connection.can_deliver(QoS::AtLeastOnce);
        if let Some(driver) = self.driver.active_mut() {
            driver.count_output(write_bytes, is_window_full);
            if driver.is_idle() && leaving.settling.or(leaving.draining).is_none() {
                self.driver.set_idle();
            }
        }
    }

    /// Whether to read more from the client. Not while it does not read what it is sent.
    fn wants_read(&self) -> bool {
        // If the client's receive window is full, only its acknowledgements let the replays continue, so they must be
        // read.
        let has_room = self.connection.can_deliver(QoS::AtLeastOnce);
        let replays_max = if has_room { REPLAYS_MAX } else { REPLAYS_WAITING_MAX };
        self.connection.wants_read()
            && !self.large_packet.is_waiting()
            && self.write.bytes.len() < WRITE_BYTES_MAX
            && self.replay_count() < replays_max
    }

    /// Number of replays and requests to the cluster that are not finished.
    fn replay_count(&self) -> usize {
        let replays = self.driver.active().map_or(0, Driver::replay_count);
        replays + self.subscribing.as_ref().map_or(0, FuturesUnordered::len) + self.session_requests.proposed_count()
    }

    pub(super) fn now_ms(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    fn deadline(&self, draining: Option<Instant>) -> Option<Instant> {
        let timer = self
            .connection
            .deadline_ms()
            .map(|ms| self.start + Duration::from_millis(ms));
        [timer, draining, self.driver.deadline(), self.large_packet.deadline()]
            .into_iter()
            .flatten()
            .min()
    }

    /// Whether the client is to be redirected to another node.
    fn is_handed_over(&self) -> bool {
        self.driver.outbox().is_some_and(Outbox::is_handed_over)
    }

    /// Whether the client has acknowledged all messages and has no pending requests to the cluster.
    fn is_settled(&self) -> bool {
        self.connection.inflight_count() == 0 && self.session_requests.is_empty()
    }

    /// Ends the connection if the cluster, the broker or the node requests it.
    fn check_close(&mut self, draining: Option<Instant>) {
        let asked = self.driver.outbox().and_then(Outbox::close_reason);
        let is_waiting = self.connection.has_pending_writes() || !self.session_requests.is_empty();
        let drained = draining.is_some_and(|until| !is_waiting || Instant::now() >= until);
        let (reason, text) = match asked {
            Some(reason) if let Some(closing) = self.driver.outbox().and_then(Outbox::closing) => {
                (reason, self.explain_closing(closing))
            }
            Some(reason) => {
                if reason == ReasonCode::UseAnotherServer {
                    self.insight().cause = Some(Cause::NodeLost);
                }
                (reason, explanation(reason))
            }
            None if self.replay_count() >= REPLAYS_WAITING_MAX => (
                ReasonCode::QuotaExceeded,
                "too many subscriptions wait for acknowledgements of their retained messages",
            ),
            None if drained && let Some(hand_over) = self.service.drain().hand_over(self.settings.transport) => {
                self.connection.on_hand_over(hand_over, &mut self.effects);
                return self.carry_out();
            }
            None if drained => {
                let reason = match self.settings.connection.server_reference {
                    Some(_) => ReasonCode::UseAnotherServer,
                    None => ReasonCode::ServerShuttingDown,
                };
                (reason, "the node is shutting down; connect to another")
            }
            None => return,
        };
        self.connection.on_shutdown(reason, text, &mut self.effects);
        self.carry_out();
    }

    /// Adds the new counts of the connection to its totals, and to those of the node.
    pub(super) fn count(&mut self) {
        if *self.connection.counters() == Counters::default() {
            return;
        }
        let counters = self.connection.take_counters();
        self.service.clients().traffic().add(&counters);
        if let Some(outbox) = self.driver.outbox() {
            let mut activity = outbox.activity();
            activity.add(&counters);
            activity.in_flight = self.connection.inflight_count() as u16;
        }
    }

    /// Passes received bytes to the connection, as far as it accepts them.
    fn take_bytes(&mut self) {
        let before = self.read.len();
        self.handle_bytes();
        self.report_refusals();
        if self.read.len() < before && !matches!(std::mem::take(&mut self.large_packet), LargePacket::None) {
            // The bytes after a large packet would keep its memory.
            self.read = BytesMut::from(&self.read[..]);
        }
        if let Some(announced) = codec::announced_len(&self.read).filter(|_| self.connection.is_connected()) {
            self.large_packet.reserve(announced, &self.service.budgets().input);
        }
    }

    /// Authorizes everything anew, because the client has presented another credential.
    pub(super) fn forget_rules(&mut self) {
        (self.rules_revision, self.is_signing) = (None, false);
        if let (Some(driver), Some(credential)) = (self.driver.get_mut(), self.access.credential()) {
            driver.renew(credential);
        }
    }

    /// Lets the connection refuse subscriptions, and pause, by the latest rules.
    fn follow_rules(&mut self) {
        if !self.is_signing && self.driver.outbox().is_some() {
            self.connection.sign_as(self.access.user().as_deref());
            self.is_signing = true;
        }
        let revision = self.access.revision();
        if self.rules_revision.replace(revision) != Some(revision) {
            self.connection.set_rights(match self.access.permissions() {
                Permissions::Limited(rights) => Some(rights),
                Permissions::Unrestricted | Permissions::Ended(_) => None,
            });
            self.connection.set_limits(&self.access.enforced_limits());
            let wait = self.access.wait();
            // A client that is being read has waited for its turn.
            let is_paused = self.connection.shares_rate() && !self.connection.wants_read();
            self.pause(wait.map(|wait| if is_paused { wait } else { Duration::ZERO }));
        }
    }

    /// After a write, stops reading until the user is within the rate that its roles permit.
    pub(super) fn keep_rate(&mut self) {
        if self.connection.shares_rate() {
            self.pause(self.access.wait());
        }
    }

    fn pause(&mut self, wait: Option<Duration>) {
        let wait_ms = wait.map(|wait| wait.as_micros().div_ceil(1_000) as u64);
        self.connection.share_rate(wait_ms, self.now_ms());
    }

    fn handle_bytes(&mut self) {
        if self.driver.is_active() || !self.read.is_empty() {
            self.follow_rules();
        }
        loop {
            let before = self.read.len();
            if before > 0 && self.wants_read() {
                let now_ms = self.now_ms();
                self.connection.on_bytes(&mut self.read, now_ms, &mut self.effects);
            }
            if self.effects.is_empty() {
                return;
            }
            self.carry_out();
            if self.closing || self.read.len() == before {
                return;
            }
        }
    }

    /// Logs the packets, messages and filters that the connection has refused.
    fn report_refusals(&mut self) {
        if let Some(bytes) = self.connection.take_refused_packet() {
            let bytes_max = self.settings.connection.packet_bytes_max;
            let client_id = self.connection.client_id();
            self.settings.refusals.packet(client_id, bytes, bytes_max);
        }
        if let Some(refused) = self.connection.take_refused_messages() {
            self.settings.refusals.messages(self.connection.client_id(), &refused);
            self.access.record_message(refused.topic, refused.detail);
        }
        match self.connection.take_refused_filters() {
            Some(refused) if refused.limit == Some(FilterLimit::Rules) => {
                let filter = String::from_utf8_lossy(&refused.first);
                self.access.record_filter(&filter, &refused.detail);
            }
            Some(refused) => self.settings.refusals.filters(self.connection.client_id(), &refused),
            None => {}
        }
    }

    /// Ends all work for the client except sending the write buffer.
    pub(super) fn close(&mut self) {
        (self.closing, self.queries) = (true, None);
    }

    /// Writes the messages that can be sent now to the write buffer, up to `bytes_target`.
    fn pump(&mut self, bytes_target: usize) -> io::Result<()> {
        let Some(driver) = self.driver.get_mut() else {
            return Ok(());
        };
        if self.write.bytes.len() < WRITE_BYTES_TARGET {
            self.write.shrink();
        }
        self.write.prepare();
        let pumped = driver.pump(&mut self.connection, &mut self.write.bytes, bytes_target);
        let step = pumped.map_err(|error| io::Error::other(error.to_string()))?;
        if step.yields {
            // Rings once other tasks have run.
            let _ = pin!(tokio::task::yield_now()).poll(&mut Context::from_waker(&self.news_waker));
        }
        // Before the progress, which records that they were read by these rules.
        if !step.grown.is_empty() {
            self.subscribe_anew(step.grown);
        }
        if let Some(progress) = step.propose {
            self.request_progress(progress);
        }
        if !step.lost.is_empty() {
            self.unsubscribe_stored(step.lost, SessionRequest::Lost);
        }
        Ok(())
    }

    /// Sends the remaining data and closes the connection so that the client can read the last packet.
    async fn finish(&mut self) -> io::Result<()> {
        let farewell = async {
            self.stream.write_all_buf(&mut self.write.bytes).await?;
            self.stream.shutdown().await?;
            // Closing with unread bytes would reset the connection and discard the last packet.
            while buffers::read(&mut self.stream, &mut self.read).await? > 0 {
                self.read.clear();
            }
            Ok(())
        };
        tokio::time::timeout(LINGER, farewell).await.unwrap_or(Ok(()))
    }
}

/// The reason string that the client receives with the reason code.
fn explanation(reason: ReasonCode) -> &'static str {
    match reason {
        ReasonCode::QuotaExceeded => "the node could not buffer all changes for the client; subscribe again",
        ReasonCode::UseAnotherServer => "the cluster has lost contact with this node; connect to another",
        ReasonCode::NotAuthorized => "the user or token was deleted or disabled, or its login is no longer accepted",
        ReasonCode::MaximumConnectTime => "the credentials have expired",
        ReasonCode::AdministrativeAction => "an operator has ended the session",
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn size_of_output<A, B, C, D, E, F, R>(_: impl Fn(A, B, C, D, E, F) -> R) -> usize {
        size_of::<R>()
    }

    /// Each idle connection owns one of these.
    #[test]
    fn a_task_is_small() {
        let bytes = size_of_output(run);
        assert!(bytes <= 2_048, "{bytes}");
    }
}
