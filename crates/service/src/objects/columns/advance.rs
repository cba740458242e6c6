//! Brings a table to another revision. Most changed records replace their cells by themselves; the objects of the others are read.
//!
//! That revision may also be an earlier one: queries take their snapshots in one order, and reach the table in another.

use std::collections::BTreeSet;
use std::sync::Arc;

use banyan_core::position::MessagePosition;
use banyan_core::state::{ChangeScan, StateSnapshot};
use banyan_document::columns::{Patcher, Table, Written, compare_roots};

use super::sets::Version;
use super::{Columns, Scope};
use crate::objects::rows::with_part;
use crate::objects::{Needs, ObjectRows};
use crate::read::lists::ListError;

/// Changes that are read at a time, and their approximate size in bytes.
const CHUNK_ROWS: usize = 256;
const CHUNK_BYTES: usize = 256 * 1024;
/// A pass over all objects costs about as much as reading one of so many by itself. This many are always read.
const OBJECTS_PER_READ: usize = 4;
const READS_MIN: usize = 1_024;
/// The changes that cost as much as one such read, and the changes of other topics that cost as much as one change.
const CHANGES_PER_READ: usize = 4;
const PASSED_PER_CHANGE: usize = 8;

/// How much work a table is worth.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Effort {
    LessThanPass,
    Any,
}

/// The table of `version` at `target`; `None` if the changes are too many, or no longer known. Blocks.
pub(super) fn advance(
    columns: &Columns,
    scope: &Scope,
    version: &Version,
    target: &StateSnapshot,
    effort: Effort,
) -> Result<Option<Arc<Table>>, ListError> {
    if version.revision == target.revision {
        return Ok(Some(Arc::clone(&version.table)));
    }
    let is_forward = version.revision < target.revision;
    // Only a later state has the changes between the two revisions.
    let latest = if is_forward {
        target.clone()
    } else {
        columns.replica.snapshot()
    };
    let since = MessagePosition::end_of(version.revision.min(target.revision));
    if latest.revision < version.revision || !latest.has_deletions_after(since) {
        return Ok(None);
    }
    let mut table = Table::clone(&version.table);
    let reads_max = READS_MIN + table.row_count() / OBJECTS_PER_READ;
    let (mut scan, mut patcher) = (ChangeScan::default(), Patcher::default());
    let mut position = Some(since);
    let mut roots = BTreeSet::new();
    let mut change_count = 0;
    while let Some(after) = position {
        let changes = scan.read(&latest, &scope.subtrees, after, CHUNK_ROWS, CHUNK_BYTES)?;
        position = changes.next;
        change_count += changes.rows.len() + changes.passed_count / PASSED_PER_CHANGE;
        for change in &changes.rows {
            let root = scope.roots.root_of(&change.topic);
            let is_patched = is_forward
                && change.record.as_ref().is_some_and(|record| {
                    let is_created = record.created_revision() > version.revision;
                    with_part(&change.topic, record, |part| {
                        table.patch(&mut patcher, Written { root, part, is_created }, target.revision)
                    })
                });
            if !is_patched {
                roots.insert(root.to_owned());
            }
        }
        let are_many = roots.len() > reads_max;
        if effort == Effort::LessThanPass && (are_many || change_count > CHANGES_PER_READ * reads_max) {
            return Ok(None);
        }
        if are_many || position.is_none() && !roots.is_empty() {
            read_again(columns, &mut table, std::mem::take(&mut roots), target)?;
        }
    }
    Ok(Some(Arc::new(table)))
}

fn read_again(
    columns: &Columns,
    table: &mut Table,
    roots: BTreeSet<String>,
    target: &StateSnapshot,
) -> Result<(), ListError> {
    let mut roots = Vec::from_iter(roots);
    roots.sort_by(|one, other| compare_roots(one, other));
    let mut rows = table.new_rows(target.revision);
    let needs = Needs::only(rows.reach());
    for root in &roots {
        let object = ObjectRows::at(target, root, &needs)?;
        columns.counts.add_rows(object.read_count);
        object.add_to(&mut rows, root);
        if rows.is_full() {
            table.update(&rows);
            rows = table.new_rows(target.revision);
        }
    }
    table.update(&rows);
    Ok(())
}
