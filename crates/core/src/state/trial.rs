//! A copy of the definitions, to which changes are applied without any effect on the cluster.

use std::sync::Arc;

use bytes::Bytes;

use super::access::Access;
use super::{Applied, AppliedId, ApplyError, Definitions, OpenError, Outcome, State, StateSnapshot};
use crate::command::{BatchId, Operation};
use crate::keyspace::KeyKind;
use crate::keyspace::group::POLICY_PREFIX;
use crate::keyspace::history::HISTORIES_RANGE;
use crate::keyspace::meta::{POSITION_KEY, StatePosition};
use crate::keyspace::presence::{PRESENCE_KEY, PresenceRow};
use crate::keyspace::sync::{Database, Row, Table};
use crate::limits::SECURITY_USERS_MAX;
use crate::security::{Directory, User};
use crate::store::{Direction, MemoryStore, Store, StoreSnapshot, WriteBatch};

/// A state in memory that has the definitions of another one, and none of its topics, sessions or documents. The same code applies
/// an operation to both, so a change of a definition has the same outcome.
pub struct Trial(State);

impl Trial {
    /// Copies the definitions of `snapshot`. The accounts are shared with it, so their number does not matter. Blocks.
    ///
    /// `further_users` without roles are added, as far as they fit.
    ///
    /// # Errors
    /// The store cannot be read, or is damaged.
    pub fn of(snapshot: &StateSnapshot, further_users: usize) -> Result<Self, OpenError> {
        let store = MemoryStore::new();
        store.write(rows_of(snapshot)?)?;
        let mut state = State::open(Arc::new(store))?;
        state.set_topic_cache_bytes(0);
        let (mut directory, user) = (Directory::clone(snapshot.directory()), Arc::new(User::default()));
        for number in 0..further_users.min(SECURITY_USERS_MAX.saturating_sub(directory.users().len())) {
            // No name of a real user has a control character.
            directory.set_user(&format!("\0{number}").into(), Some(Arc::clone(&user)));
        }
        state.access = Access::of(directory);
        Ok(Self(state))
    }

    /// Applies `operation`, which sets or deletes a definition, as an entry of its own.
    ///
    /// # Errors
    /// As [`State::apply`].
    pub fn apply(&mut self, operation: Operation) -> Result<Outcome, ApplyError> {
        let state = &mut self.0;
        let batch = BatchId {
            node_id: 0,
            incarnation: 0,
            sequence: 0,
        };
        state.rows.advance(AppliedId {
            term: 0,
            node_id: 0,
            index: state.applied().map_or(0, |applied| applied.index + 1),
        });
        // The entry is not ended, because that would trim the histories, whose changes are not here.
        state.consumers.begin_entry();
        let outcome = state.apply_operation(None, operation, batch, &mut Applied::default())?;
        state.histories.write_rows(&mut state.rows);
        Ok(outcome)
    }

    /// The definitions after the changes so far.
    #[must_use]
    pub fn snapshot(&mut self) -> StateSnapshot {
        self.0.snapshot()
    }
}

/// The rows of all definitions but the accounts, as they are once the work in the background has ended.
fn rows_of(snapshot: &StateSnapshot) -> Result<WriteBatch, OpenError> {
    // The pattern has no `..`, so that a new table cannot be left out.
    #[rustfmt::skip]
    let Definitions {
        presence, databases,
        // Their rows are copied as they are stored, below.
        defaults: _, catalog: _, quotas: _, keeps: _, jobs: _, sinks: _, sources: _, alerts: _, lapses: _, histories: _,
        // A trial shares the accounts, and has no members.
        directory: _, members: _,
    } = snapshot.definitions();
    let position = StatePosition {
        revision: snapshot.revision,
        log_time_us: snapshot.log_time_us,
        feature_level: snapshot.feature_level,
        ..StatePosition::default()
    };
    let presence = PresenceRow {
        setting: presence.setting.clone(),
        ..PresenceRow::default()
    };
    let mut rows = vec![
        (Bytes::copy_from_slice(&POSITION_KEY), Some(position.encode())),
        (Bytes::from_static(PRESENCE_KEY), presence.encode()),
    ];
    for database in databases.iter() {
        let without_documents = Database {
            sweep: None,
            local_count: 0,
            ..database.clone()
        };
        rows.push((Table::Database.key_of(&database.name), Some(without_documents.to_row())));
    }
    let bounds = |lower: &[u8], upper: &[u8]| (Bytes::copy_from_slice(lower), Bytes::copy_from_slice(upper));
    let kinds = [
        KeyKind::Defaults,
        KeyKind::Catalog,
        KeyKind::Quota,
        KeyKind::Keep,
        KeyKind::Secret,
    ];
    let of_kinds = kinds.map(KeyKind::range).map(|(lower, upper)| bounds(&lower, &upper));
    let of_tables = [Table::Job, Table::Sink, Table::Source, Table::Alert].map(Table::range);
    let others = [
        bounds(&POLICY_PREFIX, &[POLICY_PREFIX[0], POLICY_PREFIX[1] + 1]),
        bounds(&HISTORIES_RANGE.0, &HISTORIES_RANGE.1),
    ];
    for (lower, upper) in of_kinds.into_iter().chain(of_tables).chain(others) {
        for row in snapshot.store().range(&lower, Some(&upper), Direction::Ascending) {
            let (key, value) = row?;
            rows.push((key, Some(value)));
        }
    }
    Ok(rows)
}
