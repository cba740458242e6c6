//! What a store takes beyond its cache follows the size of that, also in a store that was created with another.

use std::collections::BTreeMap;

use banyan_core::store::{Direction, SortedBatch, Store, WriteBatch};
use bytes::Bytes;

use super::*;
use crate::lsm::{LsmStore, ingest};

const SMALL: u64 = 4 * MIB;
const LARGE: u64 = 512 * MIB;

fn open(directory: &Path, cache_bytes: u64) -> LsmStore {
    LsmStore::open(directory, cache_bytes).expect("opens")
}

fn key(number: u32) -> Bytes {
    format!("plant/hall/machine/{number:08}/state").into()
}

fn rows(numbers: impl Iterator<Item = u32>, value: &Bytes) -> WriteBatch {
    numbers.map(|number| (key(number), Some(value.clone()))).collect()
}

/// Whether filters and indexes are split, and the size of tables in MiB, as fjall has read them.
fn options_of(store: &LsmStore) -> (bool, bool, u64) {
    let (lsm, splits) = (store.lsm(), |policy: &[bool]| policy[0]);
    let strategy = BTreeMap::from_iter(lsm.config.compaction_strategy.get_config());
    let table_bytes = strategy[&lsm_tree::Slice::from("leveled_target_size")][..]
        .try_into()
        .expect("a number");
    (
        splits(&lsm.config.filter_block_partitioning_policy),
        splits(&lsm.config.index_block_partitioning_policy),
        u64::from_le_bytes(table_bytes) / MIB,
    )
}

#[test]
fn the_layout_follows_the_cache_at_each_start_and_keeps_the_rows() {
    let directory = tempfile::tempdir().expect("a directory");
    let layouts = [
        (LARGE, (false, false, 64)),
        (SMALL, (true, true, 16)),
        (64 * MIB, (false, true, 64)),
    ];
    let mut model = BTreeMap::new();
    for (round, (cache_bytes, expected)) in (0..).zip(layouts.repeat(3)) {
        let store = open(directory.path(), cache_bytes);
        assert_eq!(options_of(&store), expected, "in round {round}");
        if round % 4 == 3 {
            store.begin_replacement().expect("begins").install().expect("installs");
            assert_eq!(options_of(&store), expected, "after a replacement");
            model.clear();
        }
        let mut batch = rows((round..3_000).step_by(2), &vec![round as u8; 200].into());
        batch.iter_mut().step_by(7).for_each(|(_, value)| *value = None);
        model.extend(batch.clone());
        store.write(batch).expect("writes");
        store.lsm().rotate_memtable_and_wait().expect("flushes");
        store.refresh();
        let snapshot = store.snapshot();
        assert!(model.iter().all(|(key, value)| snapshot.get(key).as_ref() == Ok(value)));
        let expected =
            (model.range(key(500)..key(2_500)).rev()).filter_map(|(key, value)| Some((key.clone(), value.clone()?)));
        let found = snapshot.range(&key(500), Some(&key(2_500)), Direction::Descending);
        assert!(found.map(Result::unwrap).eq(expected));
    }
}

#[test]
fn the_catalog_is_not_written_while_the_store_is_open_or_has_its_layout() {
    let directory = tempfile::tempdir().expect("a directory");
    let catalog = directory.path().join(KEYSPACES).join(CATALOG);
    let pointer = || std::fs::read(catalog.join(POINTER)).expect("readable");
    let store = open(directory.path(), LARGE);
    let before = pointer();
    assert!(LsmStore::open(directory.path(), SMALL).is_err());
    drop(store);
    drop(open(directory.path(), LARGE));
    assert_eq!(pointer(), before);
}

#[test]
fn a_small_cache_keeps_filters_and_indexes_out_of_the_memory() {
    let directory = tempfile::tempdir().expect("a directory");
    drop(open(directory.path(), LARGE));
    let store = open(directory.path(), SMALL);
    // Not through the memtable, whose flush would end at an unknown time.
    let rows = SortedBatch::from(rows(0..16_000, &vec![7; 100].into()));
    ingest::write(&store.lsm(), &rows).expect("ingests");
    store.refresh();
    assert!(store.memory().table_bytes < 4_000, "{:?}", store.memory());
}

#[test]
#[cfg(target_os = "linux")]
fn a_compaction_of_large_values_does_not_keep_them_in_memory() {
    use std::time::Duration;

    use tokio::time::Instant;

    use crate::lsm::alone;
    alone::run(|| {
        let directory = tempfile::tempdir().expect("a directory");
        drop(open(directory.path(), LARGE));
        let store = open(directory.path(), 32 * MIB);
        let value = Bytes::from(r#"{"celsius":21.5}"#.repeat(1024));
        let (lsm, deadline) = (store.lsm(), Instant::now() + Duration::from_secs(60));
        let peak_mib = alone::peak_mib(|| {
            for first in 0..16 {
                let rows = SortedBatch::from(rows((first..4_096).step_by(16), &value));
                ingest::write(&lsm, &rows).expect("ingests");
            }
            while lsm.l0_table_count() >= TABLES_PER_COMPACTION.into() {
                assert!(Instant::now() < deadline, "no compaction has ended");
                std::thread::yield_now();
            }
        });
        assert!(peak_mib < 16, "{peak_mib} MiB for 64 MiB of values");
    });
}

#[test]
fn memtables_that_wait_for_their_flush_count_against_the_cache() {
    let directory = tempfile::tempdir().expect("a directory");
    let store = open(directory.path(), 64 * MIB);
    let batch = SortedBatch::from(rows(0..14, &vec![7; MIB as usize].into()));
    let lsm = store.lsm();
    // As during a long compaction in fjall's thread.
    let _flushing = lsm.tree.get_flush_lock();
    for _ in 0..2 {
        lsm.rotate_memtable().expect("rotates");
        for _ in 0..2 {
            assert!(!store.is_worth_ingesting(&lsm, &batch, true));
            store.write_sorted(&batch).expect("writes");
        }
    }
    assert!(store.is_worth_ingesting(&lsm, &batch, true), "{:?}", store.memory());
}

#[test]
fn small_rows_count_in_full_against_the_limit_of_the_memtable() {
    let directory = tempfile::tempdir().expect("a directory");
    let store = open(directory.path(), SMALL);
    for first in (0..50_000).step_by(1_000) {
        store.write(rows(first..first + 1_000, &Bytes::new())).expect("writes");
        assert!(store.memory().table_bytes < SMALL + SMALL / 20, "{:?}", store.memory());
    }
}
