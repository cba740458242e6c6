//! The replays of one connection: one is being sent, the others wait for their position in the outbox.

use std::collections::{BTreeMap, BTreeSet};

use banyan_budget::Memory;
use banyan_core::topic::TopicFilter;
use banyan_security::Access;
use tokio::time::Instant;

use crate::pace::ReplayPace;
use crate::replay::Replay;

/// The unfinished replays.
pub(crate) struct Replays {
    /// Replays whose position in the outbox has not been reached, by number.
    waiting: BTreeMap<u64, Box<Replay>>,
    last_number: u64,
    /// The replay that is being sent. The outbox waits for it.
    pub(crate) current: Option<Box<Replay>>,
    pace: ReplayPace,
}

impl Replays {
    /// Without replays; `rate_max` is the limit of their rate, bytes per second, 0 for none.
    pub(crate) fn new(rate_max: u64) -> Self {
        Self {
            waiting: BTreeMap::new(),
            last_number: 0,
            current: None,
            pace: ReplayPace::new(rate_max),
        }
    }

    /// Adds replays that have positions in the outbox already.
    pub(crate) fn resume(&mut self, replays: BTreeMap<u64, Replay>) {
        self.last_number = replays.last_key_value().map_or(0, |(number, _)| *number);
        let boxed = replays.into_iter().map(|(number, replay)| (number, Box::new(replay)));
        self.waiting = boxed.collect();
    }

    /// Number of unfinished replays.
    pub(crate) fn count(&self) -> usize {
        self.waiting.len() + usize::from(self.current.is_some())
    }

    /// Returns a number for a new replay.
    pub(crate) fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    /// Sends `replay` when the outbox reaches the item `number`.
    pub(crate) fn insert(&mut self, number: u64, replay: Box<Replay>) {
        self.waiting.insert(number, replay);
    }

    /// The outbox has reached the item `number`.
    pub(crate) fn start(&mut self, number: u64) {
        self.current = self.waiting.remove(&number);
    }

    /// Stops sending messages for `filters`.
    pub(crate) fn stop(&mut self, filters: &BTreeSet<TopicFilter>) {
        self.all().for_each(|replay| replay.unsubscribe(filters));
    }

    /// Applies other rules to what is still to be read.
    pub(crate) fn narrow(&mut self, access: &Access) {
        self.all().for_each(|replay| replay.narrow(access));
    }

    /// Drops snapshots that were not read for the duration of their lease, or whose `memory` the node needs.
    pub(crate) fn end_leases(&mut self, now: Instant, memory: &Memory) {
        self.all().for_each(|replay| replay.end_lease(now, memory));
    }

    fn all(&mut self) -> impl Iterator<Item = &mut Replay> {
        let all = self.waiting.values_mut().chain(&mut self.current);
        all.map(|replay| &mut **replay)
    }

    /// When a lease must be checked, or the rate allows to continue.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let all = self.waiting.values().chain(&self.current);
        let leases = all.filter_map(|replay| replay.lease_check());
        leases.chain(self.pace.deadline()).min()
    }

    /// Whether the rate allows to send more now.
    pub(crate) fn may_send(&mut self) -> bool {
        !self.pace.is_limited() || self.pace.may_send(Instant::now())
    }

    /// Counts `bytes` that were sent.
    pub(crate) fn sent(&mut self, bytes: usize) {
        if self.pace.is_limited() {
            self.pace.sent(bytes, Instant::now());
        }
    }

    /// Clears the deadline of the rate: no messages are waiting for it.
    pub(crate) fn rest(&mut self) {
        self.pace.rest();
        if self.waiting.is_empty() {
            // An emptied map still owns a node.
            self.waiting = BTreeMap::new();
        }
    }
}
