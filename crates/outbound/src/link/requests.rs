//! The packets of a connection that await an answer, and the times at which the connection pings or counts as lost.
//!
//! A write returns once the system has the bytes, long before a thin line has carried them. So the oldest request also gets the time
//! that the slowest line needs for the unanswered bytes up to its end.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tokio::time::Instant;

/// Time for an answer, from the last byte that has moved.
const ANSWER_TIME: Duration = Duration::from_secs(30);
/// Further time for a message, in which its sink finds out whether the broker ignores just that one.
const PUBLISH_TIME: Duration = Duration::from_secs(10);
/// The slowest line, bytes per second.
const RATE_MIN: u64 = 1_000;

pub(super) struct Request {
    /// The member that gets the answer; `None` for the connection itself.
    pub(super) member: Option<u64>,
    /// The packet identifier that the member has chosen.
    pub(super) packet_id: u16,
    pub(super) is_publish: bool,
    /// The filters of an UNSUBSCRIBE.
    pub(super) filters: Vec<String>,
    /// The number of bytes of the connection up to the end of the packet.
    pub(super) end: u64,
    pub(super) at: Instant,
}

pub(super) struct Requests {
    /// By the packet identifier on the wire.
    numbered: BTreeMap<u16, Request>,
    pings: VecDeque<Request>,
    /// The number of unacknowledged PUBLISH packets.
    pub(super) publish_count: usize,
    next_id: u16,
    keep_alive: Duration,
    /// The end of the last request that was answered.
    answered: u64,
    /// The first ping whose answer has overtaken that of an earlier request: its end, and the time of the answer.
    overtaken: Option<(u64, Instant)>,
    pinged_at: Instant,
    pub(super) written_at: Instant,
    pub(super) read_at: Instant,
}

impl Requests {
    pub(super) fn new(keep_alive_s: u16) -> Self {
        let now = Instant::now();
        Self {
            numbered: BTreeMap::new(),
            pings: VecDeque::new(),
            publish_count: 0,
            next_id: 0,
            keep_alive: Duration::from_secs(keep_alive_s.into()),
            answered: 0,
            overtaken: None,
            pinged_at: now,
            written_at: now,
            read_at: now,
        }
    }

    /// `wanted`, or another identifier if that is in use.
    pub(super) fn free_id(&mut self, mut wanted: u16) -> u16 {
        while wanted == 0 || self.numbered.contains_key(&wanted) {
            self.next_id = self.next_id.wrapping_sub(1);
            wanted = self.next_id;
        }
        wanted
    }

    /// Without `wire_id`, the request is a ping.
    pub(super) fn add(&mut self, wire_id: Option<u16>, request: Request) {
        self.publish_count += usize::from(request.is_publish);
        match wire_id {
            Some(wire_id) => drop(self.numbered.insert(wire_id, request)),
            None => self.pings.push_back(request),
        }
    }

    /// Removes the request that the broker has answered.
    pub(super) fn answer(&mut self, wire_id: Option<u16>) -> Option<Request> {
        let request = match wire_id {
            Some(wire_id) => self.numbered.remove(&wire_id)?,
            None => self.pings.pop_front()?,
        };
        self.publish_count -= usize::from(request.is_publish);
        self.answered = self.answered.max(request.end);
        self.overtaken.take_if(|(end, _)| request.end < *end);
        if wire_id.is_none() && self.numbered.values().any(|other| other.end < request.end) {
            self.overtaken.get_or_insert((request.end, Instant::now()));
        }
        Some(request)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Request> {
        self.numbered.values().chain(&self.pings)
    }

    fn oldest(&self) -> Option<&Request> {
        self.all().min_by_key(|request| request.end)
    }

    /// Whether the answers for `member` may wait behind bytes that are arriving, or behind the request of another member.
    pub(super) fn are_held_up(&self, member: u64) -> bool {
        let is_of_other = |oldest: &Request| oldest.member.is_some_and(|other| other != member);
        self.read_at.elapsed() < ANSWER_TIME || self.oldest().is_some_and(is_of_other)
    }

    /// A ping is due after a Keep Alive in which nothing was written, or in which a request has had no answer.
    pub(super) fn ping_at(&self) -> Instant {
        let since = self.oldest().map_or(self.written_at, |oldest| oldest.at);
        since.min(self.written_at).max(self.pinged_at) + self.keep_alive
    }

    /// Whether a ping is due, which the caller then sends.
    pub(super) fn take_ping(&mut self) -> bool {
        let is_due = Instant::now() >= self.ping_at();
        if is_due {
            self.pinged_at = Instant::now();
        }
        is_due
    }

    /// # Errors
    /// An answer is overdue.
    pub(super) fn check(&self) -> Result<(), String> {
        let Some(oldest) = self.oldest() else {
            return Ok(());
        };
        let transfer = Duration::from_secs(oldest.end.saturating_sub(self.answered) / RATE_MIN);
        let moved_at = oldest.at.max(self.read_at) + transfer;
        let since = self.overtaken.map_or(moved_at, |(_, at)| at);
        let time = ANSWER_TIME + PUBLISH_TIME * u32::from(oldest.is_publish);
        match Instant::now() < since + time {
            true => Ok(()),
            false => Err(format!("no answer within {} s; check the network", time.as_secs())),
        }
    }
}
