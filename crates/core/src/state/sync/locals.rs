//! Writes `_local` documents, and removes those that were not written for the longest time.

use bytes::Bytes;

use super::{SyncRefusal, SyncState, visit_rows};
use crate::command::CHECKPOINT_BYTES_MAX;
use crate::keyspace::sync::{Database, Local, local_age_key, subtree_of_local};
use crate::limits::{LOCAL_DOCUMENTS_MAX, READER_CHECKPOINTS_MAX};
use crate::state::rows::Rows;
use crate::state::subtrees::{Planned, Subtrees};
use crate::state::write::Writer;
use crate::state::{ApplyError, Outcome};
use crate::sync::LocalKind;

impl SyncState {
    /// The new version is one more than `version`.
    pub(super) fn put_local(
        &mut self,
        writer: &mut Writer<'_>,
        mut database: Database,
        kind: LocalKind,
        key: Bytes,
        version: u64,
        members: Option<Bytes>,
    ) -> Result<Outcome, ApplyError> {
        let old = writer.rows.load::<Local>(&key)?;
        match old.as_ref().filter(|old| old.is_valid_in(&database)) {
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
        if let Some(new) = &new
            && let Some(refusal) = quota_refusal(writer, &key, old.as_ref(), new)?
        {
            return Ok(refusal);
        }
        let (rows, subtrees) = (&mut *writer.rows, &mut *writer.subtrees);
        self.replace_local(rows, subtrees, &mut database, key, new.as_ref())?;
        let (lower, upper) = kind.by_age(&database.name);
        let own_count = database.local_count - database.reader_local_count - database.shared_local_count;
        let is_full = match kind {
            LocalKind::Own => own_count > LOCAL_DOCUMENTS_MAX,
            LocalKind::Reader => database.reader_local_count > READER_CHECKPOINTS_MAX,
            // Nodes refuse further ones.
            LocalKind::Shared => false,
        };
        if is_full && let Some((_, oldest)) = rows.first_row(&lower, &upper)? {
            self.replace_local(rows, subtrees, &mut database, oldest, None)?;
        }
        self.store_database(rows, database);
        Ok(Outcome::Done)
    }

    /// Removes as many `_local` documents of `database` as the entry allows.
    pub(super) fn remove_locals(
        &mut self,
        rows: &mut Rows,
        subtrees: &mut Subtrees,
        database: &mut Database,
    ) -> Result<(), ApplyError> {
        visit_rows(rows, by_age(database), |rows, _, key| {
            self.replace_local(rows, subtrees, database, key, None)
        })?;
        Ok(())
    }

    fn replace_local(
        &mut self,
        rows: &mut Rows,
        subtrees: &mut Subtrees,
        database: &mut Database,
        key: Bytes,
        new: Option<&Local>,
    ) -> Result<(), ApplyError> {
        let old = rows.load::<Local>(&key)?;
        let subtree = subtree_of_local(&key)?;
        if subtrees.counts_surplus(rows, &subtree) {
            subtrees.use_surplus(&subtree, &key, growth(&key, old.as_ref(), new));
        }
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

/// The outcome of a write of `new` that would exceed a quota.
fn quota_refusal(
    writer: &mut Writer<'_>,
    key: &[u8],
    old: Option<&Local>,
    new: &Local,
) -> Result<Option<Outcome>, ApplyError> {
    let subtree = subtree_of_local(key)?;
    let uses_reserve = new.members.len() <= CHECKPOINT_BYTES_MAX && writer.subtrees.has_reserve(&subtree);
    if uses_reserve || !writer.subtrees.counts_surplus(writer.rows, &subtree) {
        return Ok(None);
    }
    let planned = || vec![Planned::surplus(&subtree, growth(key, old, Some(new)))];
    writer.subtrees.quota_refusal(writer.rows, writer.topics, planned)
}

fn growth(key: &[u8], old: Option<&Local>, new: Option<&Local>) -> i64 {
    let surplus = |local: Option<&Local>| local.map_or(0, |local| local.surplus(key).cast_signed());
    surplus(new) - surplus(old)
}

fn by_age(database: &Database) -> (Bytes, Bytes) {
    (
        local_age_key(&database.name, 0),
        local_age_key(&database.name, u64::MAX),
    )
}
