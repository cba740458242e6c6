//! Tells an outage of the cluster from a time in which nobody has written. The log looks the same after both.
//!
//! So each node records until when it has had contact with a quorum, without a long gap since the last entry. A leader that cannot
//! account for the time before an entry in this way begins the entry with [`Resume`](banyan_core::command::Item::Resume).

use std::sync::atomic::{AtomicU64, Ordering};

use banyan_core::limits::OUTAGE_MIN_US;

/// See the module. All times are log times, microseconds.
#[derive(Debug, Default)]
pub(crate) struct Availability {
    contact_until_us: AtomicU64,
}

impl Availability {
    /// Records contact at `now_us`. After a gap it does not count until an entry is applied, so that a later leader sees the gap too.
    pub(crate) fn record_contact(&self, now_us: u64, applied_us: u64) {
        if self.gap_before(now_us, applied_us).is_none() {
            self.contact_until_us.store(now_us, Ordering::Relaxed);
        }
    }

    /// The time of the last contact, if both that and the last applied entry are long before `now_us`.
    pub(crate) fn gap_before(&self, now_us: u64, applied_us: u64) -> Option<u64> {
        let contact_until_us = self.contact_until_us.load(Ordering::Relaxed);
        (now_us.saturating_sub(contact_until_us.max(applied_us)) >= OUTAGE_MIN_US).then_some(contact_until_us)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: u64 = 1_000_000;

    #[test]
    fn contact_accounts_for_a_time_without_entries() {
        let availability = Availability::default();
        (10..600).for_each(|second| availability.record_contact(second * S, 10 * S));
        assert_eq!(availability.gap_before(650 * S, 10 * S), None);
        assert_eq!(availability.gap_before(660 * S, 10 * S), Some(599 * S));
    }

    #[test]
    fn a_gap_lasts_until_the_next_entry() {
        let availability = Availability::default();
        availability.record_contact(20 * S, 10 * S);
        availability.record_contact(90 * S, 10 * S);
        assert_eq!(availability.gap_before(91 * S, 10 * S), Some(20 * S));
        assert_eq!(availability.gap_before(92 * S, 91 * S), None);
    }
}
