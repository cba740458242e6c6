//! This node's origin stream: its clients' commands, packed into batches that reach the log in order and exactly once.
//!
//! Several batches are in flight at a time. Commands that arrive meanwhile are collected in the next one, so batches
//! grow with the load and an idle node sends at once. A batch is sealed once and resent as the identical bytes, in
//! order from the first unapplied one, after a change of leader, a reconnect, a rejection, or a gap in this node's own
//! apply.
//!
//! A client gets its response when this node itself applies the command. A command that was never sent to a leader is
//! *unavailable*: nothing was changed. The outcome of a command that was sent but not applied here in time is
//! *unknown*. Batches carry a deadline in log time, so that a command cannot take effect long after its client's
//! timeout.
//!
//! Commands of clients are authorized when their batch is sealed. If rights are taken away before it is applied, it goes back, is
//! authorized again, and nothing newer is sealed before it.
//!
//! The stream opens once this node has applied the [floor](FeatureLevel::FLOOR) of the feature level. Commands wait until then.
//! A command that needs a higher feature level than the cluster has is refused. The leader would reject its batch, and the origin
//! would send that batch again and again, ahead of all later writes of this node.
//!
//! | module | responsibility |
//! |---|---|
//! | `completion`, `answers` | responses to waiting clients |
//! | [`measure`] | durations and outcomes of commands |
//! | [`message`] | events between nodes, which bypass the log |
//! | `postponed` | commands that share the log entry of the next one |
//! | `queued`, `priority_queue` | commands that wait to be packed, and which of them overtake others |
//! | `rejection` | rejected batches |
//! | `stream` | the stream itself, without its task: packing, order, resend, outcomes |
//! | this one | the task that drives it |

mod answers;
mod completion;
pub mod measure;
pub mod message;
mod postponed;
mod priority_queue;
#[cfg(test)]
mod priority_queue_test;
mod queued;
mod rejection;
mod stream;
#[cfg(test)]
mod stream_test;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use banyan_consensus::leader::proposal_queue::Submission;
use banyan_consensus::peer_requests::encode_batch;
use banyan_consensus::requests::OPEN_ORIGIN;
use banyan_consensus::types::NodeId;
use banyan_consensus::{Leadership, Replica};
use banyan_core::command::{Command, Operation};
use banyan_core::feature::{FeatureLevel, Need};
use banyan_core::party::Party;
use banyan_core::security::Directory;
use banyan_core::state::{BatchOutcome, OriginOpened, StateSnapshot};
use banyan_peer::kinds::BATCH;
use banyan_peer::{Channel, Peers};
use banyan_runtime::random::Random;
use banyan_runtime::tasks::Tasks;
use banyan_runtime::trace::Telemetry;
use banyan_runtime::{gather, tasks};
use banyan_security::Access;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::Instant;

pub use self::answers::{Answers, News};
pub use self::completion::{Completion, ProposeError, Reply, RequestId};
use self::measure::WriteCounts;
use self::postponed::Postponed;
use self::queued::{Queued, Room, ordered_sender};
use self::stream::Stream;

/// Maximum bytes of commands that wait to be packed, before the [reserve](banyan_core::share). Further commands are refused at once.
const QUEUE_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Number of commands for which a list of arrived ones keeps its memory.
const ARRIVED_KEPT_MAX: usize = 1_024;
/// After a rejection an origin waits this long before it resends, so that it does not overload the leader.
const RESEND_DELAY: Duration = Duration::from_millis(10);
/// How often other tasks run before a batch is sealed, so that clients whose messages have just arrived share it.
const GATHER_ROUNDS: usize = 2;
/// Interval of checks for passed deadlines, and of repeated requests to open the stream.
const TICK: Duration = Duration::from_millis(100);
/// Time limit of such a request; longer where members are far apart.
const OPEN_TIMEOUT: Duration = Duration::from_millis(500);
/// If no batch in flight is applied for this long, all are sent again: a rejection may have been lost, or a resend
/// interrupted. Longer where members are far apart.
const STALL: Duration = Duration::from_millis(500);
/// If none is applied for this long, and for the time limit of a write, the origin is stuck.
const STUCK_MIN: Duration = Duration::from_secs(5);

/// Events from outside the task of an origin.
#[derive(Debug)]
enum Notice {
    Batch(BatchOutcome),
    Opened(OriginOpened),
    /// A snapshot was installed; the fields are this node's row in it.
    Installed {
        incarnation: u64,
        next_sequence: u64,
    },
    Rejected,
}

/// Accepts commands of this node's clients; cheap to clone.
#[derive(Clone)]
pub struct Origin {
    shared: Arc<Shared>,
}

struct Shared {
    node_id: NodeId,
    /// The replica, once the stream has started. It owns this origin as its observer.
    replica: OnceLock<Weak<Replica>>,
    queue: Mutex<Queue>,
    /// Bytes of commands that wait to be packed, here and in the stream.
    room: Room,
    arrived: Notify,
    notices: mpsc::UnboundedSender<Notice>,
    write_timeout: Duration,
    open: watch::Sender<bool>,
    is_stuck: AtomicBool,
    counts: Arc<WriteCounts>,
    telemetry: Telemetry,
}

#[derive(Default)]
struct Queue {
    waiting: Vec<Queued>,
    /// Connections with a command that was dropped before a leader had it. Their later commands must not take effect
    /// without it, so only the end of the connection is still accepted.
    cut_off: BTreeSet<u64>,
    postponed: BTreeMap<String, Postponed>,
    closed: bool,
}

impl Queue {
    /// Whether `command` may follow the earlier commands of its connection.
    fn admits(&mut self, command: &Command) -> bool {
        let Some(sender) = command.sender.filter(|_| !self.cut_off.is_empty()) else {
            return true;
        };
        match command.operation {
            Operation::Disconnect(_) => {
                self.cut_off.remove(&sender.fence);
                true
            }
            _ => !self.cut_off.contains(&sender.fence),
        }
    }
}

/// The part of an origin that exists before its replica: it receives the events of the replica's apply.
pub struct Pending {
    origin: Origin,
    notices: mpsc::UnboundedReceiver<Notice>,
}

impl Origin {
    /// The origin of `node_id`. It accepts commands at once and sends them once [`Pending::start`]ed.
    ///
    /// `write_timeout` limits how long a client waits for its response; `telemetry` reports individual commands.
    #[must_use]
    pub fn new(node_id: NodeId, write_timeout: Duration, telemetry: Telemetry) -> (Self, Pending) {
        let (sender, notices) = mpsc::unbounded_channel();
        let shared = Shared {
            node_id,
            replica: OnceLock::new(),
            queue: Mutex::default(),
            room: Room::new(QUEUE_BYTES_MAX),
            arrived: Notify::new(),
            notices: sender,
            write_timeout,
            open: watch::Sender::new(false),
            is_stuck: AtomicBool::new(false),
            counts: Arc::default(),
            telemetry,
        };
        let origin = Self {
            shared: Arc::new(shared),
        };
        (origin.clone(), Pending { origin, notices })
    }

    /// Proposes `command`; `completion` gets the result within the write timeout. Never blocks.
    pub fn propose(&self, command: impl Into<Command>, completion: Completion) {
        self.propose_as(None, command, completion);
    }

    /// As [`propose`](Self::propose), for a client with `access`, which is authorized when the command is sent.
    pub fn propose_as(&self, access: Option<&Arc<Access>>, command: impl Into<Command>, completion: Completion) {
        let command = command.into();
        let bytes = command.operation.held_bytes();
        let received = Instant::now();
        let deadline = received + self.shared.write_timeout;
        let too_low = self.check_level(command.operation.need()).err();
        let party = || access.map_or(Party::Administrator, |access| access.party());
        let reserved = self.shared.room.try_take(bytes, party);
        let mut queue = self.shared.queue.lock();
        let refusal = match reserved {
            _ if queue.closed => "the node is stopping",
            _ if !queue.admits(&command) => stream::FOLLOWS_DROPPED,
            Some(reserved) if too_low.is_none() => {
                let first = queue.waiting.is_empty();
                queue.release_postponed(received, deadline);
                queue.waiting.push(Queued {
                    command,
                    access: access.cloned(),
                    completion,
                    reserved,
                    task: tokio::task::try_id(),
                    received,
                    deadline,
                });
                drop(queue);
                if first {
                    self.shared.arrived.notify_one();
                }
                return;
            }
            _ => {
                queue.cut_off.extend(ordered_sender(&command));
                too_low
                    .as_deref()
                    .unwrap_or("too many commands are waiting on this node")
            }
        };
        drop(queue);
        self.refuse(
            &command.operation,
            completion,
            ProposeError::Unavailable(refusal.to_owned()),
        );
    }

    /// Checks that the cluster has the level of `need`. A level never falls, so it still has it when the command is sent.
    fn check_level(&self, Need { level: needed, what }: Need) -> Result<(), String> {
        if needed <= FeatureLevel::FLOOR {
            return Ok(());
        }
        let replica = self.shared.replica.get().and_then(Weak::upgrade);
        match replica.map_or(FeatureLevel::FIRST, |replica| replica.feature_level()) {
            level if level >= needed => Ok(()),
            level => Err(format!(
                "{what} needs feature level {needed}, and the cluster is at {level}"
            )),
        }
    }

    /// Reports individual operations.
    #[must_use]
    pub fn telemetry(&self) -> &Telemetry {
        &self.shared.telemetry
    }

    /// Completes an `operation` that is not accepted, with `error`.
    pub fn refuse(&self, operation: &Operation, completion: Completion, error: ProposeError) {
        self.shared.counts.refuse(operation, completion, error);
    }

    /// Counters of the accepted commands.
    #[must_use]
    pub fn counts(&self) -> &WriteCounts {
        &self.shared.counts
    }

    /// Follows whether the stream is open: this node has its incarnation and can send commands.
    #[must_use]
    pub fn is_open(&self) -> watch::Receiver<bool> {
        self.shared.open.subscribe()
    }

    /// Whether batches are in flight, and none has been applied for longer than a client waits. They are resent until that ends.
    #[must_use]
    pub fn is_stuck(&self) -> bool {
        self.shared.is_stuck.load(Ordering::Relaxed)
    }

    /// Accepts no further commands. Accepted ones still get their response.
    pub fn close(&self) {
        self.shared.queue.lock().closed = true;
    }

    /// Takes the waiting commands in exchange for an empty list.
    fn swap_queue(&self, empty: &mut Vec<Queued>) {
        std::mem::swap(&mut self.shared.queue.lock().waiting, empty);
    }

    /// Accepts only the end of these connections from now on.
    fn cut_off(&self, fences: &BTreeSet<u64>) {
        self.shared.queue.lock().cut_off.extend(fences);
    }
}

impl Origin {
    /// The memory of the commands that wait to be packed, bytes.
    #[must_use]
    pub fn waiting_bytes(&self) -> usize {
        self.shared.room.used_bytes()
    }

    /// A batch of any origin was applied.
    pub fn on_batch(&self, outcome: BatchOutcome) {
        if outcome.id.node_id == self.shared.node_id {
            let _ = self.shared.notices.send(Notice::Batch(outcome));
        }
    }

    /// An origin was opened.
    pub fn on_origin_opened(&self, opened: OriginOpened) {
        if opened.node_id == self.shared.node_id {
            let _ = self.shared.notices.send(Notice::Opened(opened));
        }
    }

    /// The state was replaced by a snapshot.
    pub fn on_installed(&self, snapshot: &StateSnapshot) {
        let row = snapshot.origin(self.shared.node_id);
        let (incarnation, next_sequence) = row.map_or((0, 0), |row| (row.incarnation, row.next_sequence));
        let _ = self.shared.notices.send(Notice::Installed {
            incarnation,
            next_sequence,
        });
    }
}

impl Pending {
    /// Starts the stream: opens it with the next incarnation, then sends.
    pub fn start(self, replica: Arc<Replica>, peers: Peers, random: &Arc<dyn Random>, tasks: &Tasks) {
        self.origin.shared.replica.get_or_init(|| Arc::downgrade(&replica));
        let nonce = random.next_u64();
        let driver = Driver {
            leadership: replica.follow_leadership(),
            stream: Stream::new(
                self.origin.shared.node_id,
                nonce,
                Box::new(Arc::clone(&replica)),
                Arc::clone(&self.origin.shared.counts),
                self.origin.shared.telemetry.clone(),
            ),
            origin: self.origin,
            directory: replica.follow_directory(),
            replica,
            peers,
            arrived: Vec::new(),
            opening_since: None,
            unapplied_since: None,
            random: Arc::clone(random),
        };
        tasks.spawn("origin", driver.run(self.notices));
    }
}

struct Driver {
    origin: Origin,
    replica: Arc<Replica>,
    peers: Peers,
    random: Arc<dyn Random>,
    leadership: watch::Receiver<Leadership>,
    directory: watch::Receiver<Arc<Directory>>,
    stream: Stream,
    /// Empty. It keeps its memory, because a growing list would copy each command several times.
    arrived: Vec<Queued>,
    opening_since: Option<Instant>,
    /// Time since which batches are in flight, and none was applied.
    unapplied_since: Option<Instant>,
}

impl Driver {
    async fn run(mut self, mut notices: mpsc::UnboundedReceiver<Notice>) {
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut link: Option<watch::Receiver<u64>> = None;
        let mut received = Vec::new();
        let mut resend_at: Option<Instant> = None;
        let mut level = self.replica.follow_feature_level();
        self.on_leadership(&mut link);
        loop {
            let origin = self.origin.clone();
            let relinked = async {
                let changed = match link.as_mut() {
                    Some(epoch) => epoch.changed().await,
                    None => std::future::pending().await,
                };
                if changed.is_err() {
                    std::future::pending::<()>().await;
                }
            };
            let resend = async {
                match resend_at {
                    Some(at) => tokio::time::sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                count = notices.recv_many(&mut received, 1024) => {
                    if count == 0 {
                        return;
                    }
                    for notice in received.drain(..) {
                        if self.on_notice(notice) && resend_at.is_none() {
                            resend_at = Some(Instant::now() + RESEND_DELAY);
                        }
                    }
                }
                () = origin.shared.arrived.notified() => {}
                changed = self.leadership.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    self.on_leadership(&mut link);
                }
                Ok(()) = level.changed(), if !self.stream.is_open() => self.open(Instant::now()),
                () = relinked => self.resend(),
                () = resend => {
                    resend_at = None;
                    self.resend();
                }
                _ = tick.tick() => {
                    let now = Instant::now();
                    self.expire(now);
                    self.open(now);
                    self.judge_progress(now);
                    if self.stream.is_stalled(now, self.received_until(now), self.replica.stretched(STALL)) {
                        self.resend();
                    }
                }
            }
            gather::let_others_run(GATHER_ROUNDS).await;
            self.enqueue();
            self.send_new();
            self.origin.shared.counts.set_waiting(self.stream.waiting());
        }
    }

    /// Moves waiting commands into the stream, without the optional fields that members at the cluster's feature level cannot decode.
    fn enqueue(&mut self) {
        // Nothing is sent below the floor.
        let level = self.replica.feature_level().max(FeatureLevel::FLOOR);
        self.origin.swap_queue(&mut self.arrived);
        for queued in &mut self.arrived {
            queued.command.operation.lower_to(level);
        }
        self.stream.enqueue(self.arrived.drain(..));
        self.arrived.shrink_to(ARRIVED_KEPT_MAX);
    }

    /// Completes all commands whose deadline has passed.
    fn expire(&mut self, now: Instant) {
        // First, so that waiting commands are dropped together with the earlier ones of their connection.
        self.enqueue();
        let cut_off = self.stream.expire(now);
        if !cut_off.is_empty() {
            self.origin.cut_off(&cut_off);
            self.enqueue();
            self.stream.give_up_all_of(&cut_off);
        }
    }

    fn judge_progress(&mut self, now: Instant) {
        let has_batches = self.stream.in_flight().next().is_some();
        self.unapplied_since = self.unapplied_since.or(Some(now)).filter(|_| has_batches);
        let patience = self.origin.shared.write_timeout.max(STUCK_MIN);
        let is_stuck = self.unapplied_since.is_some_and(|since| now > since + patience);
        self.origin.shared.is_stuck.store(is_stuck, Ordering::Relaxed);
    }

    /// Handles a notice; returns whether the stream must be resent.
    fn on_notice(&mut self, notice: Notice) -> bool {
        match notice {
            Notice::Batch(outcome) => {
                self.unapplied_since = None;
                self.origin.shared.is_stuck.store(false, Ordering::Relaxed);
                self.stream.on_outcome(outcome)
            }
            Notice::Opened(opened) => {
                if self.stream.on_opened(&opened) {
                    tracing::info!(incarnation = opened.incarnation, "origin opened");
                    self.origin.shared.open.send_replace(true);
                }
                false
            }
            Notice::Installed {
                incarnation,
                next_sequence,
            } => {
                self.stream.on_installed(incarnation, next_sequence);
                true
            }
            Notice::Rejected => true,
        }
    }

    fn on_leadership(&mut self, link: &mut Option<watch::Receiver<u64>>) {
        let leader = self.leadership.borrow_and_update().leader;
        *link = leader
            .filter(|leader| *leader != self.replica.node_id())
            .map(|leader| self.peers.link_epoch(leader, Channel::Origin));
        if let Some(link) = link.as_mut() {
            link.mark_unchanged();
        }
        self.opening_since = None;
        self.open(Instant::now());
        self.resend();
    }

    /// Requests the leader to open the stream, if it is not open and no request is pending.
    fn open(&mut self, now: Instant) {
        if self.stream.is_open() || self.replica.is_below_floor() {
            return;
        }
        if self.stream.is_fenced() {
            // Another process has used this node's id: the outcome of unfinished commands is unknown, and this process
            // opens the stream again.
            self.origin.shared.open.send_replace(false);
            self.stream.reopen(self.random.next_u64());
        }
        let timeout = self.replica.stretched(OPEN_TIMEOUT);
        if self.opening_since.is_some_and(|since| now < since + timeout) {
            return;
        }
        let Some(leader) = self.leadership.borrow().leader else {
            return;
        };
        // A node with an origin counts as one that has had data. The next tick tries again.
        if !self.replica.has_data() {
            return;
        }
        self.opening_since = Some(now);
        let (node_id, nonce) = (self.replica.node_id(), self.stream.nonce());
        if leader == node_id {
            self.replica.submit(Submission::OpenOrigin { node_id, nonce });
            return;
        }
        let peers = self.peers.clone();
        tasks::spawn(async move {
            // Without a response the next tick repeats the request.
            let _ = OPEN_ORIGIN.send(&peers, leader, &nonce, timeout).await;
        });
    }

    fn send_new(&mut self) {
        let Leadership {
            term,
            leader: Some(leader),
        } = *self.leadership.borrow()
        else {
            return;
        };
        let (now, log_now_us) = (Instant::now(), self.replica.log_time_us());
        // Read before the authorization: if the rules change in between, the batch goes back.
        let rules = self.directory.borrow().revoked();
        while let Some(batch) = self.stream.next_batch(now, log_now_us, rules) {
            if !self.hand_over(leader, term, batch) {
                break;
            }
            self.stream.mark_newest_handed();
        }
    }

    fn resend(&mut self) {
        let Leadership {
            term,
            leader: Some(leader),
        } = *self.leadership.borrow()
        else {
            return;
        };
        let mut sent = 0;
        for batch in self.stream.in_flight() {
            if !self.hand_over(leader, term, batch) {
                break;
            }
            sent += 1;
        }
        if sent > 0 {
            tracing::debug!(leader, sent, "sent the batches in flight again");
        }
        self.stream.mark_oldest_handed(sent);
        self.stream.mark_sent(Instant::now());
    }

    /// The leader has received all batches that were sent before this time.
    fn received_until(&self, now: Instant) -> Option<Instant> {
        match self.leadership.borrow().leader? {
            leader if leader == self.replica.node_id() => Some(now),
            leader => self.peers.received_until(leader, Channel::Origin),
        }
    }

    fn hand_over(&self, leader: NodeId, term: u64, batch: Bytes) -> bool {
        let from = self.replica.node_id();
        if leader == from {
            self.replica.submit(Submission::Batch { from, term, batch });
            return true;
        }
        self.peers
            .send(leader, Channel::Origin, BATCH, encode_batch(term, &batch))
    }
}
