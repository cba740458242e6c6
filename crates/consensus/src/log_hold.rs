//! The log that a leader holds for followers that catch up.
//!
//! A snapshot helps only if the log still continues from it once it is installed. Otherwise the follower needs the next one, and under
//! steady writes never catches up. So the log is held from the moment a snapshot is offered until the follower has all of it. A larger
//! snapshot takes longer, so the limit grows with the bytes that were sent.
//!
//! A follower that is down is offered the latest snapshot again and again, and so holds the writes of a few seconds; of a minute, if its
//! transfer [can be resumed](crate::unfinished).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use banyan_runtime::log_limit::LogLimit;
use banyan_storage::log::LogDamage;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::types::NodeId;

/// Nothing is held for a follower that has neither responded nor been offered a snapshot for this long.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval at which a transfer renews its offer: a follower that installs a snapshot does not respond.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
/// The held log may always take this multiple of the log that is kept anyway, or `HOLD_BYTES_MIN` if that is more.
const KEEP_FACTOR: u64 = 8;
const HOLD_BYTES_MIN: u64 = 256 * 1024 * 1024;
/// Unless the disk is low, it may take this multiple of a snapshot: writes may be that much faster than the transfer.
const SNAPSHOT_FACTOR: u64 = 4;

/// What the leader knows of a follower.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Follower {
    pub(crate) id: NodeId,
    /// The last log index that it is known to have; 0 if none.
    pub(crate) stored_index: u64,
    /// Time since its last response, if there was one.
    pub(crate) silent_for: Option<Duration>,
}

impl Follower {
    fn responds(&self) -> bool {
        self.silent_for.is_some_and(|time| time < CONTACT_TIMEOUT)
    }
}

/// Decides how far the log may be purged.
#[derive(Default)]
pub struct LogHold {
    state: Mutex<State>,
    warnings: LogLimit,
}

#[derive(Default)]
struct State {
    /// The latest of each follower, until it has caught up.
    offers: BTreeMap<NodeId, Offer>,
    /// Followers that need entries which the latest decision gave up.
    left_behind: BTreeSet<NodeId>,
    is_disk_low: bool,
}

struct Offer {
    /// The last log index in the snapshot.
    index: u64,
    renewed_at: Instant,
    sent_bytes: u64,
}

impl LogHold {
    /// Holds the log after `index`, the last one in a snapshot, while this future runs beside an attempt to send it.
    pub(crate) async fn during_offer(&self, to: NodeId, index: u64) -> ! {
        loop {
            self.offer(to, index);
            tokio::time::sleep(RENEWAL_INTERVAL).await;
        }
    }

    fn offer(&self, to: NodeId, index: u64) {
        let offers = &mut self.state.lock().offers;
        let same = offers.get(&to).filter(|offer| offer.index == index);
        let offer = Offer {
            index,
            renewed_at: Instant::now(),
            sent_bytes: same.map_or(0, |offer| offer.sent_bytes),
        };
        offers.insert(to, offer);
    }

    /// Counts the `bytes` of a chunk of the offered snapshot. The first chunk resets the count: that transfer was not resumed.
    pub(crate) fn record_sent(&self, to: NodeId, bytes: u64, is_first: bool) {
        if let Some(offer) = self.state.lock().offers.get_mut(&to) {
            offer.sent_bytes = if is_first { bytes } else { offer.sent_bytes + bytes };
        }
    }

    pub(crate) fn set_disk_low(&self, is_low: bool) {
        self.state.lock().is_disk_low = is_low;
    }

    /// Whether the stream of entries to `follower` must end, once per decision. openraft purges nothing that a stream still has to send,
    /// however slow it is.
    pub(crate) fn take_left_behind(&self, follower: NodeId) -> bool {
        self.state.lock().left_behind.remove(&follower)
    }

    /// Decides on the last index to purge, if `keep_bytes` of log are always kept. `index_keeping` gives the last index whose purge leaves
    /// that many bytes.
    pub(crate) fn decide(&self, followers: &[Follower], keep_bytes: u64, index_keeping: impl Fn(u64) -> u64) -> u64 {
        let mut state = self.state.lock();
        let unheld_index = index_keeping(keep_bytes);
        state.offers.retain(|id, offer| {
            let lags = |follower: &Follower| follower.stored_index < unheld_index.max(offer.index);
            followers.iter().any(|follower| follower.id == *id && lags(follower))
        });
        let purge_index = followers
            .iter()
            .filter(|follower| state.is_awaited(follower))
            .map(|follower| {
                let forced_index = index_keeping(state.held_bytes_max(follower, keep_bytes));
                state.needs_log_after(follower).max(forced_index)
            })
            .fold(unheld_index, u64::min);
        self.leave_behind(&mut state, followers, purge_index, keep_bytes);
        purge_index
    }

    /// Decides on the last index to purge because of `damage`, up to `checkpoint_index`. Followers hold the entries that can still be read for them.
    pub(crate) fn decide_for_damage(&self, followers: &[Follower], damage: LogDamage, checkpoint_index: u64) -> u64 {
        let mut state = self.state.lock();
        let purge_index = followers
            .iter()
            .filter(|follower| state.is_awaited(follower))
            .map(|follower| state.needs_log_after(follower).max(damage.unreadable_index))
            .fold(damage.last_index, u64::min)
            .min(checkpoint_index);
        let behind = followers
            .iter()
            .filter(|follower| state.needs_log_after(follower) < purge_index);
        let behind = Vec::from_iter(behind.map(|follower| follower.id));
        state.left_behind.extend(behind);
        purge_index
    }

    /// Marks the followers that need entries up to `purge_index`, and warns of those that respond.
    fn leave_behind(&self, state: &mut State, followers: &[Follower], purge_index: u64, keep_bytes: u64) {
        state.left_behind.clear();
        for follower in followers {
            if state.needs_log_after(follower) >= purge_index {
                continue;
            }
            state.left_behind.insert(follower.id);
            if follower.responds()
                && let Some(more) = self.warnings.pass()
            {
                tracing::warn!(
                    follower = follower.id,
                    held_bytes_max = state.held_bytes_max(follower, keep_bytes),
                    more,
                    "writes outrun a follower, which will need a new snapshot: check {}",
                    state.causes_of_lag(follower)
                );
            }
        }
    }
}

impl State {
    fn is_awaited(&self, follower: &Follower) -> bool {
        let offer = self.offers.get(&follower.id);
        follower.responds() || offer.is_some_and(|offer| offer.renewed_at.elapsed() < CONTACT_TIMEOUT)
    }

    fn needs_log_after(&self, follower: &Follower) -> u64 {
        let offered_index = self.offers.get(&follower.id).map_or(0, |offer| offer.index);
        follower.stored_index.max(offered_index)
    }

    fn causes_of_lag(&self, follower: &Follower) -> &'static str {
        match self.offers.contains_key(&follower.id) {
            true => "its CPU, its disk, its network and its `catch_up_rate_max`",
            false => "its CPU, its disk and its network",
        }
    }

    fn held_bytes_max(&self, follower: &Follower, keep_bytes: u64) -> u64 {
        let offer = self.offers.get(&follower.id).filter(|_| !self.is_disk_low);
        let for_snapshot = offer.map_or(0, |offer| offer.sent_bytes.saturating_mul(SNAPSHOT_FACTOR));
        keep_bytes
            .saturating_mul(KEEP_FACTOR)
            .max(HOLD_BYTES_MIN)
            .max(for_snapshot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1024 * 1024;
    /// Each entry of the log has a mebibyte.
    const LAST_INDEX: u64 = 10_000;
    const KEPT: u64 = 10;

    fn there(id: NodeId, stored_index: u64) -> Follower {
        Follower {
            id,
            stored_index,
            silent_for: Some(Duration::ZERO),
        }
    }

    fn gone(id: NodeId, stored_index: u64) -> Follower {
        Follower {
            silent_for: Some(CONTACT_TIMEOUT),
            ..there(id, stored_index)
        }
    }

    fn entries_left(hold: &LogHold, followers: &[Follower]) -> u64 {
        LAST_INDEX - hold.decide(followers, KEPT * MIB, |bytes| LAST_INDEX.saturating_sub(bytes / MIB))
    }

    #[test]
    fn the_slowest_follower_that_responds_holds_the_log_up_to_a_limit() {
        let hold = LogHold::default();
        assert_eq!(entries_left(&hold, &[]), KEPT);
        assert_eq!(entries_left(&hold, &[there(2, LAST_INDEX), gone(3, 1)]), KEPT);
        assert_eq!(entries_left(&hold, &[there(2, 9_950), there(3, 9_900)]), 100);
        assert_eq!(entries_left(&hold, &[there(2, 1)]), HOLD_BYTES_MIN / MIB);
        let keeping_more = hold.decide(&[there(2, 1)], 100 * MIB, |bytes| LAST_INDEX - bytes / MIB);
        assert_eq!(keeping_more, LAST_INDEX - 800);
    }

    #[tokio::test(start_paused = true)]
    async fn an_offer_holds_the_log_from_its_snapshot_before_the_follower_responds() {
        let hold = LogHold::default();
        hold.offer(2, 9_900);
        assert_eq!(entries_left(&hold, &[gone(2, 1)]), 100);
        hold.offer(2, 9_950);
        assert_eq!(entries_left(&hold, &[gone(2, 1)]), 50);
        tokio::time::advance(CONTACT_TIMEOUT).await;
        assert_eq!(entries_left(&hold, &[gone(2, 1)]), KEPT);
        assert_eq!(entries_left(&hold, &[there(2, 1)]), 50, "the transfer takes longer");
        assert_eq!(entries_left(&hold, &[there(2, 9_970)]), 30, "it is installed");
    }

    #[tokio::test(start_paused = true)]
    async fn an_offer_lasts_as_long_as_its_attempt() {
        let hold = LogHold::default();
        let _ = tokio::time::timeout(10 * CONTACT_TIMEOUT, hold.during_offer(2, 9_900)).await;
        assert_eq!(entries_left(&hold, &[gone(2, 1)]), 100);
    }

    #[test]
    fn the_limit_grows_with_a_snapshot_until_its_follower_has_caught_up() {
        let hold = LogHold::default();
        for is_first in [true, true, false] {
            hold.offer(2, 5_000);
            hold.record_sent(2, 500 * MIB, is_first);
        }
        assert_eq!(entries_left(&hold, &[there(2, 0)]), 4_000);
        assert_eq!(entries_left(&hold, &[there(2, 7_000), there(3, 1)]), 3_000);
        assert_eq!(entries_left(&hold, &[there(2, LAST_INDEX)]), KEPT);
        assert_eq!(entries_left(&hold, &[there(2, 7_000)]), HOLD_BYTES_MIN / MIB);
    }

    #[test]
    fn the_limit_is_small_again_for_another_snapshot_and_on_a_low_disk() {
        for (index, is_low, left) in [(5_000, false, 4_000), (5_001, false, 256), (5_000, true, 256)] {
            let hold = LogHold::default();
            hold.offer(2, 5_000);
            hold.record_sent(2, 1_000 * MIB, true);
            hold.offer(2, index);
            hold.set_disk_low(is_low);
            assert_eq!(entries_left(&hold, &[there(2, 0)]), left);
        }
    }

    #[test]
    fn a_follower_holds_a_damaged_segment_unless_it_needs_the_damaged_entry() {
        let hold = LogHold::default();
        let decide = |follower, unreadable_index, checkpoint_index| {
            let damage = LogDamage {
                last_index: 100,
                unreadable_index,
            };
            let purge_index = hold.decide_for_damage(&[follower], damage, checkpoint_index);
            (purge_index, hold.take_left_behind(2))
        };
        assert_eq!(decide(there(2, 90), 0, 200), (90, false));
        assert_eq!(decide(there(2, 10), 11, 200), (11, true));
        assert_eq!(decide(gone(2, 10), 0, 200), (100, true));
        assert_eq!(decide(there(2, 300), 0, 50), (50, false));
    }

    #[test]
    fn the_rate_limit_is_a_cause_of_lag_only_after_a_snapshot() {
        let hold = LogHold::default();
        hold.offer(2, 5_000);
        let names_limit = |id| {
            hold.state
                .lock()
                .causes_of_lag(&there(id, 1))
                .contains("catch_up_rate_max")
        };
        assert_eq!([2, 3].map(names_limit), [true, false]);
    }

    #[test]
    fn streams_end_once_for_followers_whose_entries_are_purged() {
        let hold = LogHold::default();
        entries_left(&hold, &[there(2, 1), there(3, 9_900), gone(4, 1), gone(5, 9_900)]);
        let ends = || [2, 3, 4, 5].map(|id| hold.take_left_behind(id));
        assert_eq!([ends(), ends()], [[true, false, true, false], [false; 4]]);
    }
}
