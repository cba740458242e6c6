use std::fs::OpenOptions;
use std::os::unix::fs::FileExt;
use std::sync::mpsc;

use banyan_core::store::{Direction, Store};
use bytes::Bytes;

use super::*;
use crate::lsm::LsmStore;

fn noise(seed: u64, bytes: u64) -> Bytes {
    let words = (0..bytes / 8).map(|at| xxhash_rust::xxh3::xxh3_64_with_seed(&at.to_le_bytes(), seed));
    words.flat_map(u64::to_le_bytes).collect()
}

fn row(number: u64, bytes: u64) -> (Bytes, Option<Bytes>) {
    (
        Bytes::copy_from_slice(&number.to_be_bytes()),
        Some(noise(number, bytes)),
    )
}

/// A store with a table and a journal, and its reports of damage. It has no work left for the background.
fn store_in(directory: &Path) -> (LsmStore, mpsc::Receiver<String>) {
    let store = LsmStore::open(directory, 1 << 20).unwrap();
    let mut replacement = store.begin_replacement().unwrap();
    for (key, value) in (0..300).map(|number| row(number, 5_000)) {
        replacement.push(key, value.unwrap()).unwrap();
    }
    replacement.install().unwrap();
    // Otherwise fjall's thread would move the table to the last level at some time, and so replace the list of tables.
    while store.compact_at(tokio::time::Instant::now()).unwrap() {}
    assert_eq!(store.lsm().l0_table_count(), 0);
    store.write(vec![row(1, 2_000), row(2, 2_000)]).unwrap();
    store.write(vec![row(3, 2_000)]).unwrap();
    let (sender, reports) = mpsc::channel();
    store.report_damage_to(Box::new(move |reason| sender.send(reason.to_owned()).unwrap()));
    (store, reports)
}

fn flip(path: &Path, offset: u64) {
    let (file, mut byte) = (OpenOptions::new().read(true).write(true).open(path).unwrap(), [0]);
    file.read_exact_at(&mut byte, offset).unwrap();
    file.write_all_at(&[byte[0] ^ 1], offset).unwrap();
}

#[test]
fn a_flipped_bit_is_found_in_tables_and_journals() {
    let directory = tempfile::tempdir().unwrap();
    let (store, reports) = store_in(directory.path());
    let [table, _] = <[PathBuf; 2]>::try_from(store.files()).unwrap();
    let (journal, table_bytes) = (directory.path().join("0.jnl"), table.metadata().unwrap().len());
    let places = [
        (&table, vec![0, 1_200_000, table_bytes - 1]),
        (&journal, vec![0, 1, 13, 3_000, 6_000]),
    ];
    for (path, offsets) in places {
        for offset in offsets {
            assert!(store.scrub().sum::<Result<u64, _>>().unwrap() > table_bytes + 6_000);
            assert!(reports.try_recv().is_err());
            flip(path, offset);
            assert_eq!(store.scrub().filter(Result::is_err).count(), 1, "{path:?} at {offset}");
            let report = reports.try_recv().unwrap();
            assert!(report.contains(directory.path().to_str().unwrap()), "{report}");
            flip(path, offset);
        }
    }
}

#[test]
fn lists_and_the_catalog_are_written_again_from_memory() {
    let directory = tempfile::tempdir().unwrap();
    let (store, reports) = store_in(directory.path());
    let catalog = directory.path().join("keyspaces/0");
    let scrub = || store.scrub().sum::<Result<u64, _>>().unwrap();
    for folder in [store.lsm().path(), &catalog] {
        for (file, offset) in [(0, 0), (0, 10), (0, 24), (1, 30)] {
            flip(&read_list(folder).unwrap()[file].0, offset);
            scrub();
            read_list(folder).unwrap();
        }
    }
    for table in std::fs::read_dir(catalog.join("tables")).unwrap() {
        flip(&table.unwrap().path(), 40);
    }
    flip(&directory.path().join("version"), 3);
    scrub();
    assert!(reports.try_recv().is_err());
    drop(store);
    let store = LsmStore::open(directory.path(), 1 << 20).unwrap();
    assert_eq!(store.snapshot().range(b"", None, Direction::Ascending).count(), 300);
    assert_eq!(store.get(&row(3, 0).0), Ok(row(3, 2_000).1));
}

#[test]
fn a_start_corrects_a_pointer_and_deletes_no_table_for_a_damaged_list() {
    let directory = tempfile::tempdir().unwrap();
    let files = store_in(directory.path()).0.files();
    let open = || LsmStore::open(directory.path(), 1 << 20);
    for offset in 0..25 {
        flip(&files[1], offset);
        assert_eq!(open().unwrap().get(&row(7, 0).0), Ok(row(7, 5_000).1));
    }
    let [_, (path, list)] = read_list(files[1].parent().unwrap()).unwrap();
    for offset in 0..list.len() as u64 {
        flip(&path, offset);
        let error = open().err().unwrap().to_string();
        assert!(
            error.contains("damaged") && error.contains(path.to_str().unwrap()),
            "{error}"
        );
        flip(&path, offset);
    }
    assert!(files[0].exists());
}

#[test]
fn a_read_reports_the_damage_that_it_meets() {
    let directory = tempfile::tempdir().unwrap();
    let (store, reports) = store_in(directory.path());
    flip(&store.files()[0], 100);
    assert!(store.get(&row(0, 0).0).is_err());
    assert!(reports.try_recv().is_ok());
    assert!(
        store
            .snapshot()
            .range(b"", None, Direction::Ascending)
            .any(|row| row.is_err())
    );
    assert!(reports.try_recv().is_ok());
}

#[test]
fn writes_compactions_and_replacements_during_a_pass_are_no_damage() {
    let directory = tempfile::tempdir().unwrap();
    let (store, reports) = store_in(directory.path());
    let mut early = store.scrub();
    early.next();
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for number in 0..60 {
                store.write(vec![row(number, 300_000)]).unwrap();
                if number % 20 == 0 {
                    store.lsm().rotate_memtable_and_wait().unwrap();
                    store.lsm().major_compact().unwrap();
                }
            }
            store.begin_replacement().unwrap().install().unwrap();
        });
        while !writer.is_finished() {
            store.scrub().sum::<Result<u64, _>>().unwrap();
        }
    });
    early.sum::<Result<u64, _>>().unwrap();
    assert!(reports.try_recv().is_err());
}
