//! The log that a leader holds for followers that catch up.
//!
//! A snapshot helps only if the log still continues from it once it is installed. Otherwise the follower needs the next one, and under
//! steady writes never catches up. So the log is held from the moment a snapshot is offered until the follower has all of it. A larger
//! snapshot takes longer, so the limit grows with the bytes that were sent. A follower that is gone holds nothing for long.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::types::NodeId;
use crate::log_limit::LogLimit;

/// Nothing is held for a follower that has neither responded nor been offered a snapshot for this long.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(5);
/// The held log may always take this multiple of the log that is kept anyway, or `HOLD_BYTES_MIN` if that is more.
const KEEP_FACTOR: u64 = 8;
const HOLD_BYTES_MIN: u64 = 256 * 1024 * 1024;
/// Unless the disk is low, it may take this multiple of a snapshot: writes may be that much faster than the transfer.
const SNAPSHOT_FACTOR: u64 = 4;

/// What the leader knows of a follower.
#[derive(Debug, Clone, Copy)]
pub(super) struct Follower {
    pub(super) id: NodeId,
    /// The last log index that it is known to have; 0 if none.
    pub(super) stored_index: u64,
    /// Time since its last response, if there was one.
    pub(super) silent_for: Option<Duration>,
}

/// Decides how far the log may be purged.
#[derive(Default)]
pub struct LogHold {
    state: Mutex<State>,
    overruns: LogLimit,
}

#[derive(Default)]
struct State {
    /// The latest of each follower.
    offers: BTreeMap<NodeId, Offer>,
    /// The most that one transfer has sent since no follower lagged.
    snapshot_bytes: u64,
    is_disk_low: bool,
}

struct Offer {
    /// The last log index in the snapshot.
    index: u64,
    at: Instant,
}

impl LogHold {
    /// Records an attempt to send the snapshot up to the log index `index`, before the follower is known to be there.
    pub(super) fn offer(&self, to: NodeId, index: u64) {
        let at = Instant::now();
        self.state.lock().offers.insert(to, Offer { index, at });
    }

    /// Records that a transfer has sent `bytes` so far.
    pub(super) fn record_sent(&self, bytes: u64) {
        let mut state = self.state.lock();
        state.snapshot_bytes = state.snapshot_bytes.max(bytes);
    }

    pub(super) fn set_disk_low(&self, is_low: bool) {
        self.state.lock().is_disk_low = is_low;
    }

    /// The last index that may be purged, if `keep_bytes` of log are always kept. `index_keeping` gives the last index whose purge leaves
    /// that many bytes.
    pub(super) fn purge_index(
        &self,
        followers: &[Follower],
        keep_bytes: u64,
        index_keeping: impl Fn(u64) -> u64,
    ) -> u64 {
        let mut state = self.state.lock();
        let is_follower = |id: &NodeId| followers.iter().any(|follower| follower.id == *id);
        state.offers.retain(|id, _| is_follower(id));
        let unheld_index = index_keeping(keep_bytes);
        let needs = followers
            .iter()
            .filter_map(|follower| Some((state.needs_log_after(follower)?, follower.id)));
        let Some((held_index, follower)) = needs.min().filter(|(index, _)| *index < unheld_index) else {
            state.snapshot_bytes = 0;
            return unheld_index;
        };
        let held_bytes_max = state.held_bytes_max(keep_bytes);
        let forced_index = index_keeping(held_bytes_max);
        if forced_index > held_index
            && state.snapshot_bytes > 0
            && let Some(more) = self.overruns.pass()
        {
            tracing::warn!(
                follower,
                held_bytes_max,
                is_disk_low = state.is_disk_low,
                more,
                "writes outrun a follower that catches up, so it will need another snapshot: raise its `catch_up_rate_max`, or write less"
            );
        }
        held_index.max(forced_index)
    }
}

impl State {
    /// The index after which `follower` needs the log; `None` if it is gone.
    fn needs_log_after(&self, follower: &Follower) -> Option<u64> {
        let offer = self.offers.get(&follower.id);
        let mut contacts = follower
            .silent_for
            .into_iter()
            .chain(offer.map(|offer| offer.at.elapsed()));
        let is_awaited = contacts.any(|age| age < CONTACT_TIMEOUT);
        is_awaited.then(|| follower.stored_index.max(offer.map_or(0, |offer| offer.index)))
    }

    fn held_bytes_max(&self, keep_bytes: u64) -> u64 {
        let always = keep_bytes.saturating_mul(KEEP_FACTOR).max(HOLD_BYTES_MIN);
        match self.is_disk_low {
            true => always,
            false => always.max(self.snapshot_bytes.saturating_mul(SNAPSHOT_FACTOR)),
        }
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
        LAST_INDEX - hold.purge_index(followers, KEPT * MIB, |bytes| LAST_INDEX.saturating_sub(bytes / MIB))
    }

    #[test]
    fn the_slowest_follower_that_responds_holds_the_log_up_to_a_limit() {
        let hold = LogHold::default();
        assert_eq!(entries_left(&hold, &[]), KEPT);
        assert_eq!(entries_left(&hold, &[there(2, LAST_INDEX), gone(3, 1)]), KEPT);
        assert_eq!(entries_left(&hold, &[there(2, 9_950), there(3, 9_900)]), 100);
        assert_eq!(entries_left(&hold, &[there(2, 1)]), HOLD_BYTES_MIN / MIB);
        let keeping_more = hold.purge_index(&[there(2, 1)], 100 * MIB, |bytes| LAST_INDEX - bytes / MIB);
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

    #[test]
    fn the_limit_grows_with_a_snapshot_until_its_follower_has_caught_up() {
        let hold = LogHold::default();
        hold.offer(2, 5_000);
        hold.record_sent(1_000 * MIB);
        assert_eq!(entries_left(&hold, &[there(2, 0)]), 4_000);
        hold.record_sent(MIB);
        assert_eq!(
            entries_left(&hold, &[there(2, 7_000)]),
            3_000,
            "another transfer begins"
        );
        assert_eq!(entries_left(&hold, &[there(2, LAST_INDEX)]), KEPT);
        assert_eq!(entries_left(&hold, &[there(2, 7_000)]), HOLD_BYTES_MIN / MIB);
    }

    #[test]
    fn the_limit_does_not_grow_on_a_low_disk() {
        let hold = LogHold::default();
        hold.record_sent(1_000 * MIB);
        hold.set_disk_low(true);
        assert_eq!(entries_left(&hold, &[there(2, 0)]), HOLD_BYTES_MIN / MIB);
    }
}
