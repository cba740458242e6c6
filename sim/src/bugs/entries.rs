//! Planted bugs of apply: nodes apply other entries than the log contains, and so produce the state of a faulty apply.
//!
//! Each function returns the entry that a node applies to `state` for a committed one.

use std::cell::RefCell;
use std::cmp::Ordering;
use std::collections::BTreeMap;

use banyan_core::command::{Batch, BatchBuilder, BatchId, Command, Entry, EntryBuilder, Item, Operation, Sender};
use banyan_core::state::State;
use bytes::Bytes;

/// The node under whose id skipped batches are applied.
const UNKNOWN_NODE: u64 = 1_000_000;

thread_local! {
    /// Clients of connections that were replaced, by the fence of the connection.
    static REPLACED: RefCell<BTreeMap<u64, Bytes>> = const { RefCell::new(BTreeMap::new()) };
}

/// Two writes of a batch change places, on some of the nodes: those whose last checkpoint has an odd index. Nodes write
/// checkpoints at different times.
pub fn writes_swapped(state: &mut State, entry: &Bytes) -> Bytes {
    if state.checkpointed().is_none_or(|id| id.index.is_multiple_of(2)) {
        return entry.clone();
    }
    with_commands(entry, |commands| {
        // Clients get the results of their neighbours, so both must be of the same kind.
        for over_mqtt in [false, true] {
            let is_write = |command: &Command| {
                let is_plain = command.sender.is_none_or(|sender| sender.packet_id.is_none());
                matches!(command.operation, Operation::Put(_)) && is_plain && command.sender.is_some() == over_mqtt
            };
            let mut places = (0..commands.len()).filter(|place| is_write(&commands[*place]));
            if let (Some(first), Some(last)) = (places.next(), places.next_back()) {
                commands.swap(first, last);
            }
        }
    })
}

/// The identifier of a QoS 2 message is not stored with it.
pub fn packet_ids_dropped(_: &mut State, entry: &Bytes) -> Bytes {
    with_each_command(entry, |command| {
        if let Some(sender) = &mut command.sender {
            sender.packet_id = None;
        }
    })
}

/// Idempotency keys leave no receipt.
pub fn keys_dropped(_: &mut State, entry: &Bytes) -> Bytes {
    with_each_command(entry, |command| command.key = None)
}

/// A transaction decides only its first condition.
pub fn later_conditions_dropped(_: &mut State, entry: &Bytes) -> Bytes {
    with_each_command(entry, |command| {
        if let Operation::Transaction(transaction) = &mut command.operation {
            transaction.tests.truncate(1);
        }
    })
}

/// A session's cursor passes messages without putting them in flight.
pub fn sent_messages_dropped(_: &mut State, entry: &Bytes) -> Bytes {
    with_each_command(entry, |command| {
        if let Operation::Progress(progress) = &mut command.operation {
            progress.sent.clear();
        }
    })
}

/// Commands of a replaced connection count as those of its successor.
pub fn replaced_connections_continue(state: &mut State, entry: &Bytes) -> Bytes {
    let snapshot = state.snapshot();
    let fence_of = |client_id: &Bytes| Some(snapshot.session(client_id)?.connection?.fence);
    with_each_command(entry, |command| {
        REPLACED.with_borrow_mut(|replaced| {
            if let Operation::Connect(connect) = &command.operation
                && let Some(fence) = fence_of(&connect.client_id)
            {
                replaced.insert(fence, connect.client_id.clone());
            }
            if let Some(Sender { fence, .. }) = &mut command.sender
                && let Some(successor) = replaced.get(fence).and_then(fence_of)
            {
                *fence = successor;
            }
        });
    })
}

/// Wills are published without delay, and also after a normal DISCONNECT.
pub fn wills_always_published(_: &mut State, entry: &Bytes) -> Bytes {
    with_each_command(entry, |command| match &mut command.operation {
        Operation::Disconnect(disconnect) => disconnect.publishes_will = true,
        Operation::Connect(connect) => connect.will.iter_mut().for_each(|will| will.delay_s = 0),
        _ => {}
    })
}

/// Batches are applied after their deadline.
pub fn deadlines_ignored(_: &mut State, entry: &Bytes) -> Bytes {
    with_batches(entry, |batch, entry| {
        entry.push_batch(encode(&commands_of(batch), batch.id(), u64::MAX, batch.rules()));
    })
}

/// Batches that are resent are applied again.
pub fn resent_batches_applied(state: &mut State, entry: &Bytes) -> Bytes {
    with_skipped_batches(state, entry, Ordering::Less)
}

/// Batches are applied although one before them is missing.
pub fn batches_applied_after_gap(state: &mut State, entry: &Bytes) -> Bytes {
    with_skipped_batches(state, entry, Ordering::Greater)
}

/// `entry` with a second copy, which the state does not skip, of each batch whose sequence is less or greater than the
/// next one of its origin.
fn with_skipped_batches(state: &State, entry: &Bytes, than_next: Ordering) -> Bytes {
    let row_of = |node_id| state.origin(node_id).ok().flatten();
    let mut incarnation = row_of(UNKNOWN_NODE).map_or(0, |row| row.incarnation);
    let mut rows = BTreeMap::new();
    with_batches(entry, |batch, entry| {
        entry.push_batch(batch.as_bytes().clone());
        let id = batch.id();
        let Some(row) = rows.entry(id.node_id).or_insert_with(|| row_of(id.node_id)) else {
            return;
        };
        if id.incarnation != row.incarnation {
            return;
        }
        let next_sequence = row.next_sequence;
        if id.sequence == next_sequence {
            row.next_sequence += 1;
        }
        if id.sequence.cmp(&next_sequence) != than_next {
            return;
        }
        let mut commands = commands_of(batch);
        // Otherwise a client would be connected to a node that does not exist.
        commands.retain(|command| !matches!(command.operation, Operation::Connect(_)));
        incarnation += 1;
        let id = BatchId {
            node_id: UNKNOWN_NODE,
            incarnation,
            sequence: 1,
        };
        entry.push_item(&Item::OpenOrigin {
            node_id: id.node_id,
            nonce: incarnation,
        });
        entry.push_batch(encode(&commands, id, u64::MAX, batch.rules()));
    })
}

/// `entry` with other batches: `change` appends those for each batch.
fn with_batches(entry: &Bytes, mut change: impl FnMut(&Batch, &mut EntryBuilder)) -> Bytes {
    let entry = Entry::parse(entry.clone()).expect("a committed entry");
    let mut changed = EntryBuilder::new();
    for item in entry.items() {
        match item.expect("a committed entry") {
            Item::Batch(batch) => change(&Batch::parse(batch).expect("a committed batch"), &mut changed),
            item => changed.push_item(&item),
        }
    }
    changed.finish(entry.time_us())
}

fn with_commands(entry: &Bytes, mut change: impl FnMut(&mut Vec<Command>)) -> Bytes {
    with_batches(entry, |batch, entry| {
        let mut commands = commands_of(batch);
        change(&mut commands);
        entry.push_batch(encode(&commands, batch.id(), batch.deadline_us(), batch.rules()));
    })
}

fn with_each_command(entry: &Bytes, mut change: impl FnMut(&mut Command)) -> Bytes {
    with_commands(entry, |commands| commands.iter_mut().for_each(&mut change))
}

fn commands_of(batch: &Batch) -> Vec<Command> {
    batch.commands().collect::<Result<_, _>>().expect("a committed batch")
}

fn encode(commands: &[Command], id: BatchId, deadline_us: u64, rules: u64) -> Bytes {
    let mut batch = BatchBuilder::new();
    commands.iter().for_each(|command| batch.push(command));
    batch.finish_authorized(id, deadline_us, rules)
}
