//! Queries of objects at a node that is alone in its cluster, with a paused clock. `banyan-document` tests the evaluation itself.

mod answers;
mod columns;
mod live;

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use banyan_api::object::ObjectPage;
use banyan_broker::Broker;
use banyan_core::party::Party;
use banyan_core::state::Retention;
use banyan_delivery::session::Registry;
use banyan_document::query::{Evaluation, Field, Goal, Order, Query, Selection};
use banyan_document::{Condition, Parameters};
use banyan_function::InPlace;
use banyan_runtime::net::Tcp;
use banyan_runtime::random::SystemRandom;
use banyan_security::Access;
use banyan_testing::replica::{AUTHENTICATOR_SETTINGS, LoneReplica, NODE_ID};
use serde_json::{Value, json};

use crate::clients::disconnects::Recorder;
use crate::cluster::readiness::WhileCopying;
use crate::components::Components;
use crate::objects::{QueryError, Roots};
use crate::write::events::Events;
use crate::{Layers, Service, ServiceSettings};

const PAGE: Goal = Goal::Page { limit: 100 };

struct Node {
    lone: LoneReplica,
    service: Service,
}

impl Deref for Node {
    type Target = LoneReplica;

    fn deref(&self) -> &LoneReplica {
        &self.lone
    }
}

impl Node {
    async fn start() -> Self {
        let (lone, broker) = (LoneReplica::start().await, Arc::new(Broker::new()));
        broker.start_after(lone.replica.opened_revision());
        let dispatcher = Arc::clone(&broker).dispatch(Arc::clone(lone.replica.ring()));
        lone.tasks.spawn("dispatcher", dispatcher);
        let layers = Layers {
            components: Components {
                clock: Arc::clone(&lone.components.clock),
                random: Arc::new(SystemRandom),
                net: Arc::new(Tcp),
                disk: Arc::clone(&lone.components.disk),
                stores: lone.stores.clone(),
                indexes: lone.stores.clone(),
                functions: Arc::new(InPlace),
                allocator: None,
                tombstone_bounds: lone.components.tombstone_bounds,
            },
            peers: lone.peers.clone(),
            replica: Arc::clone(&lone.replica),
            origin: lone.origin.clone(),
            alarms: lone.alarms.clone(),
            registry: Registry::new(NODE_ID, Arc::clone(&broker)),
            broker,
        };
        let minute = Duration::from_secs(60);
        let settings = ServiceSettings {
            read_timeout: minute,
            write_timeout: minute,
            node_lost: minute,
            snapshot_lease: minute,
            memory: crate::health::memory::MemorySettings {
                limit_bytes: u64::MAX,
                follows_group: false,
                topic_cache_bytes: 1 << 20,
                at_start: None,
                group: None,
            },
            drain_rate: 0,
            identity: Default::default(),
            data_dir: "/data".into(),
            password_cache_key_file: None,
            connections: Default::default(),
            disconnects: Arc::new(Recorder::new(NODE_ID, Arc::clone(&lone.components.clock))),
            while_copying: WhileCopying::All,
            authenticator: AUTHENTICATOR_SETTINGS,
            control_names: Default::default(),
            ordinary_roots: Default::default(),
            retention: Retention {
                keep_bytes: u64::MAX,
                keep_us: u64::MAX,
            },
        };
        let service = Service::new(settings, &layers, Arc::new(Events::new(&layers)), &lone.tasks);
        Self { lone, service }
    }

    /// The first page of the answer.
    async fn ask(&self, access: &Arc<Access>, filter: &str, query: Query) -> Result<ObjectPage, QueryError> {
        let roots = roots_of(filter);
        let mut list = self
            .service
            .lists()
            .start(access, self.replica.snapshot(), roots.listing());
        self.service
            .objects()
            .query(&mut list, &roots, self.evaluation(query))
            .await
            .map(banyan_document::query::Answer::into_page)
    }

    fn evaluation(&self, query: Query) -> Evaluation {
        Evaluation::new(query.into(), self.service.log_time_us())
    }

    fn scan_count(&self) -> u64 {
        self.service.objects().counts.scans.load(Ordering::Relaxed)
    }

    /// The number of topics that queries have read.
    fn row_count(&self) -> u64 {
        self.service.objects().counts.rows.load(Ordering::Relaxed)
    }
}

fn roots_of(filter: &str) -> Roots {
    Roots::of(filter.parse().unwrap()).unwrap()
}

/// An empty `condition` matches every object, and no `selected` path returns all.
fn query(condition: &str, selected: &[&str], goal: Goal) -> Query {
    let mut selection = Selection::default();
    selected.iter().for_each(|path| selection.add(path).unwrap());
    let condition = (!condition.is_empty()).then(|| Condition::parse_of_query(condition).unwrap());
    Query::new(condition, selection, goal, &Parameters::default()).unwrap()
}

fn ordered(path: &str, is_descending: bool, limit: usize) -> Goal {
    let order = Order::default()
        .then_by(Field::parse(path).unwrap(), is_descending)
        .unwrap();
    Goal::Ordered { order, limit }
}

fn topics(page: &ObjectPage) -> Vec<&str> {
    page.items.iter().map(|item| item.topic.as_str()).collect()
}

/// Three topics below `prefix` that together exceed the limit of an object.
fn oversized(prefix: &str) -> impl Iterator<Item = (String, Value)> {
    (0..3).map(move |number| (format!("{prefix}/{number}"), json!("x".repeat(400_000))))
}
