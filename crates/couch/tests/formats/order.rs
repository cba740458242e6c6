//! Documents are listed in the order of their ids, at a cost that follows the page.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::ops::RangeBounds;

use banyan_core::store::Direction::{self, Ascending, Descending};
use banyan_core::topic::TopicName;
use banyan_couch::id::id_of;
use banyan_couch::{IdOrder, Keys};
use proptest::prelude::*;

/// Pieces of escapes, characters on both sides of them, and some of several bytes.
const LEVELS: &str = "(%|%25|%2B|%5F|%00|25|2B|5F|_|_design|/|/|-|,|a|é|ê|😀){0,5}";

struct Store {
    keys: BTreeSet<Vec<u8>>,
    read_count: Cell<usize>,
}

impl Store {
    fn of(levels: impl IntoIterator<Item = String>) -> Self {
        Self {
            keys: levels
                .into_iter()
                .map(|levels| levels.replace('/', "\0").into())
                .collect(),
            read_count: Cell::default(),
        }
    }

    fn list(&self, start: Bound<String>, end: Bound<String>, direction: Direction) -> impl Iterator<Item = String> {
        let mut order = IdOrder::new(start, end, direction);
        std::iter::from_fn(move || order.step(self).unwrap()).flatten()
    }
}

impl Keys for Store {
    type Error = !;

    fn read(&self, lower: &[u8], upper: &[u8], direction: Direction, count: usize) -> Result<Vec<Vec<u8>>, !> {
        let range = self.keys.range(lower.to_vec()..upper.to_vec()).cloned();
        let keys: Vec<_> = match direction {
            Ascending => range.take(count).collect(),
            Descending => range.rev().take(count).collect(),
        };
        self.read_count.set(self.read_count.get() + keys.len());
        Ok(keys)
    }
}

#[test]
fn page_costs_few_keys_and_the_whole_list_few_for_each_id() {
    let store = Store::of((0..20_000).map(|number| format!("plant/{}/sensor-{number}", number % 7)));
    assert_eq!(
        store
            .list(Included("plant/3/sensor-5".into()), Unbounded, Ascending)
            .take(10)
            .count(),
        10
    );
    assert!(store.read_count.take() < 1_000);
    assert_eq!(store.list(Unbounded, Unbounded, Descending).count(), 20_000);
    assert!(store.read_count.take() < 3 * 20_000);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    /// Many topics share each start, so groups are split within escapes and characters.
    #[test]
    fn ranges_are_those_of_the_sorted_ids(
        starts in prop::collection::vec(LEVELS, 1..6),
        ends in prop::collection::vec(LEVELS, 200),
        bounds in any::<[prop::sample::Index; 2]>(),
    ) {
        let levels: Vec<_> = starts.iter().flat_map(|start| ends.iter().map(move |end| format!("{start}{end}"))).collect();
        let home: TopicName = "home".parse().unwrap();
        let ids = levels.iter().filter_map(|levels| id_of(&home, &format!("home/{levels}").parse().unwrap()));
        let ids = Vec::from_iter(ids.collect::<BTreeSet<_>>());
        let [lower, upper] = bounds.map(|index| index.get(&ids).clone());
        let store = Store::of(levels);
        for range in [(Unbounded, Unbounded), (Included(lower), Excluded(upper))] {
            let mut expected: Vec<_> = ids.iter().filter(|id| range.contains(*id)).cloned().collect();
            prop_assert_eq!(&Vec::from_iter(store.list(range.0.clone(), range.1.clone(), Ascending)), &expected);
            expected.reverse();
            prop_assert_eq!(Vec::from_iter(store.list(range.1, range.0, Descending)), expected);
        }
    }
}
