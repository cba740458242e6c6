//! Entries that the leader writes on its own as time passes: expiry, retention and lost nodes.
//!
//! The leader publishes wills, ends sessions that are due, drops messages that no session waits for, serves shared subscriptions that had to
//! wait, and ends the connections of nodes without contact. Work that exceeds one entry continues at once, or, if clients' writes are
//! waiting, after a pause as long as that entry took.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use banyan_core::command::{EntryBuilder, Item};
use banyan_core::feature::RECORDS_LAPSES;
use banyan_core::limits::{
    ASSIGN_CHUNK_MESSAGES_MAX, COMPACTION_CHUNK_TOMBSTONES_MAX, EXPIRY_CHUNK_TOPICS_MAX, RECEIPT_CHUNK_MAX,
    SESSION_CHUNK_MAX, TRIM_CHUNK_MESSAGES_MAX,
};
use banyan_core::state::{Retention, State};
use banyan_core::store::StoreError;
use openraft::Raft;
use openraft::async_runtime::Instant as _;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::Instant;

use super::trim_pace::TrimPace;
use crate::apply::state_machine::{SharedState, StateMachine};
use crate::time::log_clock::LogClock;
use crate::types::{NodeId, TypeConfig};

/// Ticks in a row at which housekeeping yields to long entries.
const SKIPPED_TICKS_MAX: u32 = 4;
/// A new leader has the free space of all members by then.
const REFUSAL_KNOWN_AFTER: Duration = Duration::from_secs(3);

/// One entry does a limited amount of each kind of work, so a round may need several.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Round {
    /// Everything that is due now.
    New,
    /// The rest of what was due when the round began. Work that has become due since waits, to be done in fewer entries.
    Continued,
}

/// The limits beyond which the leader discards something. They follow from the settings of all voters.
#[derive(Debug, Clone, Copy)]
pub struct DiscardLimits {
    /// Limits for messages that sessions have not received yet.
    pub retention: Retention,
    /// Time without contact to the leader after which a node's connections are ended.
    pub node_lost: Duration,
}

/// The leader's housekeeping.
pub struct Housekeeper {
    shared: Arc<SharedState>,
    raft: Raft<TypeConfig, StateMachine>,
    skipped_ticks: u32,
    /// Log time at which the current round began.
    round_us: u64,
    trim_pace: TrimPace,
    announces_time: bool,
}

impl Housekeeper {
    /// Applies the [`DiscardLimits`] of `shared`, once it has any.
    pub fn new(shared: Arc<SharedState>, raft: Raft<TypeConfig, StateMachine>) -> Self {
        Self {
            shared,
            raft,
            skipped_ticks: 0,
            round_us: 0,
            trim_pace: TrimPace::default(),
            announces_time: false,
        }
    }

    /// Makes the next round write an entry even if nothing is due, so that all nodes get the current log time.
    pub(super) const fn announce_time(&mut self) {
        self.announces_time = true;
    }

    /// The commands due at the time `now_us` of `clock`; empty if there are none.
    ///
    /// # Errors
    /// The state could not be read.
    pub(super) async fn due(
        &mut self,
        round: Round,
        now_us: u64,
        clock: &LogClock,
    ) -> Result<EntryBuilder, StoreError> {
        let mut entry = EntryBuilder::new();
        // While a long entry is applied, retry at the next tick. Transactions can keep the state lent all the time: then wait for it,
        // which ends because the leader proposes nothing meanwhile.
        if self.shared.state.try_lock().is_none() && self.skipped_ticks < SKIPPED_TICKS_MAX {
            self.skipped_ticks += 1;
            return Ok(entry);
        }
        self.skipped_ticks = 0;
        let is_new = round == Round::New;
        if is_new || now_us < self.round_us {
            self.round_us = now_us;
        }
        let now_us = self.round_us;
        let mut state = self.shared.state.lock().await;
        if clock.doubted_us() == 0 {
            expire(&mut state, is_new, now_us, &mut entry)?;
        }
        let limits = *self.shared.discard_limits.lock();
        let continues = state.trim_was_full();
        if let Some(DiscardLimits { mut retention, .. }) = limits.filter(|_| is_new || continues) {
            retention.keep_us = retention.keep_us.saturating_add(clock.doubted_us());
            if state.trim_due(retention)
                && (continues
                    || !state.trim_can_wait(retention)
                    || !self.trim_pace.waits(now_us, state.message_bytes()))
            {
                self.trim_pace.reset();
                entry.push_item(&Item::Trim {
                    limit: TRIM_CHUNK_MESSAGES_MAX,
                    keep_bytes: retention.keep_bytes,
                    keep_us: retention.keep_us,
                });
            }
        }
        let sure_us = now_us.saturating_sub(clock.doubted_us());
        if state.assign_due() || state.is_pause_ending(sure_us) || state.is_idle_group_ending(sure_us) {
            entry.push_item(&Item::Assign {
                limit: ASSIGN_CHUNK_MESSAGES_MAX,
            });
        }
        if state.receipts_due(now_us, clock.steady_since.elapsed()) {
            entry.push_item(&Item::DropReceipts {
                limit: RECEIPT_CHUNK_MAX,
            });
        }
        if state.is_presence_changing() {
            entry.push_item(&Item::SweepPresence);
        }
        if state.names_due() {
            entry.push_item(&Item::IndexNames);
        }
        if state.quotas_due() {
            entry.push_item(&Item::CountQuotas);
        }
        let is_refused = state.lapses().refused_since_us > 0;
        match self.shared.availability.refuses.load(Ordering::Relaxed) {
            true if !is_refused && state.feature_level() >= RECORDS_LAPSES => entry.push_item(&Item::Refuse),
            // A node that has just started does not know yet whether the disks have room.
            false if is_refused && clock.led_since.elapsed() >= REFUSAL_KNOWN_AFTER => entry.push_item(&Item::Resume {
                contact_until_us: now_us,
            }),
            _ => {}
        }
        if let Some(limits) = limits {
            self.lose_nodes(&state, limits.node_lost, clock.led_since, &mut entry);
        }
        // This item changes nothing but the time.
        if is_new && std::mem::take(&mut self.announces_time) {
            entry.push_item(&Item::Expire { limit: 0 });
        }
        Ok(entry)
    }

    /// Ends the connections of nodes that are unreachable or no longer members.
    fn lose_nodes(&self, state: &State, node_lost: Duration, led_since: Instant, entry: &mut EntryBuilder) {
        let holders = state.holders();
        if holders.is_empty() {
            return;
        }
        let last_contacts = self.last_contacts();
        for (node_id, through_fence) in holders {
            // A member that has not answered in this term may have answered the previous leader.
            let silent = match last_contacts.get(&node_id) {
                None => led_since.elapsed(),
                Some(None) => Duration::ZERO,
                Some(Some(silent)) => led_since.elapsed().min(*silent),
            };
            if silent >= node_lost {
                tracing::warn!(node = node_id, "node unreachable: ending its connections");
                entry.push_item(&Item::LoseNode {
                    node_id,
                    through_fence,
                    limit: SESSION_CHUNK_MAX,
                });
            }
        }
    }

    /// Time since the last answer of each member: `None` for this node itself. Members that have not answered in this
    /// term are left out.
    fn last_contacts(&self) -> BTreeMap<NodeId, Option<Duration>> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let answered = metrics.heartbeat.iter().flatten();
        let members: Vec<_> = metrics.membership_config.nodes().map(|(node_id, _)| *node_id).collect();
        let mut last_contacts: BTreeMap<_, _> = answered
            .filter(|(node_id, _)| members.contains(node_id))
            .filter_map(|(node_id, at)| Some((*node_id, Some(at.as_ref()?.elapsed()))))
            .collect();
        last_contacts.insert(metrics.id, None);
        last_contacts
    }
}

/// Adds the items that discard data by its age at `now_us`.
fn expire(state: &mut State, is_new: bool, now_us: u64, entry: &mut EntryBuilder) -> Result<(), StoreError> {
    if state.next_expiry_us(now_us)?.is_some() {
        entry.push_item(&Item::Expire {
            limit: EXPIRY_CHUNK_TOPICS_MAX,
        });
    }
    if (is_new || state.compaction_was_full()) && state.compaction_due()? {
        entry.push_item(&Item::Compact {
            limit: COMPACTION_CHUNK_TOMBSTONES_MAX,
        });
    }
    if state.next_due_us().is_some_and(|at| at <= now_us) {
        entry.push_item(&Item::EndDue {
            limit: SESSION_CHUNK_MAX,
        });
    }
    if is_new && state.tending_due(now_us)? {
        entry.push_item(&Item::TendDatabases);
    }
    if state.histories().need_trim(now_us, is_new) {
        entry.push_item(&Item::TrimHistories);
    }
    Ok(())
}
