//! Bounds the messages that stay unacknowledged. Beyond the bound, the party that holds most gives way.
//!
//! Only messages that the same consumer has held at two surveys count, so a consumer that acknowledges between them
//! loses none.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use banyan_core::command::{Operation, Shed};
use banyan_core::party::Party;
use banyan_core::position::MessagePosition;
use banyan_core::share::Usage;
use banyan_core::state::{Holding, StateSnapshot};
use banyan_core::store::StoreError;
use banyan_runtime::{blocking, simulation};
use banyan_security::Access;
use futures_util::future::join_all;

use crate::layers::Layers;
use crate::write::writer::Writer;

/// The time between surveys.
const INTERVAL: Duration = Duration::from_secs(5);
/// The lowest bound, bytes. Above it, the bound is the same as for waiting messages.
const BYTES_MIN: u64 = 8 * 1024 * 1024;
/// The most consumers that give way after one survey.
const SHED_MAX: usize = 1_024;

/// The messages of each consumer at a survey.
type Survey = BTreeMap<Shed, BTreeSet<MessagePosition>>;
/// The bytes that each message takes because it is held.
type Sizes = BTreeMap<MessagePosition, u64>;

/// Only the leader acts.
pub(crate) async fn keep_bounding(layers: Layers) -> ! {
    let replica = &layers.replica;
    let writer = Writer::new(&layers);
    let mut survey = Survey::new();
    loop {
        tokio::time::sleep(INTERVAL).await;
        let former = std::mem::take(&mut survey);
        if !replica.is_leader() {
            continue;
        }
        let Some(limits) = replica.discard_limits() else {
            continue;
        };
        let bytes_min = if simulation::sheds_early() { 0 } else { BYTES_MIN };
        let snapshot = replica.snapshot();
        let bytes_max = limits.retention.keep_bytes.max(bytes_min);
        if snapshot.held_bytes <= bytes_max {
            continue;
        }
        // A store that cannot be read stops the node elsewhere.
        if let Ok((current, shed)) = blocking::run(move || examine(&snapshot, &former, bytes_max)).await {
            let access = Access::free();
            // The next survey finds those that have failed.
            join_all(
                shed.into_iter()
                    .map(|shed| writer.write(&access, Operation::from(shed))),
            )
            .await;
            survey = current;
        }
    }
}

/// The survey of `snapshot`, and the consumers that give way. Blocks.
fn examine(snapshot: &StateSnapshot, former: &Survey, bytes_max: u64) -> Result<(Survey, Vec<Shed>), StoreError> {
    let mut survey = Survey::new();
    let mut stale = Vec::new();
    let mut sizes = BTreeMap::new();
    for mut holding in snapshot.holdings() {
        survey.insert(holding.holder.clone(), holding.positions.iter().copied().collect());
        let earlier = former.get(&holding.holder);
        holding
            .positions
            .retain(|position| earlier.is_some_and(|earlier| earlier.contains(position)));
        for position in &holding.positions {
            if let Entry::Vacant(size) = sizes.entry(*position) {
                size.insert(snapshot.held_bytes_at(*position)?);
            }
        }
        stale.push(holding);
    }
    Ok((survey, choose(&mut stale, &sizes, bytes_max)))
}

/// Messages, each counted once however many consumers hold it.
#[derive(Default)]
struct Held {
    holder_counts: BTreeMap<MessagePosition, u64>,
}

impl Held {
    /// Returns the bytes of the messages that were not held before.
    fn add(&mut self, holding: &Holding, sizes: &Sizes) -> u64 {
        let mut bytes = 0;
        for position in &holding.positions {
            let count = self.holder_counts.entry(*position).or_default();
            *count += 1;
            if *count == 1 {
                bytes += sizes[position];
            }
        }
        bytes
    }

    /// Returns the bytes of the messages that are no longer held.
    fn remove(&mut self, holding: &Holding, sizes: &Sizes) -> u64 {
        let mut bytes = 0;
        for position in &holding.positions {
            let count = self.holder_counts.entry(*position).or_default();
            *count -= 1;
            if *count == 0 {
                bytes += sizes[position];
            }
        }
        bytes
    }
}

/// The consumers without which the messages are within `bytes_max`: each time the largest of the party that holds most.
fn choose(holdings: &mut [Holding], sizes: &Sizes, bytes_max: u64) -> Vec<Shed> {
    holdings.sort_by_cached_key(|holding| holding.positions.iter().map(|position| sizes[position]).sum::<u64>());
    let mut bytes = 0;
    let mut all = Held::default();
    let mut usage = Usage::default();
    let mut by_party = BTreeMap::<Party, Held>::new();
    for (index, holding) in holdings.iter().enumerate() {
        // A consumer without a user is a party of its own.
        let party = holding.party.map_or(Party::Anonymous(index as u128), Party::User);
        bytes += all.add(holding, sizes);
        usage.add(party, index, by_party.entry(party).or_default().add(holding, sizes));
    }
    let mut chosen = Vec::new();
    while bytes > bytes_max && chosen.len() < SHED_MAX {
        let Some((_, party, &index)) = usage.largest_first().next() else {
            break;
        };
        let holding = &holdings[index];
        bytes -= all.remove(holding, sizes);
        usage.remove(party, &index, by_party.entry(party).or_default().remove(holding, sizes));
        chosen.push(holding.holder.clone());
    }
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of consumers of each party that give way. Each consumer is its party and the revisions of its messages.
    fn losers(consumers: &[(u8, &[u64])], count_max: u64) -> [usize; 2] {
        let mut holdings = Vec::from_iter(consumers.iter().map(|(party, revisions)| Holding {
            holder: Shed::Session(vec![*party].into()),
            party: Some((*party).into()),
            positions: revisions.iter().copied().map(MessagePosition::first_of).collect(),
        }));
        let sizes = Sizes::from_iter((1..=9).map(|revision| (MessagePosition::first_of(revision), 1)));
        let chosen = choose(&mut holdings, &sizes, count_max);
        [0, 1].map(|party| {
            chosen
                .iter()
                .filter(|shed| **shed == Shed::Session(vec![party].into()))
                .count()
        })
    }

    #[test]
    fn the_party_with_most_gives_way_although_its_consumers_are_small() {
        let consumers: [(u8, &[u64]); 4] = [(0, &[1, 2, 3]), (1, &[4, 5]), (1, &[6, 7]), (1, &[8, 9])];
        assert_eq!(
            [9, 5, 0].map(|count_max| losers(&consumers, count_max)),
            [[0, 0], [0, 2], [1, 3]]
        );
    }

    #[test]
    fn all_holders_of_a_broadcast_give_way_before_another_party() {
        let mut consumers: Vec<(u8, &[u64])> = vec![(1, &[2, 3, 4]); 20];
        consumers.push((0, &[1]));
        assert_eq!(losers(&consumers, 2), [0, 20]);
    }
}
