//! Tests of each rule of `apply`.

use bytes::Bytes;

use super::testing::*;
use super::{TombstoneBounds, *};
use crate::command::{
    BatchId, CaughtUp, ChangeHistory, Command, Condition, Delete, Disconnect, HistoryDefinition, Item, Kick, Operation,
    Patch, Progress, Put, Release, ReplayFrom, Sent, Step, Transaction, Unsubscribe, Will,
};
use crate::keyspace::Tombstone;
use crate::keyspace::scan::Selection;
use crate::limits::TIMESTAMP_AHEAD_MAX_US;
use crate::metadata::{Metadata, MetadataBuilder};
use crate::position::MessagePosition;
use crate::store::{Direction, MemoryStore, Store};
use crate::topic::{SubscriptionFilter, TopicFilter};

mod alerts;
mod backlogs;
mod catalog;
mod change_scan;
mod checkpoints;
mod compaction;
mod conditions;
mod defaults;
mod delete_by_filter;
mod delivery_outcomes;
mod empty_retained;
mod entries;
mod expiry;
mod former_passwords;
mod founding;
mod levels;
mod lookups;
mod marks;
mod members;
mod messages;
mod names;
mod origins;
mod quotas;
mod receipts;
mod security;
mod sessions_connect;
mod sessions_late;
mod sessions_messages;
mod sessions_wills;
mod snapshots;
mod time_reset;
mod timestamps;
mod topic_cache;
mod transactions;
mod work;
mod writes;

fn put_at(text: &str, payload: &str, timestamp_us: u64) -> Put {
    Put {
        timestamp_us: Some(timestamp_us),
        ..put(text, payload)
    }
}

/// Creates a history of all topics.
fn keep_history(node: &mut Harness) {
    let definition = HistoryDefinition {
        filter: "#".parse().unwrap(),
        skip: Vec::new(),
        keep_s: None,
        keep_changes: None,
        keep_bytes: 1 << 30,
    };
    let (name, condition, definition) = ("all".to_owned(), Condition::None, Some(Box::new(definition)));
    node.batch(&[ChangeHistory {
        name,
        condition,
        definition,
    }
    .into()]);
}

fn transaction(then: impl IntoIterator<Item = Step>) -> Operation {
    Operation::from(Transaction {
        then: Vec::from_iter(then),
        ..Transaction::default()
    })
}

fn patch(text: &str, changes: &'static str) -> Step {
    Step::Patch(Patch {
        topic: topic(text),
        changes: changes.into(),
        publisher: Bytes::new(),
        expiry_s: None,
        qos: 1,
        bytes_max: u32::MAX,
        creates: false,
    })
}

fn delete_at(text: &str, timestamp_us: u64) -> Delete {
    Delete {
        timestamp_us: Some(timestamp_us),
        ..delete(text)
    }
}
