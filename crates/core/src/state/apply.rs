//! Applying log entries.

use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;

use super::rows::is_interruption_forced;
use super::write::{Author, writer};
use super::{
    AppliedId, Assigned, BatchOutcome, Change, Closed, DeliveryOutcomes, Disposition, OriginOpened, Outcome, Retention,
    State, invariants,
};
use crate::command::{Batch, BatchId, Command, Entry, Item, Operation, Sender};
use crate::feature::{FeatureLevel, UnknownLevel};
use crate::keyspace::FormatError;
use crate::keyspace::job::lapse::LapseKind;
use crate::limits::SESSION_CHUNK_MAX;
use crate::planted::{Bug, planted};
use crate::position::MessagePosition;
use crate::store::StoreError;
use crate::topic::TopicName;
use crate::wire::DecodeError;

/// The results of applying an entry.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Applied {
    /// Changes and events, in the order of (revision, ordinal).
    pub changes: Vec<Change>,
    /// The outcome of each batch, in order.
    pub batches: Vec<BatchOutcome>,
    /// Origins that were opened, in order.
    pub origins: Vec<OriginOpened>,
    /// Connections that were ended, in order.
    pub closed: Vec<Closed>,
    /// The fences of connections that have reported their end after a takeover, with their
    /// [`sent_through`](crate::command::Disconnect::sent_through).
    pub departed: Vec<(u64, Option<MessagePosition>)>,
    /// Assigned messages of shared subscriptions with their receivers, in order.
    pub assigned: Vec<Assigned>,
    /// The topics of new dead letters, which are among the changes.
    pub dead_letters: Vec<TopicName>,
    /// The messages that were delivered, given up or dropped.
    pub delivery_outcomes: DeliveryOutcomes,
}

/// A committed entry cannot be applied. The node must stop, because the entry is partly applied.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ApplyError {
    /// The entry is malformed. Every node gets the same error. Leaders refuse such commands before they reach the log.
    #[error("committed entry is corrupt: {0}")]
    Corrupt(#[from] DecodeError),
    /// The cluster has a feature level that this program does not support.
    #[error(transparent)]
    Level(#[from] UnknownLevel),
    /// Stored data is malformed.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// The store could not be read.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl State {
    /// Applies a committed entry. Log time becomes the maximum of its current value and the entry's time, unless the entry resets it.
    ///
    /// The fields of changes are slices of `entry`, except records, which are copies.
    ///
    /// # Errors
    /// Any error is final: the state must not be used afterwards.
    ///
    /// # Panics
    /// If `id` is not the log index after the last applied one (0 for the first), or the entry breaks an invariant.
    pub fn apply(&mut self, id: AppliedId, entry: &Bytes) -> Result<Applied, ApplyError> {
        let mut before = self.position();
        self.rows.advance(id);
        let entry = Entry::parse(entry.clone())?;
        self.rows.set_log_time_us(self.rows.log_time_us().max(entry.time_us()));
        self.restart_revisions();
        self.consumers.begin_entry();
        let mut applied = Applied::default();
        for item in entry.items() {
            self.rows.begin_item();
            match item? {
                Item::Batch(bytes) => self.apply_batch(&Batch::parse(bytes)?, &mut applied)?,
                Item::OpenOrigin { node_id, nonce } => {
                    // The node was removed from the cluster but has not learned of it yet.
                    if self.cluster.members().is_gone(node_id) {
                        continue;
                    }
                    if self
                        .cluster
                        .origins()
                        .get(&node_id)
                        .is_none_or(|row| row.nonce != nonce)
                    {
                        self.consumers.begin_epoch_of_sinks(&mut self.rows, nonce);
                    }
                    let opened = self.cluster.open_origin(&mut self.rows, node_id, nonce);
                    applied.origins.push(opened);
                    // If there are more, `EndDue` ends the rest.
                    writer!(self).end_former_life(&self.cluster, node_id, SESSION_CHUNK_MAX, &mut applied)?;
                }
                Item::Expire { limit } => {
                    let from = applied.changes.len();
                    writer!(self).expire(limit, &mut applied.changes)?;
                    self.consumers
                        .published(&mut self.rows, &applied.changes[from..], &mut applied.assigned)?;
                }
                Item::Compact { limit } => self.topics.compact(&mut self.rows, limit, |rows, topics, stored| {
                    self.sync.revise_deleted(rows, topics, &mut self.subtrees, stored)
                })?,
                Item::Trim {
                    limit,
                    keep_bytes,
                    keep_us,
                } => self
                    .consumers
                    .trim(&mut self.rows, limit, Retention { keep_bytes, keep_us })?,
                Item::EndDue { limit } => writer!(self).end_due(&self.cluster, limit, &mut applied)?,
                Item::LoseNode {
                    node_id,
                    through_fence,
                    limit,
                } => writer!(self).lose_node(node_id, through_fence, limit, &mut applied)?,
                Item::Assign { limit } => {
                    writer!(self).end_pauses(&mut applied)?;
                    self.consumers.end_idle_groups(&mut self.rows)?;
                    self.consumers.assign(&mut self.rows, limit, &mut applied.assigned)?;
                }
                Item::DropReceipts { limit } => self.receipts.drop_receipts(&mut self.rows, limit)?,
                Item::TendDatabases => self.sync.tend(&mut writer!(self), &mut applied)?,
                Item::TrimHistories => self.histories.trim(&mut self.rows)?,
                Item::SweepPresence => writer!(self).sweep_presence(&mut applied)?,
                Item::IndexNames => self.topics.index_names(&mut self.rows)?,
                Item::CountQuotas => self.subtrees.count_quotas(&mut self.rows)?,
                Item::Resume { contact_until_us } => {
                    (self.jobs).resume(&mut self.rows, contact_until_us.max(before.log_time_us));
                }
                Item::Refuse => self.jobs.begin_refusal(&mut self.rows),
                Item::Jump { from_us } => self.jobs.end_lapse(&mut self.rows, LapseKind::Jump, from_us),
                Item::ResetTime => {
                    self.reset_time(entry.time_us(), before.log_time_us);
                    before.log_time_us = entry.time_us();
                }
                Item::RaiseLevel(level) => {
                    level.check(FeatureLevel::KNOWN)?;
                    let former = self.rows.level();
                    self.rows.raise_level(level);
                    self.migrate_from(former)?;
                }
                Item::MemberChange(change) => self.cluster.change_members(&mut writer!(self), &change, &mut applied)?,
            }
            self.consumers.serve_groups(&mut self.rows, &mut applied.assigned)?;
        }
        self.sync
            .release_surplus(&mut self.rows, &self.topics, &mut self.subtrees, &applied.changes)?;
        applied.delivery_outcomes = self.consumers.end_entry(&mut self.rows)?;
        self.histories.end_entry(&mut self.rows)?;
        self.subtrees.end_entry(&mut self.rows)?;
        self.topics.end_entry();
        invariants::assert_entry(&before, &self.position(), &applied);
        Ok(applied)
    }

    /// Skips a blank entry, which Raft itself appended.
    ///
    /// # Panics
    /// As [`apply`](Self::apply).
    pub fn apply_blank(&mut self, id: AppliedId) {
        self.rows.advance(id);
    }

    /// Applies an entry that sets the membership, in the encoding of the consensus library's adapter.
    ///
    /// # Panics
    /// As [`apply`](Self::apply).
    pub fn set_membership(&mut self, id: AppliedId, encoded: Bytes) {
        self.rows.advance(id);
        self.cluster.set_membership(encoded);
    }

    fn apply_batch(&mut self, batch: &Batch, applied: &mut Applied) -> Result<(), ApplyError> {
        let disposition = match self.cluster.take_batch(&mut self.rows, batch.id()) {
            Err(disposition) => disposition,
            // The sequence advances, so that later batches are accepted.
            Ok(first) if self.rows.log_time_us() > batch.deadline_us() => {
                self.apply_commands(batch, first, applied, Self::refuse_late)?
            }
            Ok(first) if batch.rules() < self.access.directory().revoked() && !planted(Bug::P56) => {
                Disposition::Taken(vec![Outcome::Reauthorize; batch.count().saturating_sub(first)])
            }
            Ok(first) => {
                self.topics.preload(&self.rows, batch);
                applied.changes.reserve(batch.count());
                self.apply_commands(batch, first, applied, |state, command, id, applied| {
                    let outcome = state.apply_command(command, id, applied)?;
                    state.consumers.serve_groups(&mut state.rows, &mut applied.assigned)?;
                    Ok(outcome)
                })?
            }
        };
        applied.batches.push(BatchOutcome {
            id: batch.id(),
            disposition,
        });
        Ok(())
    }

    /// Calls `apply` for the commands of `batch` from the index `first` on, as far as the entry has room.
    fn apply_commands(
        &mut self,
        batch: &Batch,
        first: usize,
        applied: &mut Applied,
        apply: impl Fn(&mut Self, Command, BatchId, &mut Applied) -> Result<Outcome, ApplyError>,
    ) -> Result<Disposition, ApplyError> {
        // The origin matches outcomes to its clients by their order.
        let mut outcomes = Vec::with_capacity(batch.count());
        for (index, command) in batch.commands().enumerate().skip(first) {
            let command = command?;
            if self.rows.is_batch_full(&command.operation)
                || is_interruption_forced(self.rows.level(), self.rows.log_time_us(), index)
            {
                self.cluster.interrupt_batch(&mut self.rows, batch.id(), index);
                let left_count = batch.count() - index;
                return Ok(Disposition::Interrupted { outcomes, left_count });
            }
            self.rows.begin_command();
            outcomes.push(apply(self, command, batch.id(), applied)?);
        }
        Ok(Disposition::Taken(outcomes))
    }

    /// Refuses a command of a batch that arrived after its deadline. Later commands of the same clients may be in
    /// time but must not overtake the refused ones. So these connections accept only their own end, which is never too
    /// late.
    fn refuse_late(&mut self, command: Command, batch: BatchId, applied: &mut Applied) -> Result<Outcome, ApplyError> {
        if matches!(command.operation, Operation::Disconnect(_)) {
            return self.apply_command(command, batch, applied);
        }
        if let Some(Sender { fence, .. }) = command.sender {
            self.consumers.take_no_more(&mut self.rows, fence, applied)?;
        }
        Ok(Outcome::TooLate)
    }

    fn apply_command(
        &mut self,
        command: Command,
        batch: BatchId,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        let Command { sender, operation, key } = command;
        let Some(key) = key else {
            return self.apply_operation(sender, operation, batch, applied);
        };
        let receipt = match self.receipts.look_up(&mut self.rows, &key)? {
            ControlFlow::Break(outcome) => return Ok(outcome),
            ControlFlow::Continue(receipt) => receipt,
        };
        let outcome = self.apply_operation(sender, operation, batch, applied)?;
        self.receipts.store(&mut self.rows, &key, receipt, &outcome)?;
        Ok(outcome)
    }

    pub(super) fn apply_operation(
        &mut self,
        sender: Option<Sender>,
        operation: Operation,
        batch: BatchId,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        let Some(Sender { fence, packet_id }) = sender else {
            return match operation {
                Operation::Connect(connect) => writer!(self).connect(&connect, batch, applied),
                Operation::CaughtUp(caught_up) => self.consumers.caught_up(&mut self.rows, &caught_up),
                Operation::Delivered(delivered) => writer!(self).delivered(delivered, applied),
                Operation::Kick(kick) => writer!(self).kick(&kick, applied),
                Operation::Shed(shed) => writer!(self).shed(&shed, applied),
                Operation::Security(change) => {
                    let former = Arc::clone(self.access.directory());
                    let outcome = self.access.change_security(&mut self.rows, &change);
                    let directories = [&*former, &**self.access.directory()];
                    self.consumers
                        .move_presence(&mut self.rows, &change.change, directories);
                    Ok(outcome)
                }
                Operation::SetDefaults(set) => Ok(self.subtrees.set_defaults(&mut self.rows, set)),
                Operation::SetQuota(set) => self.subtrees.set_quota(&mut self.rows, set),
                Operation::SetKeep(set) => Ok(self.subtrees.set_keep(&mut self.rows, *set)),
                Operation::Withdraw(withdraw) => writer!(self).withdraw_values(*withdraw, applied),
                Operation::CountUnstored(unstored) => {
                    for (name, (count, last_topic)) in &unstored.rules {
                        self.subtrees.count_unstored(name, *count, last_topic);
                    }
                    self.consumers.count_unstored(&mut self.rows, &unstored);
                    Ok(Outcome::Done)
                }
                Operation::ChangeView(change) => Ok(self.views.change_view(&mut self.rows, change)),
                Operation::ChangeHistory(change) => {
                    Ok(self.histories.change_history(&mut self.rows, &mut self.topics, change))
                }
                Operation::EraseHistory(erase) => Ok(self.histories.erase(&mut self.rows, &erase)),
                Operation::CancelPending(cancel) => {
                    let revision = self.rows.next_revision();
                    self.consumers.cancel_letters(&mut self.rows, &cancel.0);
                    self.jobs.cancel_transitions(&mut self.rows, &cancel.0);
                    Ok(Outcome::Applied {
                        revision,
                        created: false,
                    })
                }
                Operation::SetPresence(set) => writer!(self).set_presence(set, applied),
                Operation::ChangeGroup(change) => writer!(self).change_group(*change, applied),
                Operation::ChangeSink(change) => writer!(self).change_sink(*change, applied),
                Operation::ChangeSource(change) => self.jobs.change_source(&mut self.rows, *change),
                Operation::Import(import) => self.jobs.import(&mut writer!(self), *import, applied),
                Operation::ChangeAlert(change) => Ok(self.jobs.change_alert(&mut self.rows, *change)),
                Operation::Transitions(alert) => self.jobs.apply_transitions(&mut writer!(self), *alert, applied),
                Operation::RetryLetters(retry) => writer!(self).retry_letters(&retry, applied),
                Operation::Sync(sync) => self
                    .sync
                    .change_sync(&mut self.jobs, &mut writer!(self), *sync, applied),
                write => writer!(self).publish_message(write, applied),
            };
        };
        let Some(client_id) = self.consumers.sessions().client_of(fence) else {
            if let Operation::Disconnect(disconnect) = operation {
                applied.departed.push((fence, disconnect.sent_through));
            }
            return Ok(Outcome::Fenced);
        };
        let client_id = client_id.clone();
        if self.consumers.sessions().is_late(fence) && !matches!(operation, Operation::Disconnect(_)) {
            return Ok(Outcome::TooLate);
        }
        match (operation, packet_id) {
            (Operation::Disconnect(disconnect), _) => writer!(self).disconnect(&client_id, disconnect, applied),
            (Operation::Redirect(redirect), _) => Ok(self.consumers.redirect(&client_id, redirect)),
            (Operation::Subscribe(subscribe), _) => self.consumers.subscribe(&mut self.rows, &client_id, &subscribe),
            (Operation::Unsubscribe(unsubscribe), _) => {
                self.consumers.unsubscribe(&mut self.rows, &client_id, &unsubscribe)
            }
            (Operation::Release(release), _) => self.consumers.release_inbound(&mut self.rows, &client_id, release),
            (Operation::Progress(progress), _) => writer!(self).progress(&client_id, &progress, applied),
            (write, packet_id) => writer!(self).by_author(Author::Connection(fence), |writer| match packet_id {
                Some(packet_id) => writer.receive(&client_id, packet_id, write, applied),
                None => writer.publish_message(write, applied),
            }),
        }
    }
}
