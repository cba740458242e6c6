//! Independence of the order of arrival, for the changes that links carry.

use super::*;
use crate::control::{VIA, tie_of, with_tie};

/// A write (with payload and metadata) or delete of one topic, with its timestamp and tie number.
type Arrival = (u64, u32, Option<(Bytes, Metadata)>);

fn arrival() -> impl Strategy<Value = Arrival> {
    (1_u64..3, 1_u32..3, prop::option::weighted(0.7, (payload(), metadata())))
}

fn operation_of((timestamp_us, tie, value): &Arrival) -> Operation {
    let timestamp_us = Some(*timestamp_us);
    match value.clone() {
        Some((payload, metadata)) => Put {
            payload,
            metadata: with_tie(&metadata.with_user_properties(&[(VIA, "link")]).unwrap(), *tie),
            timestamp_us,
            ..put("t", "x")
        }
        .into(),
        None => Delete {
            timestamp_us,
            metadata: with_tie(&Metadata::empty(), *tie),
            ..delete("t")
        }
        .into(),
    }
}

/// The value of topic `t`, and the digest that the state would have if all revisions were 0.
fn result_of(arrivals: &[&Arrival]) -> (Arrival, u128) {
    let mut state = open(&MemoryStore::new());
    let opened = Item::OpenOrigin {
        node_id: NODE,
        nonce: 1,
    };
    let mut items = vec![Item::RaiseLevel(FeatureLevel::KNOWN), opened];
    let operations: Vec<_> = arrivals.iter().map(|arrival| operation_of(arrival)).collect();
    items.push(Item::Batch(batch(
        BatchId {
            node_id: NODE,
            incarnation: 1,
            sequence: 1,
        },
        u64::MAX,
        &operations,
    )));
    state.apply(next_id(&state), &entry(START_US, &items)).unwrap();
    let snapshot = state.snapshot();
    let mut sum = 0;
    let winner = if let Some(record) = snapshot.get(&topic("t")).unwrap() {
        let (timestamp_us, metadata, payload) = (record.timestamp_us(), record.metadata(), record.payload());
        let expires_at_us = record.expires_at_us();
        let fields = RecordFields {
            revision: 0,
            ordinal: 0,
            created_revision: 0,
            timestamp_us,
            expires_at_us,
            qos: record.qos(),
            publisher: record.publisher().as_bytes(),
            user: None,
            metadata: &metadata,
            payload: &payload,
        };
        sum.replace_row(b"value", None, Some(fields.encode().as_bytes()));
        (timestamp_us, tie_of(&metadata), Some((payload, with_tie(&metadata, 0))))
    } else {
        let tombstone = snapshot
            .tombstone(&topic("t"))
            .unwrap()
            .expect("there is at least one arrival");
        let timeless = Tombstone {
            revision: 0,
            ordinal: 0,
            ..tombstone
        };
        sum.replace_row(b"tombstone", None, Some(&timeless.encode()));
        (tombstone.timestamp_us, tombstone.tie, None)
    };
    assert_eq!(snapshot.topic_count + snapshot.tombstone_count, 1);
    (winner, sum)
}

/// Calls `check` with every order of `items` (Heap's algorithm).
fn permutations<T>(items: &mut [T], length: usize, check: &mut impl FnMut(&[T])) {
    if length <= 1 {
        return check(items);
    }
    for i in 0..length {
        permutations(items, length - 1, check);
        items.swap(if length.is_multiple_of(2) { i } else { 0 }, length - 1);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// I-17: for any order of arrival, the same write or delete wins, and the rest of the state is the same.
    #[test]
    fn the_result_is_independent_of_the_order_of_arrival(arrivals in prop::collection::vec(arrival(), 1..=6)) {
        let expected = result_of(&arrivals.iter().collect::<Vec<_>>());
        // `None` is less than any `Some`.
        let rank = |(timestamp_us, tie, value): &Arrival| (*timestamp_us, *tie, value.clone().map(|(payload, _)| payload));
        assert_eq!(Some(rank(&expected.0)), arrivals.iter().map(rank).max());
        let mut order: Vec<_> = arrivals.iter().collect();
        let count = order.len();
        permutations(&mut order, count, &mut |order| assert_eq!(result_of(order), expected));
    }
}
