//! Reads continue while an entry takes long: it deletes the largest number of topics that it may, or waits for the disk. Entries continue
//! while a checkpoint takes long.

use std::assert_matches;
use std::path::Path;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use banyan_core::command::{
    BatchBuilder, BatchId, Command, Condition, DeleteFilter, EntryBuilder, Item, Operation, Put,
};
use banyan_core::keyspace::{KeyKind, topic_key};
use banyan_core::limits::DELETE_FILTER_TOPICS_MAX;
use banyan_core::metadata::Metadata;
use banyan_core::store::{Direction, MemoryStore, RangeIter, Replacement, StoreError, StoreSnapshot, WriteBatch};
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_peer::DataLossCheck;
use banyan_storage::disk::{Disk, MemoryDisk};
use banyan_storage::log::{LogError, LogSettings};
use futures_util::FutureExt;
use parking_lot::Condvar;

use super::*;
use crate::apply::read_ahead::READERS_MAX;
use crate::data_loss::ReplicaDataLossCheck;
use crate::log_store::LogStore;

const NODE: u64 = 1;
const DISK_LATENCY: Duration = Duration::from_millis(1);

/// Blocks readers while it is closed.
#[derive(Default)]
struct Gate {
    is_closed: Mutex<bool>,
    opened: Condvar,
    /// The readers that have come to it.
    arrivals: AtomicUsize,
}

impl Gate {
    fn set_closed(&self, is_closed: bool) {
        *self.is_closed.lock() = is_closed;
        self.opened.notify_all();
    }

    fn pass(&self) {
        self.arrivals.fetch_add(1, Ordering::Relaxed);
        self.opened
            .wait_while(&mut self.is_closed.lock(), |is_closed| *is_closed);
    }
}

/// A store whose ranges can be read only while its gate is open.
#[derive(Clone, Default)]
struct GatedStore {
    rows: MemoryStore,
    gate: Arc<Gate>,
    /// If set, a snapshot takes a while to look up the first topic, and needs this gate for all others.
    lookup_gate: Option<Arc<Gate>>,
}

struct GatedSnapshot {
    rows: Arc<dyn StoreSnapshot>,
    gate: Arc<Gate>,
    lookup_gate: Option<Arc<Gate>>,
}

impl Store for GatedStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        assert!(self.lookup_gate.is_none(), "apply waits for the disk");
        self.rows.get(key)
    }

    fn snapshot(&self) -> Arc<dyn StoreSnapshot> {
        Arc::new(GatedSnapshot {
            rows: self.rows.snapshot(),
            gate: Arc::clone(&self.gate),
            lookup_gate: self.lookup_gate.clone(),
        })
    }

    fn write(&self, batch: WriteBatch) -> Result<(), StoreError> {
        self.rows.write(batch)
    }

    fn begin_replacement(&self) -> Result<Box<dyn Replacement>, StoreError> {
        self.rows.begin_replacement()
    }
}

impl StoreSnapshot for GatedSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        match &self.lookup_gate {
            Some(_) if key == topic_key(&topic(0)) => {
                let begun = Instant::now();
                while begun.elapsed() < DISK_LATENCY {}
            }
            Some(gate) if KeyKind::of_key(key) == Some(KeyKind::Topic) => gate.pass(),
            _ => {}
        }
        self.rows.get(key)
    }

    fn may_block(&self) -> bool {
        self.lookup_gate.is_some()
    }

    fn range<'a>(&'a self, lower: &[u8], upper: Option<&[u8]>, direction: Direction) -> RangeIter<'a> {
        self.gate.pass();
        self.rows.range(lower, upper, direction)
    }
}

fn topic(number: u32) -> TopicName {
    TopicName::parse(&format!("t/{number}")).expect("a topic")
}

fn put(number: u32) -> Operation {
    Operation::Put(Put {
        topic: topic(number),
        payload: Bytes::from_static(b"x"),
        metadata: Metadata::empty(),
        publisher: Bytes::new(),
        timestamp_us: None,
        expiry_s: None,
        never_expires: false,
        condition: Condition::None,
        qos: 1,
    })
}

fn entry(items: &[Item]) -> Bytes {
    let mut builder = EntryBuilder::new();
    items.iter().for_each(|item| builder.push_item(item));
    builder.finish(1_000_000)
}

fn batch(sequence: u64, operations: impl IntoIterator<Item = Operation>) -> Item {
    let mut builder = BatchBuilder::new();
    operations
        .into_iter()
        .for_each(|operation| builder.push(&Command::from(operation)));
    let id = BatchId {
        node_id: NODE,
        incarnation: 1,
        sequence,
    };
    Item::Batch(builder.finish(id, u64::MAX))
}

fn id(index: u64) -> AppliedId {
    AppliedId {
        term: 1,
        node_id: NODE,
        index,
    }
}

/// A store with `count` topics, and the sequence of the next batch.
fn filled(count: u32) -> (GatedStore, u64) {
    let store = GatedStore::default();
    let mut state = State::open(Arc::new(store.clone())).expect("an empty store");
    let mut items = vec![Item::OpenOrigin {
        node_id: NODE,
        nonce: 1,
    }];
    let numbers: Vec<u32> = (0..count).collect();
    for (sequence, numbers) in (1..).zip(numbers.chunks(256)) {
        items.push(batch(sequence, numbers.iter().map(|number| put(*number))));
    }
    state.apply(id(0), &entry(&items)).expect("memory does not fail");
    store.write(state.freeze().to_batch()).expect("memory does not fail");
    (store, items.len() as u64)
}

fn shared_state(store: &GatedStore) -> Arc<SharedState> {
    let state = State::open(Arc::new(store.clone())).expect("a checkpoint");
    let ring = Arc::new(ChangeRing::new(usize::MAX));
    let mark = CheckpointMark::new(Arc::new(MemoryDisk::new()), Path::new("data"));
    SharedState::new(state, ring, mark, 1 << 40, FeatureLevel::KNOWN, Fatal::default())
}

#[tokio::test]
async fn the_topics_of_an_entry_wait_for_the_disk_together_while_reads_go_on() {
    let (mut store, sequence) = filled(100);
    let entry = entry(&[batch(sequence, (0..150).map(put))]);
    let mut alone = State::open(Arc::new(store.clone())).expect("a checkpoint");
    alone.apply(id(1), &entry).expect("memory does not fail");

    let gate = Arc::clone(store.lookup_gate.insert(Arc::default()));
    gate.set_closed(true);
    let shared = shared_state(&store);
    let applying = tokio::spawn({
        let shared = Arc::clone(&shared);
        async move { shared.apply_commands(id(1), entry).await }
    });
    let deadline = Instant::now() + Duration::from_secs(30);
    while gate.arrivals.load(Ordering::Relaxed) < READERS_MAX && Instant::now() < deadline {
        tokio::task::yield_now().await;
    }
    let (waiting, meanwhile) = (gate.arrivals.load(Ordering::Relaxed), shared.snapshot());
    gate.set_closed(false);
    assert_eq!((waiting, meanwhile.applied), (READERS_MAX, Some(id(0))));

    applying.await.expect("no panic").expect("memory does not fail");
    assert_eq!(gate.arrivals.load(Ordering::Relaxed), 149, "each topic is read once");
    assert_eq!(shared.snapshot().digest(), alone.digest());
}

#[tokio::test]
#[ignore = "slow"]
async fn reads_go_on_while_very_many_topics_are_deleted() {
    let (store, sequence) = filled(DELETE_FILTER_TOPICS_MAX);
    let shared = shared_state(&store);
    let before = shared.snapshot();
    assert_eq!(before.topic_count, u64::from(DELETE_FILTER_TOPICS_MAX));

    let delete = Operation::DeleteFilter(DeleteFilter {
        filter: TopicFilter::parse("t/#").expect("a filter"),
        limit: u32::MAX,
        publisher: Bytes::new(),
        unchanged_since: None,
        found: None,
    });
    let entry = entry(&[batch(sequence, [delete])]);
    store.gate.set_closed(true);
    let applying = tokio::spawn({
        let (shared, entry) = (Arc::clone(&shared), entry.clone());
        async move { shared.apply_commands(id(1), entry).await }
    });
    // The test and the task that applies share one thread, as in a node with one processor. If apply blocked the thread
    // or held the lock, the test would hang here.
    while shared.state.try_lock().is_some() {
        tokio::task::yield_now().await;
    }
    let reader = shared.snapshot();
    assert_eq!((reader.applied, reader.digest()), (before.applied, before.digest()));
    assert!(reader.get(&topic(7)).expect("memory does not fail").is_some());
    let origin = shared.state.origin(NODE).expect("rows in memory");
    assert_eq!(origin.map(|row| row.next_sequence), Some(sequence));
    assert!(
        shared.state.lock().now_or_never().is_none(),
        "no checkpoint starts within an entry"
    );

    store.gate.set_closed(false);
    let (mut snapshots, mut longest) = (0, Duration::ZERO);
    let after = loop {
        let asked = Instant::now();
        let snapshot = shared.snapshot();
        longest = longest.max(asked.elapsed());
        snapshots += 1;
        if snapshot.applied != before.applied {
            break snapshot;
        }
        assert_eq!(snapshot.digest(), before.digest(), "a view contains half an entry");
        tokio::task::yield_now().await;
    };
    println!("{snapshots} views were taken in the meantime; the longest wait for one was {longest:?}");
    applying.await.expect("no panic").expect("memory does not fail");

    let mut alone = State::open(Arc::new(store)).expect("a checkpoint");
    let expected = alone.apply(id(1), &entry).expect("memory does not fail");
    assert_eq!((after.applied, after.digest()), (alone.applied(), alone.digest()));
    assert_eq!(after.topic_count, 0);
    assert_eq!(shared.applied().borrow().index, 1);
    let crate::changes::Read::Batches(batches, _) = shared.ring.read(0, 2) else {
        panic!("a gap")
    };
    assert_eq!(batches.len(), 1, "subscribers see it at once");
    assert_eq!(batches[0].changes, expected.changes);
}

#[tokio::test(start_paused = true)]
async fn entries_go_on_slowly_while_the_layer_is_full_until_a_checkpoint_takes_it() {
    const CHECKPOINT_BYTES: usize = 100_000;
    let (store, first_sequence) = filled(0);
    let shared = shared_state(&store);
    let mut brake = Brake::new(CHECKPOINT_BYTES);
    let begun = Instant::now();
    for number in 0.. {
        let room = tokio::time::timeout(Duration::from_secs(2), shared.wait_for_room(&mut brake));
        room.await.expect("no write waits long");
        let index = u64::from(number) + 1;
        let entry = entry(&[batch(first_sequence + index - 1, [put(number)])]);
        let applied = shared.apply_commands(id(index), entry).await;
        applied.expect("memory does not fail");
        assert!(shared.state.active_bytes() < CHECKPOINT_BYTES * 5 / 2);
        if begun.elapsed() > Duration::from_secs(30) {
            break;
        }
    }

    let mut room = std::pin::pin!(shared.wait_for_room(&mut brake));
    assert_eq!(room.as_mut().now_or_never(), None);
    shared.state.lock().await.freeze();
    shared.layer_room.notify_one();
    assert_eq!(room.now_or_never(), Some(()));
}

/// The write of that checkpoint may still end, and would drop the partitions of the snapshot.
#[tokio::test]
async fn no_snapshot_is_installed_after_a_checkpoint_has_failed() {
    let (store, _) = filled(1);
    let shared = shared_state(&store);
    let (disk, settings) = (Arc::new(MemoryDisk::new()), LogSettings::default());
    let log = LogStore::open(disk, Path::new("log"), &settings, Arc::new(|_: &LogError| ())).expect("a log");
    let mut machine = StateMachine::new(Arc::clone(&shared), log.handle()).expect("a membership");
    shared.state.lock().await.freeze();

    let empty = SnapshotData::Received(store.begin_replacement().expect("memory does not fail"));
    let installed = machine.install_snapshot(&SnapshotMeta::default(), empty).await;
    assert!(installed.is_err() && shared.fatal.is_stopping());
    assert_matches!(store.get(&topic_key(&topic(0))), Ok(Some(_)));
}

/// The leader takes a blank node that has opened its origin for a member that has lost its data.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_node_has_no_data_until_its_first_snapshot_counts_as_applied() {
    let (leader, _) = filled(1);
    let mut state = State::open(Arc::new(leader.clone())).expect("a checkpoint");
    state.apply_blank(id(1));
    leader.write(state.freeze().to_batch()).expect("memory does not fail");

    let store = GatedStore::default();
    let mut received = store.begin_replacement().expect("memory does not fail");
    for row in leader.snapshot().range(&[], None, Direction::Ascending) {
        let (key, value) = row.expect("memory does not fail");
        received.push(key, value).expect("ascending keys");
    }
    let shared = shared_state(&store);
    let (disk, settings): (Arc<dyn Disk>, _) = (Arc::new(MemoryDisk::new()), LogSettings::default());
    let on_fatal = Arc::new(|_: &LogError| ());
    let log = LogStore::open(Arc::clone(&disk), Path::new("data/log"), &settings, on_fatal).expect("a log");
    let check = ReplicaDataLossCheck::open(2, &disk, Path::new("data"), &shared, &log.handle()).expect("no witness");
    let mut machine = StateMachine::new(Arc::clone(&shared), log.handle()).expect("a membership");
    let meta = SnapshotMeta {
        last_log_id: Some(log_id_of(id(1))),
        ..SnapshotMeta::default()
    };

    // The installation stops while it reads the new contents, and then before it replaces the state.
    store.gate.set_closed(true);
    let arrivals = store.gate.arrivals.load(Ordering::Relaxed);
    let installing =
        tokio::spawn(async move { machine.install_snapshot(&meta, SnapshotData::Received(received)).await });
    while store.gate.arrivals.load(Ordering::Relaxed) == arrivals && !installing.is_finished() {
        tokio::task::yield_now().await;
    }
    let locked = shared.state.lock().await;
    store.gate.set_closed(false);
    while shared.snapshot.lock().is_none() && !installing.is_finished() {
        std::thread::yield_now();
    }
    assert!(check.is_blank() && !check.has_data());

    drop(locked);
    installing.await.expect("no panic").expect("installed");
    assert!(!check.is_blank() && check.has_data());
}
