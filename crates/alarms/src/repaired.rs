//! The notice about damage that the node has repaired by itself.

use banyan_runtime::clock::format_rough;
use banyan_storage::repairs::{RepairKind, Repairs};

/// The notice lasts this long after the last repair, so that it outlasts a weekend.
const SHOWN_US: u64 = 7 * 24 * 3_600 * 1_000_000;

/// The detail of the notice, if it is due.
pub(crate) fn detail(repairs: &Repairs, now_us: u64) -> Option<String> {
    let (last_us, reason) = repairs.last()?;
    let age_us = now_us.saturating_sub(last_us);
    let counts = RepairKind::ALL.map(|kind| repairs.count(kind));
    let times = match counts.into_iter().fold(0, u64::saturating_add) {
        1 => "once,".to_owned(),
        count => format!("{count} times, last"),
    };
    let age = format_rough(age_us);
    (age_us < SHOWN_US).then(|| format!("it has repaired damage {times} {age} ago: {reason}"))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use banyan_storage::disk::MemoryDisk;

    use super::*;

    #[test]
    fn the_notice_counts_all_kinds_and_ends_after_a_week() {
        let (disk, dir) = (MemoryDisk::new(), Path::new("/data"));
        let detail_at = |now_us| detail(&Repairs::read(&disk, dir), now_us);
        assert_eq!(detail_at(0), None);
        RepairKind::Node.record(&disk, dir, 0, "a segment");
        RepairKind::File.record(&disk, dir, 1_000_000, "the vote");
        assert_eq!(
            detail_at(6_000_000).unwrap(),
            "it has repaired damage 2 times, last 5 s ago: the vote"
        );
        assert_eq!(detail_at(1_000_000 + SHOWN_US), None);
    }
}
