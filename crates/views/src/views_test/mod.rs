//! The views of a node that is alone in its cluster, with a paused clock.

mod definitions;
mod feeds;
mod queries;
mod rights;

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use banyan_api::view::{IndexStatus, ViewState, ViewStatus};
use banyan_core::command::{ChangeView, Condition, ViewChange};
use banyan_core::store::Direction;
use banyan_function::{Engine, EngineError, Function, InPlace, Purpose};
use banyan_index::{Change, Content, Definition, Emitted, Followed, Item, KeyRange, Query, Subject};
use banyan_security::Access;
use banyan_testing::replica::{LoneReplica, until};
use serde_json::{Value, json};

use crate::{FeedBatch, Reading, Since, ViewError, ViewFeed, ViewParts, Views};

/// The name of the view in all tests.
const NAME: &str = "v";
const LEASE: Duration = Duration::from_secs(60);

/// Runs functions in place. A function named `hang` never returns for an index.
struct Functions;

impl Engine for Functions {
    fn start(&self, source: &str, purpose: Purpose) -> Result<Box<dyn Function>, EngineError> {
        match purpose {
            Purpose::Index if source.starts_with("function hang") => Err(EngineError::Silent),
            _ => InPlace.start(source, purpose),
        }
    }
}

struct Node {
    lone: LoneReplica,
    views: Arc<Views>,
}

impl Deref for Node {
    type Target = LoneReplica;

    fn deref(&self) -> &LoneReplica {
        &self.lone
    }
}

impl Node {
    async fn start() -> Self {
        let lone = LoneReplica::start().await;
        let views = Views::new(ViewParts {
            directory: "/data/views".into(),
            lease: LEASE,
            memory: banyan_budget::Memory::default(),
            indexes: lone.stores.clone(),
            functions: Arc::new(Functions),
            replica: Arc::clone(&lone.replica),
            origin: lone.origin.clone(),
            peers: lone.peers.clone(),
            alarms: lone.alarms.clone(),
        });
        lone.tasks.spawn("views", Arc::clone(&views).run());
        Self { lone, views }
    }

    /// A node whose view has the population by country and city.
    async fn with_cities() -> Self {
        let node = Self::start().await;
        for (name, country, people) in [
            ("Bonn", "DE", 3),
            ("Berlin", "DE", 34),
            ("Paris", "FR", 21),
            ("Bern", "CH", 1),
        ] {
            node.put_city(name, country, people).await;
        }
        node.define(json!({"filter": "c/+", "key": ["$.country", "topic[1]"], "value": "$.people"}))
            .await;
        node
    }

    async fn put_city(&self, name: &str, country: &str, people: u32) {
        self.put(&format!("c/{name}"), json!({"country": country, "people": people}))
            .await;
    }

    async fn change(&self, change: ViewChange) {
        self.write(ChangeView {
            name: NAME.to_owned(),
            condition: Condition::None,
            change,
        })
        .await;
    }

    /// Stores a definition, and returns its revision.
    async fn put_view(&self, definition: Value) -> u64 {
        let text = definition.to_string();
        let has_function = Definition::parse(text.as_bytes()).unwrap().has_function();
        let text = text.into();
        self.change(ViewChange::Put { text, has_function }).await;
        self.replica.catalog()[NAME].latest().revision
    }

    /// Stores a definition, waits until it answers, and returns its revision.
    async fn define(&self, definition: Value) -> u64 {
        let revision = self.put_view(definition).await;
        self.await_definition(revision).await;
        revision
    }

    async fn await_definition(&self, revision: u64) {
        until("built index", || self.views.answers_by(NAME, revision)).await;
    }

    fn index(&self) -> IndexStatus {
        self.views.own_indexes().remove(NAME).unwrap()
    }

    async fn await_state(&self, state: ViewState) {
        until(state.name(), || self.index().state == state).await;
    }

    async fn status(&self) -> ViewStatus {
        self.views.describe(&self.replica.catalog()).await.remove(0)
    }

    /// Begins a linearizable query of the whole view.
    fn reading(&self, access: &Arc<Access>, subject: Subject) -> Reading {
        let query = Query::new(subject, vec![KeyRange::default()], Direction::Ascending);
        self.views.query(access, NAME.to_owned(), self.revision(), query)
    }

    async fn read_as(&self, access: &Arc<Access>, subject: Subject) -> Result<Value, ViewError> {
        Ok(rendered(&self.reading(access, subject).next(100).await?))
    }

    async fn read(&self, subject: Subject) -> Result<Value, ViewError> {
        self.read_as(&Access::free(), subject).await
    }

    fn follow(&self, access: &Arc<Access>, range: KeyRange, group_level: Option<usize>, since: Since) -> ViewFeed {
        let followed = Followed {
            ranges: vec![range],
            group_level,
        };
        let feed = self
            .views
            .follow(access, NAME.to_owned(), self.revision(), followed, since);
        feed.unwrap()
    }

    /// The changes of `feed` up to the latest write.
    async fn changes(&self, feed: &mut ViewFeed) -> Result<Value, ViewError> {
        feed.revision_min = self.revision();
        let mut changes = Vec::new();
        loop {
            let FeedBatch { items, more, .. } = feed.next(100).await?;
            changes.extend(items.into_iter().map(|item| match item.change {
                Change::Rows(topic, rows) => json!([topic.as_str(), Value::from_iter(rows.iter().map(value_of))]),
                Change::Group(key, totals) => json!([totals.render(&key).unwrap().key, totals.count]),
            }));
            if !more {
                return Ok(changes.into());
            }
        }
    }
}

fn value_of(row: &Emitted) -> Value {
    json!(row.render().unwrap().value)
}

/// Rows as topic and value, groups with their totals, and errors as their topics.
fn rendered(items: &[Item]) -> Value {
    Value::from_iter(items.iter().map(|item| match &item.content {
        Content::Row { topic, row, .. } => json!([topic, value_of(row)]),
        Content::Group(totals) => json!(totals.render(&item.place).unwrap()),
        Content::Error(error) => json!(error.topic),
    }))
}
