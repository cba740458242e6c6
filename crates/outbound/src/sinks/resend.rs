//! Sends values again to a broker that may have lost them. Small batches of the [`Repetition`] alternate with those of the offset.

use std::time::Duration;

use banyan_api::sink::{GapReason, SinkGap, SinkMode};
use banyan_core::dead_letter::LetterOwner;
use banyan_core::position::MessagePosition;
use banyan_core::state::StateSnapshot;
use banyan_core::topic::TopicName;
use banyan_runtime::blocking;
use banyan_service::jobs::sinks::{Item, ItemKey, Repetition};
use tokio::time::Instant;

use super::broker::LeftOut;
use super::runner::{Result, SinkRunner};
use super::target::{Blame, Target, TargetError};
use crate::connection::of_cluster;
use crate::link::Session;

/// The time for which a batch may delay new messages. Its size follows.
const BATCH_TIME: Duration = Duration::from_millis(500);
/// A batch may always have this size, since a long round trip alone is no reason for smaller ones, bytes.
const BYTES_MIN: usize = 2_048;
/// The number of connections that one value may end before it counts as refused.
const FAILURES_MAX: u32 = 3;
/// The time for which the repetition waits while the broker accepts nothing. After it, the first value may be the cause.
const PATIENCE: Duration = Duration::from_secs(240);
/// After so many refused values, the sink repeats no others.
const REFUSED_MAX: usize = 64;
/// The most nodes of another Banyan that a sink recognises.
const RUNS_MAX: usize = 16;

/// The facts about a new connection to a broker.
#[derive(Debug, Clone, Copy)]
pub(super) struct Connected {
    peer: Option<u64>,
    /// Changes when a node of another Banyan starts. No cluster returns to an earlier state while one of its nodes runs.
    run: Option<u64>,
    can_retain: bool,
    /// The last item that an earlier connection has delivered, of a batch that has failed.
    acknowledged: Option<ItemKey>,
}

impl Connected {
    pub(super) fn new(session: &Session, acknowledged: Option<ItemKey>) -> Self {
        Self {
            peer: session.peer,
            run: session.peer_start(),
            can_retain: session.ack.retain_available != Some(false),
            acknowledged,
        }
    }
}

/// The size of the next batch of a repetition.
#[derive(Default)]
pub(super) struct ResendSize {
    /// Bytes; one item fits always.
    bytes: usize,
    /// The first item of the last batches that have failed, and the number of those in which it was alone.
    failing: Option<(ItemKey, u32)>,
    /// Whether the broker of the connection stores no values.
    lacks_retain: bool,
    /// Whether it has no timestamps, so that a repeated deletion could remove a newer value of another client.
    lacks_timestamps: bool,
    /// Whether it has accepted a message since the connection began, or since a value has begun to fail.
    has_accepted: bool,
    /// Since when it refuses values and accepts nothing.
    refusing_since: Option<Instant>,
}

impl SinkRunner<'_> {
    fn resends(&self) -> bool {
        let settings = &self.definition.settings;
        let link = settings.mqtt.as_ref();
        (settings.mode == SinkMode::State || link.is_some_and(|link| link.resend_values))
            && !link.is_some_and(|link| link.clear_retain)
    }

    /// Begins a repetition if the last request has made a connection, unless the broker provably has all values.
    pub(super) fn note_connection(&mut self) {
        let broker = self.target.as_mut().and_then(Target::broker);
        let Some(connected) = broker.and_then(|broker| broker.connected.take()) else {
            return;
        };
        (self.resend.bytes, self.resend.lacks_retain) = (0, !connected.can_retain);
        self.resend.lacks_timestamps = connected.peer.is_none();
        self.resend.has_accepted &= self.resend.failing.is_some();
        let (offset, resends) = (self.offset(), self.resends());
        let acknowledged = connected.acknowledged.map(ItemKey::position);
        let sent = offset.position().max(acknowledged.unwrap_or_default());
        let is_replaced = self.reporter.with(|report| {
            let state = &mut report.convergence;
            let is_replaced = state.peer.zip(connected.peer).is_some_and(|(old, new)| old != new);
            state.peer = connected.peer.or(state.peer);
            if !resends {
                state.runs.clear();
            } else if !connected.run.is_some_and(|run| state.runs.contains(&run)) {
                state.repetition = Repetition::begin(state.repetition, sent);
                state.runs.extend(connected.run);
                state.runs.drain(..state.runs.len().saturating_sub(RUNS_MAX));
            }
            is_replaced
        });
        if is_replaced && !resends && offset.confirmed != ItemKey::default() {
            self.note_gap(ItemKey::default().gap_through(offset.confirmed, GapReason::Target));
        }
    }

    /// Adapts the repetition to the `items` that the broker has just confirmed.
    pub(super) fn note_markers(&mut self, items: &[Item]) {
        self.resend.has_accepted |= items.iter().any(|item| item.message().is_some());
        let has = |kind| items.iter().any(|item| item.kind() == kind);
        if !self.resends() || !self.target.as_ref().is_some_and(Target::is_broker) {
            return;
        }
        self.reporter.with(|report| {
            let repetition = &mut report.convergence.repetition;
            if has("reset") {
                *repetition = None;
            } else if has("gap") && report.replacing.is_none() {
                // The dropped messages may include current values.
                *repetition = Repetition::begin(*repetition, report.offset.position());
            }
        });
    }

    /// Sends one batch of the repetition. Returns whether more is ready.
    pub(super) async fn resend_values(&mut self) -> Result<bool> {
        let state = self.reporter.with(|report| report.convergence.clone());
        let Some(repetition) = state.repetition else {
            return Ok(false);
        };
        if !self.resends() || self.resend.lacks_retain || state.refused.len() >= REFUSED_MAX {
            self.reporter.with(|report| report.convergence.repetition = None);
            return Ok(false);
        }
        let (snapshot, (after, through)) = (self.job.node.snapshot(), repetition.range());
        let through = through.min(self.offset().position());
        if !self.job.is_valid_in(&snapshot) || snapshot.revision < through.revision || through <= after {
            return Ok(false);
        }
        let items_max = self.resend.failing.map_or(self.definition.batch_items_max(), |_| 1);
        let (limits, now_us) = ((items_max, self.resend.bytes), self.job.node.log_time_us());
        let with_deletions = state.peer.is_some() && !self.resend.lacks_timestamps;
        let read = blocking::read(true, || {
            self.reader
                .values(&snapshot, (after, through), limits, with_deletions, now_us)
        });
        let (mut items, next) = read.map_err(|error| TargetError::new(of_cluster(error)))?;
        items.retain(|item| {
            item.key
                .is_some_and(|key| !state.refused.contains(&key) && !self.has_letter(&snapshot, key.position()))
        });
        drop(snapshot);
        if !items.is_empty() && !self.send_again(&items).await? {
            return Ok(true);
        }
        self.reporter.with(|report| {
            let repetition = &mut report.convergence.repetition;
            *repetition = repetition.and_then(|repetition| repetition.pass(next));
        });
        Ok(true)
    }

    /// Whether the sink has given up the message at `position`.
    fn has_letter(&self, snapshot: &StateSnapshot, position: MessagePosition) -> bool {
        let owner = LetterOwner::Sink(self.job.name.clone());
        let subtree = owner.subtree(self.definition.settings.dead_letters.as_deref());
        let exists = |topic| {
            matches!(
                blocking::read(snapshot.may_block(), || snapshot.get(&topic)),
                Ok(Some(_))
            )
        };
        TopicName::parse(&format!("{subtree}/{position}")).is_ok_and(exists)
    }

    /// Returns whether the repetition may pass `items`.
    async fn send_again(&mut self, items: &[Item]) -> Result<bool> {
        let (begun, first) = (Instant::now(), items.first().and_then(|item| item.key));
        // Without a key, a message has no number for another Banyan, and is not among the acknowledged ones of the offset.
        let repeated = Vec::from_iter(items.iter().map(|item| Item {
            key: None,
            is_resent: true,
            ..item.clone()
        }));
        let Err(error) = self.send(self.offset().confirmed, &repeated).await else {
            let bytes = items.iter().map(Item::bytes).sum::<usize>();
            let fitting = bytes as f64 * (BATCH_TIME.as_secs_f64() / begun.elapsed().as_secs_f64()).min(4.0);
            (self.resend.bytes, self.resend.failing) = ((fitting as usize).max(BYTES_MIN), None);
            (self.resend.has_accepted, self.resend.refusing_since) = (true, None);
            let left_out = self.target.as_ref().and_then(Target::left_out);
            let count = items.len() as u64 - left_out.map_or(0, LeftOut::unlogged_count);
            self.update(|progress| progress.resent += count);
            return Ok(true);
        };
        let Some(key) = first.filter(|_| error.blame != Blame::Connection) else {
            return Err(error);
        };
        // The broker may refuse everything, as after a withdrawn right.
        if error.blame != Blame::Content
            && !self.resend.has_accepted
            && self.resend.refusing_since.get_or_insert(begun).elapsed() < PATIENCE
        {
            return Err(error);
        }
        let former = self.resend.failing.filter(|(other, _)| *other == key);
        let count = former.map_or(0, |(_, count)| count) + u32::from(items.len() == 1);
        self.resend.failing = Some((key, count));
        if count < if error.is_refusal() { 1 } else { FAILURES_MAX } {
            return if error.is_refusal() { Ok(false) } else { Err(error) };
        }
        let topic = items
            .first()
            .and_then(Item::message)
            .map(|value| value.topic().as_str());
        tracing::warn!(
            sink = self.job.name,
            topic,
            error = error.text,
            "broker refused a resent value"
        );
        self.resend.failing = None;
        self.reporter.with(|report| report.convergence.refused.push(key));
        self.note_gap(SinkGap {
            from: key.revision,
            through: key.revision,
            reason: GapReason::Refused,
        });
        Ok(true)
    }
}
