//! Invariants of every state between two entries.

use std::collections::BTreeSet;

use super::*;
use crate::feature::COUNTS_DOCUMENTS;
use crate::keyspace::DefinitionRow;
use crate::keyspace::backlog::{BACKLOG_PREFIX, BacklogRow};
use crate::keyspace::group::{POLICY_PREFIX, Retry};
use crate::keyspace::name::NameList;
use crate::keyspace::quota::QuotaRow;
use crate::keyspace::security::SecurityRow;
use crate::keyspace::sync::{Local, Row, Table, subtree_of_local};
use crate::topic::TopicName;

/// All rows except those of origins and meta, with the indexes as they would be stored.
pub(in crate::state) fn rows(state: &mut State) -> Vec<(Bytes, Bytes)> {
    let ages = tombstone_ages(state);
    let snapshot = state.snapshot();
    let changes = snapshot.changes_after(MessagePosition::default(), usize::MAX).unwrap();
    let changes = changes
        .iter()
        .map(|change| (change_key(change.position), stored_topic(&change.topic)));
    let ages = ages
        .into_iter()
        .map(|(position, stored)| (tombstone_age_key(position), stored));
    let mut rows: Vec<_> = stored_rows(snapshot.store())
        .into_iter()
        .filter(|(key, _)| {
            !matches!(
                KeyKind::of_key(key),
                Some(KeyKind::Change | KeyKind::TombstoneAge | KeyKind::Partition)
            )
        })
        .chain(snapshot.rows_of(KeyKind::Partition, &[]).map(Result::unwrap))
        .chain(changes)
        .chain(ages)
        .collect();
    rows.sort();
    rows
}

fn stored_rows(snapshot: &dyn StoreSnapshot) -> Vec<(Bytes, Bytes)> {
    snapshot
        .range(&[KeyKind::Topic as u8], None, Direction::Ascending)
        .collect::<Result<_, _>>()
        .unwrap()
}

/// The index of tombstones by age, whatever their age.
fn tombstone_ages(state: &mut State) -> Vec<(MessagePosition, Bytes)> {
    let none = TombstoneBounds {
        age_us: 0,
        revisions: 0,
    };
    let bounds = state.topics.replace_tombstone_bounds(none);
    let due = state.topics.due_tombstones(&state.rows, u32::MAX).unwrap();
    state.topics.replace_tombstone_bounds(bounds);
    due.into_iter()
        .map(|(stored, tombstone)| (tombstone.position(), stored))
        .collect()
}

/// Each quota has counted exactly the values and documents before the first that it has not.
fn verify_quotas(snapshot: &StateSnapshot) {
    for (root, row) in snapshot.definitions().quotas.iter() {
        let (lower, upper) = crate::keyspace::topic::subtree_range(&TopicName::parse(root).unwrap());
        let upper = row.uncounted.as_ref().map_or(&upper, |next| next.min(&upper));
        let sizes = Vec::from_iter(
            snapshot
                .store()
                .range(&lower, Some(upper), Direction::Ascending)
                .map(|stored| {
                    let (key, value) = stored.unwrap();
                    let record = TopicRecord::parse(value).unwrap();
                    (key.len() - 1 + record.metadata_bytes().len() + record.payload_bytes().len()) as u64
                }),
        );
        assert_eq!(
            (row.topics, row.bytes),
            (
                sizes.len() as u64,
                sizes.iter().sum::<u64>() + counted_surplus(snapshot, root, row)
            ),
            "{root}"
        );
    }
}

/// The bytes that the counted documents and `_local` documents beneath `root` store beside their values.
fn counted_surplus(snapshot: &StateSnapshot, root: &str, row: &QuotaRow) -> u64 {
    if snapshot.feature_level < COUNTS_DOCUMENTS {
        return 0;
    }
    let rows_of = |table: Table| {
        let (lower, upper) = table.range();
        Vec::from_iter(
            snapshot
                .store()
                .range(&lower, Some(&upper), Direction::Ascending)
                .map(Result::unwrap),
        )
    };
    let is_counted =
        |key: &[u8], topic: &TopicName| row.has_counted(key) && format!("{topic}/").starts_with(&format!("{root}/"));
    let mut bytes = 0;
    for (key, _) in rows_of(Table::Document) {
        let topic = Table::Document.topic_of(&key).unwrap();
        let document = snapshot.document(&topic).unwrap().unwrap();
        for rev in BTreeSet::from_iter(document.kept().filter(|_| is_counted(&key, &topic))) {
            let is_winner = document.tree.live().next() == Some(rev);
            bytes += snapshot.content(&topic, rev).unwrap().surplus(is_winner);
        }
    }
    for (key, value) in rows_of(Table::Local) {
        if is_counted(&key, &subtree_of_local(&key).unwrap()) {
            bytes += Local::from_row(&value).unwrap().surplus(&key);
        }
    }
    bytes
}

/// Checks the invariants between two entries: indexes, counts and digest match the topic rows.
pub(in crate::state) fn verify(state: &mut State) {
    let revision = state.revision();
    let (topic_count, tombstone_count) = verify_rows(&rows(state), revision);
    let snapshot = state.snapshot();
    assert_eq!(
        (snapshot.topic_count, snapshot.tombstone_count),
        (topic_count, tombstone_count)
    );
    verify_notes(state, &snapshot);
    verify_quotas(&snapshot);
    verify_names(&snapshot);
    verify_messages(state, &snapshot);
    verify_sessions(state, &snapshot);
    assert_eq!(snapshot.full_digest().unwrap(), state.digest());
}

/// Checks that a complete index of names has exactly the records and tombstones.
pub(in crate::state) fn verify_names(snapshot: &StateSnapshot) {
    let keys_of = |kind: KeyKind| {
        let (lower, upper) = kind.range();
        snapshot
            .store()
            .range(&lower, Some(&upper), Direction::Ascending)
            .map(|row| row.unwrap().0)
    };
    let mut expected = Vec::new();
    for kind in [KeyKind::Topic, KeyKind::Tombstone] {
        for key in keys_of(kind) {
            expected
                .extend(NameList::all_of(&key[1..]).map(|list| list.with_key(kind, &key[1..], |parts| parts.concat())));
        }
    }
    expected.sort();
    assert!(
        !snapshot.has_names() || keys_of(KeyKind::Name).eq(expected),
        "the index of names differs from the rows"
    );
}

/// Checks that every note belongs to a current record.
fn verify_notes(state: &State, snapshot: &StateSnapshot) {
    let (mut count, mut record_count) = (0, 0);
    let (lower, upper) = KeyKind::Topic.range();
    for row in snapshot.store().range(&lower, Some(&upper), Direction::Ascending) {
        let (key, value) = row.unwrap();
        let cached = state.topics.cached_records().get(&key, crate::store::hash_of_key(&key));
        assert!(cached.is_none_or(|record| *record.as_bytes() == value));
        record_count += usize::from(cached.is_some());
        if let Some(note) = state.rows.layer().note(&key, crate::store::hash_of_key(&key)) {
            assert_eq!(note.head, TopicRecord::parse(value).unwrap().head());
            count += 1;
        }
    }
    assert_eq!(
        (state.cached_topic_count(), state.topics.cached_records().count()),
        (count, record_count)
    );
}

/// Checks that sessions in memory match the rows, that each session has been connected, and that wills exist exactly
/// for the sessions that have one.
fn verify_sessions(state: &State, snapshot: &StateSnapshot) {
    let rows = snapshot.store();
    let opened = opened_sessions(rows);
    assert_eq!(
        state.consumers.sessions().contents(),
        opened.consumers.sessions().contents()
    );
    let (lower, upper) = KeyKind::Will.range();
    let wills = rows.range(&lower, Some(&upper), Direction::Ascending);
    let wills: Vec<Bytes> = wills.map(|row| row.unwrap().0.slice(1..)).collect();
    let sessions = snapshot.sessions_after(None, usize::MAX);
    let with_will = sessions.iter().filter(|session| session.has_will);
    assert_eq!(
        wills,
        with_will.map(|session| session.client_id.clone()).collect::<Vec<_>>()
    );
    for session in sessions {
        assert_ne!(session.connection.is_some(), session.disconnected_at_us.is_some());
        assert!(
            session
                .connection
                .is_none_or(|connection| connection.fence <= state.fence())
        );
        let is_in_grace = session.will_grace_s > 0 && session.will_due_us.is_some();
        assert!(session.connection.is_some() || session.expiry_s > 0 || is_in_grace);
    }
}

/// A state that contains only the sessions in `rows`.
fn opened_sessions(rows: &dyn StoreSnapshot) -> State {
    let mut state = open(&MemoryStore::new());
    state.consumers.open_sessions(rows).unwrap();
    state
}

/// Checks that the summary of interest matches the sessions.
pub(in crate::state) fn verify_interest(state: &mut State) {
    let store = MemoryStore::new();
    let snapshot = state.snapshot();
    let rows = snapshot.store().range(&[], None, Direction::Ascending);
    let rows = rows.map(|row| row.map(|(key, value)| (key, Some(value))).unwrap());
    let position = (Bytes::from_static(&POSITION_KEY), Some(state.position().encode()));
    let without_meta = rows.filter(|(key, _)| KeyKind::of_key(key) != Some(KeyKind::Meta));
    store.write(without_meta.chain([position]).collect()).unwrap();
    let opened = open(&store);
    assert_eq!(
        format!("{:?}", state.consumers.interest()),
        format!("{:?}", opened.consumers.interest())
    );
    assert_eq!(
        format!("{:?}", state.consumers.groups()),
        format!("{:?}", opened.consumers.groups())
    );
}

/// Checks the counts of stored messages, and that up to the trimmed position only held ones and those in backlogs are left.
fn verify_messages(state: &State, snapshot: &StateSnapshot) {
    let mut entries = verify_backlogs(state, snapshot);
    let (lower, upper) = KeyKind::Message.range();
    let (mut count, mut bytes, mut held_bytes) = (0, 0, 0);
    for row in snapshot.store().range(&lower, Some(&upper), Direction::Ascending) {
        let (key, row) = row.unwrap();
        let position = message_of_key(&key).unwrap();
        count += 1;
        bytes += row.len() as u64;
        let sizes = entries.remove(&position).unwrap_or_default();
        assert_eq!(sizes, vec![row.len() as u32; Message::backlog_count(&row).into()]);
        if position <= state.position().trimmed_through && sizes.is_empty() {
            assert!(
                state.consumers.interest().held.contains(position),
                "{position:?} is stored, but no session needs it"
            );
            held_bytes += row.len() as u64;
        }
    }
    let StatePosition {
        message_count,
        message_bytes,
        ..
    } = state.position();
    assert_eq!((message_count, message_bytes), (count, bytes));
    assert_eq!(state.position().held_bytes, held_bytes);
    assert_eq!((snapshot.message_count, snapshot.message_bytes), (count, bytes));
    assert!(entries.is_empty(), "entries without a message: {entries:?}");
}

/// Checks the summaries of backlogs against their rows. Returns the sizes in the entries of each message.
fn verify_backlogs(state: &State, snapshot: &StateSnapshot) -> std::collections::BTreeMap<MessagePosition, Vec<u32>> {
    let mut opened = open(&MemoryStore::new());
    opened.consumers.open_backlogs(snapshot.store()).unwrap();
    assert_eq!(
        format!("{:?}", opened.consumers.interest().index),
        format!("{:?}", snapshot.backlogs)
    );
    assert_eq!(
        opened.consumers.interest().oldest(),
        state.consumers.interest().oldest()
    );
    let (lower, upper) = (BACKLOG_PREFIX, KeyKind::Group.range().1);
    let mut entries = std::collections::BTreeMap::<_, Vec<_>>::new();
    for row in snapshot.store().range(&lower, Some(&upper), Direction::Ascending) {
        let (key, value) = row.unwrap();
        let (name, row) = BacklogRow::parse(&key, &value).unwrap();
        let contents = |state: &State| state.consumers.interest().backlog(&name).unwrap().contents();
        assert_eq!(contents(state), contents(&opened));
        if let BacklogRow::Entry(position, entry) = row {
            entries.entry(position).or_default().push(entry.bytes);
        }
    }
    entries
}

/// Checks a store after a checkpoint: no index has missing or extra rows.
pub(in crate::state) fn verify_store(store: &MemoryStore) {
    verify_rows(&stored_rows(&*store.snapshot()), u64::MAX);
}

/// Checks that the indexes match the topics and tombstones; returns the number of topics and tombstones.
fn verify_rows(rows: &[(Bytes, Bytes)], revision_max: u64) -> (u64, u64) {
    let (mut positions, mut expiries, mut ages) = (Vec::new(), Vec::new(), Vec::new());
    let (mut changes, mut expiry_rows, mut age_rows) = (Vec::new(), Vec::new(), Vec::new());
    let (mut topics, mut tombstones) = (Vec::new(), Vec::new());
    for (key, value) in rows {
        let stored = key.slice(1..);
        match KeyKind::of_key(key).unwrap() {
            KeyKind::Topic => {
                let record = TopicRecord::parse(value.clone()).unwrap();
                assert!(record.revision() <= revision_max);
                assert!(record.created_revision() <= record.revision());
                positions.push((record.position(), stored.clone()));
                expiries.extend(record.expires_at_us().map(|time| (time, stored.clone())));
                topics.push(stored);
            }
            KeyKind::Tombstone => {
                let tombstone = Tombstone::parse(value).unwrap();
                positions.push((tombstone.position(), stored.clone()));
                ages.push((tombstone.position(), stored.clone()));
                assert!(!topics.contains(&stored), "a topic has both a record and a tombstone");
                tombstones.push(stored);
            }
            KeyKind::Change => changes.push((change_of_key(key).unwrap(), value.clone())),
            KeyKind::Expiry => {
                let (time, stored) = expiry_of_key(key).unwrap();
                expiry_rows.push((time, Bytes::copy_from_slice(stored)));
            }
            KeyKind::TombstoneAge => age_rows.push((tombstone_age_of_key(key).unwrap(), value.clone())),
            // Checked by `verify_backlogs`.
            KeyKind::Group
                if key.starts_with(&BACKLOG_PREFIX) || key.starts_with(&crate::keyspace::loss::LOSS_PREFIX) => {}
            KeyKind::Group if key.starts_with(&POLICY_PREFIX) => {
                drop(Arc::<crate::command::GroupPolicy>::parse(key, value).unwrap());
            }
            KeyKind::Group => match group_of_key(key).unwrap().1 {
                GroupKey::Group => drop(GroupRow::parse(value).unwrap()),
                GroupKey::Returned(_) => assert!(value.is_empty()),
                GroupKey::Retry(_) => drop(Retry::parse(value).unwrap()),
            },
            KeyKind::Message => {
                let position = message_of_key(key).unwrap();
                let message = Message::parse(value).unwrap();
                if let MessageContent::Put(record) = message.content {
                    assert_eq!(record.position(), position);
                }
            }
            // Checked by `verify_sessions`.
            KeyKind::Name | KeyKind::Session | KeyKind::Subscription | KeyKind::Will => {}
            KeyKind::Catalog => drop(crate::keyspace::catalog::DefinedView::parse(key, value).unwrap()),
            KeyKind::Presence => crate::keyspace::presence::validate(key, value).unwrap(),
            KeyKind::History | KeyKind::Partition => crate::keyspace::history::validate(key, value).unwrap(),
            KeyKind::Keep => drop(crate::keyspace::keep::KeepRow::parse(key, value).unwrap()),
            KeyKind::Quota => drop(QuotaRow::parse(key, value).unwrap()),
            KeyKind::Defaults => drop(crate::command::Defaults::parse(key, value).unwrap()),
            // Checked by the tests of receipts and documents.
            KeyKind::Receipt | KeyKind::Sync | KeyKind::Secret => {}
            KeyKind::Security => drop(SecurityRow::parse(key, value).unwrap()),
            KeyKind::Member => match member_of_key(key).unwrap() {
                MemberKey::Member(_) => drop(MemberRow::parse(value).unwrap()),
                MemberKey::Token(_) => drop(TokenRow::parse(value).unwrap()),
            },
            KeyKind::Meta | KeyKind::Origin => unreachable!("unexpected kind of row"),
        }
    }
    positions.sort();
    expiries.sort();
    ages.sort();
    assert_eq!(changes, positions);
    assert_eq!(expiry_rows, expiries);
    assert_eq!(age_rows, ages);
    (topics.len() as u64, tombstones.len() as u64)
}

/// Checks that the image of a state is complete: a state created from those rows is the same, founded at another log
/// entry.
pub(in crate::state) fn verify_image(state: &mut State, chunk_bytes: usize) {
    let snapshot = state.snapshot();
    let (sum, batch) = image(&snapshot, chunk_bytes);
    sum.check(snapshot.position()).unwrap();
    assert_eq!(
        (sum.digest(), sum.data_digest()),
        (snapshot.digest(), snapshot.data_digest())
    );
    assert_eq!(sum.session_count, snapshot.session_count() as u64);
    let mut founded = founded(batch, *snapshot.position());
    assert_eq!(founded.snapshot().full_digest().unwrap(), snapshot.digest());
    assert_eq!(founded.cluster.origins(), state.cluster.origins());
    assert_eq!(rows(&mut founded), rows(state));
}

/// The rows of the image with their indexes, read in chunks, and their counts and digests.
pub(in crate::state) fn image(snapshot: &StateSnapshot, chunk_bytes: usize) -> (ImageSum, WriteBatch) {
    let (mut sum, mut batch, mut last) = (ImageSum::default(), WriteBatch::new(), None::<Bytes>);
    loop {
        let chunk = snapshot.image_after(last.as_deref(), chunk_bytes).unwrap();
        let bytes: usize = chunk.iter().map(|(key, value)| key.len() + value.len()).sum();
        assert!(bytes <= chunk_bytes || chunk.len() == 1);
        let Some((key, _)) = chunk.last() else {
            return (sum, batch);
        };
        last = Some(key.clone());
        for (key, value) in chunk {
            sum.add(&key, &value).unwrap();
            push_indexed(key, value, &mut batch).unwrap();
        }
    }
}

/// A store of these rows, for a cluster that starts at `position`.
pub(in crate::state) fn founding_store(mut batch: WriteBatch, position: &StatePosition) -> MemoryStore {
    let applied = founding_id(position.applied.map_or(0, |applied| applied.index));
    let position = founding_position(applied, position).encode();
    batch.push((Bytes::from_static(&POSITION_KEY), Some(position)));
    let store = MemoryStore::new();
    store.write(batch).unwrap();
    verify_store(&store);
    store
}

/// A state of these rows, founded at `position`.
pub(in crate::state) fn founded(batch: WriteBatch, position: StatePosition) -> State {
    let mut state = open(&founding_store(batch, &position));
    assert_eq!(
        state.applied(),
        position.applied.map(|applied| founding_id(applied.index))
    );
    verify(&mut state);
    state
}
