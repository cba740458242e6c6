//! A store with partitions, compared with one in memory.

use std::time::Duration;

use banyan_core::store::{Direction, MemoryStore, Store, StoreSnapshot, WriteBatch};
use bytes::Bytes;

use super::*;
use crate::StoreOpenError;
use crate::lsm::LsmStore;
use crate::lsm::ingest::BATCH_BYTES_MIN;

const IDS: [PartitionId; 3] = [PartitionId::new(1, 0), PartitionId::new(1, 1), PartitionId::new(2, 0)];

fn open(directory: &Path) -> LsmStore {
    LsmStore::open(directory, 64 << 20).unwrap()
}

fn key(partition: usize, name: &str) -> Bytes {
    [IDS[partition].prefix(), name.as_bytes()].concat().into()
}

/// A row of the main lsm, and one in each partition. It is ingested if it `is_large`.
fn batch(name: &str, is_large: bool) -> WriteBatch {
    let value = Bytes::from(vec![1; if is_large { BATCH_BYTES_MIN / 4 } else { 1 }]);
    let keys = (0..IDS.len()).map(|partition| key(partition, name));
    let keys = keys.chain([format!("\x10{name}").into()]);
    keys.map(|key| (key, Some(value.clone()))).collect()
}

fn assert_same(store: &dyn StoreSnapshot, model: &dyn StoreSnapshot) {
    let bounds = [
        Bytes::new(),
        "\x10b".into(),
        key(0, ""),
        key(0, "b"),
        IDS[0].end(),
        key(2, "b"),
        "\x52".into(),
    ];
    for (lower, direction) in bounds
        .iter()
        .flat_map(|lower| [(lower, Direction::Ascending), (lower, Direction::Descending)])
    {
        for upper in bounds
            .iter()
            .filter(|upper| *upper > lower)
            .map(|upper| Some(&upper[..]))
            .chain([None])
        {
            let keys = |rows: &dyn StoreSnapshot| {
                Vec::from_iter(rows.range(lower, upper, direction).map(|row| row.unwrap().0))
            };
            assert_eq!(keys(store), keys(model), "{lower:?}..{upper:?}");
        }
        assert!(store.get(lower) == model.get(lower), "{lower:?}");
    }
}

/// The files of all generations.
fn files(directory: &Path) -> Vec<PathBuf> {
    let folders = entries(&directory.join(FOLDERS)).unwrap();
    let files = folders.iter().flat_map(|folder| entries(&folder.path()).unwrap());
    files.map(|file| file.path()).collect()
}

#[test]
fn partitions_are_read_with_the_other_rows_however_they_were_written() {
    let (directory, model) = (tempfile::tempdir().unwrap(), MemoryStore::new());
    for (name, is_large) in [("a", false), ("b", true), ("c", false)] {
        let store = open(directory.path());
        assert_same(&*store.snapshot(), &*model.snapshot());
        store.write(batch(name, is_large)).unwrap();
        model.write(batch(name, is_large)).unwrap();
        assert_same(&*store.snapshot(), &*model.snapshot());
        assert_eq!(store.lsm().approximate_len() as u8, name.as_bytes()[0] - b'a' + 1);
        assert!(store.scrub().all(|step| step.is_ok()));
    }
}

#[test]
fn a_dropped_partition_leaves_the_disk_with_its_last_reader_and_stays_away() {
    let (directory, model) = (tempfile::tempdir().unwrap(), MemoryStore::new());
    let store = open(directory.path());
    for one in [&store as &dyn Store, &model] {
        one.write(batch("b", false)).unwrap();
    }
    let before = [store.snapshot(), model.snapshot()];
    for one in [&store as &dyn Store, &model] {
        one.retain_partitions(&IDS[1..2]).unwrap();
    }
    assert_same(&*store.snapshot(), &*model.snapshot());
    assert_same(&*before[0], &*before[1]);
    assert_eq!((model.get(&key(0, "b")), files(directory.path()).len()), (Ok(None), 3));
    drop(before);
    store.compact().unwrap();
    assert_eq!(files(directory.path()).len(), 1);
    drop(store);
    assert_same(&*open(directory.path()).snapshot(), &*model.snapshot());
}

#[test]
fn a_replacement_has_its_own_partitions() {
    let (directory, model) = (tempfile::tempdir().unwrap(), MemoryStore::new());
    let store = open(directory.path());
    store.write(batch("a", false)).unwrap();
    let large = Bytes::from(vec![0; 5 << 20]);
    let mut interrupted = store.begin_replacement().unwrap();
    interrupted.push(key(1, "never"), large.clone()).unwrap();
    drop(interrupted);
    let rows = [Bytes::from("\x10b"), key(0, "b"), key(2, "b")];
    for one in [&store as &dyn Store, &model] {
        let mut replacement = one.begin_replacement().unwrap();
        rows.iter()
            .for_each(|key| replacement.push(key.clone(), "new".into()).unwrap());
        replacement.install().unwrap();
    }
    assert_same(&*store.snapshot(), &*model.snapshot());
    assert_eq!(files(directory.path()).len(), 2);
    let mut interrupted = store.begin_replacement().unwrap();
    interrupted.push(key(1, "never"), large).unwrap();
    drop((interrupted, store));
    let store = open(directory.path());
    assert_same(&*store.snapshot(), &*model.snapshot());
    store.write(Vec::new()).unwrap();
    assert_eq!(files(directory.path()).len(), 2);
}

#[test]
fn small_tables_are_merged_and_large_ones_are_seldom_rewritten() {
    let (directory, model) = (tempfile::tempdir().unwrap(), MemoryStore::new());
    let (store, mut written) = (open(directory.path()), std::collections::BTreeMap::new());
    for round in 0..100_u32 {
        let noise = (0..5_000_u32).map(|at| xxhash_rust::xxh3::xxh3_64(&(round << 16 | at).to_le_bytes()) as u8);
        let row = (key(0, &(round * 37 % 100).to_string()), Some(noise.collect()));
        for one in [&store as &dyn Store, &model] {
            one.write(vec![row.clone()]).unwrap();
        }
        let before = store.snapshot();
        while store.compact().unwrap() {
            assert!(store.refresh());
        }
        assert_same(&*before, &*model.snapshot());
        let tables = store.current.read().partitions.tables();
        written.extend(tables.iter().map(|one| (one.table.id(), one.bytes())));
        assert!(tables.len() <= 12, "{}", tables.len());
    }
    assert!(written.values().sum::<u64>() < 5 * 100 * 5_000);
    while store.compact_at(Instant::now() + Duration::from_secs(600)).unwrap() {
        assert!(store.refresh());
    }
    assert!(files(directory.path()).len() <= 4);
    assert_same(&*store.snapshot(), &*model.snapshot());
}

#[test]
fn a_merge_opens_few_files_however_many_there_are() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    for number in 0..40 {
        let row = (key(0, &number.to_string()), Some(Bytes::new()));
        store.write(vec![row]).unwrap();
    }
    assert!(store.compact().unwrap());
    assert_eq!(store.current.read().partitions.tables().len(), 40 - 16 + 1);
}

#[test]
fn a_merge_leaves_most_of_the_free_space() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    for name in ["a", "b"] {
        store.write(vec![(key(0, name), Some(Bytes::new()))]).unwrap();
    }
    let partitions = Arc::clone(&store.current.read().partitions);
    let bytes: u64 = partitions.tables().iter().map(|table| table.bytes()).sum();
    let later = Instant::now() + Duration::from_secs(600);
    assert_eq!(partitions.merge_within(3 * bytes, later), Ok(false));
    assert_eq!(partitions.merge_within(4 * bytes, later), Ok(true));
}

#[test]
fn a_merge_buffers_in_proportion_to_the_cache() {
    // Long keys and values that compress well: the index is larger than the data.
    let tables_after_merge = |cache_bytes| {
        let directory = tempfile::tempdir().unwrap();
        let (store, value) = (LsmStore::open(directory.path(), cache_bytes).unwrap(), vec![0; 4_096]);
        for table in 0..8 {
            let keys = (0..200).map(|row| key(0, &format!("{row:x<1000}{table}")));
            let rows = keys.map(|key| (key, Some(value.clone().into())));
            store.write(rows.collect()).unwrap();
        }
        while store.compact_at(Instant::now() + Duration::from_secs(600)).unwrap() {
            store.refresh();
        }
        let snapshot = store.snapshot();
        assert_eq!(snapshot.range(b"", None, Direction::Ascending).count(), 8 * 200);
        let tables = store.current.read().partitions.tables();
        tables.len()
    };
    // The index of each table has a little more than 200 kB.
    assert_eq!([1 << 20, 8 << 20, 64 << 20].map(tables_after_merge), [4, 2, 1]);
}

#[test]
fn the_tables_of_one_write_are_listed_together() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let partitions = Arc::clone(&store.current.read().partitions);
    let listed = || fs::read_to_string(store.lsm().path().join("partition-tables")).map(|list| list.lines().count());
    let mut writer = partitions.writer();
    for (at, partition) in IDS.into_iter().enumerate() {
        writer.write(partition, &key(at, "a"), b"1").unwrap();
    }
    assert_eq!((listed().ok(), partitions.tables().len()), (None, 0));
    writer.finish().unwrap();
    assert_eq!((listed().ok(), partitions.tables().len()), (Some(3), 3));
}

#[test]
fn a_store_that_has_lost_a_table_does_not_open() {
    let fills: [fn(&LsmStore); 3] = [
        |_| (),
        |store| while store.compact_at(Instant::now() + Duration::from_secs(600)).unwrap() {},
        |store| {
            let mut replacement = store.begin_replacement().unwrap();
            replacement.push(key(1, "a"), "new".into()).unwrap();
            replacement.install().unwrap();
        },
    ];
    for fill in fills {
        let (directory, aside) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let store = open(directory.path());
        for name in ["a", "b"] {
            store.write(batch(name, false)).unwrap();
        }
        fill(&store);
        drop(store);
        for lost in [files(directory.path()), vec![directory.path().join(FOLDERS)]].concat() {
            fs::rename(&lost, aside.path().join("lost")).unwrap();
            let error = LsmStore::open(directory.path(), 64 << 20).err();
            let is_named = matches!(&error, Some(StoreOpenError::Damaged(why)) if why.contains(lost.to_str().unwrap()));
            assert!(is_named, "{}: {error:?}", lost.display());
            fs::rename(aside.path().join("lost"), &lost).unwrap();
        }
        assert!(open(directory.path()).get(&key(1, "a")).unwrap().is_some());
    }
}

#[test]
fn what_a_crash_leaves_of_a_write_or_a_merge_changes_no_read() {
    let (directory, model) = (tempfile::tempdir().unwrap(), MemoryStore::new());
    let store = open(directory.path());
    // The log replays a write whose partitions were durable already.
    for one in [&store as &dyn Store, &store, &model] {
        one.write(batch("b", false)).unwrap();
    }
    drop(store);
    let unfinished = directory.path().join(FOLDERS).join("0/6");
    fs::write(&unfinished, "half a table").unwrap();
    let store = open(directory.path());
    assert_same(&*store.snapshot(), &*model.snapshot());
    while store.compact_at(Instant::now() + Duration::from_secs(600)).unwrap() {
        store.refresh();
    }
    assert_same(&*store.snapshot(), &*model.snapshot());
    assert_eq!((files(directory.path()).len(), unfinished.exists()), (3, false));
}

#[test]
fn partitions_that_come_and_go_leave_nothing_behind() {
    fn file_count(directory: &Path) -> usize {
        let inner = entries(directory).unwrap();
        1 + inner.iter().map(|entry| file_count(&entry.path())).sum::<usize>()
    }
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let counts = Vec::from_iter((0..30).map(|number| {
        let partition = PartitionId::new(1, number);
        let row = ([partition.prefix(), b"a"].concat().into(), Some(Bytes::new()));
        store.write(vec![row]).unwrap();
        store.retain_partitions(&[partition]).unwrap();
        file_count(directory.path())
    }));
    assert_eq!(counts, [counts[0]; 30]);
}

#[test]
fn damage_in_a_partition_is_found_by_a_scrub() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    store.write(batch("a", true)).unwrap();
    let table = files(directory.path()).remove(1);
    assert!(store.files().contains(&table));
    let mut bytes = std::fs::read(&table).unwrap();
    bytes[100] ^= 1;
    std::fs::write(&table, bytes).unwrap();
    assert!(store.scrub().any(|step| step.is_err()));
}
