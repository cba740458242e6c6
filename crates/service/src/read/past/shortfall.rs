//! The notice about histories that their size cuts short of `keep_s`. It names the subtree that has written most, because one busy
//! subtree pushes out the earlier values of all others.

use std::collections::BTreeMap;
use std::time::Duration;

use banyan_alarms::AlarmKind;
use banyan_core::keyspace::history::{History, HistoryBound};
use banyan_core::limits::TOPIC_LEVELS_MAX;
use banyan_core::position::MessagePosition;
use banyan_core::state::{Histories, StateSnapshot};
use banyan_core::topic::FilterLevel;
use banyan_runtime::blocking;
use banyan_runtime::clock::format_rough;
use tokio::time::Instant;

use crate::counts::summary;
use crate::layers::Layers;

const INTERVAL: Duration = Duration::from_secs(2);
/// Time after which the subtree is estimated again.
const ESTIMATE_TIME: Duration = Duration::from_secs(60);
/// The journal is divided into so many equal ranges of revisions, and the first [`SAMPLE_CHANGES`] of each are read.
const RANGES: u64 = 64;
const SAMPLE_CHANGES: usize = 256;

/// All nodes have the same histories, so only the leader raises the notice.
pub(crate) async fn keep_watching(layers: Layers) -> ! {
    let replica = &layers.replica;
    // The history that the notice names first, with its busiest subtree and the time of that estimate.
    let mut estimate: Option<(u64, String, Instant)> = None;
    loop {
        tokio::time::sleep(INTERVAL).await;
        let histories = replica.is_leader().then(|| replica.definitions().histories);
        let now_us = replica.log_time_us();
        let short = histories.iter().flat_map(Histories::iter);
        let short = Vec::from_iter(short.filter_map(|history| Some((history, shortfall(history, now_us)?))));
        let mut details = Vec::from_iter(short.iter().map(|(_, detail)| detail.clone()));
        if let Some(((history, _), detail)) = short.first().zip(details.first_mut()) {
            estimate.take_if(|(id, _, at)| *id != history.id || at.elapsed() >= ESTIMATE_TIME);
            if estimate.is_none() {
                let snapshot = replica.snapshot();
                let first = History::clone(history);
                let busiest = blocking::run_in_background(move || describe_busiest(&snapshot, &first)).await;
                estimate = busiest.map(|busiest| (history.id, busiest, Instant::now()));
            }
            if let Some((_, busiest, _)) = &estimate {
                *detail = format!("{detail}; {busiest}");
            }
        } else {
            estimate = None;
        }
        layers
            .alarms
            .set(AlarmKind::HistoryShort, replica.node_id(), summary(&details));
    }
}

/// Describes by how much `history` is cut short. One that has room again is only growing back.
fn shortfall(history: &History, now_us: u64) -> Option<String> {
    let definition = &history.definition;
    let bound = history.limited_by?;
    let (used, most) = match bound {
        HistoryBound::Bytes => (history.bytes, definition.keep_bytes),
        HistoryBound::Changes => (history.changes, definition.keep_changes?),
        HistoryBound::Age => return None,
    };
    let keep_us = definition.keep_s?.saturating_mul(1_000_000);
    let reach_us = now_us.saturating_sub(history.horizon_us);
    (reach_us < keep_us && used >= most - most / 4).then(|| {
        let [reach, keep] = [reach_us, keep_us].map(format_rough);
        let name = &history.name;
        let bound = bound.name();
        format!("the history {name} reaches back {reach} instead of {keep}, because of {bound}")
    })
}

fn describe_busiest(snapshot: &StateSnapshot, history: &History) -> Option<String> {
    let filter = &history.definition.filter;
    let fixed_levels = filter
        .levels()
        .take_while(|level| matches!(level, FilterLevel::Literal(_)));
    let bytes = sample(snapshot, history)?;
    let (subtree, share) = busiest(&bytes, fixed_levels.count() + 1)?;
    Some(format!("{subtree:?} has written about {:.0} % of it", 100.0 * share))
}

/// Estimates the bytes that each topic has in `history`; `None` if the journal cannot be read.
fn sample(snapshot: &StateSnapshot, history: &History) -> Option<BTreeMap<String, f64>> {
    let definition = &history.definition;
    let past = snapshot.past(Some(std::slice::from_ref(&definition.filter))).ok()?;
    let length = snapshot.revision.saturating_sub(history.horizon()).div_ceil(RANGES);
    let mut bytes = BTreeMap::new();
    for after in (0..RANGES).map(|range| history.horizon() + range * length) {
        let entries = past.changes_after(MessagePosition::end_of(after), SAMPLE_CHANGES, usize::MAX, |_| false);
        let mut changes = Vec::from_iter(entries.ok()?.into_iter().map(|entry| entry.change));
        changes.retain(|change| change.stamp.position.revision <= after + length);
        // The rest of the range is taken to be like its beginning.
        let read_length = match changes.last() {
            Some(last) if changes.len() == SAMPLE_CHANGES => last.stamp.position.revision - after,
            _ => length,
        };
        for change in changes.iter().filter(|change| definition.covers(&change.topic)) {
            *bytes.entry(change.topic.to_string()).or_default() +=
                change.bytes() as f64 * length as f64 / read_length as f64;
        }
    }
    Some(bytes)
}

/// The largest subtree with `levels_min` levels, or the narrowest one in it that has more than half of all `bytes`; with its share.
fn busiest(bytes: &BTreeMap<String, f64>, levels_min: usize) -> Option<(&str, f64)> {
    let total: f64 = bytes.values().sum();
    let largest = |levels: usize| {
        let mut subtrees = BTreeMap::<&str, f64>::new();
        for (topic, bytes) in bytes {
            let end = topic
                .match_indices('/')
                .nth(levels - 1)
                .map_or(topic.len(), |(at, _)| at);
            *subtrees.entry(topic.split_at(end).0).or_default() += bytes / total;
        }
        subtrees.into_iter().max_by(|one, other| one.1.total_cmp(&other.1))
    };
    let narrower =
        (levels_min + 1..=TOPIC_LEVELS_MAX).map_while(|levels| largest(levels).filter(|(_, share)| *share > 0.5));
    narrower.last().or_else(|| largest(levels_min))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn busiest_of(bytes: &[(&str, f64)], levels_min: usize) -> (String, f64) {
        let bytes = bytes
            .iter()
            .map(|(topic, bytes)| ((*topic).to_owned(), *bytes))
            .collect();
        let (subtree, share) = busiest(&bytes, levels_min).unwrap();
        (subtree.to_owned(), share)
    }

    #[test]
    fn the_busiest_subtree_is_as_narrow_as_the_majority_of_the_bytes() {
        let fleet = [("f/a/1/s", 3.0), ("f/a/2/s", 3.0), ("f/b/1/s", 2.0)];
        assert_eq!(busiest_of(&fleet, 2), ("f/a".to_owned(), 0.75));
        let one_device = [("f/a/1/s", 3.0), ("f/a/1/t", 3.0), ("f/a/2/s", 1.0), ("f", 1.0)];
        assert_eq!(busiest_of(&one_device, 2), ("f/a/1".to_owned(), 0.75));
        let even = [("a/1", 1.0), ("b/1", 2.0), ("c/1", 1.0)];
        assert_eq!(busiest_of(&even, 1), ("b".to_owned(), 0.5));
        assert_eq!(busiest(&BTreeMap::new(), 1), None);
    }
}
