//! Shared subscriptions of a connected client whose node skips log entries.

use std::sync::Arc;
use std::time::Duration;

use banyan_broker::Broker;
use banyan_core::command::{
    BatchBuilder, BatchId, Command, Connect, EntryBuilder, Event, Item, Operation, Sender, SessionSubscription,
    StoredOptions, Subscribe,
};
use banyan_core::metadata::Metadata;
use banyan_core::state::{AppliedId, Disposition, Outcome, State, StateSnapshot};
use banyan_core::store::MemoryStore;
use banyan_core::topic::{SubscriptionFilter, TopicName};
use banyan_mqtt::connection::Connection;
use banyan_mqtt::connection::effect::{Effect, RegisterResult};
use banyan_mqtt::connection::settings::ConnectionSettings;
use banyan_security::Access;
use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;

use super::Driver;
use crate::session::Registry;
use crate::{AppliedState, Context, DeliverySettings, attach};

const NODE: u64 = 1;

/// The state of a node, without its log.
struct Applied {
    state: Mutex<(State, u64)>,
}

impl AppliedState for Applied {
    fn snapshot(&self) -> StateSnapshot {
        self.state.lock().0.snapshot()
    }

    fn log_time_us(&self) -> u64 {
        self.state.lock().0.log_time_us()
    }
}

impl Applied {
    fn new() -> Self {
        let state = State::open(Arc::new(MemoryStore::new())).unwrap();
        let applied = Self {
            state: Mutex::new((state, 0)),
        };
        applied.apply(&Item::OpenOrigin {
            node_id: NODE,
            nonce: 1,
        });
        applied
    }

    fn apply(&self, item: &Item) -> Option<Outcome> {
        let (state, index) = &mut *self.state.lock();
        let mut entry = EntryBuilder::new();
        entry.push_item(item);
        let id = AppliedId {
            term: 1,
            node_id: NODE,
            index: *index,
        };
        *index += 1;
        let applied = state.apply(id, &entry.finish(1_000)).unwrap();
        match applied.batches.into_iter().next()?.disposition {
            Disposition::Taken(outcomes) => outcomes.into_iter().next(),
            other => panic!("{other:?}"),
        }
    }

    fn propose(&self, fence: Option<u64>, operation: impl Into<Operation>) -> Outcome {
        let mut batch = BatchBuilder::new();
        batch.push(&Command {
            sender: fence.map(|fence| Sender { fence, packet_id: None }),
            operation: operation.into(),
            key: None,
        });
        let id = BatchId {
            node_id: NODE,
            incarnation: 1,
            sequence: self.state.lock().1,
        };
        self.apply(&Item::Batch(batch.finish(id, u64::MAX))).unwrap()
    }

    fn publish(&self) {
        let event = Event {
            topic: TopicName::parse("job").unwrap(),
            payload: Bytes::from_static(b"work"),
            metadata: Metadata::empty(),
            publisher: Bytes::new(),
            qos: 1,
            expiry_s: None,
        };
        self.propose(None, event);
    }
}

/// A client with a shared subscription, connected to this node.
fn connect(applied: &Arc<Applied>, context: &Arc<Context>, registry: &Registry) -> (Driver, Connection) {
    let mut connection = Connection::new(Arc::new(ConnectionSettings::default()), 0, 0);
    let mut effects = Vec::new();
    let mut bytes = BytesMut::from(&b"\x10\x0d\0\x04MQTT\x04\x02\0\0\0\x01c"[..]);
    connection.on_bytes(&mut bytes, 0, &mut effects);
    let Some(Effect::Authenticated(client)) = effects.pop() else {
        panic!("CONNECT was refused")
    };
    let connect = Connect {
        client_id: client.client_id.clone(),
        clean_start: true,
        expiry_s: 0,
        will: None,
        credential: None,
        reads: 0,
    };
    let Outcome::Connected { fence, .. } = applied.propose(None, connect) else {
        panic!("not connected")
    };
    let subscription = SessionSubscription {
        filter: SubscriptionFilter::parse("$share/g/job").unwrap(),
        options: StoredOptions {
            qos: 1,
            no_local: false,
            retain_as_published: false,
        },
        latest: false,
        subscription_id: None,
        replay: None,
    };
    applied.propose(
        Some(fence),
        Subscribe {
            subscriptions: vec![subscription],
        },
    );
    let settings = DeliverySettings {
        outbox_bytes_max: 1 << 20,
        queued: banyan_budget::Budget::new(1 << 30),
        replay_rate_max: 0,
        snapshot_lease: Duration::from_secs(1),
    };
    let attached = attach(context, registry, fence, false, &client, &Access::free(), &settings).unwrap();
    let (driver, registered) = attached.expect("still connected");
    connection.on_registered(RegisterResult::Registered(registered), 0, &mut effects);
    (driver, connection)
}

/// A node that is far behind gets a snapshot instead of the entries that have assigned messages to its clients.
#[tokio::test]
async fn messages_assigned_by_skipped_entries_are_sent() {
    let applied = Arc::new(Applied::new());
    let broker = Arc::new(Broker::new());
    let registry = Registry::new(NODE, Arc::clone(&broker));
    let state = Arc::clone(&applied) as _;
    let context = Arc::new(Context {
        views: None,
        broker,
        state,
    });
    let (mut driver, mut connection) = connect(&applied, &context, &registry);
    let mut sent = BytesMut::new();
    let mut pump = || {
        sent.clear();
        driver.pump(&mut connection, &mut sent, 1024).unwrap();
        sent.windows(4).filter(|bytes| bytes == b"work").count()
    };
    applied.publish();
    assert_eq!(pump(), 0, "the node has not heard of the message");
    registry.on_installed(&applied.snapshot());
    assert_eq!(pump(), 1);
    registry.on_installed(&applied.snapshot());
    assert_eq!(pump(), 0, "the message is on its way");
}
