//! Tells an outage of the cluster from a time in which nobody has written. The log looks the same after both.
//!
//! So each node records until when it has had contact with a quorum, without a long gap since the last entry. A leader that cannot
//! account for the time before an entry in this way begins the entry with [`Resume`](banyan_core::command::Item::Resume).
//!
//! While nobody writes, a node also saves that time, so that a short restart is no outage. The file is never synced: without it, an outage
//! only counts from the last entry. It has the time, and the CRC-32C of that, both big-endian.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use banyan_core::limits::OUTAGE_MIN_US;
use banyan_storage::disk::Disk;

use crate::apply::checkpoint_mark::{decode, encode};

/// Its name in the data directory.
pub const CONTACT_FILE: &str = "contact";
/// The time of the last contact is saved once it is this far from the last entry, and from the saved one. Microseconds.
const SAVE_AFTER_US: u64 = 5_000_000;

/// See the module. All times are log times, microseconds.
#[derive(Debug, Default)]
pub(crate) struct Availability {
    contact_until_us: AtomicU64,
    /// The time in the file.
    saved_us: AtomicU64,
    /// Whether this node refuses writes for lack of disk space.
    pub(crate) refuses: AtomicBool,
}

/// The file of an [`Availability`].
#[derive(Clone)]
pub(crate) struct ContactFile {
    disk: Arc<dyn Disk>,
    path: PathBuf,
}

impl Availability {
    /// Continues from the time that an earlier process has saved.
    pub(crate) fn load(&self, file: &ContactFile) {
        let saved_us = file.disk.read(&file.path).ok().and_then(|bytes| decode(&bytes));
        self.saved_us.store(saved_us.unwrap_or(0), Ordering::Relaxed);
    }

    /// Records contact at `now_us`. After a gap it does not count until an entry is applied, so that a later leader sees the gap too.
    /// Returns whether that time should be [saved](ContactFile::save).
    pub(crate) fn record_contact(&self, now_us: u64, applied_us: u64) -> bool {
        if self.gap_before(now_us, applied_us).is_some() {
            return false;
        }
        self.contact_until_us.store(now_us, Ordering::Relaxed);
        let saved_us = self.saved_us.load(Ordering::Relaxed);
        let is_due = now_us >= applied_us + SAVE_AFTER_US && now_us.abs_diff(saved_us) >= SAVE_AFTER_US;
        if is_due {
            self.saved_us.store(now_us, Ordering::Relaxed);
        }
        is_due
    }

    /// The time of the last contact, if both that and the last applied entry are long before `now_us`.
    pub(crate) fn gap_before(&self, now_us: u64, applied_us: u64) -> Option<u64> {
        let contact_until_us = self.contact_until_us(now_us);
        (now_us.saturating_sub(contact_until_us.max(applied_us)) >= OUTAGE_MIN_US).then_some(contact_until_us)
    }

    /// A saved time that is far after `now_us` is from before a reset.
    fn contact_until_us(&self, now_us: u64) -> u64 {
        let saved_us =
            Some(self.saved_us.load(Ordering::Relaxed)).filter(|saved_us| *saved_us < now_us + SAVE_AFTER_US);
        self.contact_until_us.load(Ordering::Relaxed).max(saved_us.unwrap_or(0))
    }
}

impl ContactFile {
    pub(crate) fn new(disk: Arc<dyn Disk>, directory: &Path) -> Self {
        let path = directory.join(CONTACT_FILE);
        Self { disk, path }
    }

    /// Blocks.
    pub(crate) fn save(&self, time_us: u64) -> io::Result<()> {
        self.disk.open(&self.path, true)?.write_at(0, &encode(time_us))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: u64 = 1_000_000;

    #[test]
    fn contact_accounts_for_a_time_without_entries() {
        let availability = Availability::default();
        for second in 10..600 {
            availability.record_contact(second * S, 10 * S);
        }
        assert_eq!(availability.gap_before(650 * S, 10 * S), None);
        assert_eq!(availability.gap_before(660 * S, 10 * S), Some(599 * S));
    }

    #[test]
    fn the_next_process_knows_until_when_a_quiet_cluster_was_available() {
        let directory = tempfile::tempdir().unwrap();
        let file = ContactFile::new(Arc::new(banyan_storage::disk::SystemDisk), directory.path());
        let (first, second) = (Availability::default(), Availability::default());
        let saved = Vec::from_iter((10..600).filter(|second| first.record_contact(second * S, 10 * S)));
        assert_eq!(saved.len(), 117);
        file.save(saved[116] * S).unwrap();
        second.load(&file);
        // Until the next entry, its estimate of log time is behind.
        second.record_contact(11 * S, 10 * S);
        assert_eq!(second.gap_before(601 * S, 10 * S), None);
        assert_eq!(second.gap_before(700 * S, 10 * S), Some(595 * S));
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
