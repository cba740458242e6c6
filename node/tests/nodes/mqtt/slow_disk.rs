//! With a disk that does not respond, reads from it wait and everything else continues.

use std::path::Path;
use std::sync::{Arc, Condvar, Mutex};
use std::thread;
use std::time::Duration;

use banyan_core::keyspace::KeyKind;
use banyan_core::store::{Direction, RangeIter, Replacement, Store, StoreError, StoreSnapshot, WriteBatch};
use banyan_service::components::Components;
use banyan_storage::lsm::LsmStores;
use banyan_storage::{StoreOpenError, Stores};
use banyan_testing::packets::state;
use banyan_testing::wait;
use bytes::Bytes;

use crate::in_process::{Node, components};

const PATIENCE: Duration = Duration::from_secs(30);

/// While closed, blocks range reads of topics.
#[derive(Default)]
struct Gate {
    state: Mutex<(bool, usize)>,
    changed: Condvar,
}

impl Gate {
    fn set_shut(&self, is_shut: bool) {
        self.state.lock().expect("no panic").0 = is_shut;
        self.changed.notify_all();
    }

    fn pass(&self) {
        let mut state = self.state.lock().expect("no panic");
        state.1 += 1;
        while state.0 {
            state = self.changed.wait(state).expect("no panic");
        }
        state.1 -= 1;
    }

    fn waiting(&self) -> usize {
        self.state.lock().expect("no panic").1
    }
}

/// Opens the gate when the test ends, also on failure: a node cannot stop while a read is blocked.
struct Shut<'a>(&'a Gate);

impl<'a> Shut<'a> {
    fn new(gate: &'a Gate) -> Self {
        gate.set_shut(true);
        Self(gate)
    }
}

impl Drop for Shut<'_> {
    fn drop(&mut self) {
        self.0.set_shut(false);
    }
}

struct SlowStores(Arc<Gate>);

impl Stores for SlowStores {
    fn open(&self, directory: &Path, cache_bytes: u64) -> Result<Arc<dyn Store>, StoreOpenError> {
        Ok(Arc::new(SlowStore {
            store: LsmStores.open(directory, cache_bytes)?,
            gate: Arc::clone(&self.0),
        }))
    }
}

struct SlowStore {
    store: Arc<dyn Store>,
    gate: Arc<Gate>,
}

impl Store for SlowStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.store.get(key)
    }

    fn snapshot(&self) -> Arc<dyn StoreSnapshot> {
        Arc::new(SlowView {
            snapshot: self.store.snapshot(),
            gate: Arc::clone(&self.gate),
        })
    }

    fn write(&self, batch: WriteBatch) -> Result<(), StoreError> {
        self.store.write(batch)
    }

    fn begin_replacement(&self) -> Result<Box<dyn Replacement>, StoreError> {
        self.store.begin_replacement()
    }
}

struct SlowView {
    snapshot: Arc<dyn StoreSnapshot>,
    gate: Arc<Gate>,
}

impl StoreSnapshot for SlowView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.snapshot.get(key)
    }

    fn range<'a>(&'a self, lower: &[u8], upper: Option<&[u8]>, direction: Direction) -> RangeIter<'a> {
        if KeyKind::of_key(lower) == Some(KeyKind::Topic) {
            self.gate.pass();
        }
        self.snapshot.range(lower, upper, direction)
    }

    fn may_block(&self) -> bool {
        true
    }
}

/// A node with one topic, and the gate in front of its disk.
fn node() -> (Node, Arc<Gate>) {
    let gate = Arc::new(Gate::default());
    let [node] = Node::cluster_on(
        |_| {},
        |_| Components {
            stores: Arc::new(SlowStores(Arc::clone(&gate))),
            ..components()
        },
    );
    // Apply reads the topics for that index, and would wait at the gate.
    node.wait_for_names();
    node.client("writer").put(state("a/b", "1"));
    (node, gate)
}

/// More than the number of worker threads of the node.
fn many() -> usize {
    thread::available_parallelism().map_or(4, usize::from) + 2
}

fn wait_for_readers(gate: &Gate) {
    wait::until("readers that wait all at once", PATIENCE, || {
        // The verification of the digest, which a node begins at its start, may be among them.
        (gate.waiting() >= many()).then_some(())
    });
}

/// The node responds and accepts a write.
fn assert_serving(node: &Node) {
    assert_eq!(node.get("/health/live").0, 200);
    node.client("other").put(state("c", "2"));
}

#[test]
fn slow_lists_do_not_block_others() {
    let (node, gate) = node();
    thread::scope(|scope| {
        let shut = Shut::new(&gate);
        let lists: Vec<_> = (0..many())
            .map(|_| scope.spawn(|| node.get("/v1/topics?filter=a/%23")))
            .collect();
        wait_for_readers(&gate);
        assert_serving(&node);
        drop(shut);
        for list in lists {
            let (status, body) = list.join().expect("a list");
            assert!(status == 200 && body.contains("a/b"), "{status}: {body}");
        }
    });
}

#[test]
fn slow_replays_do_not_block_others() {
    let (node, gate) = node();
    let mut clients: Vec<_> = (0..many()).map(|at| node.client(&format!("client-{at}"))).collect();
    thread::scope(|scope| {
        let shut = Shut::new(&gate);
        for client in &mut clients {
            scope.spawn(|| client.follow("a/#"));
        }
        wait_for_readers(&gate);
        assert_serving(&node);
        drop(shut);
    });
    for client in &mut clients {
        client.expect("a/b", "1");
    }
}
