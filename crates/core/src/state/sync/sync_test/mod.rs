//! Databases and documents, on states that replicate with each other and with clients.

mod databases;
mod mesh;
mod others;
mod quotas;
mod rules;
mod sinks;

use std::assert_matches;
use std::collections::BTreeMap;

use crate::command::{ChangeSync, Condition, DocumentWrite, IncomingRev, Item, SyncChange};
use crate::keyspace::sync::Document;
use crate::limits::HISTORY_REVS;
use crate::state::testing::*;
use crate::state::{Change, Outcome};
use crate::sync::{Content, DatabaseSettings, Rev, RevTree};

const LAMP: &str = "home/kitchen/lamp";
const SECOND_US: u64 = 1_000_000;
const DAY_S: u64 = 24 * 3600;

/// A side of a replication of [`LAMP`].
trait Side {
    /// The revisions that it offers.
    fn tree(&mut self) -> RevTree;
    fn content(&mut self, rev: &Rev) -> Content;
    fn receive(&mut self, revisions: Vec<IncomingRev>);
}

/// Sends the leaves that `target` lacks, and returns their number.
fn replicate(source: &mut dyn Side, target: &mut dyn Side, known: &RevTree) -> usize {
    let tree = source.tree();
    let missing = tree
        .leaves()
        .filter(|leaf| !known.contains(leaf.rev))
        .map(|leaf| IncomingRev {
            rev: leaf.rev.clone(),
            ancestors: tree
                .path(leaf.rev)
                .take(HISTORY_REVS)
                .skip(1)
                .map(|rev| rev.id.clone())
                .collect(),
            is_live: leaf.is_live,
            content: source.content(leaf.rev),
        });
    let missing: Vec<_> = missing.collect();
    let count = missing.len();
    target.receive(missing);
    count
}

/// A client such as PouchDB, which closes no branch.
#[derive(Default)]
struct Page {
    tree: RevTree,
    contents: BTreeMap<Rev, Content>,
}

impl Page {
    /// Extends the winner. An empty payload deletes it.
    fn edit(&mut self, payload: &str) -> Rev {
        let revision = edit(self.tree.winner().map(|winner| winner.rev), payload);
        self.receive(vec![revision.clone()]);
        revision.rev
    }

    fn pull(&mut self, cluster: &mut Harness) -> usize {
        let known = self.tree.clone();
        replicate(cluster, self, &known)
    }
}

impl Side for Page {
    fn tree(&mut self) -> RevTree {
        self.tree.clone()
    }

    fn content(&mut self, rev: &Rev) -> Content {
        self.contents[rev].clone()
    }

    fn receive(&mut self, revisions: Vec<IncomingRev>) {
        for new in revisions {
            self.tree.add(&new.rev, &new.ancestors, new.is_live);
            self.contents.insert(new.rev, new.content);
        }
    }
}

impl Side for Harness {
    fn tree(&mut self) -> RevTree {
        self.revise(&[LAMP]);
        self.document().tree
    }

    fn content(&mut self, rev: &Rev) -> Content {
        self.state.snapshot().content(&topic(LAMP), rev).unwrap()
    }

    fn receive(&mut self, revisions: Vec<IncomingRev>) {
        let (outcome, _) = self.write_lamp(DocumentWrite::Merge(revisions));
        assert_matches!(outcome, Outcome::Done | Outcome::TimestampAhead { .. });
    }
}

fn edit(parent: Option<&Rev>, payload: &str) -> IncomingRev {
    IncomingRev {
        rev: Rev::of_edit(parent, payload.is_empty(), payload.as_bytes()),
        ancestors: parent.iter().map(|parent| parent.id.clone()).collect(),
        is_live: !payload.is_empty(),
        content: Content {
            payload: payload.to_owned().into(),
            ..Content::default()
        },
    }
}

/// A cluster with the database `home`.
fn cluster() -> Harness {
    let mut cluster = Harness::new();
    cluster.put_database("home", DatabaseSettings::default());
    cluster
}

impl Harness {
    fn sync(&mut self, name: &str, change: SyncChange) -> (Outcome, Vec<Change>) {
        let topic = topic(name);
        let (mut outcomes, applied) = self.batch(&[ChangeSync { topic, change }.into()]);
        (outcomes.remove(0), applied.changes)
    }

    fn put_database(&mut self, name: &str, settings: DatabaseSettings) -> Outcome {
        let condition = Condition::None;
        self.sync(name, SyncChange::PutDatabase { condition, settings }).0
    }

    fn write_lamp(&mut self, write: DocumentWrite) -> (Outcome, Vec<Change>) {
        let publisher = "page".into();
        self.sync(LAMP, SyncChange::Write { publisher, write })
    }

    fn revise(&mut self, names: &[&str]) -> Outcome {
        let topics = names.iter().copied().map(topic).collect();
        self.sync("home", SyncChange::Revise { topics, through: None }).0
    }

    /// A device writes the lamp a second later, and a client reads it.
    fn offer(&mut self, payload: &str) -> Rev {
        self.now_us += SECOND_US;
        self.run(put(LAMP, payload));
        self.tree().winner().unwrap().rev.clone()
    }

    fn pull(&mut self, source: &mut dyn Side) -> usize {
        let known = self.document().tree;
        replicate(source, self, &known)
    }

    /// Lets time pass, with the leader's housekeeping.
    fn pass(&mut self, seconds: u64) {
        self.now_us += seconds * SECOND_US;
        self.items(&[Item::Expire { limit: 10 }]);
        while self.state.tending_due(self.now_us).unwrap() {
            self.items(&[Item::TendDatabases]);
        }
    }

    fn document(&mut self) -> Document {
        self.state
            .snapshot()
            .document(&topic(LAMP))
            .unwrap()
            .unwrap_or_default()
    }

    /// The payload of the lamp; empty if it has none.
    fn lamp(&mut self) -> bytes::Bytes {
        self.get(LAMP).map(|record| record.payload()).unwrap_or_default()
    }
}
