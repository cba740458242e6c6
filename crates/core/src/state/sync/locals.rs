//! Writes `_local` documents, and removes those that were not written for the longest time.

use bytes::Bytes;

use super::{SyncRefusal, SyncState, visit_rows};
use crate::keyspace::sync::{Database, Local, local_age_key};
use crate::limits::{LOCAL_DOCUMENTS_MAX, READER_CHECKPOINTS_MAX};
use crate::state::rows::Rows;
use crate::state::{ApplyError, Outcome};
use crate::sync::LocalKind;

impl SyncState {
    /// The new version is one more than `version`.
    pub(super) fn put_local(
        &mut self,
        rows: &mut Rows,
        mut database: Database,
        kind: LocalKind,
        key: Bytes,
        version: u64,
        members: Option<Bytes>,
    ) -> Result<Outcome, ApplyError> {
        match rows.load::<Local>(&key)?.filter(|old| old.is_valid_in(&database)) {
            Some(old) if old.version != version => return Ok(SyncRefusal::Conflict.into()),
            None if members.is_none() => return Ok(Outcome::NotFound),
            _ => database.local_serial += 1,
        }
        let new = members.map(|members| Local {
            instance: database.instance,
            serial: kind.serials().start + database.local_serial,
            version: version.saturating_add(1),
            members,
        });
        self.replace_local(rows, &mut database, key, new.as_ref())?;
        let (lower, upper) = kind.by_age(&database.name);
        let own_count = database.local_count - database.reader_local_count - database.shared_local_count;
        let is_full = match kind {
            LocalKind::Own => own_count > LOCAL_DOCUMENTS_MAX,
            LocalKind::Reader => database.reader_local_count > READER_CHECKPOINTS_MAX,
            // Nodes refuse further ones.
            LocalKind::Shared => false,
        };
        if is_full && let Some((_, oldest)) = rows.first_row(&lower, &upper)? {
            self.replace_local(rows, &mut database, oldest, None)?;
        }
        self.store_database(rows, database);
        Ok(Outcome::Done)
    }

    /// Removes as many `_local` documents of `database` as the entry allows.
    pub(super) fn remove_locals(&mut self, rows: &mut Rows, database: &mut Database) -> Result<(), ApplyError> {
        visit_rows(rows, by_age(database), |rows, _, key| {
            self.replace_local(rows, database, key, None)
        })?;
        Ok(())
    }

    fn replace_local(
        &mut self,
        rows: &mut Rows,
        database: &mut Database,
        key: Bytes,
        new: Option<&Local>,
    ) -> Result<(), ApplyError> {
        let old = rows.load::<Local>(&key)?;
        let age = |local: &Local| local_age_key(&database.name, local.serial);
        self.move_row(rows, old.as_ref().map(age), new.map(age), &key);
        rows.replace(key, old.as_ref(), new);
        database.local_count = database.local_count + u64::from(new.is_some()) - u64::from(old.is_some());
        for (kind, count) in [
            (LocalKind::Reader, &mut database.reader_local_count),
            (LocalKind::Shared, &mut database.shared_local_count),
        ] {
            let weight = |local: Option<&Local>| u64::from(local.is_some_and(|local| local.is(kind)));
            *count = *count + weight(new) - weight(old.as_ref());
        }
        Ok(())
    }
}

fn by_age(database: &Database) -> (Bytes, Bytes) {
    (
        local_age_key(&database.name, 0),
        local_age_key(&database.name, u64::MAX),
    )
}
